//! Drives a watchdog through time.

use std::io::{self, Write};

use super::DiskHealth::*;
use super::*;
use crate::files::{Download, WritableFile};
use crate::step::watch::{Watcher, watch};
use crate::step::{FileOp, Step};

fn watchdog() -> Arc<Watchdog> {
    Arc::default()
}

async fn after(watchdog: &Watchdog, ticks: u32) -> DiskHealth {
    for _ in 0..ticks {
        tokio::time::advance(TICK).await;
        watchdog.tick(Instant::now());
    }
    watchdog.health()
}

async fn run(watchdog: &Arc<Watchdog>, call: Call, ticks: u32) {
    let _timer = watchdog.time(call);
    after(watchdog, ticks).await;
}

#[tokio::test(start_paused = true)]
async fn one_hung_call_among_quick_ones_stalls_the_disk_until_well_after_it_returns() {
    let watchdog = watchdog();
    let hung = watchdog.time(Call::Read);
    for (ticks, expected) in [(19, Fast), (1, Overdue), (79, Overdue), (1, Hung)] {
        drop([Call::Read, Call::LogSync].map(|call| watchdog.time(call)));
        assert_eq!(after(&watchdog, ticks).await, expected);
    }
    assert!(!watchdog.is_log_overdue());
    drop(hung);
    assert_eq!(after(&watchdog, 299).await, Recovering);
    assert_eq!(after(&watchdog, 1).await, Fast);
}

#[tokio::test(start_paused = true)]
async fn a_disk_is_slow_by_its_median_sync_and_fast_when_idle() {
    let watchdog = watchdog();
    for (ticks, expected) in [(0, Fast), (0, Fast), (9, Fast), (3, Fast), (3, Slow)] {
        run(&watchdog, Call::LogSync, ticks).await;
        assert_eq!(after(&watchdog, 1).await, expected);
    }
    assert_eq!(after(&watchdog, 100).await, Fast);
}

#[tokio::test(start_paused = true)]
async fn a_process_pause_does_not_count() {
    let watchdog = watchdog();
    let sync = watchdog.time(Call::LogSync);
    tokio::time::advance(Duration::from_mins(1)).await;
    assert_eq!(after(&watchdog, 1).await, Fast);
    drop(sync);
    assert_eq!(after(&watchdog, 1).await, Fast);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_disk_has_recovered_only_while_its_syncs_are_fast() {
    let watchdog = watchdog();
    for (call, ticks, expected) in [
        (Call::LogSync, 30, Recovering),
        (Call::LogSync, 0, Recovering),
        (Call::BulkWrite, 0, Recovering),
        (Call::Probe, 0, Recovered),
        (Call::Probe, 5, Recovering),
        (Call::LogSync, 0, Recovering),
        (Call::LogSync, 0, Recovered),
    ] {
        run(&watchdog, call, ticks).await;
        assert_eq!(after(&watchdog, 1).await, expected, "{call:?} {ticks}");
        assert!(expected.is_stalled());
    }
    let _sync = watchdog.time(Call::LogSync);
    assert_eq!(after(&watchdog, 3).await, Recovering);
}

#[tokio::test(start_paused = true)]
async fn only_a_hang_that_keeps_the_disk_from_syncing_is_a_hung_sync() {
    for (call, expected) in [
        (Call::LogSync, [Overdue, Hung, Hung, SyncHung]),
        (Call::Probe, [Overdue, Hung, Hung, SyncHung]),
        (Call::Read, [Overdue, Hung, Hung, Hung]),
        (Call::BulkWrite, [Fast, Overdue, Overdue, SyncHung]),
        (Call::BulkRead, [Fast, Overdue, Overdue, Overdue]),
    ] {
        let watchdog = watchdog();
        let _hung = watchdog.time(call);
        for (ticks, expected) in [99, 1, 199, 1].into_iter().zip(expected) {
            assert_eq!(after(&watchdog, ticks).await, expected, "{call:?}");
        }
    }
    let watchdog = watchdog();
    let _hung = watchdog.time(Call::BulkWrite);
    assert_eq!(after(&watchdog, 300).await, SyncHung);
    run(&watchdog, Call::LogSync, 0).await;
    assert_eq!(after(&watchdog, 1).await, Overdue);
}

#[tokio::test(start_paused = true)]
async fn a_probe_is_due_on_an_idle_disk_and_sooner_after_a_stall() {
    let watchdog = watchdog();
    let is_due_after = async |ticks| {
        after(&watchdog, ticks).await;
        watchdog.is_probe_due()
    };
    assert!(!is_due_after(99).await);
    run(&watchdog, Call::Read, 0).await;
    assert!(is_due_after(1).await, "a frozen volume can still be read");
    run(&watchdog, Call::BulkWrite, 0).await;
    assert!(!is_due_after(99).await);
    run(&watchdog, Call::Probe, 30).await;
    assert_eq!(watchdog.last_sync(Instant::now()).1, Duration::ZERO);
    for _ in 0..RECOVERED_SYNCS {
        assert!(!is_due_after(4).await && is_due_after(1).await);
        run(&watchdog, Call::Probe, 0).await;
    }
    assert!(!is_due_after(99).await && is_due_after(1).await);
    let _sync = watchdog.time(Call::LogSync);
    assert!(!watchdog.is_probe_due());
}

/// Notes which calls are being timed during each step.
struct Timed(Arc<Watchdog>, Mutex<Vec<Vec<Call>>>);

impl Watcher for Timed {
    fn before(&self, _: Step, _: FileOp<'_>) -> io::Result<()> {
        let running = self.0.lock().running().map(|(call, _)| call).collect();
        self.1.lock().unwrap().push(running);
        Ok(())
    }

    fn after(&self, _: Step, _: FileOp<'_>, _: bool) {}
}

#[test]
fn a_large_file_is_timed_in_pieces_by_the_watchdog_of_its_volume() {
    let [root, elsewhere] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [own, other] = [&root, &elsewhere].map(|it| Watchdog::for_volume(it.path()));
    let timed = Arc::new(Timed(own.clone(), Mutex::default()));
    let _watching = watch(root.path(), timed.clone());
    let half_a_piece = vec![0; 2 << 20];

    let file = WritableFile::create(Step::TransferOpen, &root.path().join("a")).unwrap();
    for offset in [0, 2 << 20] {
        file.append(Step::ChunkWrite, &half_a_piece, offset)
            .unwrap();
    }
    // The creation, two writes and a sync.
    assert_eq!(*timed.1.lock().unwrap(), [[Call::BulkWrite]; 4]);

    let mut download = Download::create_new(&root.path().join("b")).unwrap();
    for _ in 0..2 {
        download.write_all(&half_a_piece).unwrap();
    }
    // Each write is also followed by the start of its write-back.
    assert_eq!((own.bulk_calls_ended(), other.bulk_calls_ended()), (12, 0));
}
