"""Workers in all languages share one queue while leaders and workers are killed."""

import itertools
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.case import Case
from harness.certs import SERVER_NAME
from harness.cluster import CLIENT_PORT, Cluster
from harness.driver import LEASE_MS, Driver, as_json
from harness.store import QUEUE, Store, parsed
from harness.wait import until

ROUNDS = 4
TASKS_PER_ROUND = 120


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
        return case.start(client, *endpoints, ca_file=cluster.authority.file, server_name=SERVER_NAME)

    def start_worker(client: str) -> Driver:
        worker = start(client)
        worker.work({"sleep_ms": 100, "then": "token"}, concurrency=2, lease_ms=LEASE_MS)
        all_workers.append(worker)
        return worker

    producers = [start(client) for client in clients]
    workers = {client: start_worker(client) for client in clients}
    created: list[str] = []

    def create(count: int) -> list[tuple[Driver, int]]:
        chosen = itertools.islice(itertools.cycle(producers), count)
        return [(producer, producer.send("create", payload=as_json(1))) for producer in chosen]

    def all_are_working() -> bool:
        created.extend(producer.value(number)["id"] for producer, number in create(len(clients)))
        return all(worker.events("started") for worker in workers.values())

    for victim in itertools.islice(itertools.cycle(clients), ROUNDS):
        until(all_are_working, "every worker to get a task")
        leader, started = cluster.leader(), len(workers[victim].events("started"))
        creates = create(TASKS_PER_ROUND // 2)
        workers[victim].until_event("started", count=started + 1)
        creates += create(TASKS_PER_ROUND // 2)
        leader.kill()
        workers[victim].kill()
        workers[victim] = start_worker(victim)
        created += [producer.value(number)["id"] for producer, number in creates]
        leader.start()

    until(lambda: store.stats()["completed"] >= len(created), "all tasks to complete")
    stats = store.stats()
    assert stats["created_total"] == stats["completed_total"] == len(set(created)) == len(created)
    assert stats["failed_total"] == 0
    attempts = Counter(
        (event["id"], event["lease_token"]) for worker in all_workers for event in worker.events("started")
    )
    assert max(attempts.values()) == 1, "two handlers ran under one lease"
    tasks, page = {}, {"next_page_token": ""}
    while not tasks or page["next_page_token"]:
        page = store.request("GET", f"/queues/{QUEUE}/tasks?view=FULL&page_token={page['next_page_token']}")
        tasks |= {task["id"]: task for task in page["tasks"]}
    for task_id in created:
        # The result is the token of the attempt that produced it, which must be the last one.
        task = tasks[task_id]
        assert parsed(task["result"]) == task["lease_token"]
        assert (task_id, task["lease_token"]) in attempts
    assert not any(worker.events("response") for worker in workers.values()), "a worker has stopped"
