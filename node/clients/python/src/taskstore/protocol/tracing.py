"""OpenTelemetry trace propagation, if it is installed.

A new task carries the current trace context, and each attempt is a span in that trace.
"""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

try:
    from opentelemetry import trace
    from opentelemetry.trace import SpanKind
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    HAS_OPENTELEMETRY = False
else:
    HAS_OPENTELEMETRY = True
    PROPAGATOR = TraceContextTextMapPropagator()

if TYPE_CHECKING:
    from collections.abc import Iterator

    from taskstore.errors import StoreError
    from taskstore.task import Task

TRACE_FIELDS = ("traceparent", "tracestate")


def current_trace_fields() -> dict[str, str]:
    """Return the task fields that carry the current trace context, if there is one."""
    fields: dict[str, str] = {}
    if HAS_OPENTELEMETRY:
        PROPAGATOR.inject(fields)
    return fields


def may_be_trace_rejection(error: StoreError) -> bool:
    """Return whether the error may come from a store without tracing (below feature level 5)."""
    is_unknown = error.reason == "INVALID_FIELD" and any(name in error.detail for name in TRACE_FIELDS)
    return is_unknown or error.reason == "FEATURE_NOT_ACTIVE"


def without_trace(body: Any) -> Any:
    """Return a request body without trace fields. Payloads are Base64, so they are unaffected."""
    if isinstance(body, dict):
        return {name: without_trace(value) for name, value in body.items() if name not in TRACE_FIELDS}
    return [without_trace(item) for item in body] if isinstance(body, list) else body


@contextmanager
def attempt_span(task: Task) -> Iterator[None]:
    """Run an attempt in a span of the task's trace. An exception marks the span as failed."""
    if not HAS_OPENTELEMETRY:
        yield
        return
    fields = {"traceparent": task.traceparent, "tracestate": task.tracestate}
    context = PROPAGATOR.extract(fields)
    attributes = {
        "messaging.system": "taskstore",
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.destination.name": task.queue,
        "messaging.message.id": task.id,
    }
    with trace.get_tracer("taskstore").start_as_current_span(
        f"process {task.queue}", context=context, kind=SpanKind.CONSUMER, attributes=attributes
    ) as span:
        try:
            yield
        except Exception as error:
            kind = type(error)
            span.set_attribute(
                "error.type", f"{kind.__module__}.{kind.__qualname__}".removeprefix("builtins.")
            )
            raise
