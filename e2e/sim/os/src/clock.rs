//! True time, and the clocks that a process can read.

use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::process::Process;
use crate::world::{World, world};

/// Runs start at 2026-01-01T00:00:00Z, or a multiple of 52 weeks later. rustls reads the real clock, so the certificates
/// of a run must be valid today.
static START: LazyLock<Duration> = LazyLock::new(|| {
    let (first, day) = (1_767_225_600, 86_400);
    let today = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let since_first = today.saturating_sub(first + day);
    Duration::from_secs(first + since_first - since_first % (364 * day))
});

/// True time since the start of the run. Only the simulator may read it.
pub fn now() -> Duration {
    Duration::from_millis(world().now_ms)
}

/// Includes the time that the machine was suspended.
pub fn since_boot() -> Duration {
    Duration::from_millis(process_ms(&world()))
}

pub fn wall_time() -> SystemTime {
    let world = world();
    let machine = world.processes[Process::current().0].machine;
    let since_epoch_ms = START.as_millis() as u64 + process_ms(&world);
    let offset_ms = world.machines[machine.0].clock_offset_ms;
    UNIX_EPOCH + Duration::from_millis(since_epoch_ms.saturating_add_signed(offset_ms))
}

/// Like tokio's `sleep`, but without scheduling jitter.
pub async fn sleep(duration: Duration) {
    {
        let world = &mut *world();
        let at_ms = process_ms(world) + duration.as_millis() as u64;
        world.processes[Process::current().0].wake_at_ms.push(at_ms);
    }
    tokio::time::sleep(duration).await
}

/// The true time that the current process has reached. It lags while the process catches up.
fn process_ms(world: &World) -> u64 {
    let process = &world.processes[Process::current().0];
    let elapsed = process.origin.map(|origin| origin.elapsed());
    process.origin_ms + elapsed.unwrap_or_default().as_millis() as u64
}
