//! A connectivity check, so that an interactive command can fail fast instead of retrying until its deadline.

use std::time::Duration;

use taskstore_wire::dial::unreachable;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use super::target::{Target, no_address, targets};
use crate::endpoints::Endpoints;
use crate::tls::ConnectError;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The HTTP/2 client preface and an empty SETTINGS frame, to which a server responds with a frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// The first byte of a short HTTP/2 frame, of a TLS alert and of an HTTP/1.1 response.
const FRAME: u8 = 0;
const TLS_ALERT: u8 = 21;
const HTTP1: u8 = b'H';

impl Endpoints {
    /// Returns as soon as any address accepts a connection, or with the last error after `timeout`.
    pub async fn reach(&self, timeout: Duration) -> Result<(), ConnectError> {
        let deadline = Instant::now() + timeout;
        let mut probes = JoinSet::new();
        for target in targets(self)? {
            probes.spawn(probe_until(target, deadline));
        }
        let mut last_error = no_address();
        while let Some(result) = probes.join_next().await {
            match result {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => last_error = error,
                Err(error) => last_error = ConnectError::Settings(error.to_string()),
            }
        }
        Err(last_error)
    }
}

async fn probe_until(target: Target, deadline: Instant) -> Result<(), ConnectError> {
    let mut last_error = unreachable(&target.address, "no response");
    loop {
        match timeout_at(deadline, probe(&target)).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => last_error = error,
            Err(_) => return Err(last_error),
        }
        if Instant::now() + RETRY_INTERVAL >= deadline {
            return Err(last_error);
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Connects. Without TLS, also checks that the server speaks HTTP/2.
async fn probe(target: &Target) -> Result<(), ConnectError> {
    let mut socket = target.clone().dial().await?;
    if target.tls.is_some() {
        return Ok(());
    }
    let mut first = [0];
    let read = match socket.write_all(PREFACE).await {
        Ok(()) => socket.read_exact(&mut first).await.map(drop),
        Err(error) => Err(error),
    };
    let reason = match (read, first) {
        (Ok(()), [FRAME]) => return Ok(()),
        (Ok(()), [TLS_ALERT]) => "it expects TLS",
        (Ok(()), [HTTP1]) => "it speaks only HTTP/1.1, but gRPC needs HTTP/2",
        (Ok(()), _) => "it is not a TaskStore server",
        (Err(_), _) => "it closed the connection",
    };
    Err(unreachable(&target.address, reason))
}
