//! Tests the spans of attempts against OpenTelemetry's conventions for messaging.

use std::sync::mpsc;

use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};

use super::*;

#[derive(Debug)]
struct Exporter(mpsc::Sender<SpanData>);

impl SpanExporter for Exporter {
    async fn export(&self, spans: Vec<SpanData>) -> OTelSdkResult {
        for span in spans {
            let _ = self.0.send(span);
        }
        Ok(())
    }
}

#[tokio::test]
async fn a_span_has_the_required_attributes() {
    let (sender, spans) = mpsc::channel();
    let provider = SdkTracerProvider::builder().with_simple_exporter(Exporter(sender));
    global::set_tracer_provider(provider.build());
    let handler = async |task: v1::Task| match task.id.as_str() {
        "succeeds" => Ok(()),
        "fails" => Err(Failure::default()),
        _ => panic!("on purpose"),
    };
    for (id, error_type) in [
        ("succeeds", None),
        ("fails", Some("Failure")),
        ("panics", Some("panic")),
    ] {
        let task = v1::Task {
            id: id.to_owned(),
            ..Default::default()
        };
        let _ = tokio::spawn(instrument(task, handler)).await;
        let span = spans.try_recv().expect("the span has ended");
        let attribute = |key: &str| {
            let found = span.attributes.iter().find(|it| it.key.as_str() == key);
            found.map(|it| it.value.to_string())
        };
        assert_eq!(attribute("messaging.system").as_deref(), Some("taskstore"));
        assert_eq!(
            attribute("messaging.operation.name").as_deref(),
            Some("process")
        );
        assert_eq!(attribute("error.type").as_deref(), error_type, "{id}");
        assert_eq!(span.status != Status::Unset, error_type.is_some(), "{id}");
    }
}
