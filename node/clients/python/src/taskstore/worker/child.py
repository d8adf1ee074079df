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

from .executors import Cancelled, finish

FOR_THE_WORKER = (signal.SIGINT, signal.SIGTERM)
"""Signals that may reach all processes, and are heeded by the worker alone."""
HAS_GROUPS = os.name == "posix"
READY = b"."
AT_ONCE = b"\0"
"""The number of a task that needs no turn. The others have those from 1 to 255, again and again."""
LENGTH_BYTES = 4


def serve(tasks: socket.socket, turns: socket.socket) -> None:
    """Run each task that comes. One that was sent ahead is run if its turn is still there.

    The worker takes turns back by reading them itself, so that either side has a task, and never both.
    """

    def heed(number: int, _: object) -> None:
        if number == signal.SIGTERM and (not HAS_GROUPS or _next_turn(turns, socket.MSG_PEEK) == b""):
            raise Cancelled(128 + number)

    for number in FOR_THE_WORKER:
        signal.signal(number, heed)
    if HAS_GROUPS:
        os.setpgid(0, 0)
        os.register_at_fork(before=hold_signals, after_in_parent=_let_signals, after_in_child=_forked)
        _let_signals()
    threading.Thread(target=_end_with_parent, daemon=True).start()
    turn: bytes | None = None
    with suppress(ConnectionError), tasks.makefile("rb") as arriving:  # The worker needs no more answers.
        tasks.sendall(READY)
        while mark := arriving.read(1):
            handler, task = pickle.load(arriving)  # noqa: S301  The worker has written it.
            if mark != AT_ONCE:
                turn = turn or _next_turn(turns)
                if turn != mark:
                    continue
                turn = None
            answer = pickle.dumps(finish(handler, task))
            tasks.sendall(len(answer).to_bytes(LENGTH_BYTES, "big") + answer)


def _next_turn(turns: socket.socket, flags: int = 0) -> bytes | None:
    """Return the next turn, or None if there is none. After the word to stop, it is empty."""
    try:
        return turns.recv(1, flags)
    except BlockingIOError:
        return None


def hold_signals() -> set[signal.Signals]:
    """Hold the signals that are for the worker, and return those that were held before."""
    return signal.pthread_sigmask(signal.SIG_BLOCK, FOR_THE_WORKER)  # type: ignore[return-value]


def _let_signals() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, FOR_THE_WORKER)


def _forked() -> None:
    """Let signals end a process that a handler has started, as they end any other.

    Python forgets those that come during a fork, so they are held until it is over.
    """
    for number in FOR_THE_WORKER:
        signal.signal(number, signal.SIG_DFL)
    _let_signals()


def _end_with_parent() -> None:
    parent: Any = multiprocessing.parent_process()
    parent.join()
    if HAS_GROUPS:
        os.killpg(0, signal.SIGKILL)
    os._exit(1)
