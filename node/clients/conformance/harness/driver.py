"""Starts a client's driver and speaks the protocol in README.md."""

import itertools
import json
import os
import shlex
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path
from typing import Any

from .store import QUEUE
from .wait import TIMEOUT, until

CLIENTS = ("python", "rust", "typescript", "go")
SUITE = Path(__file__).parents[1]
LEASE_MS = 9_000
"""A lease short enough to wait for, and long enough to survive the stalls of a loaded machine."""
LONG_MS = 600_000
"""Longer than any case."""


def variable(client: str) -> str:
    """Return the name of the environment variable with a driver's command line."""
    return f"TASKSTORE_DRIVER_{client.upper()}"


def command(client: str) -> list[str]:
    """Return a driver's command line, which is empty if it is not set."""
    if client == "python":
        return [sys.executable, str(SUITE / "drivers/python_driver.py")]
    return shlex.split(os.environ.get(variable(client), ""))


def as_json(value: object) -> dict[str, str]:
    """Return a value as the protocol's JSON data."""
    return {"json": json.dumps(value, ensure_ascii=False)}


class Driver:
    """A driver process."""

    def __init__(self, client: str, settings: dict[str, str], stderr: Path) -> None:
        self.client = client
        self.transcript: list[str] = []
        self._events: list[Any] = []
        self._numbers = itertools.count(1)
        self._stderr = stderr
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("TASKSTORE_")}
        environment = {**inherited, "PYTHONPATH": str(SUITE.parent / "python/src"), **settings}
        with stderr.open("wb") as log:
            self.process = subprocess.Popen(
                command(client), env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log
            )
        assert self.process.stdin
        self._stdin = self.process.stdin
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout
        with self.process.stdout as lines:
            for line in lines:
                self.transcript.append(f"< {line[:300].decode(errors='replace').rstrip()}")
                if line.endswith(b"\n"):  # A kill can cut the last line short.
                    self._events.append(json.loads(line))

    @property
    def stderr(self) -> str:
        """What the driver has logged."""
        return self._stderr.read_text(errors="replace")

    def send(self, call: str, **arguments: object) -> int:
        """Send a command and return its number. `queue` has a default, and `as_` stands for `as`."""
        return self.burst([{"call": call, **arguments}])[0]

    def burst(self, commands: list[dict[str, Any]]) -> list[int]:
        """Send commands in one write, so that they start together, and return their numbers."""
        numbers = [self._write(**one) for one in commands]
        self._stdin.flush()
        return numbers

    def _write(self, call: str, **arguments: object) -> int:
        number = next(self._numbers)
        fields = {name.removesuffix("_"): value for name, value in arguments.items()}
        line = json.dumps({"n": number, "call": call, "queue": QUEUE, **fields}, ensure_ascii=False)
        self.transcript.append(f"> {line[:300]}")
        self._stdin.write(line.encode() + b"\n")
        return number

    def events(self, kind: str, **fields: object) -> list[Any]:
        """Return the events so far of this kind that have these fields."""
        wanted = {"event": kind, **fields}.items()
        return [event for event in self._events if wanted <= event.items()]

    def until_event(self, kind: str, count: int = 1, **fields: object) -> Any:
        """Wait for this many matching events, and return the last of them."""

        def find() -> list[Any]:
            is_running = self._reader.is_alive()
            found = self.events(kind, **fields)[count - 1 :]
            assert found or is_running, f"the {self.client} driver exited"
            return found

        return until(find, f"the event {kind} {fields}")[0]

    def response(self, number: int) -> Any:
        """Wait for a command's response."""
        return self.until_event("response", n=number)

    def value(self, number: int) -> Any:
        """Wait for a command to succeed, and return its value."""
        response = self.response(number)
        assert not response.get("error"), response["error"]
        return response.get("value")

    def call(self, call: str, **arguments: object) -> Any:
        """Run a command that must succeed, and return its value."""
        return self.value(self.send(call, **arguments))

    def error(self, call: str, **arguments: object) -> Any:
        """Run a command that must fail, and return its error."""
        response = self.response(self.send(call, **arguments))
        assert response.get("error"), f"{call} succeeded: {response}"
        return response["error"]

    def claim(self, **arguments: object) -> Any:
        """Claim tasks: by default one, without waiting."""
        return self.call("claim", **{"max_tasks": 1, "wait_ms": 0, "lease_ms": LONG_MS, **arguments})

    def work(self, script: dict[str, object] | None = None, call: str = "work", **arguments: object) -> int:
        """Start a worker that runs this script for tasks without a kind."""
        defaults = {"concurrency": 1, "lease_ms": LONG_MS, "grace_ms": LONG_MS, "scripts": {"": script or {}}}
        return self.send(call, **{**defaults, **arguments})

    def finish(self) -> int:
        """End the driver's input, and return its exit status."""
        self._stdin.close()
        return self.process.wait(TIMEOUT)

    def kill(self) -> None:
        """Kill the driver, as a crash would."""
        self.process.kill()
        self.process.wait()
        self._reader.join(TIMEOUT)
        with suppress(BrokenPipeError):
            self._stdin.close()
