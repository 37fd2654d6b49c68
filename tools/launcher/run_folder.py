"""The run folder and the configuration in it."""

import fcntl
import os
import pathlib
import re
import sys
from collections.abc import Callable

from launcher import earlier_model
from launcher.addresses import address_book
from launcher.processes import output_of
from launcher.project import RunError, UsageError
from launcher.set_aside import SetAside
from launcher.toml import tomllib

Remove = Callable[[pathlib.Path], None]
FILES = (
    "config.toml", "summary.json", "report.html", "topology.edges", "graph.svg", "launch.json",
)
SUMS = "sums.safetensors"  # node/experiment/share_sums.h
NODE_FILES = (
    "config.toml", "log.txt", "metrics.jsonl", "samples", "summary.json", "model.safetensors",
    "contraction.safetensors", "events", "metrics.jsonl.tmp", "description.json",
    "report.html", SUMS,
)
# The first line of config.toml in a run folder; node/files/run_folder.cc writes the same.
HEADER = "# Written by Starling: the configuration of this run."


def effective_config(node: pathlib.Path, config: pathlib.Path, overrides: list[str]) -> str:
    """The user's file with all defaults and overrides, as starling-node reads it.

    node    the program
    Errors  UsageError with the node's message for a wrong key or value.
    """
    options = [word for item in overrides for word in ("--set", item)]
    return output_of([node, "--config", config, "--id", 0, *options, "--print-config"])


def parse_config(text: str) -> dict:
    """The effective configuration as nested tables."""
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise RunError(f"starling-node --print-config did not print TOML: {error}") from None


def nodes_of(config: dict) -> int:
    """The number of nodes. The effective configuration has it also for a graph file."""
    nodes = config.get("shared", {}).get("topology", {}).get("nodes", 0)
    if not isinstance(nodes, int) or nodes < 1:
        raise UsageError("shared.topology.nodes is missing; add --nodes N")
    return nodes


def without_address_book(text: str) -> str:
    """The configuration without its [[node]] tables and without the secret key of one of them."""
    kept, inside = [], False
    for line in text.splitlines():
        if re.match(r"\s*\[", line):
            inside = re.match(r"\s*\[\[?\s*node\s*[\].]", line) is not None
        if not inside and not re.match(r"secret_key_file\s*=", line):
            kept.append(line)
    return "\n".join(kept).rstrip() + "\n"


def is_run_folder(path: pathlib.Path) -> bool:
    """Whether an earlier run wrote here. node/files/run_folder.cc has the same rule."""
    try:
        with open(path / "config.toml", encoding="utf-8", errors="replace") as lines:
            if lines.readline().rstrip() == HEADER:
                return True
    except OSError:
        pass
    return (path / "summary.json").exists() or any(path.glob("node-*/"))


def lock(folder: pathlib.Path) -> int:
    """Keeps other processes out of the folder until this one ends. Returns a file descriptor.

    Errors  UsageError if another process is using the folder.
    """
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        raise UsageError(
            f"--out: another run is using '{folder}'; choose another folder"
        ) from None
    except OSError:  # a file system without locks
        pass
    return descriptor


class RunFolder:
    """A folder that is ready for a run.

    Of an earlier run in it, we remove what a run writes: its models must not be taken for results
    of this run. Checkpoints and curves stay if this run writes checkpoints too: it may resume.
    Other files always stay. If the run is refused, `discard` brings the earlier one back.
    Models only get another name, until `conclude` can compare them with those of this run.

    Errors  UsageError if another run is using the folder, or if it has files but is no run folder.
    """

    def __init__(self, path: pathlib.Path, config: dict):
        self.path = path
        # What `discard` may remove: the folder and its parents, unless they were there before.
        self._new = [folder for folder in (path, *path.parents) if not folder.exists()]
        membership = config.get("shared", {}).get("membership", {})
        resumes = membership.get("checkpoint_every", 0) > 0
        start = pathlib.Path(config.get("shared", {}).get("objective", {}).get("start", ""))
        if start.name in NODE_FILES and start.resolve().parent.parent == path.resolve():
            raise UsageError(
                f"shared.objective.start: this run would replace '{start}'; choose another --out"
            )
        self._resumes = resumes and any(path.glob("node-*/checkpoints/step-*.safetensors"))
        self._earlier = SetAside(path)
        self._kept_models: list[pathlib.Path] = []
        try:
            path.mkdir(parents=True, exist_ok=True)
            own = [entry for entry in path.iterdir() if not entry.name.startswith(".")]
            if own and not is_run_folder(path):
                raise UsageError(
                    f"--out: '{path}' has files and is no run folder; choose a new folder"
                )
            self._lock = lock(path)
            for folder in path.glob("node-*/"):  # of nodes that somebody started by hand
                os.close(lock(folder))
            self._clear(resumes, self._set_aside)
        except OSError as error:
            raise RunError(f"--out: {error.strerror}: '{error.filename}'") from None

    def _set_aside(self, file: pathlib.Path) -> None:
        if file.name == "model.safetensors":
            self._kept_models.append(earlier_model.free_name(file))
            self._earlier.rename(file, self._kept_models[-1])
        else:
            self._earlier.take(file)

    def conclude(self) -> None:
        """Removes the earlier models that this run replaces, and says where the others are."""
        staying = []
        for model in filter(pathlib.Path.exists, self._kept_models):
            if earlier_model.must_stay(model, model.with_name("model.safetensors"), self._resumes):
                staying.append(model)
            else:
                model.unlink()
        if staying:
            print(f"the models of the earlier run stay, such as {min(staying)}", file=sys.stderr)

    def _clear(self, keep_checkpoints: bool, remove: Remove) -> None:
        for entry in self.path.iterdir():
            if entry.name in FILES:
                remove(entry)
            if entry.is_symlink() or not entry.is_dir():
                continue
            if entry.name == "faults":
                _remove(entry, [*entry.glob("node-*.toml"), entry / "report.json"], remove)
            elif re.fullmatch(r"node-\d+", entry.name):
                written = [*(entry / name for name in NODE_FILES), *entry.glob("log.[1-9].txt")]
                checkpoints = entry / "checkpoints"
                if keep_checkpoints and any(checkpoints.glob("step-*.safetensors")):
                    written.remove(entry / "config.toml")  # it explains a refused checkpoint
                    written.remove(entry / "metrics.jsonl")  # the node continues its curves
                else:
                    steps = checkpoints.glob("step-*.safetensors")
                    _remove(checkpoints, [*steps, checkpoints / "agreement.txt"], remove)
                _remove(entry, written, remove)

    def write_config(
        self, text: str, addresses: list[str], public_keys: list[str] | None = None
    ) -> pathlib.Path:
        """Writes config.toml: the effective configuration with the address book of this machine."""
        path = self.path / "config.toml"
        try:
            book = address_book(addresses, public_keys)
            path.write_text(f"{HEADER}\n{without_address_book(text)}{book}", encoding="utf-8")
        except OSError as error:
            raise RunError(f"--out: {error.strerror}: '{path}'") from None
        return path

    def take_kept_values(self) -> None:
        """Gives config.toml the values that the nodes have kept from their checkpoints."""
        path, of_node = self.path / "config.toml", self.path / "node-0/config.toml"
        text = of_node.read_text("utf-8") if of_node.exists() else ""
        if "# the checkpoint\n" in text:
            _, mark, book = path.read_text("utf-8").partition("\n[[node]]")
            path.write_text(f"{HEADER}\n{without_address_book(text)}{mark}{book}", "utf-8")

    def remove_sums(self) -> None:
        """They serve only the summary. They tell more about a node's rows than a result may."""
        for file in self.path.glob(f"node-*/{SUMS}"):
            file.unlink()

    def discard(self) -> None:
        """Removes what this run wrote. A wrong call leaves no folder behind."""
        self._clear(keep_checkpoints=True, remove=pathlib.Path.unlink)
        self._earlier.bring_back()
        for folder in self._new:
            if any(folder.iterdir()):
                return
            folder.rmdir()


def _remove(folder: pathlib.Path, files, remove: Remove) -> None:
    """Removes these files, and the folder if nothing else is in it."""
    for file in list(filter(os.path.lexists, files)):
        remove(file)
    if folder.is_dir() and not any(folder.iterdir()):
        folder.rmdir()
