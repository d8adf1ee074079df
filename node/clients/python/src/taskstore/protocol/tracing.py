"""Traces go with tasks, if the program has OpenTelemetry.

A create carries the trace of the program, and each attempt is a span of it.
"""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

try:
    from opentelemetry import trace
    from opentelemetry.trace import SpanKind
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    HAS_TRACES = False
else:
    HAS_TRACES = True
    FIELDS = TraceContextTextMapPropagator()

if TYPE_CHECKING:
    from collections.abc import Iterator

    from taskstore.errors import StoreError
    from taskstore.task import Task

NAMES = ("traceparent", "tracestate")


def carried() -> dict[str, str]:
    """Return the fields with which a new task belongs to the current trace, if there is one."""
    fields: dict[str, str] = {}
    if HAS_TRACES:
        FIELDS.inject(fields)
    return fields


def may_refuse_trace(error: StoreError) -> bool:
    """Tell whether the store may be below feature level 5, or of a version that does not know the fields."""
    is_unknown = error.reason == "INVALID_FIELD" and any(name in error.detail for name in NAMES)
    return is_unknown or error.reason == "FEATURE_NOT_ACTIVE"


def untraced(body: Any) -> Any:
    """Return the body of a request without traces. Payloads are Base64 in it, so they stay as they are."""
    if isinstance(body, dict):
        return {name: untraced(value) for name, value in body.items() if name not in NAMES}
    return [untraced(item) for item in body] if isinstance(body, list) else body


@contextmanager
def attempt(task: Task) -> Iterator[None]:
    """Do the work of a task within its trace. An error that leaves it marks the span as failed."""
    if not HAS_TRACES:
        yield
        return
    fields = {"traceparent": task.traceparent, "tracestate": task.tracestate}
    context = FIELDS.extract(fields)
    about = {
        "messaging.system": "taskstore",
        "messaging.operation.type": "process",
        "messaging.destination.name": task.queue,
        "messaging.message.id": task.id,
    }
    with trace.get_tracer("taskstore").start_as_current_span(
        f"process {task.queue}", context=context, kind=SpanKind.CONSUMER, attributes=about
    ):
        yield
