//! Per-cluster in-memory state.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc;

use crate::world::Key;

pub struct ByCluster<T> {
    known: Mutex<HashMap<Key, T>>,
    trigger: mpsc::Sender<Key>,
}

impl<T: Default> ByCluster<T> {
    pub fn new(trigger: mpsc::Sender<Key>) -> Arc<Self> {
        let known = Mutex::default();
        Arc::new(Self { known, trigger })
    }

    pub fn with<R>(&self, key: &Key, read: impl FnOnce(&mut T) -> R) -> R {
        read(self.all().entry(key.clone()).or_default())
    }

    /// Updates a cluster's state, and triggers a reconcile if the closure returns true.
    pub async fn notify(&self, key: &Key, update: impl FnOnce(&mut T) -> bool) {
        if self.with(key, update) {
            // This fails only after the controller has stopped.
            let _ = self.trigger.send(key.clone()).await;
        }
    }

    pub fn all(&self) -> MutexGuard<'_, HashMap<Key, T>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
