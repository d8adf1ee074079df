"""Workers in all languages share one queue while leaders and workers are killed."""

import itertools
from collections import Counter
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from harness.case import Case
from harness.certs import SERVER_NAME
from harness.cluster import CLIENT_PORT, Cluster
from harness.driver import LEASE_MS, LONG_MS, Driver, as_json
from harness.store import QUEUE, Store, parsed
from harness.wait import until

ROUNDS = 4
BATCH = [{"payload": as_json(1)}] * 15


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with Cluster(tmp_path / "cluster", size=3) as cluster:
        yield cluster


def test_no_task_is_lost_or_settled_twice(
    case: Case, cluster: Cluster, store: Store, clients: list[str]
) -> None:
    endpoints = [f"{member.host}:{CLIENT_PORT}" for member in cluster.members]
    all_workers: list[Driver] = []

    def start(client: str) -> Driver:
        ca_file = cluster.authority.file
        return case.start(client, *endpoints, deadline_ms=LONG_MS, ca_file=ca_file, server_name=SERVER_NAME)

    def start_worker(client: str) -> Driver:
        worker = start(client)
        worker.work({"sleep_ms": 100, "then": "token"}, concurrency=2, lease_ms=LEASE_MS)
        all_workers.append(worker)
        return worker

    producers = [start(client) for client in clients]
    workers = {client: start_worker(client) for client in clients}
    created: list[str] = []

    def create() -> list[tuple[Driver, int]]:
        return [(producer, producer.send("create_many", tasks=BATCH)) for producer in producers]

    def record(creates: list[tuple[Driver, int]]) -> None:
        created.extend(result["id"] for producer, number in creates for result in producer.value(number))

    def gets_a_task(worker: Driver, started: int) -> bool:
        if store.stats()["available"] < len(BATCH):
            record(create())
        return len(worker.events("started")) > started

    for victim in itertools.islice(itertools.cycle(clients), ROUNDS):
        leader, worker = cluster.leader(), workers[victim]
        until(partial(gets_a_task, worker, len(worker.events("started"))), f"{victim} to get a task")
        creates = create()
        leader.kill()
        worker.kill()
        workers[victim] = start_worker(victim)
        record(creates)
        leader.start()

    until(lambda: store.stats()["completed"] >= len(created), "all tasks to complete")
    stats = store.stats()
    assert stats["created_total"] == stats["completed_total"] == len(set(created)) == len(created)
    assert stats["failed_total"] == 0
    attempts = Counter(
        (event["id"], event["lease_token"]) for worker in all_workers for event in worker.events("started")
    )
    assert max(attempts.values()) == 1, "two handlers ran under one lease"
    tasks: dict[str, Any] = {}
    page: Any = {"next_page_token": ""}
    while not tasks or page["next_page_token"]:
        page = store.request("GET", f"/queues/{QUEUE}/tasks?view=FULL&page_token={page['next_page_token']}")
        tasks |= {task["id"]: task for task in page["tasks"]}
    for task_id in created:
        # The result is the token of the attempt that produced it, which must be the last one.
        task = tasks[task_id]
        assert parsed(task["result"]) == task["lease_token"]
        assert (task_id, task["lease_token"]) in attempts
    assert not any(worker.events("response") for worker in workers.values()), "a worker has stopped"
