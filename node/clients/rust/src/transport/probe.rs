//! Finds out whether a store can be reached at all, before a person waits for the retries of a call.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::endpoints::Endpoints;
use crate::line::{Way, ways};
use crate::tls::{ConnectError, unreachable};

/// Pause before the next try.
const PAUSE: Duration = Duration::from_millis(100);
/// The first bytes of an HTTP/2 client: the preface and an empty SETTINGS frame. A server answers with a frame.
const FIRST_WORDS: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// The first byte of a frame of HTTP/2, and that of a TLS alert.
const FRAME: u8 = 0;
const TLS_ALERT: u8 = 21;

impl Endpoints {
    /// Returns once a member can be reached. If none can for as long as `patience`, returns the reason.
    pub async fn reach(&self, patience: Duration) -> Result<(), ConnectError> {
        let deadline = Instant::now() + patience;
        let mut tries = JoinSet::new();
        for way in ways(self)? {
            tries.spawn(reach(way, deadline));
        }
        let mut refused = ConnectError::Settings("no address is given".to_owned());
        while let Some(tried) = tries.join_next().await {
            match tried {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => refused = error,
                Err(error) => refused = ConnectError::Settings(error.to_string()),
            }
        }
        Err(refused)
    }
}

/// Tries one address until it can be reached, or until `deadline`.
async fn reach(way: Way, deadline: Instant) -> Result<(), ConnectError> {
    let mut refused = unreachable(&way.address, "no answer");
    loop {
        match timeout_at(deadline, greet(&way)).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => refused = error,
            Err(_) => return Err(refused),
        }
        if Instant::now() + PAUSE >= deadline {
            return Err(refused);
        }
        sleep(PAUSE).await;
    }
}

/// Connects. Without TLS, also checks that the other side speaks HTTP/2.
async fn greet(way: &Way) -> Result<(), ConnectError> {
    let mut socket = way.clone().dial().await?;
    if way.tls.is_some() {
        return Ok(());
    }
    let mut first = [0];
    let answered = match socket.write_all(FIRST_WORDS).await {
        Ok(()) => socket.read_exact(&mut first).await.map(drop),
        Err(error) => Err(error),
    };
    let reason = match (answered, first) {
        (Ok(()), [FRAME]) => return Ok(()),
        (Ok(()), [TLS_ALERT]) => "it expects TLS",
        (Ok(()), _) => "it is no store",
        (Err(_), _) => "it closes the connection",
    };
    Err(unreachable(&way.address, reason))
}
