"""Celery against a real store. `test_celery_vs_redis` compares failure modes with Redis."""

import base64
import json
import os
import sys
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from celery import Celery, chain, chord, group
from conftest import LEASE, TIMEOUT, Member, free_ports, simulated_waits, until
from kombu import Connection, Exchange, Queue
from kombu.exceptions import OperationalError
from shop import Shop, kill

from taskstore import Store
from taskstore.celery import bindings
from taskstore.celery.consumer import Consumer
from taskstore.celery.url import StoreUrl
from taskstore.v1 import CLAIM_QUEUES_MAX


class StoreShop(Shop):
    """An app on a store."""

    def __init__(self, directory: Path, endpoint: str, namespace: str, options: str = "") -> None:
        url = f"taskstore+http://{endpoint}/{namespace}?lease={LEASE}&deadline=30{options}"
        super().__init__(directory, {"broker_url": url, "result_backend": url}, endpoint)
        self.store = Store(endpoint, namespace=namespace)

    def close(self) -> None:
        self.app.backend.client.close()
        self.store.close()
        super().close()


@pytest.fixture
def shop(tmp_path: Path, member: Member, namespace: str) -> Iterator[StoreShop]:
    shop = StoreShop(tmp_path, member.endpoint, namespace)
    yield shop
    shop.close()


def test_workflows_retries_and_remote_control_work(shop: StoreShop) -> None:
    shop.worker("-c", "1")  # With a single process, no task can wait for another one.
    pairs = [shop.do("add", number, number) for number in range(4)]
    assert shop.send("add", 1, 2).get(timeout=TIMEOUT) == 3
    assert chain(shop.do("add", 1, 2), shop.do("add", 4)).apply_async().get(timeout=TIMEOUT) == 7
    assert group(pairs, app=shop.app).apply_async().get(timeout=TIMEOUT) == [0, 2, 4, 6]
    assert chord(pairs, shop.do("total"), app=shop.app).apply_async().get(timeout=TIMEOUT) == 12
    one, two, three, end = (shop.do("add", 1, number, immutable=True) for number in range(4))
    nested = chain(one, group([two, chain(one, group([two, three]))]), end)
    assert nested.apply_async().get(timeout=TIMEOUT) == 4
    assert shop.send("add", 1, 2, task_id=uuid4()).get(timeout=TIMEOUT) == 3
    retried = shop.send("third_time")
    assert retried.get(timeout=TIMEOUT) == retried.id
    (response,) = shop.app.control.ping(timeout=TIMEOUT, limit=1)
    assert list(response.values()) == [{"ok": "pong"}]


@pytest.mark.parametrize("pool", ["prefork", "threads", "solo", "gevent", "eventlet"])
def test_every_pool_runs_workflows_and_renews_leases(tmp_path: Path, member: Member, pool: str) -> None:
    with closing(StoreShop(tmp_path, f"localhost:{member.port}", f"pool-{pool}")) as shop:
        worker = shop.worker("--pool", pool)
        assert shop.send("sees_event_loop").get(timeout=TIMEOUT) is False
        header = [shop.do("add", number, number) for number in range(3)]
        assert chord(header, shop.do("total"), app=shop.app).apply_async().get(timeout=TIMEOUT) == 6
        assert shop.app.control.ping(timeout=TIMEOUT, limit=1)

        fifo = tmp_path / "fifo"
        os.mkfifo(fifo)
        blocked = shop.send("block", str(fifo))
        until(lambda: shop.store.tasks("celery")[-1].state == "RUNNING")
        # This lease starts later, so it expires only after the worker's would have.
        shop.store.create("clock", id="clock")
        shop.store.claim("clock", lease=LEASE + 1)
        until(lambda: shop.store.get("clock").lease_expirations)
        fifo.write_text("")
        blocked.get(timeout=TIMEOUT)
        assert shop.store.stats("celery")["lease_expirations_total"] == 0
        worker.terminate()
        assert worker.wait(TIMEOUT) == 0


def test_revoke_applies_to_workers_that_start_later(shop: StoreShop) -> None:
    sent = [shop.send("run", f"revoked-{number}", 0, countdown=number) for number in range(3)]
    sent[0].revoke()
    by_uuid = shop.send("add", 1, 2, task_id=uuid4())
    by_uuid.revoke()
    shop.app.control.revoke([sent[1].id, sent[2].id])
    kept = shop.send("add", 1, 2)
    shop.app.control.revoke(kept.id, destination=["another@shop"])
    shop.worker()
    until(lambda: all(result.ready() for result in sent))
    assert [result.state for result in sent] == ["REVOKED"] * 3
    assert [shop.count(f"revoked-{number}") for number in range(3)] == [0] * 3
    until(by_uuid.ready)
    assert by_uuid.state == "REVOKED"
    assert kept.get(timeout=TIMEOUT) == 3


def test_task_that_kills_its_process_is_dead_lettered(shop: StoreShop) -> None:
    shop.store.set_queue("celery", max_attempts=2)
    shop.worker()
    shop.send("poison", "poison")
    until(lambda: shop.store.stats("celery")["discarded"] or shop.count("poison") > 2)
    assert shop.count("poison") == 2


def test_worker_ignores_commands_sent_before_it_started(shop: StoreShop) -> None:
    kill(shop.worker("-n", "baker@shop"))
    shop.app.control.add_consumer("stale")
    shop.worker("-n", "baker@shop")
    queues = shop.app.control.inspect(timeout=TIMEOUT, limit=1).active_queues()
    assert [queue["name"] for queue in queues["baker@shop"]] == ["celery"]


def test_large_result_is_returned(shop: StoreShop) -> None:
    shop.worker("-c", "1")
    assert shop.send("repeat", "x", 900_000).get(timeout=TIMEOUT) == "x" * 900_000


def test_group_results_may_exceed_one_response(shop: StoreShop) -> None:
    results = {str(number): f"{number:>200000}" for number in range(20)}
    for task_id, result in results.items():
        shop.app.backend.store_result(task_id, result, "SUCCESS")
    parts = shop.app.GroupResult("group", [shop.app.AsyncResult(task_id) for task_id in results])
    assert parts.get(timeout=TIMEOUT) == list(results.values())


def test_on_message_reports_progress(shop: StoreShop) -> None:
    steps = [({"done": 2}, "PROGRESS"), (7, "SUCCESS")]
    seen = []

    def on_message(meta: Any) -> None:
        seen.append((meta["result"], meta["status"]))
        if steps:
            shop.app.backend.store_result("a", *steps.pop(0))

    shop.app.backend.store_result("a", {"done": 1}, "PROGRESS")
    assert shop.app.AsyncResult("a").get(timeout=TIMEOUT, on_message=on_message) == 7
    assert seen == [({"done": 1}, "PROGRESS"), ({"done": 2}, "PROGRESS"), (7, "SUCCESS")]


def test_late_retry_state_does_not_overwrite_the_result(shop: StoreShop) -> None:
    backend = shop.app.backend
    backend.store_result("a", None, "RETRY")
    note = backend.get(backend.get_key_for_task("a"))
    backend.store_result("a", 7, "SUCCESS")
    backend._set_with_state(backend.get_key_for_task("a"), note, "RETRY")
    assert backend.get_result("a") == 7


def test_shutdown_releases_prefetched_tasks_immediately(shop: StoreShop) -> None:
    worker = shop.worker("-n", "baker@shop", "-l", "debug")
    for number in range(6):
        shop.send("run", f"stop-{number}", 0, "stop-gate")
    until(lambda: shop.store.stats("celery")["running"] == 6, "all tasks to be claimed")
    # At shutdown, Celery forgets a task that a child has started but not yet reported, and never acks it.
    inspect = shop.app.control.inspect(timeout=TIMEOUT, limit=1)
    until(lambda: len(inspect.active()["baker@shop"]) == 2, "two active tasks")
    worker.terminate()
    until(lambda: "Stopping Pool" in shop.log(worker), "the shutdown of the pool")
    shop.open("stop-gate")
    assert worker.wait(TIMEOUT) == 0
    stats = shop.store.stats("celery")
    assert (stats["completed"], stats["available"], stats["lease_expirations_total"]) == (2, 4, 0)
    assert sum(shop.count(f"stop-{number}") for number in range(6)) == 2


def test_beat_sends_its_tasks(shop: StoreShop) -> None:
    shop.worker("-B", "-s", str(shop.directory / "schedule"))
    until(lambda: shop.count("tick") > 2, "the third tick")


def test_flower_shows_workers_and_their_tasks(shop: StoreShop) -> None:
    (port,) = free_ports(1)
    shop.worker("-E", "-n", "baker@shop")
    shop.celery("flower", "--address=127.0.0.1", f"--port={port}", "--basic-auth=ada:apples")

    def auth_header(path: str) -> Any:
        login = {"Authorization": f"Basic {base64.b64encode(b'ada:apples').decode()}"}
        request = urllib.request.Request(f"http://127.0.0.1:{port}/api/{path}", headers=login)
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT) as response:  # noqa: S310
                return json.load(response)
        except urllib.error.URLError:
            return {}

    def shows_a_result() -> bool:
        """Send another task each time, because Flower misses the events from before its start."""
        shop.send("add", 3, 4).get(timeout=TIMEOUT)
        return any(task["result"] == "7" for task in auth_header("tasks").values())

    until(
        lambda: "stats" in auth_header("workers?refresh=1").get("baker@shop", {}), "an answer of the worker"
    )
    until(shows_a_result)


def test_celery_workers_survive_a_store_restart(tmp_path: Path, own_member: Member, namespace: str) -> None:
    shop = StoreShop(tmp_path, own_member.endpoint, namespace)
    try:
        shop.worker()
        through = shop.send("run", "through", 0, "gate")
        until(lambda: shop.count("through"))
        own_member.kill()
        assert own_member.start()
        shop.open("gate")
        assert shop.send("add", 3, 4).get(timeout=TIMEOUT) == 7
        assert through.get(timeout=TIMEOUT) == 1
        until(lambda: shop.store.stats("celery")["completed"] == 2)
        assert shop.count("through") == 1
    finally:
        shop.close()


def test_tasks_survive_an_outage_longer_than_the_deadline(
    tmp_path: Path, own_member: Member, namespace: str
) -> None:
    shop = StoreShop(tmp_path, own_member.endpoint, namespace, f"&deadline={LEASE}")
    try:
        shop.worker("-E")
        through = shop.send("run", "through", 0, "gate")
        until(lambda: shop.count("through"))
        own_member.kill()
        log = tmp_path / "0.log"
        until(lambda: log.read_text().count("failed to renew leases") > 1, "the end of several deadlines")
        assert own_member.start()
        shop.open("gate")
        assert shop.send("add", 3, 4).get(timeout=TIMEOUT) == 7
        assert through.get(timeout=TIMEOUT) == 1
        until(lambda: shop.store.stats("celery")["completed"] == 2)
        assert shop.count("through") == 1
    finally:
        shop.close()


def test_publish_waits_for_one_deadline_when_the_store_is_down(own_member: Member) -> None:
    with Celery(broker=f"taskstore+http://{own_member.endpoint}") as app:
        app.send_task("shop.add")
        own_member.kill()
        with simulated_waits() as waits, pytest.raises(OperationalError):
            app.send_task("shop.add")
    assert 7 < sum(waits) < 9


def test_workers_keep_the_long_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "celery.apps.worker", None)
    assert StoreUrl.read("taskstore://", {}, is_broker=True).deadline == 30


@pytest.fixture
def connection(member: Member, namespace: str) -> Iterator[Any]:
    with Connection(f"taskstore+http://{member.endpoint}/{namespace}") as connection:
        yield connection


def test_queues_may_have_any_name(connection: Any, store: Store) -> None:
    for name in ("high priority", "ada@example.com", "-", "größe", "x" * 200, "orders"):
        with connection.SimpleQueue(name) as queue:
            queue.put({"to": name})
            message = queue.get(timeout=TIMEOUT)
            assert message.payload == {"to": name}
            message.ack()
    assert "orders" in {queue.name for queue in store.queues()}


def test_requeued_message_is_marked_as_redelivered(connection: Any) -> None:
    with connection.SimpleQueue("orders") as queue:
        queue.put({"apples": 2}, headers={"id": "order-7"})
        first = queue.get(timeout=TIMEOUT)
        assert not first.delivery_info.get("redelivered")
        first.requeue()
        again = queue.get(timeout=TIMEOUT)
        assert (again.payload, again.headers["id"]) == ({"apples": 2}, "order-7")
        assert again.delivery_info["redelivered"]
        again.ack()


def test_headers_keep_their_types(connection: Any) -> None:
    headers = {
        "id": uuid4(),
        "stamps": [{"at": datetime.now(UTC)}, Decimal("1.5")],
        "file": "ä\udcff",
    }
    with connection.SimpleQueue("orders") as queue:
        queue.put("apples", headers=headers)
        assert queue.get(timeout=TIMEOUT).headers == headers


@pytest.mark.parametrize(
    ("strategy", "expected"), [("priority", "zzmmaa"), ("sorted", "aammzz"), ("round_robin", "zamazm")]
)
def test_queue_order_strategy(member: Member, strategy: str, expected: str) -> None:
    url = f"taskstore+http://{member.endpoint}/order-{strategy}"
    # The idle queues put `a` into another claim than `z` and `m`.
    names = ["z", "m", *(f"idle-{number}" for number in range(CLAIM_QUEUES_MAX)), "a"]
    got = []
    with Connection(url, transport_options={"queue_order_strategy": strategy}) as connection:
        consumer = connection.Consumer(
            [Queue(name) for name in names], callbacks=[lambda _, message: got.append(message)]
        )
        for name in "amzamz":
            connection.Producer().publish(name, routing_key=name)
        connection.default_channel.consumer._buffer.ended = lambda: None  # No adaptive prefetch.
        consumer.qos(prefetch_count=1)
        connection.Producer().publish("gate", routing_key="gate")
        gate = Queue("gate")(connection.default_channel).get()  # Uses up the limit while subscribing.
        consumer.consume()
        gate.ack()
        while len(got) < 6:
            connection.drain_events(timeout=TIMEOUT)
            got[-1].ack()
    order = "".join(message.payload for message in got)
    assert order == expected


def test_idle_consumer_long_polls_all_its_queues(connection: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    polled: list[str] = []
    sizes: list[int] = []
    claim = Consumer._claim

    async def watched(self: Consumer, request: Any, wait: float) -> Any:
        queues = [name for name in request.queues if wait and name.startswith("customer-")]
        sizes.append(len(request.queues))
        polled.extend(queues)
        try:
            return await claim(self, request, wait)
        finally:
            for queue in queues:
                polled.remove(queue)

    monkeypatch.setattr(Consumer, "_claim", watched)
    got = []
    names = [f"customer-{number}" for number in range(300)]
    queues = [Queue(name) for name in names]
    with connection.Consumer(queues, callbacks=[lambda body, _: got.append(body)], no_ack=True):
        for name in names[::99]:
            until(lambda: sorted(polled) == sorted(names), "a long poll on every queue")
            connection.Producer().publish(name, routing_key=name)
            connection.drain_events(timeout=TIMEOUT)
    assert got == names[::99]
    assert max(sizes) == CLAIM_QUEUES_MAX


def test_second_requeue_backs_off(connection: Any, store: Store) -> None:
    store.set_queue("orders", backoff_initial=3_600)
    with connection.SimpleQueue("orders") as queue:
        queue.put({"apples": 2})
        for _ in range(2):
            queue.get(timeout=TIMEOUT).requeue()
        until(lambda: store.tasks("orders")[0].state != "RUNNING")
    assert [(task.state, task.waits_for) for task in store.tasks("orders")] == [("RETRYABLE", "RETRY")]


def test_rejected_message_is_dead_lettered_with_its_payload(connection: Any, store: Store) -> None:
    with connection.SimpleQueue("orders") as queue:
        queue.put({"apples": 2})
        queue.get(timeout=TIMEOUT).reject()
        until(lambda: store.tasks("orders")[0].is_finished)
        [task] = store.tasks("orders", full=True)
        assert (task.state, task.error) == ("DISCARDED", "the consumer rejected the message")
        store.run_now(task.id)
        assert queue.get(timeout=TIMEOUT).payload == {"apples": 2}


def test_dropped_connection_keeps_only_the_tasks_that_run(
    member: Member, namespace: str, store: Store
) -> None:
    """Celery drops a broken connection this way, and forgets the tasks that have not started."""
    got = []
    connection = Connection(f"taskstore+http://{member.endpoint}/{namespace}?lease={LEASE}")
    consumer = connection.Consumer([Queue("orders")], callbacks=[lambda _, message: got.append(message)])
    connection.Producer().publish("runs", routing_key="orders")
    connection.Producer().publish("waits", routing_key="orders")
    consumer.consume()
    while len(got) < 2:
        connection.drain_events(timeout=TIMEOUT)
    running = got.pop(0)
    got.clear()
    connection.collect()
    connection.close()
    until(lambda: store.stats("orders")["available"] == 1, "the return of the waiting task")
    assert store.stats("orders")["running"] == 1
    running.ack()
    until(lambda: store.stats("orders")["completed"] == 1)
    assert store.stats("orders")["lease_expirations_total"] == 0


def test_foreign_payload_is_dead_lettered_with_a_reason(connection: Any, store: Store) -> None:
    store.create("orders", "no message", id="strange")
    with connection.SimpleQueue("orders") as queue:

        def is_discarded() -> bool:
            with pytest.raises(queue.Empty):
                queue.get(timeout=0.1)
            return store.get("strange").state == "DISCARDED"

        until(is_discarded)
    assert "not a Celery message" in store.get("strange").error


@pytest.mark.parametrize(
    ("url", "error"),
    [
        ("taskstore+http://ada:secret@localhost", "must not contain a user or password"),
        ("taskstore+http://localhost/", "namespace must not be empty"),
        ("taskstore+http://localhost?namespace=", "namespace must not be empty"),
        ("taskstore+http://", "endpoints must not be empty"),
        ("taskstore://,", "endpoints must not be empty"),
        ("taskstore+http://localhost?leese=3", "unknown option 'leese'"),
        (
            "taskstore+http://localhost?lease=soon",
            "lease must be a positive number of seconds, but is 'soon'",
        ),
        ("taskstore+http://localhost?ca_file=/none", "does not use TLS"),
    ],
)
def test_invalid_url_is_explained(url: str, error: str) -> None:
    with pytest.raises(ValueError, match=error):
        StoreUrl.read(url, {})


def test_unknown_transport_option_gets_one_warning(caplog: pytest.LogCaptureFixture) -> None:
    for _ in range(2):
        StoreUrl.read("taskstore://", {"fanout_prefix": True, "lease": 9, "max_retries": 1})
    assert [message for message in caplog.messages if "transport option" in message] == [
        "ignoring the transport option 'fanout_prefix', which TaskStore does not support"
    ]


def test_backend_url_with_several_addresses_can_be_printed() -> None:
    with Celery(backend="taskstore+http://a:1,b:2/shop") as app:
        assert app.backend.as_uri().endswith("http://a:1,b:2/shop")


def test_url_accepts_all_client_settings() -> None:
    options = {"namespace": "shop", "server_name": "demo", "token_file": "/none"}
    query = "&".join(f"{name}={value}" for name, value in options.items())
    assert dict(StoreUrl.read(f"taskstore+http://localhost?{query}", {}).store).items() >= options.items()


def test_expired_queues_are_removed_with_their_messages(
    connection: Any, store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    exchange = Exchange("news", type="fanout")
    publish: Callable[..., object] = connection.Producer(exchange=exchange).publish
    Queue("kept", exchange)(connection).declare()
    Queue("mailbox", exchange, expires=10)(connection).declare()
    publish("first")
    assert store.stats("mailbox")["available"] == store.stats("kept")["available"] == 1
    now = bindings.time.time()
    monkeypatch.setattr(bindings.time, "time", lambda: now + 3600)
    publish("second")
    assert (store.stats("mailbox")["available"], store.stats("kept")["available"]) == (0, 2)
