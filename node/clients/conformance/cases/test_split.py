"""Clients with both addresses follow their namespace to a new store."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.case import Case
from harness.cluster import CLIENT_PORT, own_address
from harness.driver import LONG_MS, Driver, as_json
from harness.store import Store
from harness.wait import TIMEOUT, until


@contextmanager
def dev(data: Path, host: str, *flags: str) -> Iterator[None]:
    command = [os.environ["TASKSTORE"], "dev", f"--data-dir={data}", f"--listen-ip={host}", *flags]
    with subprocess.Popen(command) as process:
        try:
            yield
        finally:
            process.kill()


def cli(*arguments: str) -> str:
    command = [os.environ["TASKSTORE"], *arguments]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT, check=False).stdout


def test_clients_follow_a_split(case: Case, store: Store, clients: list[str], tmp_path: Path) -> None:
    old, new = own_address(), own_address()
    (tmp_path / "bucket").mkdir()
    url = f"--url=file://{tmp_path / 'bucket'}"

    def start() -> dict[str, Driver]:
        endpoints = [f"{host}:{CLIENT_PORT}" for host in (old, new)]
        return {client: case.start(client, *endpoints, deadline_ms=LONG_MS) for client in clients}

    producers, workers = start(), start()

    def create(task_id: str) -> dict[str, int]:
        return {
            client: producer.send("create", id=f"{client}-{task_id}", queue=client, payload=as_json(1))
            for client, producer in producers.items()
        }

    def until_done(task_id: str, creates: dict[str, int]) -> None:
        for client, producer in producers.items():
            producer.value(creates[client])
            producer.call("result", id=f"{client}-{task_id}")

    with dev(tmp_path / "old", old, "--allow-takeover", url):
        for client, worker in workers.items():
            worker.work({"then": "token"}, queue=client)
        until_done("before", create("before"))
        until(lambda: "chain-" in cli("backup", "list", url), "the first backup")
        split = ["--follow", f"--namespaces={store.namespace}", "--promote=switchover"]
        assert "no write was lost" in cli("restore", *split, url, f"--data-dir={tmp_path / 'new'}")

        # The old store rejects these, and the new one is not running yet.
        during = create("during")
        with dev(tmp_path / "new", new):
            until_done("during", during)
            for client, worker in workers.items():
                assert producers[client].call("tasks", queue=client) == [
                    f"{client}-before",
                    f"{client}-during",
                ]
                assert len(worker.events("started")) == 2
                assert not worker.events("response"), "the worker has stopped"
