"""One process for handlers, as the worker sees it. `child` is what runs there."""

from __future__ import annotations

import asyncio
import itertools
import multiprocessing
import os
import pickle
import signal
import socket
import threading
import time
from collections import deque
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from .child import HAS_PROCESS_GROUPS, LENGTH_BYTES, NO_TICKET, block_signals, serve
from .executors import running_future

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from concurrent.futures import Future

    from taskstore.task import Outcome

CLEANUP_SECONDS = 5.0
"""How long the process of a cancelled handler may clean up before it is killed."""
PREFETCH_MAX = 16 if HAS_PROCESS_GROUPS else 0
"""Tasks that a process may have beside the one that runs."""
PREFETCH_SECONDS = 0.01
"""A process has the tasks that it will probably begin in this time."""


@dataclass(eq=False, slots=True)
class Job:
    """A handler with its task, for any process."""

    message: bytes
    ended: Future[Outcome]


class Process(asyncio.Protocol):
    """One process. It imports the program, since a fork would copy locks of other threads."""

    def __init__(self) -> None:
        self._tasks, tasks = socket.socketpair()
        self._tickets, self._child_tickets = socket.socketpair()
        for end in (self._tickets, self._child_tickets):
            end.settimeout(0)
        self._child_sockets = (tasks, self._child_tickets)
        # Python lets no daemon have processes of its own, and a handler may want some.
        spawn = multiprocessing.get_context("spawn")
        self._process = spawn.Process(target=serve, args=self._child_sockets, daemon=False)
        self.is_stopped = False
        self.exit_code: Future[int | None] = running_future()
        self.jobs: deque[Job] = deque()
        """The jobs of the process. The first one runs, or is about to."""
        self._unsent: list[bytes] = []
        self._unsent_tickets = b""
        self._ticket_numbers = itertools.cycle(bytes([number]) for number in range(1, 256))
        self._prefetch = 0
        """How many tasks the process may have beside the one that runs."""
        self._since = 0.0
        """When the first of the jobs began, or a moment before."""
        self._received = bytearray()

    def start(self) -> None:
        """Start the process, and wait until the program is imported."""
        with _signals_blocked():
            self._process.start()
        threading.Thread(target=self._watch, daemon=True).start()
        self._child_sockets[0].close()
        if self.is_stopped:
            self._terminate()
        if not self._tasks.recv(1) and not self.is_stopped:
            self._close()
            raise RuntimeError("a process for handlers could not import the program; its own error is above")

    def _watch(self) -> None:
        """Wait for the end of the process, and kill those that handlers started: they hold the socket."""
        self._process.join()
        self._kill_group()
        self.exit_code.set_result(self._process.exitcode)

    async def connect(self, on_outcomes: Callable[[], object], on_exit: Callable[[Process], object]) -> None:
        """Call these functions from now on, after answers and at its end."""
        self._on_outcomes, self._on_exit = on_outcomes, on_exit
        self._transport, _ = await asyncio.get_running_loop().connect_accepted_socket(
            lambda: self, self._tasks
        )

    @property
    def has_capacity(self) -> bool:
        """Whether the process can take another task."""
        return len(self.jobs) <= self._prefetch and not self.is_stopped

    def add(self, job: Job) -> None:
        """Take a task, which goes there with the next `send`."""
        ticket = NO_TICKET
        if self.jobs:
            ticket = next(self._ticket_numbers)
            self._unsent_tickets += ticket
        else:
            self._since = time.monotonic()
        self.jobs.append(job)
        self._unsent += ticket, job.message

    def send(self) -> None:
        """Send what was added."""
        if self._unsent:
            if self._unsent_tickets:
                self._tickets.send(self._unsent_tickets)
                self._unsent_tickets = b""
            self._transport.write(b"".join(self._unsent))
            self._unsent.clear()

    def revoke_prefetched(self) -> list[Job]:
        """Return the tasks that the process will not begin. It gets no more until the others have ended."""
        try:
            count = len(self._child_tickets.recv(PREFETCH_MAX))
        except BlockingIOError:
            return []
        self._prefetch = 0
        return [self.jobs.pop() for _ in range(count)][::-1]

    def is_stalled(self) -> bool:
        """Tell whether the tasks that were sent ahead wait for longer than was thought."""
        return len(self.jobs) > 1 and time.monotonic() - self._since > PREFETCH_SECONDS

    def data_received(self, data: bytes) -> None:
        """Read how handlers have ended."""
        self._received += data
        received, start, count = self._received, 0, 0
        while (begin := start + LENGTH_BYTES) <= len(received):
            end = begin + int.from_bytes(received[start:begin], "big")
            if end > len(received):
                break
            outcome: Outcome = pickle.loads(received[begin:end])  # noqa: S301  `child` has written it.
            self.jobs.popleft().ended.set_result(outcome)
            start = end
            count += 1
        del received[:start]
        if count:
            now = time.monotonic()
            self._prefetch = min(int(PREFETCH_SECONDS * count / max(now - self._since, 1e-6)), PREFETCH_MAX)
            self._since = now
            self._on_outcomes()

    def connection_lost(self, _: Exception | None) -> None:
        """Note that the process has ended, or will soon."""
        self._on_exit(self)
        self._close()

    def _close(self) -> None:
        for end in (self._tasks, self._tickets, self._child_tickets):
            end.close()

    def disconnect(self) -> None:
        """Close the connection to the process."""
        self._transport.abort()

    def stop(self) -> None:
        """End the process. The handler gets SystemExit, so it can clean up."""
        if self.is_stopped:
            return
        self.is_stopped = True
        if self._process.pid is not None:
            self._terminate()

    def _terminate(self) -> None:
        with suppress(OSError):  # The process has ended already.
            self._tickets.shutdown(socket.SHUT_WR)
        self._process.terminate()
        kill = threading.Timer(CLEANUP_SECONDS, self._kill)
        kill.daemon = True
        kill.start()

    def _kill(self) -> None:
        if not self.exit_code.done():
            self._kill_group()
            self._process.kill()

    def _kill_group(self) -> None:
        if HAS_PROCESS_GROUPS and self._process.pid is not None:
            with suppress(ProcessLookupError):  # Nothing is left, or the process has no group yet.
                os.killpg(self._process.pid, signal.SIGKILL)


@contextmanager
def _signals_blocked() -> Iterator[None]:
    """Hold the signals of a process that is started here, until it says what they mean to it."""
    if not HAS_PROCESS_GROUPS:
        yield
        return
    from multiprocessing import resource_tracker  # noqa: PLC0415  Windows has none.

    resource_tracker.ensure_running()  # A later start of it would let the signals through.
    before = block_signals()
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
