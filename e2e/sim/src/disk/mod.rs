//! A member's volume: real files in a temporary directory, with every file step passing through here.

pub mod crash_points;
mod image;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rustix::io::Errno;
use sim_os::thread::stall;
use sim_os::{Process, now};
use storage::step::simulated::Disk;
use storage::step::{FileOp, Step};

use self::crash_points::Moment;
use self::image::Image;
use crate::checks::Invariant;
use crate::run::fail;
use crate::timeline::{Milestone, reach, say};

const FREE_BYTES: u64 = 10 << 30;
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// sled's files. They are not written through steps, and their size varies between runs.
const SCRATCH: &str = "scratch";

pub struct Volume {
    pub root: PathBuf,
    /// Sets only the storage budget. Free space is simulated separately.
    pub size_bytes: AtomicU64,
    speed: Speed,
    state: Mutex<State>,
}

#[derive(Debug, Clone, Copy)]
pub struct Speed {
    /// The longest sync of a healthy disk, without the time for its bytes.
    pub sync_ms_max: u64,
    /// Applies to writes.
    pub bytes_per_second: Option<u64>,
}

#[derive(Default)]
pub struct State {
    image: Image,
    unsynced_bytes: BTreeMap<PathBuf, u64>,
    /// When the disk has written the bytes of all syncs so far.
    busy_until: Duration,
    pub snapshots_received: u32,
    /// Added to each sync of the log or of a snapshot.
    pub delay: Duration,
    /// Added to each read of a payload or of the log.
    pub read_delay: Duration,
    pub hang: Option<Hang>,
    /// No snapshot completes meanwhile, as if its low-priority thread were starved.
    pub stalls_snapshots: bool,
    /// While the disk is nearly full, the total size that the files may have.
    pub capacity_bytes: Option<u64>,
    pub trap: Option<Trap>,
    /// The member was killed at a crash point, and its node has yet to be powered off.
    pub is_losing_power: bool,
    /// A step has failed or hung since the member was started, so it may exit.
    pub has_failed: bool,
    /// A bit was flipped, or a step failed with EIO.
    pub may_be_damaged: bool,
    /// Bits were flipped in payload files, which a member repairs while it keeps running.
    has_damaged_payloads: bool,
}

/// The calls that do not return.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Hang {
    Writes,
    /// The log still works.
    Spills,
    Reads,
    All,
}

/// Interrupts a future step.
pub struct Trap {
    pub steps_left: u32,
    /// Whether the steps of the log writer count. They would otherwise crowd out the rare ones.
    pub counts_log: bool,
    /// Otherwise the step fails with EIO.
    pub kills: bool,
}

impl Volume {
    pub fn create(root: PathBuf, size_bytes: u64, speed: Speed) -> Arc<Volume> {
        fs::create_dir_all(&root).expect("the temporary directory is writable");
        let state = Mutex::default();
        Arc::new(Volume {
            root,
            size_bytes: size_bytes.into(),
            speed,
            state,
        })
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        crate::lock(&self.state)
    }

    /// Attaches the volume to a new process.
    pub fn mount(self: &Arc<Self>) -> Disk {
        // A killed process is never cleaned up, so it still holds its lock.
        let _ = fs::remove_file(self.root.join(storage::identity::LOCK));
        self.state().has_failed = false;
        let [volume, read, measured, sized] = [(); 4].map(|()| self.clone());
        Disk {
            run: Arc::new(move |step, operation, run| volume.run(step, operation, run)),
            before_read: Arc::new(move || read.wait_for_read()),
            free_bytes: Arc::new(move || measured.free_bytes()),
            volume_bytes: Arc::new(move || sized.size_bytes.load(Ordering::Relaxed)),
        }
    }

    pub fn lose_power(&self) {
        let image = std::mem::take(&mut self.state().image);
        let rng = &mut fastrand::Rng::with_seed(fastrand::u64(..));
        let lost = image.lose_power(&self.root, rng);
        lost.expect("the volume can be copied");
    }

    /// Flips a bit in one of the files.
    pub fn corrupt(&self) {
        let files = files_in(&self.root).into_iter();
        let files = Vec::from_iter(files.filter(|(_, bytes)| *bytes > 0));
        if let Some((path, bytes)) = fastrand::choice(files) {
            let mut content = fs::read(&path).expect("the file is readable");
            content[fastrand::usize(..bytes as usize)] ^= 1;
            fs::write(path, content).expect("the file is writable");
            self.state().may_be_damaged = true;
        }
    }

    /// Flips a few bits in each payload file, and returns whether there was one.
    pub fn damage_payloads(&self) -> bool {
        let mut files = files_in(&self.root);
        files.retain(|(path, bytes)| {
            *bytes > 0 && path.extension().is_some_and(|it| it == "payloads")
        });
        for (path, bytes) in &files {
            let mut content = fs::read(path).expect("the file is readable");
            (0..8).for_each(|_| content[fastrand::usize(..*bytes as usize)] ^= 1);
            fs::write(path, content).expect("the file is writable");
            let mut state = self.state();
            state.has_damaged_payloads = true;
            // A received snapshot is its own payload file, so its rows may be hit too.
            state.may_be_damaged |= fs::metadata(path).is_ok_and(|it| it.nlink() > 1);
        }
        !files.is_empty()
    }

    pub fn used_bytes(&self) -> u64 {
        files_in(&self.root).iter().map(|(_, bytes)| bytes).sum()
    }

    fn free_bytes(&self) -> u64 {
        let capacity_bytes = self.state().capacity_bytes;
        capacity_bytes.map_or(FREE_BYTES, |it| it.saturating_sub(self.used_bytes()))
    }

    fn run(
        &self,
        step: Step,
        operation: FileOp<'_>,
        run: &mut dyn FnMut() -> io::Result<()>,
    ) -> io::Result<()> {
        sim_os::note(step);
        if let FileOp::Write(path, _, bytes) = operation {
            *self.state().unsynced_bytes.entry(path.into()).or_default() += bytes as u64;
        }
        // Other payload files have an extension.
        let is_spill = operation.path().extension().is_none();
        match step {
            Step::TornCut => reach(Milestone::TornFrame),
            Step::ReceivedRename => {
                self.state().snapshots_received += 1;
                reach(Milestone::SnapshotReceived);
            }
            Step::GrowthSync => reach(Milestone::LogGrown),
            Step::PayloadsLink => reach(Milestone::PayloadFileLinked),
            Step::FallbackRemove => reach(Milestone::OlderCheckpointReleased),
            Step::PayloadsExtend | Step::PayloadsRepair => self.expect_damage(operation.path()),
            // The threads that run these hold no lock, so others can run meanwhile.
            Step::FrameSync
            | Step::LogMarkSync
            | Step::PayloadsSync
            | Step::TransferSync
            | Step::ProbeSync => self.wait_for_sync(operation.path()),
            Step::SnapshotSync => {
                self.wait_while(|state| state.stalls_snapshots);
                self.wait_for_sync(operation.path());
            }
            Step::PayloadsWrite if is_spill => self.hang_in(&[Hang::Spills, Hang::Writes]),
            // A large file is synced in pieces.
            Step::PayloadsWrite | Step::SnapshotWrite | Step::ChunkWrite => match operation {
                FileOp::Sync(path) => self.wait_for_sync(path),
                _ => self.hang_in(&[Hang::Writes]),
            },
            _ => {}
        }
        if step == Step::PayloadsSync && is_spill {
            reach(Milestone::SpilledFileAdopted);
        }
        let crash = crash_points::arrive(step);
        if crash == Some(Moment::Before) {
            self.crash(Moment::Before, step);
        }
        if let Err(errno) = self.inject(step, operation) {
            self.state().has_failed = true;
            return Err(errno.into());
        }
        // If the file is missing, so that this fails, the operation reports it.
        let _ = self.state().image.before(operation);
        run()?;
        let _ = self.state().image.after(operation);
        if crash == Some(Moment::After) {
            self.crash(Moment::After, step);
        }
        Ok(())
    }

    /// A mere kill leaves unsynced changes, which the next process may rely on until a later power loss.
    fn crash(&self, moment: Moment, step: Step) {
        let loses_power = fastrand::u8(..4) > 0;
        say!("crash {moment:?} {step:?}");
        crash_points::record(step);
        self.state().is_losing_power = loses_power;
        Process::current().kill();
    }

    /// A repair would otherwise hide from clients that a member has lost payloads by itself.
    fn expect_damage(&self, path: &Path) {
        let state = self.state();
        if !state.may_be_damaged && !state.has_damaged_payloads {
            let (pod, file) = (Process::current().name(), path.file_name());
            let detail = format!("{pod} repairs {:?}", file.unwrap_or_default());
            fail(Invariant::NoCrash.broken(detail));
        }
    }

    fn wait_for_sync(&self, path: &Path) {
        self.hang_in(&[Hang::Writes]);
        let healthy = Duration::from_millis(fastrand::u64(1..=self.speed.sync_ms_max));
        let mut state = self.state();
        let bytes = state.unsynced_bytes.remove(path).unwrap_or(0);
        let write_ms = (self.speed.bytes_per_second).map_or(0, |limit| bytes * 1_000 / limit);
        state.busy_until = state.busy_until.max(now()) + Duration::from_millis(write_ms);
        let delay = state.busy_until - now() + state.delay + healthy;
        drop(state);
        stall(delay);
    }

    fn wait_for_read(&self) {
        self.hang_in(&[Hang::Reads]);
        let delay = self.state().read_delay;
        if !delay.is_zero() {
            stall(delay);
        }
    }

    fn hang_in(&self, kinds: &[Hang]) {
        self.wait_while(|state| {
            let hangs = state
                .hang
                .is_some_and(|it| it == Hang::All || kinds.contains(&it));
            state.has_failed |= hangs;
            hangs
        });
    }

    fn wait_while(&self, holds: impl Fn(&mut State) -> bool) {
        // No time passes for a thread that is being joined.
        let mut checked_at = None;
        while holds(&mut self.state()) && checked_at.replace(now()) != Some(now()) {
            stall(STALL_CHECK_INTERVAL);
        }
    }

    fn inject(&self, step: Step, operation: FileOp<'_>) -> Result<(), Errno> {
        let is_log = matches!(
            step,
            Step::FrameWrite | Step::FrameSync | Step::LogMarkWrite | Step::LogMarkSync
        );
        let trap = self.state().trap.take_if(|trap| {
            trap.steps_left -= u32::from(trap.counts_log || !is_log);
            trap.steps_left == 0
        });
        match trap {
            Some(Trap { kills: true, .. }) => {
                say!("killed before {step:?}");
                crash_points::record(step);
                Process::current().kill();
            }
            Some(_) => {
                say!("{step:?} fails with EIO");
                self.state().may_be_damaged = true;
                return Err(Errno::IO);
            }
            None => {}
        }
        let end = match operation {
            _ if self.state().capacity_bytes.is_none() => return Ok(()),
            FileOp::Write(_, offset, bytes) => offset + bytes as u64,
            FileOp::Reserve(_, bytes) => bytes,
            _ => return Ok(()),
        };
        let bytes = fs::metadata(operation.path()).map_or(0, |file| file.len());
        if end.saturating_sub(bytes) > self.free_bytes() {
            reach(Milestone::NoSpace);
            return Err(Errno::NOSPC);
        }
        Ok(())
    }
}

/// Returns the files and their sizes, sorted by path.
fn files_in(directory: &Path) -> Vec<(PathBuf, u64)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            _ if entry.file_name() == SCRATCH => {}
            Ok(metadata) if metadata.is_file() => files.push((entry.path(), metadata.len())),
            _ => files.extend(files_in(&entry.path())),
        }
    }
    files.sort();
    files
}
