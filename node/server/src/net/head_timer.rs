//! Measures how long the headers of a request have been arriving. h2 has no timeout for them, and hyper's is also its
//! idle timeout.

use tokio::time::Instant;

use super::preface::HTTP2_PREFACE;

const FRAME_HEAD_BYTES: usize = 9;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 4;

pub struct HeadTimer {
    since: Option<Instant>,
    protocol: Protocol,
    /// The HTTP/2 header bytes that have arrived since this was last reset.
    pub header_bytes: usize,
}

enum Protocol {
    Http1 { is_serving: bool },
    Http2(Frame),
}

/// The HTTP/2 frame that is being read.
struct Frame {
    head: [u8; FRAME_HEAD_BYTES],
    head_bytes: usize,
    payload_bytes_left: usize,
}

impl HeadTimer {
    pub fn http1() -> HeadTimer {
        HeadTimer {
            since: None,
            protocol: Protocol::Http1 { is_serving: false },
            header_bytes: 0,
        }
    }

    pub fn http2() -> HeadTimer {
        let preface = Frame {
            head: [0; FRAME_HEAD_BYTES],
            head_bytes: FRAME_HEAD_BYTES,
            payload_bytes_left: HTTP2_PREFACE.len(),
        };
        HeadTimer {
            since: None,
            protocol: Protocol::Http2(preface),
            header_bytes: 0,
        }
    }

    pub fn is_http1(&self) -> bool {
        matches!(self.protocol, Protocol::Http1 { .. })
    }

    /// When the incomplete headers began, if there are any.
    pub fn since(&self) -> Option<Instant> {
        self.since
    }

    /// Over HTTP/1, the bytes between a request's headers and its response are its body.
    pub fn set_serving(&mut self, is_serving: bool) {
        self.since = None;
        self.protocol = Protocol::Http1 { is_serving };
    }

    pub fn read(&mut self, mut bytes: &[u8], now: Instant) {
        let frame = match &mut self.protocol {
            Protocol::Http1 { is_serving: true } => return,
            Protocol::Http1 { is_serving: false } => {
                self.since.get_or_insert(now);
                return;
            }
            Protocol::Http2(frame) => frame,
        };
        while !bytes.is_empty() {
            if frame.head_bytes < FRAME_HEAD_BYTES && !frame.read_head(&mut bytes) {
                return;
            }
            let skipped = frame.payload_bytes_left.min(bytes.len());
            bytes = &bytes[skipped..];
            frame.payload_bytes_left -= skipped;
            let is_complete = frame.payload_bytes_left == 0;
            if is_complete {
                frame.head_bytes = 0;
            }
            if let [_, _, _, HEADERS | CONTINUATION, flags, ..] = frame.head {
                self.header_bytes += skipped;
                let has_ended = is_complete && flags & END_HEADERS != 0;
                self.since = (!has_ended).then(|| self.since.unwrap_or(now));
            }
        }
    }
}

impl Frame {
    /// Returns whether the head is complete.
    fn read_head(&mut self, bytes: &mut &[u8]) -> bool {
        let taken = bytes.len().min(FRAME_HEAD_BYTES - self.head_bytes);
        self.head[self.head_bytes..][..taken].copy_from_slice(&bytes[..taken]);
        self.head_bytes += taken;
        *bytes = &bytes[taken..];
        let [high, middle, low, ..] = self.head;
        self.payload_bytes_left = u32::from_be_bytes([0, high, middle, low]) as usize;
        self.head_bytes == FRAME_HEAD_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, length: u8) -> Vec<u8> {
        let head = [0, 0, length, kind, flags, 0, 0, 0, 1];
        [&head[..], &vec![HEADERS; length.into()]].concat()
    }

    #[test]
    fn only_an_incomplete_header_block_is_timed_wherever_the_bytes_are_split() {
        let before = [HTTP2_PREFACE, &frame(0, 0, 20), &frame(4, 1, 0)].concat();
        let block = [frame(HEADERS, 0, 5), frame(CONTINUATION, END_HEADERS, 3)].concat();
        let all = [&before[..], &block, &frame(0, 0, 20)].concat();
        let timed = before.len() + FRAME_HEAD_BYTES..before.len() + block.len();
        for (length, step) in (0..all.len()).flat_map(|it| [(it, 1), (it, 7), (it, 200)]) {
            let mut timer = HeadTimer::http2();
            for chunk in all[..length].chunks(step) {
                timer.read(chunk, Instant::now());
            }
            assert_eq!(timer.since().is_some(), timed.contains(&length), "{length}");
        }
    }
}
