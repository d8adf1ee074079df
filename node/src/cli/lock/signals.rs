//! The signals that are forwarded to the command.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind, signal};

const FORWARDED: [Signal; 6] = [
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::TERM,
    Signal::USR1,
    Signal::USR2,
];

pub struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Installs the handlers. Ignored signals stay ignored, also in the command, because `nohup` relies on that.
    pub fn listen() -> io::Result<Signals> {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let ignored = ignored(&status);
        let caught = FORWARDED.into_iter().filter(|kind| !has(ignored, *kind));
        let listen = |kind: Signal| Ok((kind, signal(SignalKind::from_raw(kind.as_raw()))?));
        caught.map(listen).collect::<io::Result<_>>().map(Signals)
    }

    pub async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let received = self.0.iter_mut().find_map(|(signal, stream)| {
                let is_ready = stream.poll_recv(context).is_ready();
                is_ready.then_some(*signal)
            });
            received.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Parses the mask of ignored signals from `/proc/ID/status`. Returns 0 if it is missing.
fn ignored(status: &str) -> u64 {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .unwrap_or(0)
}

fn has(mask: u64, signal: Signal) -> bool {
    mask & 1 << (signal.as_raw() - 1) != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ignored_signal_is_found_in_the_mask() {
        let mask = ignored("Name:\tx\nSigIgn:\t0000000000001001\nSigCgt:\tff\n");
        assert!(has(mask, Signal::HUP));
        assert!(!has(mask, Signal::TERM));
        assert_eq!(ignored(""), 0);
    }
}
