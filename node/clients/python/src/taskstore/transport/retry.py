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

from taskstore.errors import OutcomeUnknownError, StoreError, error_for

from .auth import auth_header

T = TypeVar("T")
log = logging.getLogger("taskstore")
to_json = json.JSONEncoder(ensure_ascii=False, allow_nan=False).encode

INCARNATION_HEADER = "taskstore-incarnation"
ATTEMPT_SECONDS = 5.0
"""After this time without an answer, the next member is asked, and before half of the deadline is over."""
REQUEST_BYTES_MAX = 8 << 20
"""The store closes the connection on which more comes, without an answer."""
BACKOFF_SECONDS_MIN = 0.02
BACKOFF_SECONDS_MAX = 0.5
WARN_AFTER_SECONDS = 1.0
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
    mutates: bool = True

    def encode(self, wait: float) -> tuple[str, bytes | None]:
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


class Attempt(NamedTuple):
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


class Response(NamedTuple):
    """The answer of a member."""

    status: int
    headers: Mapping[str, str]
    content: bytes


class TransportFailure(Enum):
    """The reason for a missing answer."""

    NOT_SENT = auto()
    """No connection was opened. Nothing was done."""
    TLS = auto()
    """TLS failed, as it would again. Nothing was done."""
    LOST = auto()
    """The connection was lost, or the member took too long."""


@dataclass(frozen=True)
class NoResponse:
    """An attempt without an answer."""

    kind: TransportFailure
    text: str


Flow: TypeAlias = Generator[Attempt | float, Response | NoResponse | None, T]
"""Yields attempts, and pauses in seconds. Returns the result."""


class RetryDecision(Enum):
    """The next step after a failed attempt."""

    FINAL = auto()
    RETRY = auto()
    FAIL_OVER = auto()


@dataclass(frozen=True)
class RequestFailure:
    """A failed attempt."""

    error: StoreError
    decision: RetryDecision
    may_have_applied: bool = False
    """The attempt may have taken effect."""
    retry_after: float = 0.0

    @classmethod
    def classify(cls, url: str, received: Response | NoResponse | None) -> RequestFailure:
        """Judge what came back from a member."""
        if not isinstance(received, Response):
            no_response = received or NoResponse(TransportFailure.LOST, "no answer")
            error = error_for("UNREACHABLE", f"{url}: {no_response.text}")
            decision = (
                RetryDecision.FINAL if no_response.kind is TransportFailure.TLS else RetryDecision.FAIL_OVER
            )
            return cls(error, decision, may_have_applied=no_response.kind is TransportFailure.LOST)
        reason, detail, facts = _parse_problem(received)
        seconds = received.headers.get("retry-after", "")
        retry_after = float(seconds) if seconds.isdecimal() else 0.0
        if not reason:
            # A proxy answered in place of a member.
            error = error_for("UNREACHABLE", f"{url} answered {received.status}: {detail}")
            decision = RetryDecision.FAIL_OVER if received.status >= 500 else RetryDecision.FINAL  # noqa: PLR2004
            return cls(error, decision, may_have_applied=decision is RetryDecision.FAIL_OVER)
        decision = RetryDecision.FINAL
        if reason in {"NO_LEADER", "NOT_READY", "WRONG_INCARNATION"}:
            decision = RetryDecision.FAIL_OVER
        elif reason == "OUTCOME_UNKNOWN" or (reason == "QUOTA" and retry_after):
            decision = RetryDecision.RETRY
        return cls(error_for(reason, detail, facts), decision, reason == "OUTCOME_UNKNOWN", retry_after)


def _parse_problem(response: Response) -> tuple[str, str, dict[str, object]]:
    try:
        body = json.loads(response.content)
        standard = ("type", "title", "status", "detail", "reason")
        facts = {name: value for name, value in body.items() if name not in standard}
        return body["reason"], body["detail"], facts
    except (ValueError, KeyError, TypeError, AttributeError):
        return "", response.content[:200].decode(errors="replace"), {}


class Backoff:
    """The pauses of one request before each retry."""

    def __init__(self, members: int) -> None:
        # Several members may be behind one address, so one retry comes at once even then.
        self.members = self.left = max(members - 1, 1)
        self.delay = BACKOFF_SECONDS_MIN

    def after(self, failure: RequestFailure) -> float:
        """Return the next pause. A member that was not asked yet may be ready, so it is asked at once."""
        if failure.decision is RetryDecision.FAIL_OVER and self.left > 0:
            self.left -= 1
            return 0.0
        self.left = self.members
        jittered = self.delay * random.uniform(0.5, 1.5)  # noqa: S311
        self.delay = min(self.delay * 2, BACKOFF_SECONDS_MAX)
        return max(min(failure.retry_after, BACKOFF_SECONDS_MAX), jittered)


class Retrier:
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
        attempt_seconds = min(ATTEMPT_SECONDS, seconds / 2)
        backoff = Backoff(len(self._urls))
        may_have_applied = reconnect = has_warned = token_reloaded = False
        while True:
            member = self._current
            now = time.monotonic()
            wait = max(start + request.wait - now, 0.0)
            timeout = min(max(deadline - now, 0.001), attempt_seconds + wait)
            url = self._urls[member]
            path, content = request.encode(wait)
            if content and len(content) > REQUEST_BYTES_MAX:
                detail = f"a request must have at most {REQUEST_BYTES_MAX} bytes, and has {len(content)}"
                raise error_for("TOO_LARGE", detail)
            headers = {**self._headers(reconnect), **auth_header(self._token_file, url)}
            received = yield Attempt(request.method, url, path, content, headers, timeout, deadline)
            if isinstance(received, Response):
                self._incarnation = max(self._incarnation, int(received.headers.get(INCARNATION_HEADER, "0")))
                if received.status < 300:  # noqa: PLR2004
                    return json.loads(received.content)
            failure = RequestFailure.classify(url, received)
            if failure.error.reason == "TOKEN_EXPIRED" and not token_reloaded:
                # The file may have a new token by now.
                token_reloaded = True
                continue
            may_have_applied |= request.mutates and failure.may_have_applied
            reconnect = failure.error.reason in {"NO_LEADER", "NOT_READY"}
            # Another request may have gone on to the next member already.
            if failure.decision is RetryDecision.FAIL_OVER and self._current == member:
                self._current = (member + 1) % len(self._urls)
            pause = backoff.after(failure)
            now = time.monotonic()
            if failure.decision is RetryDecision.FINAL or now + pause >= deadline:
                raise _unknown_outcome(failure) if may_have_applied else failure.error
            if now - start > WARN_AFTER_SECONDS and not has_warned:
                log.warning("%s; trying again for %.0f s", failure.error, deadline - now)
                has_warned = True
            yield pause

    def _headers(self, reconnect: bool) -> dict[str, str]:  # noqa: FBT001
        """Return what goes with a request.

        With the latest known incarnation, a member of an earlier one refuses the request instead of serving
        old data. A connection to a member that turned us away is given up, since a Service may lead the next
        one elsewhere.
        """
        headers = {"content-type": "application/json"}
        if self._incarnation:
            headers[INCARNATION_HEADER] = str(self._incarnation)
        if reconnect:
            headers["connection"] = "close"
        return headers


def _unknown_outcome(failure: RequestFailure) -> StoreError:
    """Return what to report when an earlier attempt may have taken effect."""
    error = failure.error
    if failure.decision is RetryDecision.FINAL and error.reason not in {"DISK_HIGH_WATER", "UNREACHABLE"}:
        return error
    text = f"an earlier attempt may have taken effect; the last one: {error.detail}"
    return OutcomeUnknownError("OUTCOME_UNKNOWN", text, error.facts)
