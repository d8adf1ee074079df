"""The worker's handle to one handler process. `child` is the code that runs inside it."""

import asyncio
import itertools
import multiprocessing
import os
import pickle
import signal
import socket
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from taskstore import clock
from taskstore.task import Outcome, Task

from .child import HAS_PROCESS_GROUPS, LENGTH_BYTES, NO_TICKET, PREFETCH_MAX, Progress, block_signals, serve
from .executors import running_future

CLEANUP_SECONDS = 5.0
"""How long a cancelled handler may clean up before its process is killed."""
PREFETCH_SECONDS = 0.01
"""A process prefetches the tasks that it is expected to start within this time."""
_EXIT_CODE_SECONDS = 1.0
_MAIN_FILE = getattr(sys.modules.get("__main__"), "__file__", None)


@dataclass(eq=False, slots=True)
class Job:
    """A pickled handler and task, with the future for its outcome."""

    task: Task
    message: bytes
    ended: Future[Outcome]


class Process(asyncio.Protocol):
    """A handler process. It is spawned, because a fork would copy locks held by other threads."""

    def __init__(self) -> None:
        self._tasks, tasks = socket.socketpair()
        self._tickets, self._child_tickets = socket.socketpair()
        for end in (self._tickets, self._child_tickets):
            end.settimeout(0)
        self._child_sockets = (tasks, self._child_tickets)
        # Daemon processes cannot have children, and a handler may need some.
        spawn = multiprocessing.get_context("spawn")
        self._process = spawn.Process(target=serve, args=self._child_sockets, daemon=False)
        self.is_stopped = False
        self.exit_code: Future[int | None] = running_future()
        self.jobs: deque[Job] = deque()
        """The first job is running, or about to."""
        self._unsent: list[bytes] = []
        self._unsent_tickets = b""
        self._ticket_numbers = itertools.cycle(bytes([number]) for number in range(1, 256))
        self._prefetch = 0
        self._since = 0.0
        """Approximate start time of the first job."""
        self._received = bytearray()

    def start(self) -> None:
        """Start the process, and wait until it has imported the application."""
        with _signals_blocked():
            if _MAIN_FILE:
                # The process finds the handlers by this name, which Python deletes when the main thread ends.
                vars(sys.modules["__main__"]).setdefault("__file__", _MAIN_FILE)
            self._process.start()
        threading.Thread(target=self._watch, daemon=True).start()
        self._child_sockets[0].close()
        if self.is_stopped:
            self._terminate()
        if not self._tasks.recv(1) and not self.is_stopped:
            self._close()
            raise RuntimeError("a handler process failed to import the application; see its error above")

    def _watch(self) -> None:
        """Wait for the process to exit, then kill its descendants, which hold the socket open."""
        self._process.join()
        self._kill_group()
        # A thread that starts another process may have reaped this one, and not yet stored its code.
        # With SIGCHLD ignored, no code ever comes.
        deadline = clock.monotonic() + _EXIT_CODE_SECONDS
        while self._process.exitcode is None and clock.monotonic() < deadline:
            time.sleep(0.001)
        self.exit_code.set_result(self._process.exitcode)

    async def connect(self, on_outcomes: Callable[[], object], on_exit: Callable[[Process], object]) -> None:
        """Start reading outcomes, and register the callbacks."""
        self._on_outcomes, self._on_exit = on_outcomes, on_exit
        self._transport, _ = await asyncio.get_running_loop().connect_accepted_socket(
            lambda: self, self._tasks
        )

    @property
    def has_capacity(self) -> bool:
        """Whether the process can take another task."""
        return len(self.jobs) <= self._prefetch and not self.is_stopped

    def add(self, job: Job) -> None:
        """Queue a job for the next `send`."""
        ticket = NO_TICKET
        if self.jobs:
            ticket = next(self._ticket_numbers)
            self._unsent_tickets += ticket
        else:
            self._since = clock.monotonic()
        self.jobs.append(job)
        self._unsent += ticket, job.message

    def send(self) -> None:
        """Send the queued jobs."""
        if self._unsent:
            if self._unsent_tickets:
                self._tickets.send(self._unsent_tickets)
                self._unsent_tickets = b""
            self._transport.write(b"".join(self._unsent))
            self._unsent.clear()

    def revoke_prefetched(self) -> list[Job]:
        """Take back the jobs that have not started. Prefetching stops until the running one finishes."""
        try:
            count = len(self._child_tickets.recv(PREFETCH_MAX))
        except BlockingIOError:
            return []
        self._prefetch = 0
        return [self.jobs.pop() for _ in range(count)][::-1]

    def is_stalled(self) -> bool:
        """Return whether prefetched jobs have waited longer than expected."""
        return len(self.jobs) > 1 and clock.monotonic() - self._since > PREFETCH_SECONDS

    def data_received(self, data: bytes) -> None:
        """Read the progress and outcomes of handlers."""
        self._received += data
        received, start, count = self._received, 0, 0
        while (begin := start + LENGTH_BYTES) <= len(received):
            end = begin + int.from_bytes(received[start:begin], "big")
            if end > len(received):
                break
            report: Progress | Outcome = pickle.loads(received[begin:end])  # noqa: S301  `child` wrote it.
            if isinstance(report, Progress):
                self.jobs[0].task.progress = report.text
            else:
                self.jobs.popleft().ended.set_result(report)
                count += 1
            start = end
        del received[:start]
        if count:
            now = clock.monotonic()
            self._prefetch = min(int(PREFETCH_SECONDS * count / max(now - self._since, 1e-6)), PREFETCH_MAX)
            self._since = now
            self._on_outcomes()

    def connection_lost(self, _: Exception | None) -> None:
        """Report that the process has exited, or soon will."""
        self._on_exit(self)
        self._close()

    def _close(self) -> None:
        for end in (self._tasks, self._tickets, self._child_tickets):
            end.close()

    def disconnect(self) -> None:
        """Close the connection to the process."""
        self._transport.abort()

    def stop(self) -> None:
        """Terminate the process. The handler gets SystemExit, so it can clean up."""
        if self.is_stopped:
            return
        self.is_stopped = True
        if self._process.pid is not None:
            self._terminate()

    def _terminate(self) -> None:
        with suppress(OSError):  # The process has already exited.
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
            with suppress(ProcessLookupError):  # The group is empty or does not exist yet.
                os.killpg(self._process.pid, signal.SIGKILL)


@contextmanager
def _signals_blocked() -> Iterator[None]:
    """Block signals while spawning, so that the child has them blocked until it installs its handlers."""
    if not HAS_PROCESS_GROUPS:
        yield
        return
    from multiprocessing import resource_tracker  # noqa: PLC0415  Windows has none.

    resource_tracker.ensure_running()  # Starting it later would unblock the signals.
    before = block_signals()
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
