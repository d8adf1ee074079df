//! The memory of this process, with an entry for each cluster.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc;

use crate::world::Key;

pub struct ByCluster<T> {
    known: Mutex<HashMap<Key, T>>,
    news: mpsc::Sender<Key>,
}

impl<T: Default> ByCluster<T> {
    pub fn new(news: mpsc::Sender<Key>) -> Arc<Self> {
        let known = Mutex::default();
        Arc::new(Self { known, news })
    }

    /// Reads or changes what is known of one cluster.
    pub fn with<R>(&self, key: &Key, read: impl FnOnce(&mut T) -> R) -> R {
        read(self.all().entry(key.clone()).or_default())
    }

    /// Changes what is known of one cluster, and starts a pass over it if `is_news` returns true.
    pub async fn tell(&self, key: &Key, is_news: impl FnOnce(&mut T) -> bool) {
        if self.with(key, is_news) {
            // An error means that the controller has ended, so there is nothing left to wake.
            let _ = self.news.send(key.clone()).await;
        }
    }

    pub fn all(&self) -> MutexGuard<'_, HashMap<Key, T>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
