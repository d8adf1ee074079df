//! The beginning of a connection: its peer has to show which version of HTTP it speaks.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::Sleep;

/// The preface that every HTTP/2 client sends first.
pub const HTTP2_FIRST_WORDS: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A stream that fails if its peer does not show in time which version of HTTP it speaks. The time limits of
/// that version apply only from then on.
pub struct FirstWords<S> {
    pub stream: S,
    /// How many bytes of the HTTP/2 preface were read, and the time limit. `None` once the preface is
    /// complete or something else has come.
    heard: Option<(usize, Pin<Box<Sleep>>)>,
}

impl<S> FirstWords<S> {
    pub fn of(stream: S, limit: Duration) -> FirstWords<S> {
        FirstWords {
            stream,
            heard: Some((0, Box::pin(tokio::time::sleep(limit)))),
        }
    }

    fn hear(&mut self, words: &[u8]) {
        let Some((heard, _)) = &mut self.heard else {
            return;
        };
        let rest = &HTTP2_FIRST_WORDS[*heard..];
        match rest.starts_with(words) && rest.len() > words.len() {
            true => *heard += words.len(),
            false => self.heard = None,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for FirstWords<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        match (read, &mut self.heard) {
            (Poll::Pending, Some((_, limit))) => {
                let over = limit.as_mut().poll(cx);
                over.map(|()| Err(io::ErrorKind::TimedOut.into()))
            }
            (read, _) => {
                self.hear(&buffer.filled()[before..]);
                read
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn words_of_another_version_end_the_wait() {
        let mut stream = FirstWords::of(&b"PRI * GET"[..], Duration::from_secs(60));
        stream.read_to_end(&mut Vec::new()).await.unwrap();
        assert!(stream.heard.is_none());
    }
}
