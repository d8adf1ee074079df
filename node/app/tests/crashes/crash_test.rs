//! The volume of one scenario. While it is watched, a crash is simulated at every step, and a member is started from
//! each resulting volume.

use std::collections::{BTreeMap, HashMap};
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex};

use futures::FutureExt;
use openraft::storage::RaftLogReader;
use tempfile::TempDir;

use super::expected::{Expected, Found, VolumeState};
use super::member::{Driver, Rig};
use super::recorder::{CrashPoint, Recorded, Recorder};
use super::volume::{ContentId, CrashKind, CrashedVolume, ModelDisk, Tree};
use storage::snapshot::{SnapshotHandle, Verification, scan};
use storage::step::Step;
use storage::step::watch::Watching;
use storage::types::LogId;

const SNAPSHOTS: &str = "store-1/snapshots";
pub const IMAGE: &str = "store-1/image";
/// How often a start after a crash is itself crashed and repeated.
const STARTS_CRASHED: usize = 1;
static SEED: LazyLock<u64> = LazyLock::new(|| trials::seed("--test crashes any_step"));

/// Creates a directory, in memory if the system offers that: these tests need no real fsync.
pub fn scratch() -> TempDir {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() {
        TempDir::new_in(memory).unwrap()
    } else {
        TempDir::new().unwrap()
    }
}

#[derive(Default)]
pub struct Report {
    pub scenarios: usize,
    /// Crashes before or after an operation.
    pub crashes: usize,
    pub starts: usize,
    pub steps: BTreeMap<Step, usize>,
    pub wrong: Vec<String>,
    started: HashMap<ContentId, Arc<Started>>,
}

impl Report {
    pub fn count(&mut self, recorded: &Recorded) {
        self.crashes += recorded.points.len();
        for point in &recorded.points {
            if let Some(step) = point.step {
                *self.steps.entry(step).or_default() += 1;
            }
        }
    }
}

/// A volume as a crash left it.
struct Crash {
    volume: CrashedVolume,
    id: ContentId,
    expected: Arc<Expected>,
    /// The steps that led to the crash, for people.
    path: String,
}

/// The result of a start.
struct Started {
    found: Found,
    is_crashed: bool,
    recorded: Recorded,
}

impl Started {
    fn crashes(&self) -> impl Iterator<Item = (&CrashPoint, &CrashKind, &ContentId)> {
        let points = self.recorded.points.iter();
        points.flat_map(|point| {
            point
                .outcomes
                .iter()
                .map(move |(kind, id)| (point, kind, id))
        })
    }
}

pub struct CrashTest<'a> {
    pub rig: &'a Rig,
    pub name: &'static str,
    volume: TempDir,
    pub expected: Arc<Mutex<Expected>>,
    recorder: Arc<Recorder>,
    watching: Watching,
    /// The leader's snapshot whose transfer continues after a crash.
    pub sent: Option<SnapshotHandle>,
    pub sends_deltas: bool,
}

impl<'a> CrashTest<'a> {
    pub fn blank(rig: &'a Rig, name: &'static str) -> CrashTest<'a> {
        let volume = scratch();
        let expected = Arc::new(Mutex::new(Expected::of(VolumeState::Blank)));
        let (recorder, watching) = Recorder::watch(volume.path(), expected.clone());
        CrashTest {
            rig,
            name,
            volume,
            expected,
            recorder,
            watching,
            sent: None,
            sends_deltas: false,
        }
    }

    pub fn formatted(rig: &'a Rig, name: &'static str) -> CrashTest<'a> {
        let test = CrashTest::blank(rig, name);
        rig.format_if_blank(test.root()).unwrap();
        *test.expected.lock().unwrap() = Expected::of(VolumeState::Member);
        test
    }

    /// Starts from a volume with this content.
    pub fn with(
        rig: &'a Rig,
        name: &'static str,
        tree: &Tree,
        expected: Expected,
    ) -> CrashTest<'a> {
        let test = CrashTest::blank(rig, name);
        tree.write_to(test.root());
        *test.expected.lock().unwrap() = expected;
        test
    }

    pub fn root(&self) -> &Path {
        self.volume.path()
    }

    /// Leaves what an earlier version would have left: its image, a copy of all rows.
    pub fn leave_an_image(&self) {
        let image = self.root().join(IMAGE);
        std::fs::create_dir(&image).unwrap();
        std::fs::write(image.join("db"), b"rows").unwrap();
    }

    pub fn snapshots_directory(&self) -> PathBuf {
        self.root().join(SNAPSHOTS)
    }

    /// Crashes every step from now on. The disk is read between two steps, because a running member may write at
    /// any time.
    pub fn watch(&mut self) -> Arc<Recorder> {
        let look = || ModelDisk::of(self.root());
        self.watching.between_steps(|| self.recorder.record(look()));
        self.recorder.clone()
    }

    pub async fn start(&self) -> Driver {
        let started = self.rig.try_start(self.root(), self.expected.clone()).await;
        started.unwrap().expect("not removed")
    }

    pub fn recorded(&mut self) -> Recorded {
        self.watching.between_steps(|| self.recorder.recorded())
    }

    /// Starts a member from every crash of this scenario, and from the crashes of these starts.
    pub async fn finish(mut self, report: &mut Report) {
        let recorded = self.recorded();
        report.scenarios += 1;
        report.count(&recorded);
        let mut crashes = Vec::new();
        for point in &recorded.points {
            for (kind, id) in &point.outcomes {
                let path = format!("{}: {}", self.name, point.named(*kind));
                crashes.push(Crash {
                    volume: recorded.volumes[id].clone(),
                    id: *id,
                    expected: Arc::new(point.expected.clone()),
                    path,
                });
            }
        }
        fastrand::Rng::with_seed(*SEED).shuffle(&mut crashes);
        crashes.truncate(crashes.len().div_ceil(trials::count(4, 1)));
        let starts_crashed_max = trials::count(0, STARTS_CRASHED);
        for starts_crashed in 0..=starts_crashed_max {
            let is_crashed = starts_crashed < starts_crashed_max;
            crashes = self.start_all(crashes, is_crashed, report).await;
        }
    }

    /// Starts a member from every crash. Returns the crashes of these starts.
    async fn start_all(
        &self,
        crashes: Vec<Crash>,
        is_crashed: bool,
        report: &mut Report,
    ) -> Vec<Crash> {
        let mut next = Vec::new();
        let mut seen: HashMap<ContentId, Vec<Arc<Expected>>> = HashMap::new();
        for crash in crashes {
            let seen = seen.entry(crash.id).or_default();
            if seen.contains(&crash.expected) {
                continue;
            }
            seen.push(crash.expected.clone());
            let started = self.started(&crash, is_crashed, report).await;
            if let Some(violation) = crash.expected.violation(&started.found) {
                report.wrong.push(format!("{}: {violation}", crash.path));
            }
            for (point, kind, id) in started.crashes() {
                next.push(Crash {
                    volume: started.recorded.volumes[id].clone(),
                    id: *id,
                    expected: match point.step {
                        Some(_) => crash.expected.clone(),
                        None => Arc::new(point.expected.clone()),
                    },
                    path: format!("{}, then {}", crash.path, point.named(*kind)),
                });
            }
        }
        next
    }

    async fn started(&self, crash: &Crash, is_crashed: bool, report: &mut Report) -> Arc<Started> {
        let known = report.started.get(&crash.id);
        if let Some(known) = known.filter(|known| known.is_crashed || !is_crashed) {
            return known.clone();
        }
        let volume = scratch();
        crash.volume.tree().write_to(volume.path());
        report.starts += 1;
        let expected = Arc::new(Mutex::new(Expected::of(VolumeState::Member)));
        let disk = ModelDisk::after_crash(volume.path(), &crash.volume);
        let mut watched = is_crashed.then(|| {
            let watched = Recorder::watch(volume.path(), expected.clone());
            watched.0.record(disk);
            watched
        });
        let mut recorded = Recorded::default();
        let looked = async {
            let begun = self.begin(volume.path(), expected).await;
            if let Some((recorder, watching)) = watched.take() {
                drop(watching);
                if let Ok((found, driver)) = &begun {
                    // From now on others rely on what the member has found.
                    recorder.end(found.expected_next(driver.as_ref()));
                }
                recorded = recorder.recorded();
            }
            match begun? {
                (found, Some(driver)) => {
                    self.resume(driver).await?;
                    Ok(found)
                }
                (found, None) => Ok(found),
            }
        };
        let looked = AssertUnwindSafe(looked).catch_unwind().await;
        let looked = looked.unwrap_or_else(|_| Err("the start panicked".into()));
        let found = looked.unwrap_or_else(Found::wrong);
        report.count(&recorded);
        let started = Arc::new(Started {
            found,
            is_crashed,
            recorded,
        });
        report.started.insert(crash.id, started.clone());
        started
    }

    /// Starts a member and compares its state with the one that the cluster agreed on.
    async fn begin(
        &self,
        root: &Path,
        expected: Arc<Mutex<Expected>>,
    ) -> Result<(Found, Option<Driver>), String> {
        let volume_state = self.rig.format_if_blank(root)?;
        let surveyed = scan(
            &root.join(SNAPSHOTS),
            &self.rig.snapshot_identity(),
            Verification::Full,
        )
        .map_err(|error| error.to_string())?;
        let good = surveyed.iter().filter_map(|one| one.good.as_ref());
        let mut found = Found {
            volume_state,
            last: None,
            vote: None,
            snapshots: good.map(SnapshotHandle::position).collect(),
            wrong: None,
        };
        let Some(mut driver) = self.rig.try_start(root, expected).await? else {
            found.volume_state = VolumeState::Removed;
            return Ok((found, None));
        };
        found.last = driver.last().await;
        found.vote = driver.disk.log.read_vote().await.unwrap();
        self.compare(&driver, driver.applied()).await?;
        Ok((found, Some(driver)))
    }

    /// Completes a snapshot's transfer, applies the rest of the log, and adds new entries.
    async fn resume(&self, mut driver: Driver) -> Result<(), String> {
        let history = &self.rig.history;
        if let Some(sent) = &self.sent {
            let received = match self.sends_deltas {
                true => driver
                    .receive_delta(sent, usize::MAX)
                    .map_err(|it| it.to_string())?,
                false => driver.receive(sent, usize::MAX),
            };
            let received = received.expect("all of it");
            if Some(received.position().index) > driver.applied().map(|applied| applied.index) {
                driver.install(history, received).await;
                self.compare(&driver, Some(history.id(sent.position().index)))
                    .await?;
            }
        }
        driver
            .apply_all()
            .await
            .map_err(|error| error.to_string())?;
        let last = driver.last().await;
        self.compare(&driver, last).await?;
        if last.is_none_or(|last| history.is_agreed(last)) {
            let next = last.map_or(0, |last| last.index + 1);
            driver.agree(history.slice(next..next + 2)).await;
            self.compare(&driver, Some(history.id(next + 1))).await?;
        }
        driver.stop();
        Ok(())
    }

    async fn compare(&self, driver: &Driver, applied: Option<LogId>) -> Result<(), String> {
        if driver.applied() != applied {
            return Err(format!("applied {:?}, not {applied:?}", driver.applied()));
        }
        if driver.hash() != self.rig.history.hash(applied) {
            return Err(format!("another state at {applied:?}"));
        }
        match driver.task_without_payload().await {
            Some(seq) => Err(format!("task {seq} lacks its payload")),
            None => Ok(()),
        }
    }
}
