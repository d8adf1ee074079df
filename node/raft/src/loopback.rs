//! Loopback addresses for members on one machine. Each member gets its own address, with the default ports.
//!
//! On a shared address, an outgoing connection could take a port before the member binds it. Nothing connects from
//! these addresses, so their ports stay free.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU8, Ordering};

/// Returns a loopback address that this process has not returned in its last 250 calls. The range depends on
/// the process id.
pub fn own_address() -> Ipv4Addr {
    static GIVEN: AtomicU8 = AtomicU8::new(0);
    let [.., high, low] = std::process::id().to_be_bytes();
    let last = GIVEN.fetch_add(1, Ordering::Relaxed) % 250 + 1;
    // Stays clear of 127.0.0.1 and its neighbours, which other processes use.
    Ipv4Addr::new(127, 64 | (high & 63), low, last)
}
