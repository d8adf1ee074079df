//! What the app made of a task, with as much of its output as a result or an error can hold.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use taskstore_api::v1::bounds::COMPLETE_RESULT_BYTES_MAX;
use taskstore_api::{ERROR_BYTES_MAX, Failure, v1};

/// The header, or line of output, with which an app pauses the group of a task that it releases.
pub const PAUSE_GROUP: &str = "Taskstore-Pause-Group";

/// An error has this much of each end of the output, and room for the exit code or status.
const END_BYTES: usize = ERROR_BYTES_MAX / 2 - 64;

pub enum Reply {
    Done(Output),
    Failed(Failure),
    /// The app did not attempt the task.
    Unavailable {
        reason: String,
        retry_after: Option<Duration>,
        /// The value of [`PAUSE_GROUP`].
        pause: Option<String>,
    },
    /// The app accepted no connection.
    Unreachable(String),
}

impl Reply {
    pub fn unavailable(reason: String) -> Reply {
        Reply::Unavailable {
            reason,
            retry_after: None,
            pause: None,
        }
    }
}

/// Parses a value like that of `Retry-After`.
pub fn delay(value: &str, now: SystemTime) -> Option<Duration> {
    let delay = match value.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => httpdate::parse_http_date(value)
            .ok()?
            .duration_since(now)
            .unwrap_or_default(),
    };
    Some(delay.min(Duration::from_millis(v1::bounds::FAIL_RETRY_AFTER_MS_MAX)))
}

/// The start and the end of a stream of any length.
#[derive(Default)]
pub struct Output {
    head: Vec<u8>,
    tail: Vec<u8>,
    total_bytes: usize,
}

impl Output {
    pub fn push(&mut self, chunk: &[u8]) {
        self.total_bytes += chunk.len();
        let room = COMPLETE_RESULT_BYTES_MAX - self.head.len();
        self.head.extend(&chunk[..chunk.len().min(room)]);
        self.tail.extend(chunk);
        self.tail.drain(..self.tail.len().saturating_sub(END_BYTES));
    }

    pub fn is_empty(&self) -> bool {
        self.total_bytes == 0
    }

    /// Returns the value if the last line is `NAME: VALUE`.
    pub fn last_line_as_header(&self, name: &str) -> Option<String> {
        let text = String::from_utf8_lossy(&self.tail);
        let (found, value) = text.trim_end().lines().last()?.split_once(':')?;
        found
            .eq_ignore_ascii_case(name)
            .then(|| value.trim().to_owned())
    }

    /// Output that is too large dead-letters the task, because a retry would repeat the finished work and fail again.
    pub fn into_result(self) -> Result<Bytes, Failure> {
        let bytes = self.total_bytes;
        if bytes <= COMPLETE_RESULT_BYTES_MAX {
            return Ok(self.head.into());
        }
        Err(Failure {
            discard: true,
            ..Failure::new(format!(
                "the task has run, but its output of {bytes} bytes exceeds the {COMPLETE_RESULT_BYTES_MAX} of a \
                 result; if the output is no result, pass --no-result"
            ))
        })
    }

    /// Keeps both ends, because Java prints an exception before its stack trace, and Python after it.
    pub fn into_error(self, status: &str) -> String {
        let kept = match self.total_bytes <= 2 * END_BYTES {
            true => self.head,
            false => [&self.head[..END_BYTES], b"\n...\n", &self.tail].concat(),
        };
        match String::from_utf8_lossy(&kept).trim() {
            "" => status.to_owned(),
            text => format!("{status}: {text}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_is_seconds_or_a_date_within_the_limit() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(60);
        for (value, ms) in [
            ("7", Some(7_000)),
            ("Thu, 01 Jan 1970 00:01:30 GMT", Some(30_000)),
            ("Thu, 01 Jan 1970 00:00:00 GMT", Some(0)),
            ("99999999999999", Some(v1::bounds::RELEASE_DELAY_MS_MAX)),
            ("-1", None),
        ] {
            assert_eq!(delay(value, now).map(settings::duration::ms), ms, "{value}");
        }
    }
}
