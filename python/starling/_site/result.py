"""What Site.fit() returns, and its files.

A fit is the folder of a node, with one more file. formula.json says how a row becomes the columns
of model.safetensors, and has the hash of that model.
"""

import hashlib
import html
import json
import os
import pathlib
import subprocess
import sys
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from .. import Refused
from .._library import own_library
from .._library_rules import write_result
from .file_names import DESCRIPTION, FORMULA, MODEL, REPORT

if TYPE_CHECKING:
    import pandas

    from .prediction import Predictor

VERSION = 1
_REPORT_NICENESS = 10


def _program(name: str) -> str:
    library = own_library()
    return str(library.resolve().parents[1] / "bin" / name) if library else name


def _hash_of(model: pathlib.Path) -> str:
    return hashlib.sha256(model.read_bytes()).hexdigest()


def variables_of_caller() -> dict[str, Any]:
    """Those of the function that has called the caller of this one."""
    frame = sys._getframe(2)
    return {**frame.f_globals, **frame.f_locals}


def start_report(folder: pathlib.Path) -> "subprocess.Popen[bytes]":
    """It takes longer than a small fit, so the next one does not wait for it."""
    # Ctrl-C must not reach it. A new session is second best: Linux may ignore its niceness there.
    apart: dict[str, Any] = \
        {"process_group": 0} if sys.version_info >= (3, 11) else {"start_new_session": True}
    writer = subprocess.Popen(
        [_program("starling"), "collect", "--site", "--", folder], stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, **apart,
        env={**os.environ, "STARLING_PYTHON": sys.executable})
    niceness = max(os.getpriority(os.PRIO_PROCESS, 0), _REPORT_NICENESS)
    os.setpriority(os.PRIO_PROCESS, writer.pid, niceness)
    return writer


def write_formula(folder: pathlib.Path, form: Mapping[str, Any]) -> None:
    whole = {"starling_formula": VERSION, "model_sha256": _hash_of(folder / MODEL), **form}
    write_result(folder / FORMULA, json.dumps(whole) + "\n")


def files_for_others(folder: pathlib.Path) -> dict[str, Any]:
    """What a site that sits out gets. It has nothing about this site alone."""
    files = {"model": (folder / MODEL).read_bytes().hex()}
    if (folder / DESCRIPTION).exists():
        description = json.loads((folder / DESCRIPTION).read_text("utf-8"))
        description.pop("own", None)
        files["description"] = json.dumps(description)
    return files


def write_files_of_others(folder: pathlib.Path, files: Mapping[str, str], title: str,
                          kind: str) -> None:
    """Also what a report needs of the folder of a node."""
    write_result(folder / MODEL, bytes.fromhex(files["model"]))
    if "description" in files:
        write_result(folder / DESCRIPTION, files["description"] + "\n")
    write_result(folder / "summary.json", '{"status": "sat out", "algorithm": "none"}\n')
    write_result(folder / "config.toml",
                 f"[shared]\nname = {json.dumps(title, ensure_ascii=False)}\n\n"
                 f"[shared.objective]\nkind = {json.dumps(kind)}\n")


class Fit:
    """A model of all sites. Site.fit() and Fit.load() return it.

    table       one row per term, under patsy's names, with the fields of `starling summary`
    covariance  of the estimates; None without standard errors, beyond 512 terms, or if it
                would give a small cell away
    warnings    for every reader; the same at all sites
    notes       the warnings of this site alone, with its figures; they are not saved
    summary     all of `starling summary --json`, such as deviance, concordance and validation
    folder      has the files
    """

    def __init__(self, folder: pathlib.Path, functions: Mapping[str, Any] | None) -> None:
        self.folder, self._functions = folder, functions
        self.notes: list[str] = []
        self._writer: subprocess.Popen[bytes] | None = None
        try:
            self._form = json.loads((folder / FORMULA).read_text("utf-8-sig"))
            if self._form["starling_formula"] > VERSION:
                raise Refused(f"{folder / FORMULA} has a newer format; use a newer Starling")
            if self._form["model_sha256"] != _hash_of(folder / MODEL):
                raise Refused(f"{folder / MODEL} is not the model of {FORMULA} beside it")
            self.formula: str = self._form["formula"]
            self._read_model()
        except FileNotFoundError as error:
            raise Refused(f"{error.filename} is missing") from None
        except (KeyError, TypeError, json.JSONDecodeError, UnicodeError):
            raise Refused(f"{folder / FORMULA} is damaged") from None

    def _read_model(self) -> None:
        import pandas

        done = subprocess.run([_program("starling-model"), "summary", "--json",
                               self.folder / MODEL], capture_output=True, check=False)
        if done.returncode != 0:
            raise Refused(done.stderr.decode(errors="replace").strip())
        self.summary: dict[str, Any] = json.loads(done.stdout)
        self.warnings: list[str] = self.summary["warnings"]
        table = pandas.DataFrame(self.summary["terms"])
        names = {"intercept": "Intercept", "(intercept)": "Intercept", **self._form["terms"]}
        table["term"] = [names.get(name, name) for name in table.pop("name")]
        table = table.set_index(["class", "term"] if "class" in table else "term").astype(float)
        # The node sorts the levels of a category. Site effects come last.
        terms = table.index.get_level_values("term")
        wanted = [name for block in self._form["blocks"] for name in block["names"]]
        order = [k for name in dict.fromkeys([*wanted, *terms])
                 for k in (terms == name).nonzero()[0]]
        if "class" in table.index.names:
            order.sort(key=lambda k: k // terms.nunique())
        if not set(wanted) <= set(terms):
            raise Refused(f"{self.folder / FORMULA} has other terms than the model beside it")
        self.table, matrix = table.iloc[order], self.summary["covariance"]
        self.covariance = None if matrix is None else pandas.DataFrame(
            matrix, table.index, table.index, dtype=float).iloc[order, order]

    @staticmethod
    def load(folder: str | os.PathLike[str], *, trusted: bool = False) -> "Fit":
        """Opens what save() has written, or the `folder` of a fit. It evaluates nothing.

        trusted  lets predict() run the Python in the formula, with your present functions. A
                 formula that only names columns needs no trust.
        Errors   Refused
        """
        return Fit(pathlib.Path(folder).absolute(), variables_of_caller() if trusted else None)

    @property
    def report(self) -> pathlib.Path:
        """The file report.html. This waits until it is written."""
        if self._writer:
            self._writer.wait()
        if not (self.folder / REPORT).is_file():
            raise RuntimeError(f"there is no report; `starling collect --site {self.folder}` "
                               "writes it, or says why it cannot")
        return self.folder / REPORT

    def save(self, folder: str | os.PathLike[str]) -> None:
        """Copies the model, its formula and the report into a folder.

        The files of an earlier fit stay there, with a number at the end of their names.

        Errors  Refused. RuntimeError if the report has failed; `self.folder` still has the model.
        """
        target = pathlib.Path(folder)
        if target.resolve() == self.folder.resolve():
            return
        if not (target / FORMULA).exists() and any((target / name).exists()
                                                   for name in (MODEL, REPORT)):
            raise Refused(f"{target} has the results of another program; choose another folder")
        sources = [self.folder / FORMULA, self.folder / MODEL, self.report]
        for name, content in [(source.name, source.read_bytes()) for source in sources]:
            write_result(target / name, content)

    def predict(self, data: "pandas.DataFrame", *, linear: bool = False,
                site: str | int | None = None, accept: str | Iterable[str] = ()) -> Any:
        """For each row: the mean, the probability of the event, or the risk score of a Cox model.

        It needs no other site. A row with a missing value gives NaN, unless the fit has filled such
        gaps. An unknown level counts as the reference. For softmax, the result has one column per
        class. An offset or exposure comes from the column that the fit has named, or else from the
        column "offset" or "exposure". If the table of the fit had other values under that name, the
        name gets the ending "_values".

        linear  returns the linear predictor instead
        site    of these rows, with site_effects; None: the site that has made this fit
        accept  "new_levels" if most rows may have an unknown level
        Errors  Refused
        """
        from .pool import entries_of

        predictor = self._predictor()
        predictor.accept = entries_of(accept)
        return predictor.predict(data, linear, site)

    def evaluate(self, data: "pandas.DataFrame", *, site: str | int | None = None,
                 accept: str | Iterable[str] = ()) -> dict[str, Any]:
        """As Site.evaluate(), for these rows alone. It needs no other site.

        site, accept  as for predict()
        Errors        Refused
        """
        from .evaluation import Evaluation
        from .pool import Pool, entries_of

        return Evaluation(Pool(accept=entries_of(accept)), self._predictor(), data, site).result()

    def _predictor(self) -> "Predictor":
        from .prediction import Predictor

        return Predictor(self.folder, self._form, self.summary, self.table["estimate"],
                         self._functions)

    def __repr__(self) -> str:
        return "\n".join([*self._heading(), self.table.to_string()])

    def _repr_html_(self) -> str:
        lines = (f"<p>{html.escape(line)}</p>" for line in self._heading())
        return "".join([*lines, self.table.to_html()])

    def _heading(self) -> list[str]:
        summary = self.summary
        why = summary["no_standard_errors"]
        return [f"{summary['model']}: {self.formula}",
                f"{summary['rows']} rows at {summary['sites']} sites"
                + (f"; {summary['dropped_rows']} left out" if summary["dropped_rows"] else "")
                + (f"; the event is {summary['event']}" if summary["event"] else ""),
                *([f"no standard errors: {why}"] if why else []),
                *(f"hidden: {text}" for text in (summary.get("hidden") or {}).values()),
                *(f"warning: {text}" for text in self.warnings)]
