//! Watches a volume. Before and after each step it records everything that the disk could hold after a crash, and
//! what a restart may then find.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use super::expected::Expected;
use super::volume::{CRASH_KINDS, ContentId, CrashKind, CrashedVolume, ModelDisk, Tree};
use storage::step::watch::{Watcher, Watching, watch};
use storage::step::{FileOp, Step};

/// Environment variable that names steps whose fsyncs are ignored, to see whether a test notices.
const WITHOUT_SYNC: &str = "CRASH_WITHOUT_SYNC";

pub struct CrashPoint {
    /// `None` means after the last step.
    pub step: Option<Step>,
    pub is_after: bool,
    pub outcomes: Vec<(CrashKind, ContentId)>,
    pub expected: Expected,
}

impl CrashPoint {
    pub fn named(&self, kind: CrashKind) -> String {
        match self.step {
            None => format!("{kind:?} at the end"),
            Some(step) if self.is_after => format!("{kind:?} after {step:?}"),
            Some(step) => format!("{kind:?} before {step:?}"),
        }
    }
}

#[derive(Default)]
pub struct Recorded {
    pub points: Vec<CrashPoint>,
    pub volumes: HashMap<ContentId, CrashedVolume>,
}

impl Recorded {
    /// Returns every state in which a crash may leave the volume, once, with the first crash point that leads to it.
    pub fn distinct_volumes(&self) -> impl Iterator<Item = (&CrashedVolume, String)> {
        let mut seen = HashSet::new();
        let outcomes = self
            .points
            .iter()
            .flat_map(|point| point.outcomes.iter().map(move |kind| (point, kind)));
        outcomes
            .filter(move |(_, (_, id))| seen.insert(*id))
            .map(|(point, (kind, id))| (&self.volumes[id], point.named(*kind)))
    }

    /// Returns the volume as it was when this step was taken for the first time.
    pub fn tree(&self, step: Step, is_after: bool) -> &Tree {
        let is_it = |point: &&CrashPoint| point.step == Some(step) && point.is_after == is_after;
        let point = self.points.iter().find(is_it).expect("it was taken");
        self.volumes[&point.outcomes[0].1].tree()
    }
}

#[derive(Default)]
struct Model {
    /// `None` until recording begins.
    disk: Option<ModelDisk>,
    recorded: Recorded,
    /// What the disk could hold after a crash now.
    outcomes: Vec<(CrashKind, ContentId)>,
}

pub struct Recorder {
    model: Mutex<Model>,
    expected: Arc<Mutex<Expected>>,
    fails: Mutex<BTreeMap<Step, io::ErrorKind>>,
    without_sync: Vec<String>,
}

impl Recorder {
    /// Starts to watch a volume. Nothing is recorded before `record` is called.
    pub fn watch(root: &Path, expected: Arc<Mutex<Expected>>) -> (Arc<Recorder>, Watching) {
        let left_out = std::env::var(WITHOUT_SYNC).unwrap_or_default();
        let recorder = Arc::new(Recorder {
            model: Mutex::default(),
            expected,
            fails: Mutex::default(),
            without_sync: left_out.split(',').map(String::from).collect(),
        });
        let watching = watch(root, recorder.clone());
        (recorder, watching)
    }

    /// Records every step from now on. Call this between two steps.
    pub fn record(&self, disk: ModelDisk) {
        let mut model = self.model();
        model.disk = Some(disk);
        model.see();
    }

    /// Makes the step fail the next time it is reached.
    pub fn fail_once(&self, step: Step, kind: io::ErrorKind) {
        self.fails.lock().unwrap().insert(step, kind);
    }

    /// Returns how often the step was taken so far.
    pub fn times(&self, step: Step) -> usize {
        let model = self.model();
        let of_step = |point: &&CrashPoint| point.step == Some(step) && point.is_after;
        model.recorded.points.iter().filter(of_step).count()
    }

    /// Records the current crash point, in which no step is in progress.
    pub fn end(&self, expected: Expected) {
        self.model().note(None, true, expected);
    }

    /// Returns everything recorded so far and stops recording.
    pub fn recorded(&self) -> Recorded {
        std::mem::take(&mut *self.model()).recorded
    }

    fn model(&self) -> MutexGuard<'_, Model> {
        self.model.lock().unwrap()
    }
}

impl Model {
    fn see(&mut self) {
        let Some(disk) = &self.disk else { return };
        let outcomes = CRASH_KINDS.map(|kind| {
            let crashed = disk.at(kind);
            let id = crashed.id();
            self.recorded.volumes.entry(id).or_insert(crashed);
            (kind, id)
        });
        self.outcomes = outcomes.to_vec();
    }

    fn note(&mut self, step: Option<Step>, is_after: bool, expected: Expected) {
        self.recorded.points.push(CrashPoint {
            step,
            is_after,
            outcomes: self.outcomes.clone(),
            expected,
        });
    }
}

impl Watcher for Recorder {
    fn before(&self, step: Step, act: FileOp<'_>) -> io::Result<()> {
        if let Some(kind) = self.fails.lock().unwrap().remove(&step) {
            return Err(kind.into());
        }
        let expected = self.expected.lock().unwrap().clone();
        let mut model = self.model();
        if let Some(disk) = &mut model.disk {
            disk.before(act);
            model.note(Some(step), false, expected);
        }
        Ok(())
    }

    fn after(&self, step: Step, act: FileOp<'_>, is_done: bool) {
        let is_left_out = matches!(act, FileOp::Sync(_) | FileOp::SyncDirectory(_))
            && self.without_sync.contains(&format!("{step:?}"));
        let expected = self.expected.lock().unwrap().clone();
        let mut model = self.model();
        let Some(disk) = &mut model.disk else { return };
        if disk.after(act, is_done && !is_left_out) {
            model.see();
        }
        model.note(Some(step), true, expected);
    }
}
