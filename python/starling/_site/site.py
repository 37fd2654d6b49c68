"""One site of a study, for a whole script or notebook."""

import collections
import contextlib
import hashlib
import itertools
import json
import os
import pathlib
import subprocess
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from .. import Ended, Refused
from .._library import OK, REFUSED
from . import result
from .calls import PAUSE, Call, Links, error_of, log
from .result import Fit

if TYPE_CHECKING:
    import pandas

    from .memory import Memory
    from .model import Model
    from .pool import Pool

_Path = str | os.PathLike[str]
_Doubts = str | Iterable[str]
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
        self._has_out = out is not None
        self._lock, self._process = threading.Lock(), os.getpid()
        self._made: collections.Counter[str] = collections.Counter()
        self._memory: "Memory | None" = None  # it needs pandas
        self._tables: list[Any] = []  # which a node may still read after an interrupted call
        self._writers: list[subprocess.Popen[bytes]] = []
        self._close = weakref.finalize(self, _close, self._links, self._process, self._tables,
                                       self._writers)
        _open_sites[place] = self

    def close(self) -> None:
        """Leaves the study, and waits for the reports. The end of the program does this, too."""
        with self._lock:
            self._close()

    def __deepcopy__(self, _: object) -> "Site":
        return self  # the clones of an estimator share its connections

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
            self._made[_likeness(call)] += 1

    @contextlib.contextmanager
    def _preparing(self, call: Call) -> Iterator[None]:
        """Equal calls on other rows look alike, so a script that restarts could pair them badly."""
        with call.preparing():
            yield
            call.tells["earlier"] = None if call.abstains else self._made[_likeness(call)]
        counts = {site: count for site, count in call.told("earlier").items() if count is not None}
        self._made[_likeness(call)] = max(counts.values(), default=0)  # also where it abstains
        if behind := [site for site in counts if counts[site] < max(counts.values())]:
            text = (f"{self._links.title(*behind)} made such a call less often than the others, as "
                    "after a restart. Check that all sites mean the same rows")
            if call.must_agree["the call"] != "sum" and not call.must_agree.get("the name"):
                call.gather(None)  # each site must have the new count before it hears the refusal
                raise call.shared_error(REFUSED, f"{text}, and repeat the call")
            log.warning("starling: %s [repeated_call]", text)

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
            name: str | None = None, sit_out: bool = False, **keys: Any) -> Fit:
        """Fits one model to the rows of all sites, as `starling node` does. It needs patsy.

        formula  as in statsmodels: "died ~ treated * sex + np.log(dose)"
        kind     least_squares, logistic, poisson, cox or softmax
        name     heads the report. The sites compare it, so it tells subgroups apart.
        sit_out  with too few rows, in all or in a cell, this site leaves the fit to the others,
                 and still gets it. A site without a usable row always does.
        keys     of [shared.objective], such as missing="drop", errors="robust" or validate=True.
                 weights, offset, exposure, trials, time, entry, strata and cluster take the name
                 of a column, or its values. accept lists the doubts that do not apply.
        Errors   Refused, also for a doubt about the data, or if the rows differ from those of an
                 earlier result by fewer than the limit of this site; Lost
        """
        variables = result.variables_of_caller()
        with self._call("fit") as call:
            with self._preparing(call):
                call.must_agree["the name"] = name
                from .amendment import amend
                from .model import Model, for_analysts

                pool = self._pool(call, keys.get("accept"))
                with _rewording(data):
                    model = Model(pool, formula, data, {"kind": kind, **keys}, variables, sit_out)
                    if not model.sits_out:
                        self._links.ask("settings", set=self._settings(model, name))
                call.must_agree |= {key: text for key, text in self._links.about["shared"].items()
                                    if key.startswith("shared.")}
            sitting_out = pool.sitting_out()
            with _rewording(data):
                hidden = model.agree()
            warnings = _checked(pool, model)
            folder = next(folder for k in itertools.count(1)
                          if not (folder := self._out / f"fit-{k}/node-{self.id}").exists())
            logged, shared = [], None
            if not model.sits_out:
                with _rewording(data):
                    logged = self._run(call, model, name, folder, sitting_out)
                amend(folder, warnings, model.products, hidden, model.has_ranks)
                form = model.form()
                shared = result.files_for_others(folder) | {"form": form} if sitting_out else None
            pool.remember()
            # No site may leave while the node of another one still needs it.
            told = call.gather(shared)
            if model.sits_out:
                files = next(files for files in told.values() if files)
                form = model.adopted(files["form"])
                result.write_files_of_others(folder, files, _title(model, name), kind)
            fit = self._result(form, model, folder)
        # The node's last warning is about the result, and so the summary has it in other words.
        fit.notes = [for_analysts(text, data.index) for text in dict.fromkeys(pool.notes + logged)
                     if not (fit.warnings and text.startswith("warning: "))]
        named = [f"{text} [{name}]" if name else text
                 for text, name in zip(fit.warnings, fit.summary["warning_names"])]
        for text in named + fit.notes:
            log.warning("starling: %s", text)
        return fit

    def evaluate(self, fit: Fit, data: "pandas.DataFrame", *,
                 accept: _Doubts = ()) -> dict[str, Any]:
        """How well a fit ranks and predicts these rows of all sites. It fills gaps as the fit did.

        The result has `rows`, `dropped_rows` and `warnings`, and all but Cox have the test figures
        of a node, such as `loss`, `accuracy`, `recall` and `auc`. All but softmax add:

        concordance          over the pairs within a site and stratum
        slope                of the calibration; both with _error, _lower and _upper
        observed, predicted  the mean outcome; NaN if it is hidden.
                             A Cox model has no baseline hazard, so its `predicted` is NaN.
        groups               a table of these means by rising score; None if it is hidden
        accept               as for fit
        Errors               Refused, Lost
        """
        def prepare(pool: "Pool") -> Any:
            from .evaluation import Evaluation
            from .sums import digest

            if not isinstance(fit, Fit):
                raise Refused(f"fit is a {type(fit).__name__}; expected a starling.Fit")
            assert pool.call
            pool.call.must_agree["the fit"] = digest([fit.formula, list(fit.table["estimate"])])
            return Evaluation(pool, fit._predictor(), data)

        found, warnings = self._describe("evaluate", prepare, accept)
        return dict(found, warnings=warnings)

    def table(self, data: "pandas.DataFrame", by: str | None = None, *,
              accept: _Doubts = ()) -> "pandas.DataFrame":
        """Describes each column over all sites, as texts: "count (percent)" or "mean (SD)".

        A small cell makes its whole column "hidden". `attrs["warnings"]` has the warnings.

        by      a column, whose groups stand beside "all"
        accept  as for fit
        Errors  Refused, also for a small group; Lost
        """
        def prepare(pool: "Pool") -> Any:
            from .table import Description

            return Description(pool, data, by)

        table, table.attrs["warnings"] = self._describe("table", prepare, accept)
        return table

    def survival(self, data: "pandas.DataFrame", time: str, event: str, grid: Iterable[float],
                 by: str | None = None, *, accept: _Doubts = ()) -> "pandas.DataFrame":
        """Kaplan-Meier curves of all sites, with one row for each group and time of the grid.

        The columns are `survival`, its 95 % interval `lower` and `upper`, the rows `remaining`
        after that time, and the `events` until then. The rows of a small cell count at a
        neighboring time, which `attrs["warnings"]` names. `attrs["median"]` is the median survival,
        also with _lower and _upper; NaN if it is not reached, and with `by` a dict of the groups.

        time    a column, in the same unit at all sites
        event   a column with 1 for an event, and 0 for a censored row
        grid    the rising times to show; the estimate has much finer steps
        by      a column with groups
        accept  as for fit
        Errors  Refused, also for a group with too few events; Lost
        """
        def prepare(pool: "Pool") -> Any:
            from .survival import Curves

            return Curves(pool, data, time, event, grid, by)

        curves, curves.attrs["warnings"] = self._describe("survival", prepare, accept)
        return curves

    def _pool(self, call: Call, accept: _Doubts | None) -> "Pool":
        from .pool import Pool

        pool = Pool(call, self._memory, accept)
        self._memory = pool.memory
        return pool

    def _describe(self, what: str, prepare: "Callable[[Pool], Any]",
                  accept: _Doubts) -> tuple[Any, list[str]]:
        """A call that needs only sums. Returns its result and its warnings."""
        with self._call(what) as call:
            with self._preparing(call):
                job = prepare(pool := self._pool(call, accept))
            found, warnings = job.result(), _checked(pool, job)
            pool.remember()
        for text in warnings + pool.notes:
            log.warning("starling: %s", text)
        return found, [text.rpartition(" [")[0] for text in warnings]  # without their names

    def _settings(self, model: "Model", name: str | None) -> list[str]:
        return self._settings_of(model.keys, _title(model, name))

    def _settings_of(self, keys: Mapping[str, str], name: str) -> list[str]:
        values = {f"shared.objective.{key}": text for key, text in keys.items() if text}
        values |= {"shared.name": name,
                   "shared.membership.on_death": "wait",
                   "local.start_limit": str(_LOADING_SECONDS),
                   "local.hold_limit": str(self._links.about["grace_max"])}
        return [f"{key}={text}" for key, text in values.items()]

    def _run(self, call: Call, model: "Model", name: str | None, folder: pathlib.Path,
             sitting_out: list[int]) -> list[str]:
        """Returns the warnings in the log of the node."""
        end = self._run_node(call, "fit", model.table, set=self._settings(model, name),
                             out=str(folder.parent), sitting_out=sitting_out,
                             **model.table.request())
        return str(end["warnings"]).splitlines()

    def _run_node(self, call: Call, what: str, rows: Any, /, **request: Any) -> dict[str, Any]:
        """Returns how the node has ended, if it has a model. rows: what it reads."""
        links = self._links
        digest = hashlib.sha256(call.name_of_next_stage().encode()).digest()
        run = int.from_bytes(digest[:8], "big") | 1
        while self._tables and not links.ask("end", milliseconds=PAUSE):  # an abandoned fit
            call.require_others()
        self._tables[:] = [rows]
        try:
            links.ask(what, run=run, **request)
            while not (end := links.ask("end", milliseconds=PAUSE)):
                call.require_others()
        except BaseException:
            links.ask("abandon")
            raise
        self._tables.clear()
        if end["code"] in (OK, _BUDGET):
            return dict(end)
        for text in str(end["warnings"]).splitlines():
            if text.endswith("[sites_differ]"):  # the figures behind a doubt
                log.warning("starling: %s", text)
        if end["private"]:
            raise error_of(end["code"], end["reason"])
        call.require_others()  # they may know the cause
        raise call.shared_error(end["code"], end["reason"])

    def _result(self, form: Mapping[str, Any], model: "Model", folder: pathlib.Path) -> Fit:
        result.write_formula(folder, {
            **form, "site": self._links.about["level"] if form["site"] else None})
        fit = Fit(folder, model.variables)
        fit._writer = result.start_report(folder)
        self._writers[:] = [writer for writer in self._writers if writer.poll() is None]
        self._writers.append(fit._writer)
        return fit


def _likeness(call: Call) -> str:
    return json.dumps(call.must_agree, sort_keys=True)


def _checked(pool: "Pool", job: Any) -> list[str]:
    """Every call that reads rows compares the sites here. Returns its warnings, or refuses."""
    from .comparison import compare

    compare(pool, job.compared())
    return pool.warnings()


def _title(model: "Model", name: str | None) -> str:
    return f"{name}: {model.formula}" if name else model.formula


@contextlib.contextmanager
def _rewording(data: Any) -> Iterator[None]:
    from .model import for_analysts

    try:
        yield
    except Refused as error:
        error.args = (for_analysts(str(error), getattr(data, "index", ())),)
        raise
