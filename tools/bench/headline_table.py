"""Turns the figures of `starling-bench headline` into the rows of the README's table.

A row is a list of findings. The measured ratio of a finding decides its column, so no row presumes
a winner. A job that has met its time limit gives only a bound, and the text says so.
"""

from collections.abc import Mapping
from typing import NamedTuple

from launcher.project import RunError
from troubles import Training

HEAD = "| task | compared with | Starling is better | Starling is worse |\n|---|---|---|---|"
Pair = tuple[float, float]  # of Starling, and of the other side


class Finding(NamedTuple):
    ratio: float  # Starling's cost over that of the other side
    text: str


def row(task: str, other: str, findings: list[Finding]) -> str:
    """A tie is no win."""
    better = "; ".join(one.text for one in findings if one.ratio < 1)
    worse = "; ".join(one.text for one in findings if one.ratio >= 1)
    return f"| {task} | {other} | {better or 'in no figure'} | {worse or 'in no figure'} |"


def relative(pair: Pair, cost: str, case: str = "") -> Finding:
    ratio = pair[0] / pair[1]
    if ratio < 0.1:
        amount = f"1/{1 / ratio:.0f} of"
    else:
        amount = f"{ratio:.2f} of" if ratio < 1 else f"{ratio:.1f} times"
    return Finding(ratio, f"{amount} its {cost} {case}".strip())


def times(task: str, other: str, seconds: Mapping[str, Pair]) -> str:
    return row(task, other, [relative(pair, "time", case) for case, pair in seconds.items()])


def slow_links(processes: int, sent: Pair, loss: Pair) -> str:
    ratio = loss[0] / loss[1]
    change = f"a {100 * abs(ratio - 1):.1f} % {'lower' if ratio < 1 else 'higher'} loss"
    return row(f"a small transformer in {processes} processes, with `slow_links=True`",
               "PyTorch DDP", [relative(sent, "bytes"), Finding(ratio, change)])


def real_size(shares: Pair, steps_per_pass: float) -> str:
    """shares: of the time. DDP averages each value in each step."""
    return row("distilgpt2 on 2 hosts over loopback, with steps of 0.5 s", "PyTorch DDP", [
        Finding(shares[0] / shares[1],
                f"mixing takes {100 * shares[0]:.0f} % of the time, and "
                f"{100 * shares[1]:.0f} % with DDP"),
        Finding(steps_per_pass, f"it averages each value once in {steps_per_pass:.0f} steps")])


def tuning(steps: int, losses: Pair, share: float) -> str:
    """share: of the time."""
    task = f"a full fine-tuning of distilgpt2 on 2 hosts, with {steps} steps each"
    return row(task, "one host alone", [
        Finding(losses[0] / losses[1], f"a loss of {losses[0]:.3f} instead of {losses[1]:.3f}"),
        Finding(1 / (1 - share), f"mixing takes {100 * share:.0f} % of the time")])


def slowdown(calm: Training, troubled: Training) -> str:
    over = "" if troubled.reached else "over "
    return (f"{over}{troubled.seconds / calm.seconds:.1f} times as long "
            f"({calm.seconds:.0f} s to {over}{troubled.seconds:.0f} s)")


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
                        f"with these hosts, gossip takes {slowdown(*gossip)}, and the all-reduce "
                        f"{slowdown(*exact)}")]
    for (own, other), case in (((gossip[1], exact[0]), "for the same loss"),
                               (uneven, "with very different data")):
        steps = relative((own.periods, other.periods), "steps", case)
        findings.append(steps if own.reached else Finding(max(steps.ratio, 1),
                                                          f"over {steps.text}"))
    return row(f"pairwise gossip on {hosts} distant hosts, some of them slow or freezing",
               "an all-reduce: Starling's exact mean on a complete graph", findings)


def death(hosts: int, ours: Training, gloo: Training) -> str:
    def outcome(run: Training) -> str:
        return "finish" if run.reached else "fail" if run.failed else "do not finish in time"

    findings = [Finding(0 if ours.reached and not gloo.reached else 1,
                        f"the others {outcome(ours)}; with Gloo, they {outcome(gloo)}")]
    if ours.reached and gloo.failed:
        findings.append(Finding(ours.pause / gloo.pause,
                                f"they continue after {ours.pause:.1f} s, while Gloo reports its "
                                f"error after {gloo.pause:.1f} s"))
    return row(f"one of {hosts} hosts dies in a training", "Gloo's all-reduce", findings)
