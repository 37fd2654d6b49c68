"""Turns the figures of `starling-bench headline` into the rows of the README's table.

A row is a list of findings. The measured ratio of a finding decides its column, so no row presumes
a winner. A job that has met its time limit gives only a bound, and the text says so.
"""

from collections.abc import Mapping
from typing import NamedTuple

from launcher.project import RunError
from troubles import Training

HEAD = "| task | compared with | Starling is better | Starling is worse |\n|---|---|---|---|"
NOTHING = "not in this test"
Pair = tuple[float, float]  # of Starling, and of the other side


class Finding(NamedTuple):
    ratio: float  # Starling's cost over that of the other side
    text: str


def row(task: str, other: str, findings: list[Finding]) -> str:
    """A tie is no win."""
    better = "; ".join(one.text for one in findings if one.ratio < 1)
    worse = "; ".join(one.text for one in findings if one.ratio >= 1)
    return f"| {task} | {other} | {better or NOTHING} | {worse or NOTHING} |"


def relative(pair: Pair, cost: str, case: str = "", is_bound: bool = False) -> Finding:
    """cost: "time", or a plural. is_bound: Starling's true cost is higher, which proves no win."""
    ratio = pair[0] / pair[1]
    if ratio < 0.1:
        amount = f"1/{1 / ratio:.0f} of the"
    elif ratio < 1:
        amount = f"{100 * ratio:.0f} % of the"
    else:
        amount = f"{ratio:.1f} times as {'much' if cost == 'time' else 'many'}"
    text = f"needs {'over ' if is_bound else ''}{amount} {cost} {case}".strip()
    return Finding(max(ratio, 1) if is_bound else ratio, text)


def times(task: str, other: str, seconds: Mapping[str, Pair]) -> str:
    return row(task, other, [relative(pair, "time", case) for case, pair in seconds.items()])


def design(hosts: int, values: int, ours: float, best: float, ring: float) -> str:
    """Seconds of one mix: on the designed graph, on the best standard graph, and on the ring."""
    task = (f"{hosts} hosts in three regions average {values:,} numbers, on a changing graph that "
            "Starling designs for their links")
    return row(task, "Starling on standard graphs", [
        Finding(ours / best, f"takes {ours:.1f} s, and the best standard graph {best:.1f} s"),
        Finding(ours / ring, f"is {ring / ours:.1f} times as fast as a ring")])


def slow_links(processes: int, sent: Pair, loss: Pair) -> str:
    ratio = loss[0] / loss[1]
    change = f"ends with a {100 * abs(ratio - 1):.1f} % {'lower' if ratio < 1 else 'higher'} loss"
    task = f"{processes} hosts train a small transformer, with compression (`slow_links=True`)"
    return row(task, "DDP", [relative(sent, "bytes", "on the network"), Finding(ratio, change)])


def real_size(shares: Pair, steps_per_pass: float) -> str:
    """shares: of the time. DDP averages each value in each step."""
    task = ("2 hosts average the 82 million parameters of distilgpt2; a pause of 0.5 s stands in "
            "for each training step")
    return row(task, "DDP", [
        Finding(shares[0] / shares[1],
                f"spends {100 * shares[0]:.0f} % of the time on averaging instead of "
                f"{100 * shares[1]:.0f} %"),
        Finding(steps_per_pass, f"averages each parameter once in {steps_per_pass:.0f} steps "
                                "instead of in every step")])


def tuning(steps: int, losses: Pair, share: float) -> str:
    """share: of the time."""
    task = f"2 hosts fine-tune all of distilgpt2, for {steps} steps each"
    return row(task, f"one host alone, for {steps} steps", [
        Finding(losses[0] / losses[1],
                f"ends with a loss of {losses[0]:.3f} instead of {losses[1]:.3f}"),
        Finding(1 / (1 - share), f"spends {100 * share:.0f} % of the time on averaging")])


def slowdown(calm: Training, troubled: Training) -> str:
    over = "" if troubled.reached else "over "
    return f"from {calm.seconds:.0f} s to {over}{troubled.seconds:.0f} s"


def troubles(hosts: int, gossip: tuple[Training, Training], exact: tuple[Training, Training],
             uneven: tuple[Training, Training]) -> str:
    """Each way stands beside its own calm run, so that the delay of the links cancels out.

    gossip, exact  the calm run and the troubled one
    uneven         on very different data: troubled gossip, and the calm exact mean. Troubles change
                   the time of an exact mean, but not its steps.
    """
    if not (gossip[0].reached and exact[0].reached and uneven[1].reached):
        raise RunError("a run without troubles has not reached the loss; use an idle machine")
    ours, theirs = (troubled.seconds / calm.seconds for calm, troubled in (gossip, exact))
    # A lower bound of our cost proves no win.
    findings = [Finding(ours / theirs if gossip[1].reached else max(ours / theirs, 1),
                        f"with such hosts, its time to a given loss goes {slowdown(*gossip)}, and "
                        f"that of the all-reduce {slowdown(*exact)}")]
    for (own, other), case in (((gossip[1], exact[0]), "for the same loss"),
                               (uneven, "if the hosts have very different data")):
        findings.append(relative((own.periods, other.periods), "steps", case, not own.reached))
    return row(f"{hosts} distant hosts train a small model by averaging in pairs, while some are "
               "slow or freeze", "an all-reduce (Starling's exact mean)", findings)


def death(hosts: int, ours: Training, gloo: Training) -> str:
    def outcome(run: Training) -> str:
        return "finish" if run.reached else "fail" if run.failed else "do not finish in time"

    findings = [Finding(0 if ours.reached and not gloo.reached else 1,
                        f"the others {outcome(ours)}; with Gloo, they {outcome(gloo)}")]
    if ours.reached and gloo.failed:
        findings.append(Finding(ours.pause / gloo.pause,
                                f"the others pause for {ours.pause:.1f} s, while Gloo reports its "
                                f"error after {gloo.pause:.1f} s"))
    task = f"{hosts} hosts train a small model, and one is killed"
    return row(task, "Gloo's all-reduce", findings)
