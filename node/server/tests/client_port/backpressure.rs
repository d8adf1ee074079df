//! Tests a client that does not read its responses.

use bytes::Bytes;
use limits::{BufferPlan, PAYLOAD_BYTES_MAX};
use reqwest::StatusCode;
use service::request::{Request, Response};
use state::commands::Outcome;

use crate::fixture::*;

#[tokio::test]
#[ignore = "slow"]
async fn a_connection_is_throttled_until_it_reads_its_responses() {
    taskstore_api::tls::install_crypto_provider();
    let payload = Bytes::from(vec![7; PAYLOAD_BYTES_MAX]);
    let port = Port::new(move |request| match request {
        Request::Get { .. } => {
            let mut task = task_view("a");
            task.task.payload = payload.clone();
            Ok(Response::Task(Box::new(task)))
        }
        change => Ok(success(change)),
    });
    let address = listen(port.router()).await;
    let client = reqwest::Client::builder().http2_prior_knowledge();
    let client = client.http2_initial_stream_window_size(1 << 10).build();
    let client = client.unwrap();
    let url = format!("{address}/v1/namespaces/n/tasks/a?view=FULL");
    let send = || async { client.get(&url).send().await.unwrap() };
    let fit = BufferPlan::default().pool_bytes / 4 / PAYLOAD_BYTES_MAX;
    let mut unread = Vec::new();
    let rejected = loop {
        let response = send().await;
        match response.status() {
            StatusCode::OK => unread.push(response),
            _ => break response,
        }
        assert!(unread.len() <= fit, "{} responses are kept", unread.len());
    };
    assert_eq!(rejected.status(), StatusCode::TOO_MANY_REQUESTS);
    assert!(rejected.headers().contains_key("retry-after"));
    assert!(unread.len() > fit / 2, "{} responses", unread.len());
    // Small responses are exempt from the limit, so that a client learns that its write was applied.
    let complete = client.post(format!("{address}/v1/namespaces/n/tasks/a:complete"));
    let complete = complete
        .body(r#"{"lease_token": "5"}"#)
        .send()
        .await
        .unwrap();
    assert_eq!(complete.status(), StatusCode::OK);
    for response in unread {
        assert!(response.bytes().await.unwrap().len() > PAYLOAD_BYTES_MAX);
    }
    assert_eq!(send().await.status(), StatusCode::OK);
}

#[tokio::test]
async fn unread_conflicts_with_a_large_record_are_limited_too() {
    taskstore_api::tls::install_crypto_provider();
    let value = Bytes::from(vec![7; 1 << 20]);
    let fit = BufferPlan::default().pool_bytes / 4 / value.len();
    let port = Port::new(move |request| {
        let mut response = success(request);
        if let Response::Outcome(Outcome::Written(Ok(written))) = &mut response {
            (written.done, written.found) = (false, vec![record("a")]);
            (written.found[0].value, written.found[0].lease_token) = (value.clone(), 5);
        }
        Ok(response)
    });
    let url = listen(port.router()).await + "/v1/namespaces/n/records/a:acquire";
    let client = reqwest::Client::builder().http2_prior_knowledge();
    let client = client.http2_initial_stream_window_size(1 << 10).build();
    let client = client.unwrap();
    let mut unread = Vec::new();
    let rejected = loop {
        let response = client.post(&url).body("{}").send().await.unwrap();
        match response.status() {
            StatusCode::CONFLICT => unread.push(response),
            _ => break response,
        }
        assert!(unread.len() <= fit, "{} responses are kept", unread.len());
    };
    assert!(!unread.is_empty() && rejected.headers().contains_key("retry-after"));
}
