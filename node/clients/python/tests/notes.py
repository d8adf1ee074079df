"""Handlers that note what they do. They stand alone, since each process for handlers imports this module."""

from __future__ import annotations

import os
import signal
import time
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from taskstore import Task


def note(task: Task) -> str:
    """Add the payload to the file that the task's id names."""
    with Path(task.id).open("a") as notes:
        notes.write(f"{task.payload} ")
    return str(task.payload)


def wait(task: Task) -> str:
    """Note the beginning, and wait until the file that the payload names is gone."""
    note(task)
    while Path(task.payload).exists():
        time.sleep(0.01)
    return "waited"


def crash(_: Task) -> None:
    """End the process as a lack of memory does."""
    os.kill(os.getpid(), signal.SIGKILL)
