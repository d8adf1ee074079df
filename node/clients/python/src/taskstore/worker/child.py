"""Entry point of a handler process: runs handlers one at a time until the worker exits."""

import multiprocessing
import os
import pickle
import signal
import socket
import threading
import time
from collections import deque
from contextlib import suppress
from typing import Any, NamedTuple

from taskstore.task import Outcome, Release, Task

from .executors import Cancelled, Handler, run_handler
from .pauses import pause_seconds

WORKER_SIGNALS = (signal.SIGINT, signal.SIGTERM)
"""Signals that may be sent to every process, but that only the worker acts on."""
HAS_PROCESS_GROUPS = os.name == "posix"
PREFETCH_MAX = 16 if HAS_PROCESS_GROUPS else 0
"""Tasks that a process may hold in addition to the running one."""
READY = b"."
NO_TICKET = b"\0"
"""Marks a task that runs unconditionally. Prefetched tasks cycle through the tickets 1 to 255."""
LENGTH_BYTES = 4
PROGRESS_SECONDS = 0.1
"""How often to look for new progress of the running task."""


class Progress(NamedTuple):
    """New progress of the running task."""

    text: str


class _Reporter:
    """Sends the worker the progress of the running task, and then its outcome."""

    def __init__(self, worker: socket.socket) -> None:
        self._worker = worker
        self._task: Task | None = None
        self._progress = ""
        self._lock = threading.Lock()

    def run(self, handler: Handler, task: Task) -> Outcome:
        """Run a handler. Its last progress is sent even if it is cancelled."""
        self._progress, self._task = task.progress, task
        try:
            return run_handler(handler, task)
        finally:
            with self._lock:
                self._send_progress()
                self._task = None

    def watch(self) -> None:
        """Keep sending new progress, on a thread of its own."""
        with suppress(OSError):  # The worker has disconnected.
            while True:
                time.sleep(PROGRESS_SECONDS)
                with self._lock:
                    self._send_progress()

    def _send_progress(self) -> None:
        if self._task and (progress := self._task.progress) != self._progress:
            self._progress = progress
            self.send(Progress(progress))

    def send(self, report: Progress | Outcome) -> None:
        """Send one message."""
        message = pickle.dumps(report)
        self._worker.sendall(len(message).to_bytes(LENGTH_BYTES, "big") + message)


def serve(tasks: socket.socket, tickets: socket.socket) -> None:
    """Run incoming tasks. A prefetched task runs only if its ticket is still in the ticket socket.

    The worker revokes tickets by reading them itself, so exactly one side gets each task.
    """

    def on_signal(number: int, _: object) -> None:
        if number == signal.SIGTERM and (
            not HAS_PROCESS_GROUPS or _next_ticket(tickets, socket.MSG_PEEK) == b""
        ):
            raise Cancelled(128 + number)

    for number in WORKER_SIGNALS:
        signal.signal(number, on_signal)
    if HAS_PROCESS_GROUPS:
        os.setpgid(0, 0)
        os.register_at_fork(
            before=block_signals, after_in_parent=_unblock_signals, after_in_child=_reset_signals
        )
        _unblock_signals()
    threading.Thread(target=_exit_with_parent, daemon=True).start()
    reporter = _Reporter(tasks)
    threading.Thread(target=reporter.watch, daemon=True).start()
    ticket: bytes | None = None
    # The groups paused by the outcomes that the worker may not have read yet.
    paused: deque[tuple[str, str] | None] = deque(maxlen=PREFETCH_MAX)
    with suppress(ConnectionError), tasks.makefile("rb") as incoming:  # The worker has disconnected.
        tasks.sendall(READY)
        while task_ticket := incoming.read(1):
            handler, task = pickle.load(incoming)  # noqa: S301  The worker wrote it.
            if task_ticket != NO_TICKET:
                ticket = ticket or _next_ticket(tickets)
                if ticket != task_ticket:
                    continue
                ticket = None
            else:
                paused.clear()
            group = task.queue, task.group
            outcome = Release() if task.group and group in paused else reporter.run(handler, task)
            paused.append(group if pause_seconds(task, outcome) else None)
            reporter.send(outcome)


def _next_ticket(tickets: socket.socket, flags: int = 0) -> bytes | None:
    """Return the next ticket, None if there is none, or empty bytes once the worker has asked to stop."""
    try:
        return tickets.recv(1, flags)
    except BlockingIOError:
        return None


def block_signals() -> set[signal.Signals]:
    """Block the worker's signals, and return the previous mask."""
    return signal.pthread_sigmask(signal.SIG_BLOCK, WORKER_SIGNALS)  # type: ignore[return-value]


def _unblock_signals() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, WORKER_SIGNALS)


def _reset_signals() -> None:
    """Restore default signal handling in a process that a handler forks.

    Python drops signals that arrive during a fork, so they are blocked until it completes.
    """
    for number in WORKER_SIGNALS:
        signal.signal(number, signal.SIG_DFL)
    _unblock_signals()


def _exit_with_parent() -> None:
    parent: Any = multiprocessing.parent_process()
    parent.join()
    if HAS_PROCESS_GROUPS:
        os.killpg(0, signal.SIGKILL)
    os._exit(1)
