"""Proposes the model of a study from one table.

No table says which question its owner has, so each choice here is a guess from names and values.
Each therefore comes with its reason, and the user can overrule label, time and model. The proposal
lists the columns to use, not those to ignore: a column that only another site has then stays out.
"""

import re
from dataclasses import dataclass, field

from launcher.project import UsageError
from launcher.table_columns import Column, Table, folded, quoted, why_identifier, why_unreadable

MODELS = ("least_squares", "logistic", "poisson", "cox", "softmax")
LEAST_ROWS = 10  # below this, the result may reveal the rows (docs/studies.md)

_OUTCOMES = {"outcome", "label", "target", "response"}
_EVENTS = {"event", "died", "death", "dead", "deceased", "relapse", "recurrence", "failure"}
_CENSORINGS = {"censored", "censor", "cnsr"}
_SURVIVALS = {"alive", "survived"}  # next to a time, 1 means censored
_EITHER = {"cens", "censors"}  # mostly 1 for an event, despite the name
_WHOLE_NAMES = {"status", "fustat", "y", "class"}  # not as one word of several: marital_status
_TIMES = {"time", "futime", "survtime", "followup", "follow", "survival", "tte", "duration"}
_ENTRIES, _EXITS = {"entry", "start", "tstart"}, {"exit", "stop", "tstop"}
_UNITS = {"days", "day", "weeks", "week", "months", "month", "years"}
_EXPOSURES = {"exposure", "pyears", "pyrs", "personyears", "persontime", "followup", "follow"}
_COUNTS = {"count", "counts", "n", "num", "number", "visits", "cases", "events", "deaths", "claims"}
_GROUPS = {"stage", "grade", "group", "arm", "type", "category", "class", "code", "region", "race",
           "ethnicity", "ward", "site", "center", "hospital", "treatment", "status"}
_YES = {"yes", "y", "true", "positive", "case", *_EVENTS}
_NO = {"no", "n", "false", "negative", "control", "none", *_SURVIVALS, *_CENSORINGS}
_LEAST_CELL = 3  # rows; a node warns that the result may reveal fewer
_MOST_CAUSES = 4  # of an event
_MOST_CODES = 12  # whole numbers with more values are a measurement
_MOST_COUNT_MEAN = 10  # a larger count is close to normal, and a score looks like it


@dataclass
class Proposal:
    """keys: those of [shared.objective], each with its value and its reason."""

    keys: dict[str, tuple[str | list[str], str]] = field(default_factory=dict)
    categories: list[str] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)


def _named(table: Table, option: str, name: str) -> Column:
    for column in table.columns:
        if folded(column.name) == folded(name):
            if why := why_unreadable(column, table):
                raise UsageError(f"{option} {quoted(name)}: {why}")
            return column
    names = ", ".join(quoted(column.name) for column in table.columns)
    raise UsageError(f"{option} {quoted(name)}: there is no such column; the columns are {names}")


def _has(column: Column, words: set[str]) -> bool:
    return not words.isdisjoint(column.words)


def _has_causes(column: Column) -> bool:
    """0 for a censored row, and a code for each cause of the event."""
    return (2 < column.levels <= _MOST_CAUSES + 1 and not column.is_text
            and sorted(column.numbers) == list(range(column.levels)))


def _is_event(column: Column) -> bool:
    if column.words in (["status"], ["fustat"], ["vital", "status"], ["event"]):
        return column.levels == 2 or _has_causes(column)
    return column.levels == 2 and _has(column, _EVENTS | _CENSORINGS | _SURVIVALS | _EITHER)


def _label(usable: list[Column]) -> tuple[Column, str]:
    """Among equals the last one wins, because most tables end with their outcome."""
    for column in reversed(usable):
        if _has(column, _OUTCOMES):
            return column, "its name is that of an outcome"
    for column in reversed(usable):
        if _is_event(column) or " ".join(column.words) in _WHOLE_NAMES:
            return column, "its name is that of an outcome"
    return usable[-1], "it is the last usable column; --label chooses another"


def _durations(columns: list[Column], words: set[str]) -> list[Column]:
    return [column for column in columns if _has(column, words) and "age" not in column.words
            and not column.is_text and column.levels > 2 and min(column.numbers) >= 0]


def _is_count(column: Column) -> bool:
    return column.is_whole and min(column.numbers) >= 0


def _model(label: Column, time: Column | None) -> tuple[str, str]:
    if time:
        return "cox", "the table has an event and its time"
    if label.levels == 2:
        return "logistic", "the label has two values"
    if label.is_text:
        return "softmax", f"the label has {label.levels} classes"
    rows = sum(value.rows for value in label.present)
    mean = sum(value.number * value.rows for value in label.present) / rows
    small = min(label.numbers) == 0 and mean <= _MOST_COUNT_MEAN
    if _is_count(label) and (small or _has(label, _COUNTS)):
        return "poisson", "the label looks like a count; for a score, --model least_squares"
    return "least_squares", "the label is a measurement; for a count, --model poisson"


def _check_model(model: str, label: Column, time: Column | None) -> None:
    name = quoted(label.name)
    has_event = label.levels == 2 or (model == "cox" and _has_causes(label))
    if model in ("logistic", "cox") and not has_event:
        raise UsageError(f"{model} needs a label with two values, but {name} has {label.levels}; "
                         "choose one with --label")
    if model in ("least_squares", "poisson") and label.is_text:
        raise UsageError(f"{model} needs numbers, but {name} has text; choose one with --label")
    if model == "poisson" and min(label.numbers) < 0:
        raise UsageError(f"poisson needs counts, but {name} has negative numbers")
    if model == "cox" and not time:
        raise UsageError("cox needs the time of the event; name its column with --time")
    if time and (model != "cox" or time is label or time.is_text):
        raise UsageError(f"--time {quoted(time.name)}: expected the numbers of a Cox model, in "
                         "another column than the label")


def _event(label: Column, model: str) -> tuple[str, str]:
    """Which of the two values is the event. The wrong one would invert every ratio."""
    if _has_causes(label):
        return "> 0", "0 seems to be censored; check that, and name one code for a single cause"
    values = sorted(label.present, key=lambda value: (value.number, -value.rows))
    no, yes = values[0].text, values[-1].text
    why = f"it is the {'rarer' if label.is_text else 'larger'} value; check that"
    if label.is_text:
        for first, second in ((no, yes), (yes, no)):
            if first.lower() in _NO or second.lower() in _YES:
                no, yes, why = first, second, "by the meaning of the two values"
                break
    censorings = _CENSORINGS | (_SURVIVALS if model == "cox" else set())
    if _has(label, censorings) and not {no.lower(), yes.lower()} & (censorings | _EVENTS):
        return no, "the label marks censored rows, so the other value is the event; check that"
    return yes, why


def _doubt_about_numbers(column: Column) -> str:
    """What the numbers of a term may be, other than measurements; or nothing."""
    texts = [value.text for value in column.present]
    pointed = [text for text in texts if "." in text]
    if (0 < len(pointed) < len(texts) and max(column.numbers) >= 100
            and all(re.fullmatch(r"[1-9]\d{0,2}\.\d{3}", text) for text in pointed)):
        return "may have points between thousands, but they count as decimal points; remove them"
    if column.is_whole and all(value.rows == 1 for value in column.present):
        return "has another whole number in each row; if it is an identifier, remove it"
    return ""


def _choose_terms(proposal: Proposal, terms: list[Column]) -> None:
    declared = []
    for column in terms:
        name = quoted(column.name)
        coded = column.is_whole and 2 < column.levels <= _MOST_CODES
        if column.is_text:
            proposal.categories.append(f"{name}: text with {column.levels} levels")
            if any(value.rows < _LEAST_CELL for value in column.present):
                proposal.doubts.append(f"a level of {name} has fewer than {_LEAST_CELL} rows; if "
                                       "it is no typing error, merge it with another level")
        elif coded and _has(column, _GROUPS):
            proposal.categories.append(f"{name}: {column.levels} codes, by its name")
        elif coded:
            proposal.doubts.append(f"{name} has only {column.levels} values, and counts as a "
                                   "number; if they are codes, list it in categorical")
        elif doubt := _doubt_about_numbers(column):
            proposal.doubts.append(f"{name} {doubt}")
        # Not other text: a listed column escapes some of a site's checks for identifiers.
        if column.has_level_none or (coded and _has(column, _GROUPS)):
            declared.append(column.name)
    proposal.keys["columns"] = ([column.name for column in terms],
                                "the terms; remove those that are known only after the outcome")
    if declared:
        proposal.keys["categorical"] = (declared, "their values are levels; text needs no entry")


def _why_left_out(column: Column, table: Table) -> str:
    why = why_unreadable(column, table) or why_identifier(column)
    return why or ("most of its values are missing" if 2 * column.missing_rows > table.rows else "")


def _choose_outcome(proposal: Proposal, table: Table, usable: list[Column],
                    label_name: str | None, time_name: str | None, model: str | None
                    ) -> list[Column]:
    """Returns the columns that have a role now."""
    time = _named(table, "--time", time_name) if time_name is not None else None
    why_time = why_label = why_model = "you chose it"
    others = [column for column in usable if column is not time]
    if label_name is not None:
        label = _named(table, "--label", label_name)
    elif others:
        label, why_label = _label(others)
        for column in table.columns:  # or another column would take its place
            if _has(column, _OUTCOMES) and not _has(label, _OUTCOMES) and not _is_event(label):
                _named(table, "the outcome", column.name)
    else:
        raise UsageError("no column looks like an outcome; choose one with --label")
    others = [column for column in others if column is not label]
    times = _durations(others, _EXITS) or _durations(others, _TIMES) or _durations(others, _UNITS)
    if times and not time and (model == "cox" or (not model and _is_event(label))):
        time, why_time = times[-1], "its name is that of a time; if it is none, --model logistic"
    if not model:
        model, why_model = _model(label, time)
    _check_model(model, label, time)
    proposal.keys |= {"kind": (model, why_model), "label": (label.name, why_label)}
    if model in ("logistic", "cox"):
        proposal.keys["event"] = _event(label, model)
    if label.has_level_none or any(value.text[0] in "<>" for value in label.present):
        proposal.keys["classes"] = ([value.text for value in label.present],
                                    "so that no class counts as missing, or as a threshold")
    if time:
        proposal.keys["time"] = (time.name, why_time)
        entries = [column for column in _durations(others, _ENTRIES) if column is not time]
        if entries and _has(time, _EXITS):
            proposal.keys["entry"] = (entries[-1].name, "its name is that of a start of the risk")
            return [label, time, entries[-1]]
        if entries:
            proposal.doubts.append(f"if a row is at risk only after {quoted(entries[-1].name)}, "
                                   "name that column in the key entry, and not in columns")
        return [label, time]
    if times and model == "logistic":
        proposal.doubts.append(f"if {quoted(times[-1].name)} is the time until the event, name it "
                               "with --time for a Cox model")
    exposures = [column for column in _durations(others, _EXPOSURES) or times
                 if min(column.numbers) > 0 and model == "poisson"]
    if exposures and (_has(exposures[-1], _EXPOSURES | {"person", "risk"})
                      or len(exposures[-1].words) == 1):
        proposal.keys["exposure"] = (exposures[-1].name, "its name is that of a time at risk")
        return [label, exposures[-1]]
    return [label]


def propose(table: Table, label: str | None, time: str | None, model: str | None) -> Proposal:
    """The arguments after the table are the user's choices.

    Errors  UsageError if a choice does not fit the table, or if the table allows no model.
    """
    if table.rows < LEAST_ROWS:
        raise UsageError(f"a site needs at least {LEAST_ROWS} rows, but the table has {table.rows}")
    proposal = Proposal()
    reasons = [(column, _why_left_out(column, table)) for column in table.columns]
    usable = [column for column, why in reasons if not why]
    taken = _choose_outcome(proposal, table, usable, label, time, model)
    proposal.left_out = [f"{quoted(column.name) if column.name else f'column {number}'}: {why}"
                         for number, (column, why) in enumerate(reasons, 1)
                         if why and column not in taken]
    terms = [column for column in usable if column not in taken]
    if not terms:
        raise UsageError("; ".join(["no column is left besides the outcome", *proposal.left_out]))
    _choose_terms(proposal, terms)
    for column, why in reasons:
        repeats = column.levels < sum(value.rows for value in column.present)
        if why and why == why_identifier(column) and repeats:
            proposal.doubts.append(f"several rows share a value of {quoted(column.name)}; if they "
                                   "belong together, name this column in the key cluster")
    if missing := sum(column.missing_rows for column in terms + taken):
        proposal.keys["missing"] = ("drop", f"values are missing ({missing}); this leaves out "
                                    'their rows, and "mean" would fill them in')
    return proposal
