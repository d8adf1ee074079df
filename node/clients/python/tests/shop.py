"""A Celery app and its processes, on any broker."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from celery import Celery
from conftest import until

from taskstore import Store

APP = """
import asyncio, ctypes, json, os, time
from celery import Celery
from taskstore import Store

app = Celery("shop")
app.conf.update(json.loads(os.environ["SETTINGS"]))
app.conf.broker_connection_retry_on_startup = True
app.conf.worker_cancel_long_running_tasks_on_connection_loss = False
app.conf.beat_schedule = {"tick": {"task": "shop.run", "schedule": 0.3, "args": ("tick", 0)}}
store = Store(os.environ["COUNTERS"], namespace="counters", deadline=120)

@app.task
def add(a, b):
    return a + b

@app.task
def repeat(text, times):
    return text * times

@app.task
def total(numbers):
    return sum(numbers)

@app.task(acks_late=True)
def run(name, seconds, gate=None):
    started = store.add(name)
    time.sleep(seconds)
    while gate and not store.record(gate):
        time.sleep(0.1)
    store.add(name + "-ended")
    return started

@app.task(acks_late=True, reject_on_worker_lost=True)
def poison(name):
    store.add(name)
    os.kill(os.getpid(), 9)

@app.task
def sees_event_loop():
    return asyncio._get_running_loop() is not None

@app.task(acks_late=True)
def block(fifo):
    libc = ctypes.CDLL(None)  # Like a C database driver, this does not yield to other greenlets.
    libc.close(libc.open(fifo.encode(), os.O_RDONLY))

@app.task(bind=True, max_retries=2)
def third_time(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return self.request.id
"""


class Shop:
    """The app. Its tasks count in a store how often they run, whatever the broker is."""

    def __init__(self, directory: Path, settings: Mapping[str, object], counters: str) -> None:
        (directory / "shop.py").write_text(APP)
        self.directory = directory
        self.app = Celery("shop")
        self.app.conf.update(settings)
        self.counters = Store(counters, namespace="counters")
        self._variables = os.environ | {
            "PYTHONPATH": os.pathsep.join([str(directory), *sys.path]),
            "PYTHONWARNINGS": "ignore",
            "COUNTERS": counters,
            "SETTINGS": json.dumps(settings),
        }
        self._started: list[subprocess.Popen[bytes]] = []

    def celery(self, *words: str) -> subprocess.Popen[bytes]:
        """Run a `celery` command."""
        number = len(self._started)
        with (self.directory / f"{number}.log").open("wb") as output:
            command = [sys.executable, "-m", "celery", "-A", "shop", *words]
            program = subprocess.Popen(
                command,
                env=self._variables,
                cwd=self.directory,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        self._started.append(program)
        return program

    def worker(self, *words: str) -> subprocess.Popen[bytes]:
        """Start a worker, and wait until it is ready."""
        program = self.celery("worker", "-l", "info", "-c", "2", *words)
        until(lambda: " ready." in self.log(program), "the worker's readiness")
        return program

    def log(self, program: subprocess.Popen[bytes]) -> str:
        """Return what a command has printed so far."""
        return (self.directory / f"{self._started.index(program)}.log").read_text()

    def send(self, task: str, *args: object, **options: Any) -> Any:
        """Send a task by name, as a web server without the task's code does."""
        return self.app.send_task(f"shop.{task}", args, **options)

    def do(self, task: str, *args: object, **options: object) -> Any:
        """Return a step of a workflow."""
        return self.app.signature(f"shop.{task}", args=args, **options)

    def open(self, gate: str) -> None:
        """Release the tasks that wait at this gate."""
        self.counters.put(gate, "open")

    def count(self, name: str) -> int:
        """Return how often a task started or, with the suffix `-ended`, finished."""
        record = self.counters.record(name)
        return record.json if record else 0

    def close(self) -> None:
        """Kill all processes and print their output."""
        for program in self._started:
            kill(program)
        self.app.close()
        self.counters.close()
        for log in sorted(self.directory.glob("*.log")):
            sys.stdout.write(f"--- {log.name}\n{log.read_text()}")


def kill(program: subprocess.Popen[bytes]) -> None:
    """Kill a process and all its children, as a machine failure would."""
    with suppress(ProcessLookupError):
        os.killpg(program.pid, signal.SIGKILL)
    program.wait()
