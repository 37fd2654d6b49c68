"""report.html in the folder of one node: what a site can say about a study on its own."""

import json
import pathlib
import re
import sys

from launcher import charts, held_out, run_folder
from launcher.estimates import read_estimates
from launcher.project import RunError, UsageError
from launcher.report import chosen_settings
from launcher.result_file import write_result
from launcher.results import count, size, status_text


def write_site_report(programs: pathlib.Path, folder: pathlib.Path) -> int:
    """Errors: UsageError for another folder, RunError if it has no linear model."""
    name = re.fullmatch(r"node-(\d+)", folder.resolve().name)
    if not name or not (folder / "config.toml").is_file() or not (folder /
                                                                  "summary.json").is_file():
        raise UsageError(f"--site: '{folder}' is no folder node-<i> of a run that has ended")
    text = run_folder.without_address_book((folder / "config.toml").read_text(encoding="utf-8"))
    shared = run_folder.parse_config(text)["shared"]
    estimates = read_estimates(programs, {int(name[1]): folder}, shared["objective"]["kind"])
    try:
        summary = json.loads((folder / "summary.json").read_text(encoding="utf-8"))
    except ValueError:
        raise RunError(f"'{folder / 'summary.json'}' is damaged") from None
    run = [status_text(summary), str(summary.get("algorithm")), count(summary.get("steps")),
           size(summary.get("bytes_sent"))]
    source = folder.resolve().with_name("config.toml")
    launched = source.read_text(encoding="utf-8", errors="replace") if source.is_file() else ""
    body = "\n".join([
        estimates.section or "<p>This node has no table of estimates.</p>",
        held_out.section(summary),
        "<h2>Run</h2>",
        charts.table(["status", "algorithm", "steps", "sent by this site"], [run], 2),
        charts.code("Configuration", chosen_settings(text, launched)),
    ])
    path = folder / "report.html"
    write_result(path, charts.page(estimates.title(shared.get("name", "run")), body))
    print(f"report: {path}", file=sys.stderr)
    return 0
