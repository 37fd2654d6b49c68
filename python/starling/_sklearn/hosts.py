"""The hosts of an estimator, and one call of all of them.

Each call is one of a Site, which keeps the hosts connected, compares what they must have in common,
and passes each error on. An estimator without other hosts has a Site for the time of a call.
"""

import contextlib
import json
import os
import pathlib
import re
import tempfile
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from .. import Refused
from .._library import OK, REFUSED
from .._site.calls import Call, log
from .._site.model_file import read_model
from .._site.scoring import test_figures
from .._site.site import Site
from .._site.sums import masked_sum

_END_MILLISECONDS = 5000  # for an abandoned node, before its folder goes
_sites: dict[str, Site] = {}  # by their arguments
os.register_at_fork(after_in_child=_sites.clear)


def is_alone(site: Any) -> bool:
    return site is None or (isinstance(site, Mapping) and not {"config", "sites", "meet"} & {*site})


def _for_estimator(message: str) -> str:
    return re.sub(r"(set|use a larger) shared\.objective\.l2( > 0)?", "use a stronger penalty",
                  message)


@contextlib.contextmanager
def _site_of(given: Any, folder: str) -> Iterator[Site]:
    if isinstance(given, Site):
        yield given
    elif is_alone(given):
        alone = {"shared.topology.nodes": 1, "local.bind": f"ipc://@{folder}"}
        arguments: Any = {**(given or {}), "id": 0, "meet": f"{folder}/meet"}
        with Site(**arguments | {"set": {**arguments.get("set", {}), **alone}}) as site:
            yield site
    elif isinstance(given, Mapping):
        key = json.dumps(given, default=str, sort_keys=True)
        if key not in _sites or not _sites[key]._close.alive:
            _sites[key] = Site(**given)
        yield _sites[key]
    else:
        raise Refused(f"site is a {type(given).__name__}; expected a starling.Site, or a dict with "
                      "its arguments")


class Hosts:
    """One call of all hosts."""

    def __init__(self, site: Site, call: Call, folder: str) -> None:
        self._site, self.call, self._folder = site, call, folder
        self.size = site.size
        self._runs = 0

    def preparing(self) -> contextlib.AbstractContextManager[None]:
        """What needs no other host. Afterwards, all have the same call.must_agree."""
        shared = self.call.links.about["shared"]
        self.call.must_agree |= {key: shared[key] for key in shared if key.startswith("shared.")}
        return self._site._preparing(self.call)

    def pool(self, accept: list[str]) -> Any:
        """For the checks between the hosts, while they prepare. None: there is only one."""
        if self.size == 1:
            return None
        pool = self._site._pool(self.call, accept)
        self.call.tells["sits_out"] = False
        return pool

    def gather(self, value: Any) -> dict[int, Any]:
        return self.call.gather(value)

    def add(self, values: Any) -> Any:
        return np.array(masked_sum(self.call, np.asarray(values, float).tolist(), False))

    def refusal(self, text: str) -> Exception:
        """For a reason that all hosts know."""
        return self.call.shared_error(REFUSED, text)

    def check_levels(self, levels: Mapping[str, list[Any]], codes: list[Any]) -> None:
        """Errors: Refused if they would identify rows, or have fewer rows than the limit."""
        values = [np.ascontiguousarray(column, np.float64) for column in codes]
        if values and self.size > 1:
            self.call.links.ask(
                "check", [column.ctypes.data for column in values], rows=len(values[0]),
                declared=[True] * len(values),
                columns=[{"name": name, "levels": list(map(str, levels[name]))} for name in levels])

    def fit(self, name: str, keys: Mapping[str, str], arrays: Mapping[str, Any],
            **request: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        """One run of a node. Returns its summary, and the tensors of its model."""
        site, links = self._site, self.call.links
        out = pathlib.Path(self._folder, str(runs := self._runs))
        while site._has_out and (out := site._out / f"fit-{(runs := runs + 1)}").joinpath(
                f"node-{site.id}").exists():
            pass
        self._runs += 1
        try:
            end = site._run_node(self.call, "fit matrix", arrays, out=str(out),
                                 set=site._settings_of(keys, name), arrays=list(arrays),
                                 addresses=[values.ctypes.data for values in arrays.values()],
                                 **request)
        except BaseException:
            links.ask("end", milliseconds=_END_MILLISECONDS)
            raise
        self.gather(None)  # no host may leave while the node of another one still needs it
        summary = json.loads((out / f"node-{site.id}/summary.json").read_text("utf-8"))
        if end["code"] != OK:
            raise RuntimeError(_for_estimator(summary.get("warning") or "the budget of shared.stop "
                                              "has ended before the optimum was reached"))
        for text in dict.fromkeys(str(end["warnings"]).splitlines()):
            log.warning("starling: %s", _for_estimator(text.removeprefix("warning: ")))
        return summary, read_model(out / f"node-{site.id}")[1]

    def limits(self) -> tuple[int, int]:
        """The fewest rows and the smallest cell behind a figure."""
        about = self.call.links.about
        return (about["min_rows"], about["min_level_rows"]) if self.size > 1 else (0, 0)

    def figures(self, kind: str, keys: Mapping[str, float], classes: list[str],
                **arrays: Any) -> dict[str, Any]:
        return test_figures(lambda words: masked_sum(self.call, words, True), self.limits(), kind,
                            keys, classes, **arrays)


@contextlib.contextmanager
def call_of_hosts(site: Any, what: str) -> Iterator[Hosts]:
    with (tempfile.TemporaryDirectory(prefix="starling-", ignore_cleanup_errors=True) as folder,
          _site_of(site, folder) as opened, opened._call(what) as call):
        yield Hosts(opened, call, folder)
