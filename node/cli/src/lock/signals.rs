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
        let caught = FORWARDED
            .into_iter()
            .filter(|kind| !host::os::is_ignored(*kind));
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
