//! Detects the HTTP version from the first bytes of a connection.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http::Version;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::{Instant, timeout_at};

pub const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Returns the version, and the bytes that were read to detect it.
pub async fn detect(
    stream: &mut (impl AsyncRead + Unpin),
    limit: Duration,
) -> io::Result<(Version, Bytes)> {
    let (mut buffer, mut length) = ([0; HTTP2_PREFACE.len()], 0);
    let deadline = Instant::now() + limit;
    let version = loop {
        match timeout_at(deadline, stream.read(&mut buffer[length..])).await?? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            more => length += more,
        }
        if !HTTP2_PREFACE.starts_with(&buffer[..length]) {
            break Version::HTTP_11;
        }
        if length == HTTP2_PREFACE.len() {
            break Version::HTTP_2;
        }
    };
    Ok((version, Bytes::copy_from_slice(&buffer[..length])))
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn a_connection_without_a_preface_times_out() {
        for bytes in [&b""[..], b"PRI * HTTP/2.0\r\n"] {
            let (mut client, mut server) = tokio::io::duplex(1 << 10);
            client.write_all(bytes).await.unwrap();
            let detected = detect(&mut server, Duration::from_millis(1)).await;
            assert_eq!(detected.unwrap_err().kind(), io::ErrorKind::TimedOut);
        }
    }

    #[tokio::test]
    async fn the_version_is_detected_wherever_the_bytes_are_split() {
        let cases = [
            (HTTP2_PREFACE, Version::HTTP_2),
            (b"PRI * GET", Version::HTTP_11),
        ];
        for (bytes, expected) in cases {
            for at in 0..=bytes.len() {
                let mut stream = (&bytes[..at]).chain(&bytes[at..]);
                let (version, first) = detect(&mut stream, Duration::from_secs(60)).await.unwrap();
                let mut all = first.to_vec();
                stream.read_to_end(&mut all).await.unwrap();
                assert_eq!((version, &all[..]), (expected, bytes), "split at {at}");
            }
        }
    }
}
