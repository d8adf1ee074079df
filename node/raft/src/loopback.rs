//! Loopback addresses for members on one machine. Each member gets its own address, with the default ports.
//!
//! On a shared address, an outgoing connection could take a port before the member binds it. Nothing connects from
//! these addresses, so their ports stay free.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU32, Ordering};

const HOSTS_PER_BLOCK: u32 = 250;
const BLOCKS: u32 = 8;

/// Returns a loopback address that this process has not returned in its last 2,000 calls. The range depends on
/// the process id.
pub fn own_address() -> Ipv4Addr {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let given = GIVEN.fetch_add(1, Ordering::Relaxed);
    let block = std::process::id() * BLOCKS + given / HOSTS_PER_BLOCK % BLOCKS;
    let [.., high, low] = block.to_be_bytes();
    // Stays clear of 127.0.0.1 and its neighbours, which other processes use.
    Ipv4Addr::new(127, 128 | high, low, (given % HOSTS_PER_BLOCK + 1) as u8)
}
