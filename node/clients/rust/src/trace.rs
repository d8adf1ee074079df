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

/// Runs a handler in a consumer span of the task's trace. A failure or panic marks the span as failed.
pub(crate) fn instrument<T, F, H>(
    task: v1::Task,
    handler: H,
) -> impl Future<Output = Result<T, Failure>>
where
    F: Future<Output = Result<T, Failure>>,
    H: FnOnce(v1::Task) -> F,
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
            KeyValue::new("messaging.operation.name", "process"),
            KeyValue::new("messaging.operation.type", "process"),
            KeyValue::new("messaging.destination.name", task.queue.clone()),
            KeyValue::new("messaging.message.id", task.id.clone()),
        ]);
    let context = parent_context.with_span(span.start_with_context(&tracer, &parent_context));
    let span = AttemptSpan(context.clone());
    let work = {
        let _current = context.clone().attach();
        handler(task)
    };
    async move {
        // As a local, the span is dropped while a panic unwinds.
        let span = span;
        let result = work.with_context(context).await;
        if let Err(failure) = &result {
            span.fail("Failure", failure.error.clone());
        }
        result
    }
}

/// Ends the span when the attempt ends, even if the handler has kept a copy of the context.
struct AttemptSpan(Context);

impl AttemptSpan {
    fn fail(&self, error_type: &'static str, message: String) {
        let span = self.0.span();
        span.set_attribute(KeyValue::new("error.type", error_type));
        span.set_status(Status::error(message));
    }
}

impl Drop for AttemptSpan {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.fail("panic", "the handler panicked".to_owned());
        }
        self.0.span().end();
    }
}

#[cfg(test)]
mod tests;
