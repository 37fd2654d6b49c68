"""One site of a study, for a whole script or notebook."""

import collections
import contextlib
import dataclasses
import hashlib
import itertools
import json
import os
import pathlib
import subprocess
import threading
import weakref
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from .. import Ended, Refused
from .._library import OK
from . import result
from .calls import PAUSE, Call, Links, error_of, log
from .result import Fit

if TYPE_CHECKING:
    import pandas

    from .model import Model

_Path = str | os.PathLike[str]
_BUDGET = 3  # the exit code of a run that has a model, but has missed its target
_LOADING_SECONDS = 86400  # a fit needs no limit of its own: its call ends if a site is lost
_open_sites: "weakref.WeakValueDictionary[tuple[Any, ...], Site]" = weakref.WeakValueDictionary()
os.register_at_fork(after_in_child=_open_sites.clear)


def _absolute(path: _Path | None) -> str:
    return "" if path is None else os.path.abspath(path)


def _close(links: Links, process: int, tables: list[Any],
           writers: "list[subprocess.Popen[bytes]]") -> None:
    if os.getpid() == process:
        links.close()
        tables.clear()
        for writer in writers:
            writer.wait()


class Site:
    """One site of a study. It stays connected, and all sites make the same calls on their rows.

    A call waits until all sites make it. After any error, all sites can repeat it. The
    attributes `id` and `size` are those of a Node.

    config  a TOML file without [shared.objective], or None
    sites   a file with the lines of `starling keygen --id`
    id      with meet, instead of sites; as for Node
    out     gets a folder for each fit; None: runs/<name>
    set     values that override the file: {"local.min_level_rows": 5}
    Errors  Refused

    If this process still has this site of the study open, that Site is closed first.
    """

    def __init__(self, config: _Path | None = None, *, sites: _Path | None = None,
                 id: int | None = None, meet: _Path | None = None, out: _Path | None = None,
                 set: Mapping[str, object] = {}) -> None:
        if id is not None and not 0 <= id < 2**32:
            raise Refused(f"id = {id}: expected a number from 0 on")
        place = (_absolute(sites or meet or config), id, set.get("local.secret_key_file"),
                 _absolute(config))
        if earlier := _open_sites.get(place):  # a cell of a notebook runs again
            earlier.close()
        self._links = Links(config=_absolute(config), sites=_absolute(sites), meet=_absolute(meet),
                            id=None if id is None else int(id),
                            set=[f"{key}={str(value).lower() if isinstance(value, bool) else value}"
                                 for key, value in set.items()])
        self.id, self.size = self._links.id, len(self._links.others) + 1
        self._out = pathlib.Path(out or f"runs/{self._links.about['name']}").absolute()
        self._lock, self._process = threading.Lock(), os.getpid()
        self._made: collections.Counter[str] = collections.Counter()
        self._tables: list[Any] = []  # which a node may still read after an interrupted call
        self._writers: list[subprocess.Popen[bytes]] = []
        self._close = weakref.finalize(self, _close, self._links, self._process, self._tables,
                                       self._writers)
        _open_sites[place] = self

    def close(self) -> None:
        """Leaves the study, and waits for the reports. The end of the program does this, too."""
        with self._lock:
            self._close()

    def __enter__(self) -> "Site":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @contextlib.contextmanager
    def _call(self, what: str) -> Iterator[Call]:
        if os.getpid() != self._process:
            raise Refused("the Site belongs to the parent of this process; use it only there")
        if self._lock.locked():
            raise Refused("another thread is in a call of this Site; make one call at a time")
        with self._lock:
            if not self._close.alive:
                raise Ended("the program has closed this Site")
            with Call(self._links, what) as call:
                yield call

    @contextlib.contextmanager
    def _preparing(self, call: Call) -> Iterator[None]:
        """Equal calls on other rows look alike, so a script that restarts could pair them badly."""
        with call.preparing():
            yield
            likeness = json.dumps(call.must_agree, sort_keys=True)
            call.tells["earlier"] = self._made[likeness]
        counts = call.told("earlier")
        self._made[likeness] = max(counts.values()) + 1
        if behind := [site for site in counts if counts[site] < max(counts.values())]:
            log.warning("starling: %s made such a call less often than the others, as after a "
                        "restart. Check that all sites mean the same rows",
                        self._links.title(*behind))

    def sum(self, values: Any) -> Any:
        """The exact sum over all sites of a number, an array or a pandas table, behind masks.

        Tables are matched by their labels. No limit applies: a total may be a small cell.

        Errors  Refused if the sites differ in shape or labels, or a value is missing; Lost
        """
        with self._call("sum") as call:
            with self._preparing(call):
                from .sums import Summands

                summands = Summands(call, values)
            return summands.total(call)

    def fit(self, formula: str, data: "pandas.DataFrame", kind: str = "least_squares", *,
            name: str | None = None, **keys: Any) -> Fit:
        """Fits one model to the rows of all sites, as `starling node` does. It needs patsy.

        formula  as in statsmodels: "died ~ treated * sex + np.log(dose)"
        kind     least_squares, logistic, poisson, cox or softmax
        name     heads the report. The sites compare it, so it tells subgroups apart.
        keys     of [shared.objective], such as missing="drop", errors="robust" or validate=True.
                 weights, offset, exposure, trials, time, entry, strata and cluster take the name
                 of a column, or its values.
        Errors   Refused, Lost
        """
        variables = result.variables_of_caller()
        with self._call("fit") as call:
            with self._preparing(call):
                call.must_agree["the name"] = name
                from .model import Model, for_analysts

                with _rewording(data):
                    model = Model(call, formula, data, {"kind": kind, **keys}, variables)
                    self._links.ask("settings", set=self._settings(model, name))
                call.must_agree |= {key: text for key, text in self._links.about["shared"].items()
                                    if key.startswith("shared.")}
            model.agree_on_levels()
            folder = next(folder for k in itertools.count(1)
                          if not (folder := self._out / f"fit-{k}/node-{self.id}").exists())
            with _rewording(data):
                logged = self._run(call, model, name, folder)
            call.send()  # no site may leave while the node of another one still needs it
            fit = self._result(model, folder)
            call.receive()
        # The node's last warning is about the result, and so the summary has it in other words.
        fit.notes = [for_analysts(text, data.index) for text in dict.fromkeys(model.notes + logged)
                     if not (fit.warnings and text.startswith("warning: "))]
        for text in fit.warnings + fit.notes:
            log.warning("starling: %s", text)
        return fit

    def _settings(self, model: "Model", name: str | None) -> list[str]:
        values = {f"shared.objective.{key}": text for key, text in model.keys.items() if text}
        values |= {"shared.name": f"{name}: {model.formula}" if name else model.formula,
                   "shared.membership.on_death": "wait",
                   "local.start_limit": str(_LOADING_SECONDS),
                   "local.hold_limit": str(self._links.about["grace_max"])}
        return [f"{key}={text}" for key, text in values.items()]

    def _run(self, call: Call, model: "Model", name: str | None,
             folder: pathlib.Path) -> list[str]:
        """Returns the warnings in the log of the node."""
        links = self._links
        run = int.from_bytes(hashlib.sha256(" ".join(call.round).encode()).digest()[:8]) | 1
        while self._tables and not links.ask("end", milliseconds=PAUSE):  # an abandoned fit
            call.require_others()
        self._tables[:] = [model.table]
        try:
            links.ask("fit", set=self._settings(model, name), run=run, out=str(folder.parent),
                      **model.table.request())
            while not (end := links.ask("end", milliseconds=PAUSE)):
                call.require_others()
        except BaseException:
            links.ask("abandon")
            raise
        self._tables.clear()
        if end["code"] in (OK, _BUDGET):
            return str(end["warnings"]).splitlines()
        if end["private"]:
            raise error_of(end["code"], end["reason"])
        call.require_others()  # they may know the cause
        raise call.shared_error(end["code"], end["reason"])

    def _result(self, model: "Model", folder: pathlib.Path) -> Fit:
        from .factors import as_json, is_code

        has_site_effects = model.keys.get("site_effects") == "true"
        result.write_formula(folder, {
            "formula": model.formula, "columns": model.columns, "levels": model.levels,
            "constants": {name: as_json(name, value) for name, value in model.variables.items()
                          if not is_code(value)},
            "blocks": [dataclasses.asdict(block) for block in model.blocks], "terms": model.terms,
            "offset": model.column_for("offset"), "exposure": model.column_for("exposure"),
            "site": self._links.about["level"] if has_site_effects else None})
        result.leave_out_of_description(folder, model.products)
        fit = Fit(folder, model.variables)
        fit._writer = result.start_report(folder)
        self._writers[:] = [writer for writer in self._writers if writer.poll() is None]
        self._writers.append(fit._writer)
        return fit


@contextlib.contextmanager
def _rewording(data: Any) -> Iterator[None]:
    from .model import for_analysts

    try:
        yield
    except Refused as error:
        error.args = (for_analysts(str(error), getattr(data, "index", ())),)
        raise
