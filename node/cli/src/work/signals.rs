//! The signals that stop the worker. A container runtime sends the `STOPSIGNAL` of the app's image.

use std::fs::File;
use std::future::pending;
use std::io;

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind, signal};

pub struct StopSignals {
    terminate: unix::Signal,
    interrupt: unix::Signal,
    quit: unix::Signal,
    hangup: Option<unix::Signal>,
    window_change: Option<unix::Signal>,
}

impl StopSignals {
    pub fn listen() -> io::Result<StopSignals> {
        let listen_if = |is_stop: bool, kind| is_stop.then(|| signal(kind)).transpose();
        let has_terminal = File::open("/dev/tty").is_ok();
        Ok(StopSignals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            quit: signal(SignalKind::quit())?,
            // `nohup` ignores it.
            hangup: listen_if(!host::os::is_ignored(Signal::HUP), SignalKind::hangup())?,
            // Apache's images stop with it, but a terminal sends it when it is resized.
            window_change: listen_if(!has_terminal, SignalKind::window_change())?,
        })
    }

    pub async fn first(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            _ = self.quit.recv() => {}
            () = received(&mut self.hangup) => {}
            () = received(&mut self.window_change) => {}
        }
    }

    /// Leaves out the signals that repeat by themselves: a closed terminal sends SIGHUP, and so does its shell.
    pub async fn second(&mut self) {
        (self.hangup, self.window_change) = (None, None);
        self.first().await;
    }
}

async fn received(signal: &mut Option<unix::Signal>) {
    match signal {
        Some(signal) => _ = signal.recv().await,
        None => pending().await,
    }
}
