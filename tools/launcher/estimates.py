"""What an analyst reads about a linear model, for the terminal and the top of the report."""

import html
import json
import pathlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from launcher import charts, description, forest, validation
from launcher.display import number
from launcher.processes import output_of
from launcher.project import find_program

LINEAR_MODELS = ("least_squares", "logistic", "poisson", "gamma", "tweedie", "huber", "softmax",
                 "squared_hinge", "cox")
MOST_TERMS = 200
LARGEST_MODEL = 1 << 22  # bytes; a larger one has far more terms than anybody reads
FACTS = ("label", "event", "base_class", "time", "entry", "strata", "trials", "offset", "exposure",
         "weights", "rows", "events", "sites", "cluster", "clusters")
ERRORS = {"model": "Standard errors assume independent rows.",
          "robust": "Standard errors are robust (sandwich).",
          "clustered": "Standard errors are robust, and allow for clusters.",
          "quasi": "Standard errors allow for overdispersion (quasi-likelihood)."}
FIGURES = {"deviance": "deviance", "null_deviance": "null deviance", "aic": "AIC", "r2": "R²",
           "rmse": "RMSE", "dispersion": "dispersion", "concordance": "concordance"}
UNNAMED = ("run", "starling")
Term = dict[str, Any]


@dataclass
class Estimates:
    text: str = ""  # empty if there is nothing but estimates, or if they are many
    section: str = ""  # HTML
    model: str = ""  # such as: Logistic regression of died
    hides_cells: bool = False  # then a report must leave out the losses and accuracies of the run

    def title(self, name: str) -> str:
        """Of the report about a run with this name."""
        if not self.model:
            return name
        return self.model if name in UNNAMED else f"{name}: {self.model}"


def read_estimates(
    programs: pathlib.Path, folders: Mapping[int, pathlib.Path], kind: str
) -> Estimates:
    """From the folders of these nodes. Empty for another model. Errors: RunError, UsageError."""
    models = [folder / "model.safetensors" for folder in folders.values()]
    model = next(filter(pathlib.Path.is_file, models), None)
    if kind not in LINEAR_MODELS or not model or model.stat().st_size > LARGEST_MODEL:
        return Estimates()
    command = [find_program(programs, "starling-model"), "summary", model.absolute()]
    summary = json.loads(output_of([*command, "--json", "--first", MOST_TERMS]))
    sites = {site["node"]: site for site in summary.get("by_site", [])}
    given = [site.get("name") for site in sites.values()]
    names = {i: f"node {i}" for i in [*folders, *sites]}
    names |= {i: site["name"] + ("" if given.count(site["name"]) == 1 else f" (node {i})")
              for i, site in sites.items() if "name" in site}
    checked = {names[i]: site["validation"] for i, site in sites.items() if "validation" in site}
    tables = {names[i]: description.read_description(folder) for i, folder in folders.items()}
    if any(description.hides_any(table, "all", summary["label"]) for table in tables.values()):
        summary["events"] = None  # the model of an earlier release has them
    section = "\n".join([
        f"<p>{html.escape(_method(summary))}</p>",
        *(f'<p class="bad">Warning: {html.escape(line)}</p>' for line in summary["warnings"]),
        description.section(tables),
        _estimates(summary),
        _sites({names[i]: site for i, site in sites.items() if "dropped_rows" in site}),
        validation.section(summary["model"], checked),
    ])
    prints = summary["all_terms"] <= MOST_TERMS and (checked or not summary["no_standard_errors"])
    warnings = "".join(f"warning: {line}\n" for line in summary["warnings"])
    family = re.match(r".*? regression", summary["method"])
    heading = (family[0] if family else "Regression") + (
        f" of {summary['label']}" if summary["label"] else "")
    hides = any(description.hides_any(table, part, summary["label"])
                for table in tables.values() for part in ("all", "own"))
    return Estimates(output_of(command) if prints else warnings, section, heading, hides)


def _method(summary: Mapping[str, Any]) -> str:
    text = f"{summary['method']}."
    value = summary["event"] or "1"
    event = f"{summary['label'] or 'the label'} {'' if value[0] in '<>' else '= '}{value}"
    if summary["model"] == "logistic" and not summary.get("trials"):
        text += f" It gives the odds of {event}."
    if summary["model"] == "cox":
        text += f" The event is {event}, at the time in \"{summary['time']}\"."
    return f"{text} {ERRORS.get(summary['errors'], '')}".rstrip()


def _name(term: Term) -> str:
    return f"{term['class']}: {term['name']}" if "class" in term else str(term["name"])


def _figure(term: Term, key: str) -> str:
    if key == "p_value" and term[key] is not None:
        return "< 0.0001" if term[key] < 1e-4 else number(term[key], 2)
    return number(term[key], 4)


def _with_references(terms: list[Term], references: Mapping[str, str]) -> list[tuple[Term, str]]:
    """The first level of each category comes with the name of its reference."""
    seen, found = set(), []
    for term in terms:
        columns = [name for name in references
                   if term["name"].startswith((f"{name}[", f"column {name}["))]
        column = max(columns, key=len, default=None)
        first = column is not None and (term.get("class"), column) not in seen
        seen.add((term.get("class"), column))
        start = term["name"][:term["name"].index(f"{column}[")] if first else ""
        found.append((term, f"{start}{column}[{references[column]}]" if first and column else ""))
    return found


def _sites(sites: Mapping[str, Mapping[str, Any]]) -> str:
    rows = [[name, f"{site['rows']:,}", f"{site['dropped_rows']:,}"]
            for name, site in sites.items()]
    head = ["site", "rows used", "left out for missing values"]
    return f"<h2>Sites</h2>{charts.table(head, rows, 2)}" if rows else ""


def _estimates(summary: dict[str, Any]) -> str:
    ratio, why, shown = summary["ratio"], summary["no_standard_errors"], summary["terms"]
    facts = [f"{key.replace('_', ' ')}: {summary[key]}" for key in FACTS if summary.get(key)]
    if summary["dropped_rows"]:
        facts.append(f"rows left out: {summary['dropped_rows']}")
    facts += [f"{name}: {number(summary[key], 7 if 'deviance' in key or key == 'aic' else 3)}"
              for key, name in FIGURES.items() if summary.get(key) is not None]
    if summary.get("concordance_lower") is not None:  # it is the last figure
        facts[-1] += f" (95 %: {validation.interval(summary, 'concordance')})"
    columns = {"estimate": "estimate"}
    if not why:
        columns |= {"standard_error": "standard error", "p_value": "p-value"}
    if ratio:
        columns[ratio] = ratio.replace("_", " ")
    if not why:
        prefix = "ratio_" if ratio else ""
        columns |= {f"{prefix}lower": "95 % from", f"{prefix}upper": "to"}
    rows = []
    for term, reference in _with_references(shown, summary.get("reference", {})):
        if reference:
            rows.append([_name(term | {"name": reference}),
                         *("reference" if key == (ratio or "estimate") else "" for key in columns)])
        rows.append([_name(term), *(_figure(term, key) for key in columns)])
    points = [forest.Point(_name(term), term["estimate"], term["lower"], term["upper"])
              for term in shown
              if term["lower"] is not None and term["name"].strip("()") != "intercept"]
    title = f"{columns[ratio or 'estimate'].capitalize()}s with 95 % intervals"
    return "\n".join([
        f"<h2>Estimates</h2><p>{html.escape(' · '.join(facts))}</p>",
        f"<p>No standard errors: {html.escape(why)}</p>" if why else "",
        charts.table(["term", *columns.values()], rows, len(columns)),
        f"<p>These are the first {len(shown)} of {summary['all_terms']:,} terms; "
        "<code>starling summary</code> prints all.</p>"
        if len(shown) < summary["all_terms"] else "",
        *(f"<p>Hidden: {html.escape(what)}.</p>" for key, what in summary.get("hidden", {}).items()
          if key != "groups"),
        forest.plot(points, title, ratios=bool(ratio)),
    ])
