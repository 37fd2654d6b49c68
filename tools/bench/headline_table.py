"""Turns the figures of `starling-bench headline` into the lines of a table.

Each line has one cost of Starling, and that of another way. So a ratio below 1 is a win. A job that
has met its time limit gives only a lower bound, and its cells say so.
"""

from typing import NamedTuple

from launcher.project import RunError
from troubles import Training

HEAD = ("| task | cost | Starling | compared with | its cost | ratio |\n"
        "|---|---|---:|---|---:|---:|")


class Bound(float):
    """The true cost is higher."""


def _figure(value: float) -> str:
    digits = f"{value:,.0f}" if value >= 1000 else f"{value:#.3g}".rstrip(".")
    return f"over {digits}" if isinstance(value, Bound) else digits


class Line(NamedTuple):
    task: str
    cost: str
    ours: float
    other: str
    theirs: float

    def ratio(self) -> str:
        sides = isinstance(self.ours, Bound), isinstance(self.theirs, Bound)
        if all(sides):
            return "unknown"
        digits = f"{self.ours / self.theirs:#.2g}".rstrip(".")
        return "over " * sides[0] + "under " * sides[1] + digits

    def text(self) -> str:
        return (f"| {self.task} | {self.cost} | {_figure(self.ours)} | {self.other} | "
                f"{_figure(self.theirs)} | {self.ratio()} |")


def _until_loss(run: Training, cost: float) -> float:
    return cost if run.reached else Bound(cost)


def troubles(hosts: int, gossip: tuple[Training, Training], exact: tuple[Training, Training],
             uneven: tuple[Training, Training]) -> list[Line]:
    """The calm runs show how much of a lead is due to the delay of the links alone.

    gossip, exact  the calm run and the troubled one
    uneven         on very different data: troubled gossip, and the calm exact mean. Troubles change
                   the time of an exact mean, but not its steps.
    """
    if not (gossip[0].reached and exact[0].reached and uneven[1].reached):
        raise RunError("a run without troubles has not reached the loss; use an idle machine")
    calm = f"{hosts} distant hosts train a small model by pairwise gossip"
    troubled = f"{calm}, while some are slow or freeze"
    return [Line(task, cost, _until_loss(ours, getattr(ours, field)), "an all-reduce",
                 _until_loss(theirs, getattr(theirs, field)))
            for task, cost, field, (ours, theirs) in (
                (calm, "seconds", "seconds", (gossip[0], exact[0])),
                (troubled, "seconds", "seconds", (gossip[1], exact[1])),
                ("the same", "steps", "periods", (gossip[1], exact[0])),
                ("the same with very different data", "steps", "periods", uneven))]


def death(hosts: int, ours: Training, gloo: Training) -> Line:
    """Errors: RunError unless Starling goes on and Gloo fails, because the line says so."""
    if not (ours.reached and gloo.failed):
        raise RunError("after the death, " + ("Gloo has not failed" if ours.reached
                                              else "Starling has not reached the loss"))
    return Line(f"{hosts} hosts train a small model, and go on when one is killed",
                "seconds of the pause", ours.pause, "Gloo, until it fails", gloo.pause)
