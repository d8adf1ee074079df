//! Asks a silent member's health port whether a slow log entry blocks it. Only that port responds meanwhile.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::Request;
use axum::http::header::HOST;
use crds::names::HEALTH_PORT;
use host::net::TcpStream;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use settings::entry_name::EntryName;
use tokio_util::task::AbortOnDropHandle;

use super::streams::Target;

/// The next attempt to connect waits for this.
const TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: usize = 1 << 10;

pub async fn slow_entry(target: &Target) -> Option<EntryName> {
    let mut address: SocketAddr = target.address.parse().ok()?;
    address.set_port(HEALTH_PORT);
    tokio::time::timeout(TIMEOUT, ask(address)).await.ok()?
}

async fn ask(address: SocketAddr) -> Option<EntryName> {
    let stream = TcpStream::connect(address).await.ok()?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.ok()?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let request = Request::get("/ready").header(HOST, address.to_string());
    let response = sender
        .send_request(request.body(Body::empty()).ok()?)
        .await
        .ok()?;
    let body = to_bytes(Body::new(response.into_body()), RESPONSE_BYTES_MAX)
        .await
        .ok()?;
    EntryName::from_slow_message(str::from_utf8(&body).ok()?)
}
