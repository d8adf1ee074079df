"""Handlers that log to a file. They have their own module, because each handler process imports it."""

import os
import signal
import time
from pathlib import Path

from taskstore import Task


def note(task: Task) -> str:
    """Add the payload to the file that the task's id names."""
    with Path(task.id).open("a") as notes:
        notes.write(f"{task.payload} ")
    return str(task.payload)


def wait(task: Task) -> str:
    """Log the start, and wait until the file named by the payload is deleted."""
    note(task)
    while Path(task.payload).exists():
        time.sleep(0.01)
    return "waited"


def crash(_: Task) -> None:
    """Die as if killed by the OOM killer."""
    os.kill(os.getpid(), signal.SIGKILL)
