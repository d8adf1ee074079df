"""OpenTelemetry trace propagation, if it is installed.

A new task carries the current trace context, and each attempt is a span in that trace.
"""

from contextlib import contextmanager

try:
    from opentelemetry import trace
    from opentelemetry.trace import SpanKind
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    HAS_OPENTELEMETRY = False
else:
    HAS_OPENTELEMETRY = True
    PROPAGATOR = TraceContextTextMapPropagator()

from collections.abc import Iterator

lazy from taskstore.task import Task

TRACE_FIELDS = ("traceparent", "tracestate")


def current_trace_fields() -> dict[str, str]:
    """Return the task fields that carry the current trace context, if there is one."""
    fields: dict[str, str] = {}
    if HAS_OPENTELEMETRY:
        PROPAGATOR.inject(fields)
    return fields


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
