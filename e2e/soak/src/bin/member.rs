//! `taskstore` with an exact count of its live heap, for the soak test. Released binaries omit the count, because all
//! threads update it on every allocation.

use std::io::{self, Write};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::process::{self, ExitCode};
use std::thread;

use cap::Cap;
use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: Cap<MiMalloc> = Cap::new(MiMalloc, usize::MAX);

fn main() -> io::Result<ExitCode> {
    // The sampler connects to this name.
    let name = format!("taskstore-heap-{}", process::id());
    let listener = UnixListener::bind_addr(&SocketAddr::from_abstract_name(name)?)?;
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            // The sampler does not wait for a paused member.
            let _ = stream.write_all(&(ALLOCATOR.allocated() as u64).to_be_bytes());
        }
    });
    Ok(cli::main())
}
