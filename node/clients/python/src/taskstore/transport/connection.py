"""Connections for threads. An attempt ends when its time is over, whichever step is slow."""

from __future__ import annotations

import select
import socket
import ssl
import threading
import time
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from .http1 import Received, reading, written
from .pool import Idle
from .retry import Answer, NoAnswer, Send, Silence

if TYPE_CHECKING:
    from collections.abc import Callable

    from .settings import Settings

DIAL_SECONDS = 2.0
"""How long each address of a member may take to accept a connection."""
PIECE_BYTES = 64 << 10


class Connection:
    """One connection, for one attempt at a time."""

    def __init__(self, opened: socket.socket) -> None:
        self._socket = opened
        self._seconds = 0.0
        self._arrived = _looks(opened)
        self.close = opened.close
        self.idle_since = 0.0

    @classmethod
    def open(cls, send: Send, settings: Settings) -> Connection:
        """Connect to the first address of a member that answers."""
        url = urlsplit(send.member)
        host, port = url.hostname or "", url.port or 0
        failure = OSError(f"the name {host} has no address")
        for address in _addresses(host, port, send.end - time.monotonic()):
            try:
                opened = socket.create_connection((address, port), min(DIAL_SECONDS, _left(send)))
            except OSError as error:
                failure = error
                continue
            try:
                opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if url.scheme == "https":
                    opened.settimeout(min(DIAL_SECONDS, _left(send)))
                    # Mounted certificates are replaced some day, so each connection reads them again.
                    name = settings.server_name or host
                    opened = settings.trust().wrap_socket(opened, server_hostname=name)
            except BaseException:
                opened.close()
                raise
            return cls(opened)
        raise failure

    def is_open(self) -> bool:
        """Tell whether the member has not closed the connection. Nothing else arrives on an unused one."""
        return not self._arrived()

    def _limit(self, send: Send) -> None:
        """Give the next step its time."""
        seconds = _left(send)
        if seconds != self._seconds:
            self._seconds = seconds
            self._socket.settimeout(seconds)

    def ask(self, send: Send) -> Received:
        """Send a request, and wait for its answer."""
        unsent = memoryview(written(send))
        try:
            while unsent:
                self._limit(send)
                unsent = unsent[self._socket.send(unsent) :]
        except TimeoutError:
            raise
        except OSError:
            pass  # A member that refuses a request may answer before it has read all of it.
        steps = reading()
        next(steps)
        while True:
            self._limit(send)
            try:
                steps.send(self._socket.recv(PIECE_BYTES))
            except StopIteration as end:
                return end.value  # type: ignore[no-any-return]


def _looks(opened: socket.socket) -> Callable[[], object]:
    """Return a function that tells whether something has arrived."""
    if not hasattr(select, "poll"):  # Elsewhere than on Windows, `select` takes only small numbers of files.
        return lambda: select.select([opened], [], [], 0)[0]
    poll = select.poll()
    poll.register(opened, select.POLLIN)
    return lambda: poll.poll(0)


class Connections:
    """The open connections of one process."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._idle: Idle[Connection] = Idle()
        self.close = self._idle.close

    def send(self, send: Send) -> Answer | NoAnswer:
        """Make an attempt, on an unused connection if there is one."""
        try:
            connection = self._idle.take(send.member) or Connection.open(send, self._settings)
        except OSError as error:
            return no_answer(error, Silence.UNSENT)
        is_last = True
        try:
            answer, is_last = connection.ask(send)
        except OSError as error:
            return no_answer(error, Silence.LOST)
        finally:
            if is_last or "connection" in send.headers:
                connection.close()
            else:
                self._idle.keep(send.member, connection)
        return answer


def no_answer(error: OSError, why: Silence) -> NoAnswer:
    """Return what a failed attempt means."""
    if isinstance(error, ssl.SSLError) and not isinstance(
        error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError
    ):
        return NoAnswer(Silence.REFUSED, f"TLS failed: {error}")
    return NoAnswer(why, str(error) or type(error).__name__)


def _left(send: Send) -> float:
    """Return how long the next step of an attempt may take."""
    left = send.end - time.monotonic()
    if left <= 0:
        raise TimeoutError("the time for the attempt is over")
    return min(send.timeout, left)


def _addresses(host: str, port: int, seconds: float) -> list[str]:
    """Return the addresses of a host.

    The system's look-up of a name knows no time limit, so a thread of its own waits for it.
    """
    with suppress(socket.gaierror):
        socket.getaddrinfo(host, port, flags=socket.AI_NUMERICHOST)
        return [host]
    answers: SimpleQueue[list[str] | OSError] = SimpleQueue()

    def look_up() -> None:
        try:
            found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
            answers.put([str(address[0]) for *_, address in found])
        except OSError as error:
            answers.put(error)

    threading.Thread(target=look_up, daemon=True).start()
    try:
        answer = answers.get(timeout=max(seconds, 0))
    except Empty:
        raise TimeoutError(f"no name server has answered where {host} is") from None
    if isinstance(answer, OSError):
        raise answer
    return answer
