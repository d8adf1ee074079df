"""The other side of `process`: runs handlers, one after the other, for as long as the worker lives."""

from __future__ import annotations

import multiprocessing
import os
import pickle
import signal
import socket
import threading
from contextlib import suppress
from typing import Any

from .executors import Cancelled, run_handler

WORKER_SIGNALS = (signal.SIGINT, signal.SIGTERM)
"""Signals that may reach all processes, and are heeded by the worker alone."""
HAS_PROCESS_GROUPS = os.name == "posix"
READY = b"."
NO_TICKET = b"\0"
"""The number of a task that needs no turn. The others have those from 1 to 255, again and again."""
LENGTH_BYTES = 4


def serve(tasks: socket.socket, tickets: socket.socket) -> None:
    """Run each task that comes. One that was sent ahead is run if its turn is still there.

    The worker takes turns back by reading them itself, so that either side has a task, and never both.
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
    ticket: bytes | None = None
    with suppress(ConnectionError), tasks.makefile("rb") as incoming:  # The worker needs no more answers.
        tasks.sendall(READY)
        while task_ticket := incoming.read(1):
            handler, task = pickle.load(incoming)  # noqa: S301  The worker has written it.
            if task_ticket != NO_TICKET:
                ticket = ticket or _next_ticket(tickets)
                if ticket != task_ticket:
                    continue
                ticket = None
            outcome = pickle.dumps(run_handler(handler, task))
            tasks.sendall(len(outcome).to_bytes(LENGTH_BYTES, "big") + outcome)


def _next_ticket(tickets: socket.socket, flags: int = 0) -> bytes | None:
    """Return the next turn, or None if there is none. After the word to stop, it is empty."""
    try:
        return tickets.recv(1, flags)
    except BlockingIOError:
        return None


def block_signals() -> set[signal.Signals]:
    """Hold the signals that are for the worker, and return those that were held before."""
    return signal.pthread_sigmask(signal.SIG_BLOCK, WORKER_SIGNALS)  # type: ignore[return-value]


def _unblock_signals() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, WORKER_SIGNALS)


def _reset_signals() -> None:
    """Let signals end a process that a handler has started, as they end any other.

    Python forgets those that come during a fork, so they are held until it is over.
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
