//! Test hooks for steps, registered per directory. Steps under a watched directory run one at a time, so that the
//! watcher sees a consistent disk.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use super::{FileOp, Step};

pub trait Watcher: Send + Sync {
    /// Called before the operation. If this returns an error, the operation is skipped and fails with that
    /// error.
    fn before(&self, step: Step, act: FileOp<'_>) -> io::Result<()>;
    fn after(&self, step: Step, act: FileOp<'_>, is_done: bool);
}

struct Watched {
    root: PathBuf,
    watcher: Arc<dyn Watcher>,
    mutex: Mutex<()>,
}

static WATCHED: RwLock<Vec<Arc<Watched>>> = RwLock::new(Vec::new());

/// Watches a directory until it is dropped.
pub struct Watching(Arc<Watched>);

pub fn watch(root: &Path, watcher: Arc<dyn Watcher>) -> Watching {
    let watched = Arc::new(Watched {
        root: root.into(),
        watcher,
        mutex: Mutex::default(),
    });
    let mut all = WATCHED.write().unwrap_or_else(PoisonError::into_inner);
    all.push(watched.clone());
    Watching(watched)
}

impl Watching {
    /// Runs `look` while no step is running. Steps that began before this watch are not waited for.
    pub fn between_steps<T>(&self, look: impl FnOnce() -> T) -> T {
        let _one_at_a_time = self.0.lock();
        look()
    }
}

impl Watched {
    fn lock(&self) -> MutexGuard<'_, ()> {
        self.mutex.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Watching {
    fn drop(&mut self) {
        let mut all = WATCHED.write().unwrap_or_else(PoisonError::into_inner);
        all.retain(|watched| !Arc::ptr_eq(watched, &self.0));
    }
}

fn watched(path: &Path) -> Option<Arc<Watched>> {
    let all = WATCHED.read().unwrap_or_else(PoisonError::into_inner);
    let mut found = all.iter().filter(|watched| path.starts_with(&watched.root));
    found.next().cloned()
}

pub fn run_step<T>(
    step: Step,
    act: FileOp<'_>,
    operation: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    let Some(watched) = watched(act.path()) else {
        return operation();
    };
    let _one_at_a_time = watched.lock();
    watched.watcher.before(step, act)?;
    let done = operation();
    watched.watcher.after(step, act, done.is_ok());
    done
}
