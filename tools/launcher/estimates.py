"""What an analyst reads about a linear model, for the terminal and the top of the report."""

import html
import json
import pathlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from launcher import charts, description, forest, validation
from launcher.display import number
from launcher.processes import output_of
from launcher.project import find_program

LINEAR_MODELS = ("least_squares", "logistic", "poisson", "softmax", "cox")
MOST_TERMS = 200
LARGEST_MODEL = 1 << 22  # bytes; a larger one has far more terms than anybody reads
FACTS = ("model", "label", "event", "base_class", "time", "entry", "strata", "trials", "offset",
         "exposure", "weights", "rows", "events", "sites", "errors", "cluster", "clusters")
FIGURES = {"deviance": "deviance", "null_deviance": "null deviance", "aic": "AIC", "r2": "R²",
           "rmse": "RMSE", "dispersion": "dispersion", "concordance": "concordance"}
Term = dict[str, Any]


@dataclass
class Estimates:
    text: str = ""  # empty if there is nothing but estimates, or if they are many
    section: str = ""  # HTML


def read_estimates(
    programs: pathlib.Path, folders: Mapping[int, pathlib.Path], kind: str
) -> Estimates:
    """From the folders of these nodes. Empty for another model. Errors: RunError, UsageError."""
    models = [folder / "model.safetensors" for folder in folders.values()]
    model = next(filter(pathlib.Path.is_file, models), None)
    if kind not in LINEAR_MODELS or not model or model.stat().st_size > LARGEST_MODEL:
        return Estimates()
    command = [find_program(programs, "starling-model"), "summary", model.absolute()]
    summary = json.loads(output_of([*command, "--json"]))
    sites = {site["node"]: site for site in summary.get("by_site", [])}
    given = [site.get("name") for site in sites.values()]
    names = {i: f"node {i}" for i in [*folders, *sites]}
    names |= {i: site["name"] + ("" if given.count(site["name"]) == 1 else f" (node {i})")
              for i, site in sites.items() if "name" in site}
    checked = {names[i]: site["validation"] for i, site in sites.items() if "validation" in site}
    section = "\n".join([
        *(f'<p class="bad">Warning: {html.escape(line)}</p>' for line in summary["warnings"]),
        description.section({names[i]: description.read_description(folder)
                             for i, folder in folders.items()}),
        _estimates(summary),
        _sites({names[i]: site for i, site in sites.items() if "dropped_rows" in site}),
        validation.section(summary["model"], checked),
    ])
    prints = len(summary["terms"]) <= MOST_TERMS and (checked or not summary["no_standard_errors"])
    warnings = "".join(f"warning: {line}\n" for line in summary["warnings"])
    return Estimates(output_of(command) if prints else warnings, section)


def _name(term: Term) -> str:
    return f"{term['class']}: {term['name']}" if "class" in term else str(term["name"])


def _sites(sites: Mapping[str, Mapping[str, Any]]) -> str:
    rows = [[name, f"{site['rows']:,}", f"{site['dropped_rows']:,}"]
            for name, site in sites.items()]
    head = ["site", "rows used", "left out for missing values"]
    return f"<h2>Sites</h2>{charts.table(head, rows, 2)}" if rows else ""


def _estimates(summary: dict[str, Any]) -> str:
    ratio, why, terms = summary["ratio"], summary["no_standard_errors"], summary["terms"]
    facts = [f"{key.replace('_', ' ')}: {summary[key]}" for key in FACTS if summary.get(key)]
    if summary["dropped_rows"]:
        facts.append(f"rows left out: {summary['dropped_rows']}")
    facts += [f"{name}: {number(summary[key], 7 if 'deviance' in key or key == 'aic' else 3)}"
              for key, name in FIGURES.items() if summary.get(key) is not None]
    facts += [f"reference: {name}[{level}]" for name, level in summary.get("reference", {}).items()]
    columns = {"estimate": "estimate"}
    if not why:
        columns |= {"standard_error": "standard error", "p_value": "p-value"}
    if ratio:
        columns[ratio] = ratio.replace("_", " ")
    if not why:
        prefix = "ratio_" if ratio else ""
        columns |= {f"{prefix}lower": "95 % from", f"{prefix}upper": "to"}
    shown = terms[:MOST_TERMS]
    rows = [[_name(term), *(number(term[key], 4) for key in columns)] for term in shown]
    points = [forest.Point(_name(term), term["estimate"], term["lower"], term["upper"])
              for term in shown
              if term["lower"] is not None and term["name"].strip("()") != "intercept"]
    title = f"{columns[ratio or 'estimate'].capitalize()}s with 95 % intervals"
    return "\n".join([
        f"<h2>Estimates</h2><p>{html.escape(' · '.join(facts))}</p>",
        f"<p>No standard errors: {html.escape(why)}</p>" if why else "",
        charts.table(["term", *columns.values()], rows, len(columns)),
        f"<p>These are the first {len(shown)} of {len(terms):,} terms; "
        "<code>starling summary</code> prints all.</p>" if len(shown) < len(terms) else "",
        forest.plot(points, title, ratios=bool(ratio)),
    ])
