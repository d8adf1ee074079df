//! Wakes all subscribers of a task or key prefix at once.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

use crate::lock::lock;
use state::model::{Key, Name};

type Registry<K> = Arc<Mutex<BTreeMap<K, Arc<Notify>>>>;

/// A topic exists only while it has subscribers.
pub struct Topics<K>(Registry<K>);

impl<K> Default for Topics<K> {
    fn default() -> Topics<K> {
        Topics(Registry::default())
    }
}

/// Misses no change after `notified().enable()`.
pub struct Subscription<K: Ord> {
    all: Registry<K>,
    topic: K,
    notify: Arc<Notify>,
}

impl<K: Ord> Deref for Subscription<K> {
    type Target = Notify;

    fn deref(&self) -> &Notify {
        &self.notify
    }
}

impl<K: Ord> Drop for Subscription<K> {
    fn drop(&mut self) {
        let mut all = lock(&self.all);
        // Drop the reference under the lock, or two subscribers leaving at once would each see the other.
        drop(std::mem::take(&mut self.notify));
        let notify = all.get(&self.topic);
        if notify.is_some_and(|notify| Arc::strong_count(notify) == 1) {
            all.remove(&self.topic);
        }
    }
}

impl<K: Ord + Clone> Topics<K> {
    pub fn join(&self, topic: K) -> Subscription<K> {
        let notify = lock(&self.0).entry(topic.clone()).or_default().clone();
        Subscription {
            all: self.0.clone(),
            topic,
            notify,
        }
    }

    pub fn wake(&self, topic: &K) {
        if let Some(notify) = lock(&self.0).get(topic) {
            notify.notify_waiters();
        }
    }

    pub fn wake_all(&self) {
        lock(&self.0)
            .values()
            .for_each(|notify| notify.notify_waiters());
    }
}

/// Topics for key prefixes within a namespace.
#[derive(Default)]
pub struct Prefixes(Topics<(Name, Vec<u8>)>);

impl Prefixes {
    pub fn join(&self, namespace: &Name, prefix: &str) -> Subscription<(Name, Vec<u8>)> {
        self.0.join((namespace.clone(), prefix.into()))
    }

    pub fn wake_all(&self) {
        self.0.wake_all();
    }

    /// Wakes the subscribers of every prefix of the key.
    pub fn wake(&self, namespace: &Name, key: &Key) {
        let (all, key) = (lock(&self.0.0), key.as_str().as_bytes());
        if all.is_empty() {
            return;
        }
        let mut end = key.len();
        loop {
            // The longest matching prefix up to this length is the greatest topic that does not sort after it.
            let last = (namespace.clone(), key[..end].to_vec());
            let Some(((of, prefix), notify)) = all.range(..=last).next_back() else {
                return;
            };
            if of != namespace {
                return;
            }
            let shared = prefix.iter().zip(key).take_while(|(a, b)| a == b).count();
            if shared < prefix.len() {
                // No match can be longer than what this topic shares with the key.
                end = shared;
                continue;
            }
            notify.notify_waiters();
            match shared.checked_sub(1) {
                Some(shorter) => end = shorter,
                None => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::FutureExt;

    use super::*;

    #[test]
    fn concurrent_unsubscribes_leave_no_topic_behind() {
        let topics = Topics::default();
        let joined = [(); 2].map(|()| {
            let joined = (0..10_000).map(|topic| topics.join(topic));
            joined.collect::<Vec<Subscription<u64>>>()
        });
        // Both threads leave a topic before either goes on to the next one.
        let left = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            for joined in joined {
                scope.spawn(|| {
                    for (topic, joined) in joined.into_iter().enumerate() {
                        left.fetch_add(1, Ordering::SeqCst);
                        while left.load(Ordering::SeqCst) < 2 * (topic + 1) {
                            std::hint::spin_loop();
                        }
                        drop(joined);
                    }
                });
            }
        });
        assert_eq!(lock(&topics.0).len(), 0);
    }

    #[test]
    fn only_matching_prefixes_are_woken() {
        let prefixes = Prefixes::default();
        let (here, there) = (Name::parse("n").unwrap(), Name::parse("m").unwrap());
        let all = ["", "a", "a/", "a/b", "a/b/c", "a/c", "a0", "b", "é"];
        for (key, expected) in [
            ("a/b", vec!["", "a", "a/", "a/b"]),
            ("a/bc", vec!["", "a", "a/", "a/b"]),
            ("a/b/c", vec!["", "a", "a/", "a/b", "a/b/c"]),
            ("é/x", vec!["", "é"]),
            ("z", vec![""]),
        ] {
            let joined = all.map(|prefix| (prefix, prefixes.join(&here, prefix)));
            let other = prefixes.join(&there, "");
            let mut waiting: Vec<_> = joined
                .iter()
                .map(|(prefix, topic)| (*prefix, Box::pin(topic.notified())))
                .collect();
            let mut elsewhere = Box::pin(other.notified());
            waiting
                .iter_mut()
                .for_each(|(_, notified)| _ = notified.as_mut().enable());
            elsewhere.as_mut().enable();
            prefixes.wake(&here, &Key::parse(key).unwrap());
            let woken = waiting
                .iter_mut()
                .filter_map(|(prefix, notified)| notified.now_or_never().map(|()| *prefix));
            assert_eq!(woken.collect::<Vec<_>>(), expected, "{key}");
            assert!(elsewhere.now_or_never().is_none());
        }
        assert!(lock(&prefixes.0.0).is_empty(), "nobody waits any more");
    }
}
