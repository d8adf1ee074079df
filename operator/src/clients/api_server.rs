//! Bounds how long a silent API server is waited for: 30 s, for every request and every watch.
//!
//! An API server can die without closing its connections: its node loses power, its process hangs, or a load
//! balancer in between forgets the connection. HTTP/1 has no ping that tells a dead server from one that has no
//! news. So the server ends each watch after `WATCH_SECONDS`, and the watch is renewed on the same connection. A
//! connection on which nothing arrives for `SILENCE_MAX` is closed, with the request or the watch on it.
//!
//! HTTP/2 has pings, but hyper sends everything over one connection, and the API server limits the streams of
//! each. The watches of a dozen namespaces would use them up and block all other requests.

use std::time::Duration;

use kube::Config;
use kube::runtime::watcher;

/// Time limit of a TCP connection with its TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A connection that has received nothing for this long is closed, even if it is unused. So no connection to a dead
/// server lasts longer.
const SILENCE_MAX: Duration = Duration::from_secs(22);
/// A watch ends before `SILENCE_MAX`, so that one without news is not taken for a dead one.
const WATCH_SECONDS: u32 = 18;

/// Sets the time limits of a client.
pub fn bounded(mut config: Config) -> Config {
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(SILENCE_MAX);
    config
}

/// Returns the configuration that every watch begins with.
pub fn watching() -> watcher::Config {
    watcher::Config::default().timeout(WATCH_SECONDS)
}
