//! Traces go with tasks, in programs that use OpenTelemetry: a create carries the current trace, and each attempt is a span
//! of it.

use std::future::Future;

use opentelemetry::trace::{
    FutureExt, SpanContext, SpanId, SpanKind, Status, TraceContextExt, TraceFlags, TraceId, Tracer,
};
use opentelemetry::{Context, KeyValue, global};

use crate::v1;
use crate::worker::Failure;

/// Makes a new task part of the current trace, unless the task names one.
pub(crate) fn carry(task: &mut v1::NewTask) {
    if !task.traceparent.is_empty() {
        return;
    }
    Context::map_current(|context| {
        let span = context.span();
        let here = span.span_context();
        if here.is_valid() {
            let flags = here.trace_flags() & TraceFlags::SAMPLED;
            task.traceparent = format!("00-{}-{}-{flags:02x}", here.trace_id(), here.span_id());
            task.tracestate = here.trace_state().header();
        }
    });
}

/// Returns the span that the task's `traceparent` names, if it has one.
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

/// Lets a handler work within the trace of its task. A failure marks the span of the attempt.
pub(crate) fn attempt<T, F, H>(
    task: v1::Task,
    handler: H,
) -> impl Future<Output = Result<T, Failure>>
where
    F: Future<Output = Result<T, Failure>>,
    H: Fn(v1::Task) -> F,
{
    let before = match parent(&task) {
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
    let context = before.with_span(span.start_with_context(&tracer, &before));
    let work = {
        let _current = context.clone().attach();
        handler(task)
    };
    async move {
        let done = work.with_context(context.clone()).await;
        if let Err(failure) = &done {
            let status = Status::error(failure.error.clone());
            context.span().set_status(status);
        }
        context.span().end();
        done
    }
}
