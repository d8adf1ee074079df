//! The real operating system.

pub use std::process::exit;
use std::time::SystemTime;

use uuid::Uuid;

#[inline]
pub fn wall_time() -> SystemTime {
    SystemTime::now()
}

/// Monotonic time that, unlike `Instant`, includes the time that the machine was suspended.
#[cfg(unix)]
#[inline]
pub fn since_boot() -> std::time::Duration {
    let now = rustix::time::clock_gettime(crate::os::BOOT_CLOCK);
    std::time::Duration::new(now.tv_sec.unsigned_abs(), now.tv_nsec as u32)
}

#[inline]
pub fn random_uuid() -> Uuid {
    Uuid::new_v4()
}

#[inline]
pub fn time_ordered_uuid() -> Uuid {
    Uuid::now_v7()
}

/// A value that the simulator gives to a process, such as its disk. A real process has none.
#[inline]
pub fn provided<T>() -> Option<T> {
    None
}

pub mod net {
    pub use tokio::net::{TcpListener, TcpStream, lookup_host};

    /// Probes a connection that has been idle for `idle`, and closes it after `probes` lost probes.
    #[cfg(unix)]
    pub fn set_keepalive(
        socket: &TcpStream,
        idle: std::time::Duration,
        interval: std::time::Duration,
        probes: u32,
    ) -> std::io::Result<()> {
        use rustix::net::sockopt;
        sockopt::set_socket_keepalive(socket, true)?;
        sockopt::set_tcp_keepidle(socket, idle)?;
        sockopt::set_tcp_keepintvl(socket, interval)?;
        Ok(sockopt::set_tcp_keepcnt(socket, probes)?)
    }
}

pub mod thread {
    use std::io;
    use std::sync::{Mutex, MutexGuard};
    pub use std::thread::{JoinHandle, sleep};
    use std::time::Duration;

    pub use futures::executor::block_on;
    pub use tokio::task::spawn_blocking;

    pub fn spawn<T: Send + 'static>(
        name: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<JoinHandle<T>> {
        std::thread::Builder::new().name(name.into()).spawn(work)
    }

    #[derive(Default)]
    pub struct Condvar(std::sync::Condvar);

    impl Condvar {
        #[inline]
        pub fn notify_one(&self) {
            self.0.notify_one();
        }

        /// `guard` must belong to the mutex. Also returns whether the wait timed out.
        #[inline]
        pub fn wait<'a, T>(
            &self,
            _: &'a Mutex<T>,
            guard: MutexGuard<'a, T>,
            timeout: Option<Duration>,
        ) -> (MutexGuard<'a, T>, bool) {
            const NO_PANIC: &str = "the mutex is not poisoned";
            let Some(timeout) = timeout else {
                return (self.0.wait(guard).expect(NO_PANIC), false);
            };
            let (guard, waited) = self.0.wait_timeout(guard, timeout).expect(NO_PANIC);
            (guard, waited.timed_out())
        }
    }
}
