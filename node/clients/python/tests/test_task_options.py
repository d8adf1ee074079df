"""Labels, timeouts, expiration, progress and tracing."""

import threading
import time
from datetime import UTC, datetime, timedelta

import pytest
from conftest import LEASE, TIMEOUT, until
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from test_worker import running_worker

from taskstore import Store, Task, Worker
from taskstore.worker import executors


def test_tasks_are_found_and_cancelled_by_their_labels(store: Store) -> None:
    store.create("invoices", id="i-1", labels=["customer=1", "yearly"])
    store.create("invoices", id="i-2", labels=["customer=2", "yearly"])
    assert [task.id for task in store.tasks("invoices", labels="yearly")] == ["i-1", "i-2"]
    assert [task.id for task in store.tasks("invoices", labels=["yearly", "customer=2"])] == ["i-2"]
    assert store.act("CANCEL", "invoices", labels="customer=2") == 1
    assert store.get("i-1").state == "AVAILABLE"


def test_timeout_cancels_and_fails_the_attempt(store: Store) -> None:
    worker = Worker(store, wait=1)

    @worker.handler("slow")
    def hang(task: Task) -> None:
        worker.stop()
        until(lambda: task.cancelled)

    store.set_queue("slow", backoff_initial=60)
    created = store.create("slow", timeout=LEASE)
    worker.run()
    # The worker may give up a moment before the store does.
    until(lambda: store.get(created.id).state == "RETRYABLE")
    failed = store.get(created.id)
    assert (failed.attempts, failed.error) == (1, "the attempt timed out")


def test_hung_thread_loses_its_slot_after_the_timeout(store: Store) -> None:
    worker = Worker(store, concurrency=1, grace=0)
    hangs, is_over = threading.Event(), threading.Event()

    @worker.handler("slow")
    def work(task: Task) -> str:
        if task.payload == "hang":
            hangs.set()
            is_over.wait()
        return "done"

    store.set_queue("slow", backoff_initial=0.01, backoff_max=0.01)
    with running_worker(worker):
        try:
            hanging = store.create("slow", "hang", timeout=1)
            assert hangs.wait(TIMEOUT)
            store.cancel(hanging.id)
            assert store.result(store.create("slow").id, TIMEOUT) == "done"
        finally:
            is_over.set()


def test_abandoned_threads_are_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(executors, "ABANDONED_MAX", 1)
    pool = executors.ThreadPool(1)
    threads: list[threading.Thread] = []
    gates = [threading.Event(), threading.Event()]

    def hang(task: Task) -> None:
        threads.append(threading.current_thread())
        gates[task.payload].wait()

    first, second = (pool.run(hang, Task(id="a", queue="slow", payload=number)) for number in range(2))
    until(lambda: threads)
    assert first.abandon()
    until(lambda: len(threads) == 2)
    assert not second.abandon()
    gates[0].set()
    until(lambda: not threads[0].is_alive(), "the end of the abandoned thread")
    assert second.abandon()
    gates[1].set()
    pool.close()


def test_task_reports_its_timeout_and_expiration(store: Store) -> None:
    tomorrow = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    task = store.get(store.create("codes", timeout=1.5, expires=tomorrow).id)
    assert (task.timeout, task.expires) == (1.5, tomorrow)
    task = store.get(store.create("codes").id)
    assert (task.timeout, task.expires) == (0, None)


def test_expired_task_is_discarded(store: Store) -> None:
    created = store.create("codes", expires=0.05)
    time.sleep(0.1)
    assert store.claim("codes") == []
    assert store.get(created.id).state == "DISCARDED"


def test_next_attempt_resumes_from_the_progress(store: Store) -> None:
    worker = Worker(store, wait=1)
    seen: list[str] = []

    @worker.handler("imports")
    def work(task: Task) -> None:
        seen.append(task.progress)
        if len(seen) == 1:
            task.progress = "page 40"
            message = "the connection is lost"
            raise ConnectionError(message)
        worker.stop()

    store.set_queue("imports", backoff_initial=0.1)
    store.create("imports")
    worker.run()
    assert seen == ["", "page 40"]


@pytest.fixture(scope="module")
def spans() -> InMemorySpanExporter:
    exporter = InMemorySpanExporter()
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    trace.set_tracer_provider(provider)
    return exporter


def test_trace_propagates_to_the_worker(store: Store, spans: InMemorySpanExporter) -> None:
    worker = Worker(store, wait=1)

    @worker.handler("mail")
    def send(_: Task) -> None:
        worker.stop()

    with trace.get_tracer("shop").start_as_current_span("order") as order:
        store.create("mail")
    worker.run()
    process = next(span for span in spans.get_finished_spans() if span.name == "process mail")
    assert process.context.trace_id == order.get_span_context().trace_id
    assert process.parent is not None
    assert process.parent.span_id == order.get_span_context().span_id


def test_failed_span_has_the_required_attributes(store: Store, spans: InMemorySpanExporter) -> None:
    worker = Worker(store, wait=1)

    @worker.handler("bills")
    def charge(_: Task) -> None:
        worker.stop()
        raise KeyError

    store.create("bills", id="bill-7")
    worker.run()
    process = next(span for span in spans.get_finished_spans() if span.name == "process bills")
    assert dict(process.attributes or {}) == {
        "messaging.system": "taskstore",
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.destination.name": "bills",
        "messaging.message.id": "bill-7",
        "error.type": "KeyError",
    }


@pytest.mark.usefixtures("spans")
def test_schedule_is_not_part_of_the_callers_trace(store: Store) -> None:
    with trace.get_tracer("shop").start_as_current_span("order"):
        store.set_schedule("yearly", "reports", cron="0 0 1 1 *")
    assert store.get(store.run_schedule("yearly").id).traceparent == ""
