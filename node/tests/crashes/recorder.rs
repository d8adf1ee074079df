//! Watches a volume. Before and after each step it records everything that the disk could hold after a crash, and
//! what a restart may then find.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use super::promises::Promises;
use super::volume::{ENDS, End, Left, LeftId, ModelDisk, Tree};
use storage::step::watch::{Watcher, Watching, watch};
use storage::step::{FileOp, Step};

/// Environment variable that names steps whose fsyncs are ignored, to see whether a test notices.
const WITHOUT_SYNC: &str = "CRASH_WITHOUT_SYNC";

pub struct Moment {
    /// `None` means after the last step.
    pub step: Option<Step>,
    pub is_after: bool,
    pub ends: Vec<(End, LeftId)>,
    pub promises: Promises,
}

impl Moment {
    pub fn named(&self, end: End) -> String {
        match self.step {
            None => format!("{end:?} at the end"),
            Some(step) if self.is_after => format!("{end:?} after {step:?}"),
            Some(step) => format!("{end:?} before {step:?}"),
        }
    }
}

#[derive(Default)]
pub struct Recorded {
    pub moments: Vec<Moment>,
    pub left: HashMap<LeftId, Left>,
}

impl Recorded {
    /// Returns every state in which a crash may leave the volume, once, with the first moment that leads to it.
    pub fn distinct_ends(&self) -> impl Iterator<Item = (&Left, String)> {
        let mut seen = HashSet::new();
        let ends = self
            .moments
            .iter()
            .flat_map(|moment| moment.ends.iter().map(move |end| (moment, end)));
        ends.filter(move |(_, (_, id))| seen.insert(*id))
            .map(|(moment, (end, id))| (&self.left[id], moment.named(*end)))
    }

    /// Returns the volume as it was when this step was taken for the first time.
    pub fn tree(&self, step: Step, is_after: bool) -> &Tree {
        let is_it = |moment: &&Moment| moment.step == Some(step) && moment.is_after == is_after;
        let moment = self.moments.iter().find(is_it).expect("it was taken");
        self.left[&moment.ends[0].1].tree()
    }
}

#[derive(Default)]
struct Model {
    /// `None` until recording begins.
    disk: Option<ModelDisk>,
    recorded: Recorded,
    /// What the disk could hold after a crash now.
    ends: Vec<(End, LeftId)>,
}

pub struct Recorder {
    model: Mutex<Model>,
    promises: Arc<Mutex<Promises>>,
    fails: Mutex<BTreeMap<Step, io::ErrorKind>>,
    without_sync: Vec<String>,
}

impl Recorder {
    /// Starts to watch a volume. Nothing is recorded before `record` is called.
    pub fn watch(root: &Path, promises: Arc<Mutex<Promises>>) -> (Arc<Recorder>, Watching) {
        let left_out = std::env::var(WITHOUT_SYNC).unwrap_or_default();
        let recorder = Arc::new(Recorder {
            model: Mutex::default(),
            promises,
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
        let of_step = |moment: &&Moment| moment.step == Some(step) && moment.is_after;
        model.recorded.moments.iter().filter(of_step).count()
    }

    /// Records the current moment, in which no step is in progress.
    pub fn end(&self, promises: Promises) {
        self.model().note(None, true, promises);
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
        let ends = ENDS.map(|end| {
            let left = disk.at(end);
            let id = left.id();
            self.recorded.left.entry(id).or_insert(left);
            (end, id)
        });
        self.ends = ends.to_vec();
    }

    fn note(&mut self, step: Option<Step>, is_after: bool, promises: Promises) {
        self.recorded.moments.push(Moment {
            step,
            is_after,
            ends: self.ends.clone(),
            promises,
        });
    }
}

impl Watcher for Recorder {
    fn before(&self, step: Step, act: FileOp<'_>) -> io::Result<()> {
        if let Some(kind) = self.fails.lock().unwrap().remove(&step) {
            return Err(kind.into());
        }
        let promises = self.promises.lock().unwrap().clone();
        let mut model = self.model();
        if let Some(disk) = &mut model.disk {
            disk.before(act);
            model.note(Some(step), false, promises);
        }
        Ok(())
    }

    fn after(&self, step: Step, act: FileOp<'_>, is_done: bool) {
        let is_left_out = matches!(act, FileOp::Sync(_) | FileOp::SyncDirectory(_))
            && self.without_sync.contains(&format!("{step:?}"));
        let promises = self.promises.lock().unwrap().clone();
        let mut model = self.model();
        let Some(disk) = &mut model.disk else { return };
        if disk.after(act, is_done && !is_left_out) {
            model.see();
        }
        model.note(Some(step), true, promises);
    }
}
