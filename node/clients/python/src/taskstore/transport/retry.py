"""Sends a request until the store has answered it.

Every request takes effect once: a create by its id, a claim by its claim id, a settle by its token. The ids
are in the request before its first attempt, so an attempt whose outcome is unknown may be sent again, to
another member.

Generators make all decisions: they yield each attempt or pause, and get the answer back. `Store` and
`AsyncStore` only carry that out, so both behave alike.
"""

from __future__ import annotations

import json
import logging
import random
import time
from collections.abc import Generator, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, NamedTuple, TypeAlias, TypeVar
from urllib.parse import urlencode

from taskstore.errors import OutcomeUnknownError, StoreError, error_of

from .auth import shown

T = TypeVar("T")
log = logging.getLogger("taskstore")
to_json = json.JSONEncoder(ensure_ascii=False, allow_nan=False).encode

INCARNATION = "taskstore-incarnation"
ATTEMPT_SECONDS = 5.0
"""After this time without an answer, the next member is asked, and before half of the deadline is over."""
REQUEST_BYTES_MAX = 8 << 20
"""The store closes the connection on which more comes, without an answer."""
BACK_OFF_MIN = 0.02
BACK_OFF_MAX = 0.5
SILENT_SECONDS = 1.0
"""After this time without success, a warning says what is wrong."""


class Request(NamedTuple):
    """A request to any member.

    `wait` is how many seconds the store may wait before it answers. `seconds` is a deadline of its own.
    """

    method: str
    path: str
    body: Mapping[str, object] | None = None
    query: Mapping[str, object] | None = None
    wait: float = 0.0
    seconds: float = float("inf")
    changes: bool = True

    def written(self, wait: float) -> tuple[str, bytes | None]:
        """Return path and body. A repeat asks only for the wait that is left."""
        wait_ms = {"wait_ms": round(wait * 1_000)} if self.wait else {}
        if self.body is None:
            return f"{self.path}?{urlencode({**(self.query or {}), **wait_ms})}", None
        text = to_json({**self.body, **wait_ms} if wait_ms else self.body)
        try:
            return self.path, text.encode()
        except UnicodeEncodeError as error:
            found = text[max(error.start - 40, 0) : error.end + 1]
            message = f"only payloads, results and values may have characters that UTF-8 lacks: {found!r}"
            raise ValueError(message) from None


class Send(NamedTuple):
    """One attempt, at one member."""

    method: str
    member: str
    """The address of the member as a URL."""
    path: str
    content: bytes | None
    headers: dict[str, str]
    timeout: float
    """The seconds that may pass without a sign of the member."""
    end: float
    """When the attempt has to be over, on the monotonic clock."""

    @property
    def url(self) -> str:
        """The whole address."""
        return self.member + self.path


class Answer(NamedTuple):
    """The answer of a member."""

    status: int
    headers: Mapping[str, str]
    content: bytes


class Silence(Enum):
    """The reason for a missing answer."""

    UNSENT = auto()
    """No connection was opened. Nothing was done."""
    REFUSED = auto()
    """TLS failed, as it would again. Nothing was done."""
    LOST = auto()
    """The connection was lost, or the member took too long."""


@dataclass(frozen=True)
class NoAnswer:
    """An attempt without an answer."""

    why: Silence
    text: str


Flow: TypeAlias = Generator[Send | float, Answer | NoAnswer | None, T]
"""Yields attempts, and pauses in seconds. Returns the result."""


class Verdict(Enum):
    """The next step after a failed attempt."""

    FINAL = auto()
    RETRY = auto()
    RETRY_ELSEWHERE = auto()


@dataclass(frozen=True)
class Trouble:
    """A failed attempt."""

    error: StoreError
    verdict: Verdict
    is_in_doubt: bool = False
    """The attempt may have taken effect."""
    retry_after: float = 0.0

    @classmethod
    def of(cls, url: str, reply: Answer | NoAnswer | None) -> Trouble:
        """Judge what came back from a member."""
        if not isinstance(reply, Answer):
            silence = reply or NoAnswer(Silence.LOST, "no answer")
            error = error_of("UNREACHABLE", f"{url}: {silence.text}")
            verdict = Verdict.FINAL if silence.why is Silence.REFUSED else Verdict.RETRY_ELSEWHERE
            return cls(error, verdict, is_in_doubt=silence.why is Silence.LOST)
        reason, detail, facts = _problem(reply)
        seconds = reply.headers.get("retry-after", "")
        retry_after = float(seconds) if seconds.isdecimal() else 0.0
        if not reason:
            # A proxy answered in place of a member.
            error = error_of("UNREACHABLE", f"{url} answered {reply.status}: {detail}")
            verdict = Verdict.RETRY_ELSEWHERE if reply.status >= 500 else Verdict.FINAL  # noqa: PLR2004
            return cls(error, verdict, is_in_doubt=verdict is Verdict.RETRY_ELSEWHERE)
        verdict = Verdict.FINAL
        if reason in {"NO_LEADER", "NOT_READY", "WRONG_INCARNATION"}:
            verdict = Verdict.RETRY_ELSEWHERE
        elif reason == "OUTCOME_UNKNOWN" or (reason == "QUOTA" and retry_after):
            verdict = Verdict.RETRY
        return cls(error_of(reason, detail, facts), verdict, reason == "OUTCOME_UNKNOWN", retry_after)


def _problem(answer: Answer) -> tuple[str, str, dict[str, object]]:
    try:
        body = json.loads(answer.content)
        standard = ("type", "title", "status", "detail", "reason")
        facts = {name: value for name, value in body.items() if name not in standard}
        return body["reason"], body["detail"], facts
    except (ValueError, KeyError, TypeError, AttributeError):
        return "", answer.content[:200].decode(errors="replace"), {}


class Pauses:
    """The pauses of one request before each retry."""

    def __init__(self, members: int) -> None:
        # Several members may be behind one address, so one retry comes at once even then.
        self.members = self.left = max(members - 1, 1)
        self.back_off = BACK_OFF_MIN

    def after(self, trouble: Trouble) -> float:
        """Return the next pause. A member that was not asked yet may be ready, so it is asked at once."""
        if trouble.verdict is Verdict.RETRY_ELSEWHERE and self.left > 0:
            self.left -= 1
            return 0.0
        self.left = self.members
        jittered = self.back_off * random.uniform(0.5, 1.5)  # noqa: S311
        self.back_off = min(self.back_off * 2, BACK_OFF_MAX)
        return max(min(trouble.retry_after, BACK_OFF_MAX), jittered)


class Members:
    """The members behind the addresses of a store, and what is known about them."""

    def __init__(self, urls: tuple[str, ...], seconds: float, token_file: str | None = None) -> None:
        self._token_file = token_file
        self._urls = urls
        self._seconds = seconds
        # Threads may change both numbers at once without harm: the next answer puts them right. A lock that
        # another thread holds while the process forks would never be free in the new one.
        self._current = 0
        self._incarnation = 0

    def send(self, request: Request) -> Flow[Any]:
        """Return the answer to a request, as JSON."""
        start = time.monotonic()
        seconds = min(self._seconds, request.seconds)
        deadline = start + seconds + request.wait
        patience = min(ATTEMPT_SECONDS, seconds / 2)
        pauses = Pauses(len(self._urls))
        is_in_doubt = is_turned_away = is_told = is_expired = False
        while True:
            member = self._current
            now = time.monotonic()
            wait = max(start + request.wait - now, 0.0)
            timeout = min(max(deadline - now, 0.001), patience + wait)
            url = self._urls[member]
            path, content = request.written(wait)
            if content and len(content) > REQUEST_BYTES_MAX:
                detail = f"a request must have at most {REQUEST_BYTES_MAX} bytes, and has {len(content)}"
                raise error_of("TOO_LARGE", detail)
            headers = {**self._headers(is_turned_away), **shown(self._token_file, url)}
            reply = yield Send(request.method, url, path, content, headers, timeout, deadline)
            if isinstance(reply, Answer):
                self._incarnation = max(self._incarnation, int(reply.headers.get(INCARNATION, "0")))
                if reply.status < 300:  # noqa: PLR2004
                    return json.loads(reply.content)
            trouble = Trouble.of(url, reply)
            if trouble.error.reason == "TOKEN_EXPIRED" and not is_expired:
                # The file may have a new token by now.
                is_expired = True
                continue
            is_in_doubt |= request.changes and trouble.is_in_doubt
            is_turned_away = trouble.error.reason in {"NO_LEADER", "NOT_READY"}
            # Another request may have gone on to the next member already.
            if trouble.verdict is Verdict.RETRY_ELSEWHERE and self._current == member:
                self._current = (member + 1) % len(self._urls)
            pause = pauses.after(trouble)
            now = time.monotonic()
            if trouble.verdict is Verdict.FINAL or now + pause >= deadline:
                raise _after_doubt(trouble) if is_in_doubt else trouble.error
            if now - start > SILENT_SECONDS and not is_told:
                log.warning("%s; trying again for %.0f s", trouble.error, deadline - now)
                is_told = True
            yield pause

    def _headers(self, is_turned_away: bool) -> dict[str, str]:  # noqa: FBT001
        """Return what goes with a request.

        With the latest known incarnation, a member of an earlier one refuses the request instead of serving
        old data. A connection to a member that turned us away is given up, since a Service may lead the next
        one elsewhere.
        """
        headers = {"content-type": "application/json"}
        if self._incarnation:
            headers[INCARNATION] = str(self._incarnation)
        if is_turned_away:
            headers["connection"] = "close"
        return headers


def _after_doubt(trouble: Trouble) -> StoreError:
    """Return what to report when an earlier attempt may have taken effect."""
    error = trouble.error
    if trouble.verdict is Verdict.FINAL and error.reason not in {"DISK_HIGH_WATER", "UNREACHABLE"}:
        return error
    text = f"an earlier attempt may have taken effect; the last one: {error.detail}"
    return OutcomeUnknownError("OUTCOME_UNKNOWN", text, error.facts)
