//! OpenTelemetry propagation: a new task carries the current trace context, and each attempt is a span in that trace.

use opentelemetry::trace::{
    FutureExt, SpanContext, SpanId, SpanKind, Status, TraceContextExt, TraceFlags, TraceId, Tracer,
};
use opentelemetry::{Context, KeyValue, global};

use crate::v1;
use crate::worker::Failure;

/// Adds the current trace context to a task that has none.
pub(crate) fn inject(task: &mut v1::NewTask) {
    if !task.traceparent.is_empty() {
        return;
    }
    Context::map_current(|context| {
        let span = context.span();
        let current = span.span_context();
        if current.is_valid() {
            let flags = current.trace_flags() & TraceFlags::SAMPLED;
            task.traceparent = format!(
                "00-{}-{}-{flags:02x}",
                current.trace_id(),
                current.span_id()
            );
            task.tracestate = current.trace_state().header();
        }
    });
}

fn parent(task: &v1::Task) -> Option<SpanContext> {
    let mut parts = task.traceparent.split('-').skip(1);
    let trace = TraceId::from_hex(parts.next()?).ok()?;
    let span = SpanId::from_hex(parts.next()?).ok()?;
    let flags = u8::from_str_radix(parts.next()?, 16).ok()?;
    let flags = TraceFlags::new(flags) & TraceFlags::SAMPLED;
    let state = task.tracestate.parse().unwrap_or_default();
    let parent = SpanContext::new(trace, span, flags, true, state);
    parent.is_valid().then_some(parent)
}

/// Runs a handler in a consumer span of the task's trace. A failure sets the span's status.
pub(crate) fn instrument<T, F, H>(
    task: v1::Task,
    handler: H,
) -> impl Future<Output = Result<T, Failure>>
where
    F: Future<Output = Result<T, Failure>>,
    H: Fn(v1::Task) -> F,
{
    let parent_context = match parent(&task) {
        Some(parent) => Context::new().with_remote_span_context(parent),
        None => Context::new(),
    };
    let tracer = global::tracer("taskstore");
    let span = tracer
        .span_builder(format!("process {}", task.queue))
        .with_kind(SpanKind::Consumer)
        .with_attributes([
            KeyValue::new("messaging.system", "taskstore"),
            KeyValue::new("messaging.operation.type", "process"),
            KeyValue::new("messaging.destination.name", task.queue.clone()),
            KeyValue::new("messaging.message.id", task.id.clone()),
        ]);
    let context = parent_context.with_span(span.start_with_context(&tracer, &parent_context));
    let work = {
        let _current = context.clone().attach();
        handler(task)
    };
    async move {
        let result = work.with_context(context.clone()).await;
        if let Err(failure) = &result {
            let status = Status::error(failure.error.clone());
            context.span().set_status(status);
        }
        context.span().end();
        result
    }
}
