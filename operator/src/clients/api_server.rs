//! Configures connections to the API server. Their timeouts detect an unresponsive one within 30 s, for requests and
//! watches.
//!
//! An API server can die without closing its connections, and HTTP/1 has no ping to tell a dead server from an idle
//! one. So the server is asked to end each watch after `WATCH_SECONDS`, and a connection that receives nothing for
//! `IDLE_TIMEOUT` is closed.
//!
//! HTTP/2 has pings, but hyper sends everything over one connection, and the API server limits the streams of
//! each. The watches of a dozen namespaces would use them up and block all other requests.

use std::time::Duration;

use kube::Config;
use kube::runtime::watcher;

/// Includes the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Also applies to idle connections, so none to a dead server outlives it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(22);
/// Shorter than `IDLE_TIMEOUT`, so that an idle watch is not mistaken for a dead one.
const WATCH_SECONDS: u32 = 18;

pub fn with_timeouts(mut config: Config) -> Config {
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(IDLE_TIMEOUT);
    config
}

/// Without a CA, kube loads the system's certificates and fails if there are none, even if it verifies no server.
pub fn without_unused_roots(mut config: Config) -> Config {
    if config.accept_invalid_certs || config.cluster_url.scheme_str() == Some("http") {
        config.root_cert.get_or_insert_default();
    }
    config
}

pub fn watch_config() -> watcher::Config {
    watcher::Config::default().timeout(WATCH_SECONDS)
}
