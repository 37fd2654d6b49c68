"""How the sites agree on their next call, and exchange its values.

Calls have no common number: a site may restart, and an analyst may interrupt a call and make
another one. Instead, each call is an *offer* with a random name, which describes the call and has
no value of a row. A site that holds an open offer of every other site takes them as its *round*,
and sends its offer again with the names of that round. That binds the others to this offer, even
if its call ends before they have seen all offers.

Values travel in numbered stages, and each stage names its round. So sites that have formed
different rounds never combine their values. A call that fails sends a *verdict*, which the other
sites raise, too. Nothing of a call outlasts it, so it can always be repeated.

A message is a line of JSON and some bytes. No part of it is ever evaluated.
"""

import contextlib
import ctypes
import dataclasses
import json
import logging
import secrets
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from .. import Ended, Lost, Refused
from .._library import LOST, REFUSED, library

PAUSE = 100  # milliseconds in C before Python can handle Ctrl-C
_REPEAT_SECONDS = 1.0  # between two copies of an open offer
_PATIENCE_SECONDS = 5.0  # before a site says what it waits for
ANY = "any"  # in must_agree, under the title of a type: that of any other site will do
_AGAIN = "; all sites can repeat the call"
log = logging.getLogger("starling")

library.starling_site_new.restype = ctypes.c_void_p
library.starling_site_ask.restype = ctypes.c_char_p
library.starling_site_ask.argtypes = (ctypes.c_void_p, ctypes.c_char_p, ctypes.c_void_p)
library.starling_site_free.argtypes = (ctypes.c_void_p,)


def error_of(code: int, text: str) -> Exception:
    """code: an exit code of starling-node."""
    return {REFUSED: Refused, LOST: Lost}.get(code, RuntimeError)(text)


def printable(text: object, most: int = 2000) -> str:
    return "".join(c if c.isprintable() else "?" for c in str(text)[:most])


def _json_of(value: Any) -> bytes:
    """Which functions of NumPy return its own kind of number depends on its version."""
    def plain(one: Any) -> Any:
        if type(one).__module__ != "numpy":
            raise TypeError(f"a message cannot hold a {type(one).__name__}")
        return one.tolist()

    return json.dumps(value, default=plain).encode()


def answer_of(handle: int, what: str, addresses: Sequence[int] = (), **request: Any) -> Any:
    """Of node/studies/site_library.cc."""
    text = _json_of({"what": what, **request})
    buffers = (ctypes.c_void_p * len(addresses))(*addresses)
    answer = json.loads(library.starling_site_ask(handle, text, buffers))
    if isinstance(answer, dict) and "error" in answer:
        raise error_of(answer["code"], answer["error"])
    return answer


@dataclasses.dataclass
class Offer:
    """A call of another site."""

    name: str
    facts: dict[str, Any]
    round: list[str] | None = None
    is_taken: bool = False  # into a round of this site
    stages: dict[int, tuple[dict[str, Any], bytes]] = dataclasses.field(default_factory=dict)
    verdict: dict[str, Any] | None = None


class Links:
    """The connections of this site (node/studies/site_library.cc), and the offers it has got."""

    def __init__(self, **place: Any) -> None:
        self._handle = library.starling_site_new()
        if not self._handle:
            raise MemoryError
        try:
            self.about: dict[str, Any] = self.ask("open", **place)
        except BaseException:
            self.close()
            raise
        self.id: int = self.about["id"]
        self.others: list[int] = [site for site in self.about["members"] if site != self.id]
        self.offers: dict[int, list[Offer]] = {site: [] for site in self.others}
        self.losses: dict[int, str] = {}  # that no call has reported yet
        # The offers of the latest round that has failed before this site had seen all of them.
        self.spent: list[str] = []
        # The sites whose loss would be news, and whether each has made an offer.
        self._watched = dict.fromkeys(self.others, False)

    def close(self) -> None:
        handle, self._handle = self._handle, None
        library.starling_site_free(handle)

    def ask(self, what: str, addresses: Sequence[int] = (), **request: Any) -> Any:
        if not self._handle:
            raise Ended("the program has closed this Site")
        return answer_of(self._handle, what, addresses, **request)

    def read(self, what: str, size: int, **request: Any) -> bytes:
        buffer = ctypes.create_string_buffer(size)
        self.ask(what, [ctypes.addressof(buffer)], size=size, **request)
        return buffer.raw

    def send(self, head: Mapping[str, Any], body: bytes = b"") -> None:
        message = _json_of(head) + b"\n" + body
        buffer = ctypes.create_string_buffer(message)
        self.ask("send", [ctypes.addressof(buffer)], size=len(message))

    def title(self, *sites: int) -> str:
        names = dict(self.about["names"])
        return ("site " if len(sites) == 1 else "sites ") + ", ".join(
            f"{site} ({names[site]})" if names.get(site) else str(site) for site in sites)

    def absent(self) -> dict[int, str]:
        return dict(self.ask("absent"))

    def verdict_of_loss(self, site: int, why: str) -> dict[str, Any]:
        return {"code": LOST, "lost": site, "text": f"{self.title(site)} is lost: {why}{_AGAIN}, "
                                                    "which then waits for that site"}

    def note_reported(self, site: int) -> None:
        self.losses.clear()
        self._watched.pop(site, None)

    def receive(self, own: str, milliseconds: int = 0) -> None:
        """Reads all that has arrived. own: the name of the present offer of this site."""
        while event := self.ask("next", milliseconds=milliseconds):
            milliseconds, site = 0, event["site"]
            if "lost" in event:
                self._lose(site, event["lost"], event["has_closed"], own)
            else:
                head, _, body = self.read("take", event["size"]).partition(b"\n")
                self._store(site, json.loads(head), body, own)

    def _lose(self, site: int, why: str, has_closed: bool, own: str) -> None:
        self._end_offers(site, self.verdict_of_loss(site, why), own)
        # A site that closes before any call may belong to an earlier script.
        if site in self._watched and (self._watched[site] or not has_closed):
            del self._watched[site]
            self.losses[site] = why

    def _end_offers(self, site: int, verdict: dict[str, Any], own: str) -> None:
        for offer in self.offers[site]:
            offer.verdict = offer.verdict or verdict
        self.offers[site] = [offer for offer in self.offers[site] if own in (offer.round or ())]

    def _store(self, site: int, head: dict[str, Any], body: bytes, own: str) -> None:
        offer = next((known for known in self.offers[site] if known.name == head["name"]), None)
        if offer is None and "facts" in head:
            text = f"{self.title(site)} has gone on to another call{_AGAIN}"
            self._end_offers(site, {"code": LOST, "text": text}, own)
            self.offers[site].append(offer := Offer(head["name"], head["facts"]))
            self._watched[site] = True
        if offer is None:
            return
        offer.round = head.get("round", offer.round)
        offer.verdict = head.get("verdict", offer.verdict)
        if "stage" in head:
            offer.stages[head["stage"]] = head, body


class Call:
    """One call of this site.

    must_agree  what all sites must have in common, by a title for the message. A value in a list
                is a digest, which no message shows.
    tells       what the others need to know besides
    abstains    this site brings no rows, so its `must_agree` may lack titles, such as types
    """

    def __init__(self, links: Links, what: str) -> None:
        self.links, self.name = links, secrets.token_hex(16)
        self.must_agree: dict[str, Any] = {"the call": what}
        self.tells: dict[str, Any] = {"key": links.about["key"]}
        self.abstains = False
        self.round: list[str] = []
        self._offers: dict[int, Offer] = {}
        self._stage = 0
        self._verdict: dict[str, Any] | None = None

    def __enter__(self) -> "Call":
        return self

    def __exit__(self, kind: Any, error: BaseException | None, trace: Any) -> None:
        if error is None:
            return
        # The text of an own error may show values, so it stays here.
        site = self.links.id
        own = self._failure_of(site) if isinstance(error, Exception) else {
            "code": LOST, "text": f"{self.links.title(site)} has interrupted the call{_AGAIN}"}
        # With the round, a site raises this verdict even if the first one to send it is slower.
        self.links.send({"name": self.name, "verdict": self._verdict or own}
                        | ({"round": self.round} if self.round else {}))

    def _failure_of(self, *sites: int) -> dict[str, Any]:
        return {"code": REFUSED, "text": f"this call has failed at {self.links.title(*sites)}, "
                                         f"where the error says why{_AGAIN}"}

    def shared_error(self, code: int, text: str, lost: Any = None) -> Exception:
        """An error that the other sites may read, and will raise, too."""
        self._verdict = {"code": code, "text": text, "lost": lost}
        if lost in self.links.others:
            self.links.note_reported(lost)
        return error_of(code, printable(text))

    @contextlib.contextmanager
    def preparing(self) -> Iterator[None]:
        """After this block, all sites have begun the same call.

        A site whose block fails still takes part. Otherwise a script that catches the error would
        go on, and its next call would meet this call of the others.
        """
        try:
            yield
        except Exception as error:
            with contextlib.suppress(Lost, Refused, RuntimeError):
                self._meet(error)
            raise
        self._meet(None)

    def told(self, what: str) -> dict[int, Any]:
        """By site, including this one."""
        others = {site: offer.facts["tells"][what] for site, offer in self._offers.items()}
        return dict(sorted((others | {self.links.id: self.tells[what]}).items()))

    def _meet(self, error: Exception | None) -> None:
        links = self.links
        links.receive(self.name)
        absent = links.absent()
        links.losses = {site: why for site, why in links.losses.items() if site in absent}
        facts = {"must_agree": self.must_agree, "tells": self.tells, "has_failed": bool(error),
                 "abstains": self.abstains}
        facts = json.loads(_json_of(facts))  # as the others read them
        self._await_offers({"name": self.name, "facts": facts}, error)
        names = {site: offer.name for site, offer in self._offers.items()} | {links.id: self.name}
        self.round = [names[site] for site in sorted(names)]
        for offer in self._offers.values():
            offer.is_taken = True
        links.send({"name": self.name, "facts": facts, "round": self.round})
        self._compare({site: offer.facts for site, offer in self._offers.items()}
                      | {links.id: facts})

    def _offer_of(self, site: int) -> Offer | None:
        offers = self.links.offers[site]
        for offer in offers:
            if self.name in (offer.round or ()):
                if offer.verdict:
                    self.links.spent = self.round = offer.round or []
                    raise self._error_in(offer.verdict)
                return offer
        is_open = offers and not (offers[-1].round or offers[-1].is_taken or offers[-1].verdict)
        return offers[-1] if is_open and offers[-1].name not in self.links.spent else None

    def _await_offers(self, own: Mapping[str, Any], error: Exception | None) -> None:
        links, began = self.links, time.monotonic()
        sent_at, all_there_at, said = 0.0, began, ""
        known: dict[int, str] | None = None
        while True:
            self._offers = {site: offer for site in links.others if (offer := self._offer_of(site))}
            if len(self._offers) == len(links.others):
                return
            for site, why in links.losses.items():
                raise self._error_in(links.verdict_of_loss(site, why))
            absent, now = links.absent(), time.monotonic()
            if known is None or absent.keys() != known.keys() or now > sent_at + _REPEAT_SECONDS:
                links.send(own)
                known, sent_at = absent, now
            text = "; ".join(
                f"{links.title(site)} " + (f"is not connected: {absent[site]}" if site in absent
                                           else "has not made its next call yet")
                for site in links.others if site not in self._offers)
            all_there_at = all_there_at if absent else now
            if now > all_there_at + links.about["start_limit"]:
                raise self.shared_error(LOST, f"local.start_limit has passed: {text}{_AGAIN}")
            if now > began + (_REPEAT_SECONDS if error else _PATIENCE_SECONDS) and text != said:
                if error and not said:
                    log.warning("starling: %s. Interrupt this call to correct it, or wait until "
                                "the other sites learn that it has failed [waiting]", error)
                log.warning("starling: waiting: %s [waiting]", said := text)
            links.receive(self.name, PAUSE)

    def _compare(self, facts: Mapping[int, Mapping[str, Any]]) -> None:
        facts = dict(sorted(facts.items()))
        failed = [site for site in facts if facts[site]["has_failed"]]
        described = {site: facts[site]["must_agree"] for site in facts}
        for title in dict.fromkeys(title for one in described.values() for title in one):
            groups: dict[str, list[int]] = {}
            for site, one in described.items():
                if title.startswith("the type of") and one.get(title) == ANY:
                    continue
                if title in one or not (site in failed or facts[site]["abstains"]):
                    groups.setdefault(json.dumps(one.get(title)), []).append(site)
            if len(groups) < 2:
                continue
            shown = "; ".join(
                f"{self.links.title(*sites)}: " + (
                    "nothing" if value == "null" else f"variant {k + 1}" if value.startswith("[")
                    else printable(json.loads(value), 500))
                for k, (value, sites) in enumerate(groups.items()))
            raise self.shared_error(REFUSED, f"the sites differ in {title}: {shown}. "
                                             "No value has left a site")
        if failed:
            raise self._error_in(self._failure_of(*failed))
        if self.abstains:
            self.must_agree = max(described.values(), key=len)

    def _error_in(self, verdict: Mapping[str, Any]) -> Exception:
        return self.shared_error(verdict["code"], verdict["text"], verdict.get("lost"))

    def require_others(self) -> None:
        self.links.receive(self.name)
        for offer in self._offers.values():
            if offer.verdict:
                raise self._error_in(offer.verdict)

    def send(self, value: Any = None, body: bytes = b"") -> None:
        """Begins the next stage."""
        self._stage += 1
        self.links.send(
            {"name": self.name, "stage": self._stage, "round": self.round, "value": value}, body)

    def receive(self) -> list[tuple[Any, bytes]]:
        """What the other sites have sent in this stage."""
        stage = self._stage
        while late := [offer for offer in self._offers.values() if stage not in offer.stages]:
            for offer in late:
                if offer.verdict:
                    raise self._error_in(offer.verdict)
            self.links.receive(self.name, PAUSE)
        found = [offer.stages.pop(stage) for offer in self._offers.values()]
        if any(head["round"] != self.round for head, _ in found):
            raise self.shared_error(LOST, f"a site has interrupted the call{_AGAIN}")
        return [(head["value"], body) for head, body in found]

    def gather(self, value: Any) -> dict[int, Any]:
        """One stage. Returns the values of all sites, including this one."""
        self.send(value)
        others = {site: found for site, (found, _) in zip(self._offers, self.receive())}
        return dict(sorted((others | {self.links.id: value}).items()))

    def name_of_next_stage(self) -> str:
        return " ".join([*self.round, str(self._stage + 1)])
