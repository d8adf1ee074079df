//! A watch cache indexed by cluster, so that a reconcile reads only its own objects. kube's store has no such index and
//! holds only whole objects.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem::take;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use kube::ResourceExt;
use kube::runtime::watcher::Event;
use serde::de::DeserializeOwned;

use super::kinds::{ClusterObject, Packed};
use crate::world::Key;

#[derive(Clone)]
pub struct Cache<V>(Arc<RwLock<Index<V>>>);

struct Index<V> {
    /// The objects by namespace and name, each with its cluster.
    objects: HashMap<Key, (Key, V)>,
    names: BTreeMap<Key, BTreeSet<String>>,
    /// Buffer for a list that is still being read.
    listed: Vec<(Key, (Key, V))>,
    is_synced: bool,
}

impl<V> Index<V> {
    fn insert(&mut self, key: Key, (cluster, value): (Key, V)) {
        // The label of the object may have named another cluster before.
        self.remove(&key);
        self.names
            .entry(cluster.clone())
            .or_default()
            .insert(key.1.clone());
        self.objects.insert(key, (cluster, value));
    }

    fn remove(&mut self, key: &Key) {
        if let Some((cluster, _)) = self.objects.remove(key)
            && let Some(names) = self.names.get_mut(&cluster)
        {
            names.remove(&key.1);
        }
    }
}

impl<V: Clone> Default for Cache<V> {
    fn default() -> Self {
        Self(Arc::new(RwLock::new(Index {
            objects: HashMap::new(),
            names: BTreeMap::new(),
            listed: Vec::new(),
            is_synced: false,
        })))
    }
}

impl<V: Clone> Cache<V> {
    pub fn filled<K: ClusterObject + Into<V>>(objects: impl IntoIterator<Item = K>) -> Self {
        let cache = Self::default();
        for event in objects
            .into_iter()
            .map(Event::InitApply)
            .chain([Event::InitDone])
        {
            cache.apply(event, K::into);
        }
        cache
    }

    /// Applies a watch event and returns the clusters to reconcile. A relist takes effect only once it is complete.
    pub fn apply<K: ClusterObject>(&self, event: Event<K>, keep: impl Fn(K) -> V) -> Vec<Key> {
        let entry = |mut object: K| {
            let namespace = object.namespace()?;
            let cluster = (namespace.clone(), object.cluster()?.to_owned());
            object.meta_mut().managed_fields = None;
            object.strip();
            // Cloning drops the spare capacity of the parsed object, which saves memory.
            Some((
                (namespace, object.name_any()),
                (cluster, keep(object.clone())),
            ))
        };
        let mut known = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let mut affected = BTreeSet::new();
        match event {
            Event::Init => known.listed.clear(),
            Event::InitApply(object) => known.listed.extend(entry(object)),
            Event::Apply(object) => {
                if let Some((key, entry)) = entry(object) {
                    affected.insert(entry.0.clone());
                    known.insert(key, entry);
                }
            }
            Event::Delete(object) => {
                let key = (object.namespace().unwrap_or_default(), object.name_any());
                affected.extend(known.objects.get(&key).map(|(cluster, _)| cluster.clone()));
                known.remove(&key);
            }
            // Deletions during a broken watch produce no events, so reconcile every cluster.
            Event::InitDone => {
                affected.extend(take(&mut known.names).into_keys());
                (known.objects, known.is_synced) = (HashMap::new(), true);
                for (key, entry) in take(&mut known.listed) {
                    affected.insert(entry.0.clone());
                    known.insert(key, entry);
                }
            }
        }
        Vec::from_iter(affected)
    }

    fn known(&self) -> RwLockReadGuard<'_, Index<V>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_synced(&self) -> bool {
        self.known().is_synced
    }

    pub fn of(&self, cluster: &Key) -> Vec<V> {
        let known = self.known();
        let names = known.names.get(cluster).into_iter().flatten();
        let found = names.filter_map(|name| known.objects.get(&(cluster.0.clone(), name.clone())));
        found.map(|(_, value)| value.clone()).collect()
    }

    pub fn all(&self) -> Vec<V> {
        Vec::from_iter(self.known().objects.values().map(|(_, it)| it.clone()))
    }

    /// Returns all clusters that have objects of this kind, or have had some since the last list.
    pub fn clusters(&self) -> Vec<Key> {
        self.known().names.keys().cloned().collect()
    }
}

impl<K: Clone + DeserializeOwned> Cache<Packed<K>> {
    pub fn read_all(&self, cluster: &Key) -> Vec<K> {
        self.of(cluster).iter().map(Packed::unpack).collect()
    }

    pub fn read(&self, (namespace, _): &Key, name: &str) -> Option<K> {
        let key = (namespace.clone(), name.to_owned());
        Some(self.known().objects.get(&key)?.1.unpack())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crds::names::label;
    use k8s_openapi::api::core::v1::Pod;

    fn pod(name: &str, cluster: &str) -> Pod {
        let mut pod = Pod::default();
        let labels = [(label::CLUSTER.to_owned(), cluster.to_owned())];
        pod.metadata.name = Some(name.into());
        pod.metadata.namespace = Some("shop".into());
        pod.metadata.labels = Some(labels.into());
        pod
    }

    #[test]
    fn the_index_follows_events_and_relists() {
        let cache = Cache::default();
        let mut affected = Vec::new();
        let mut send = |event: Event<Pod>| {
            affected = cache.apply(event, |pod| pod.name_any());
            ["one", "two"].map(|cluster| cache.of(&("shop".into(), cluster.into())).join(" "))
        };
        send(Event::Init);
        send(Event::InitApply(pod("a", "one")));
        send(Event::InitApply(pod("b", "two")));
        assert!(!cache.is_synced());
        assert_eq!(send(Event::InitDone), ["a", "b"]);
        assert!(cache.is_synced());
        assert_eq!(send(Event::Apply(pod("c", "one"))), ["a c", "b"]);
        assert_eq!(send(Event::Apply(pod("a", "two"))), ["c", "a b"]);
        assert_eq!(send(Event::Delete(pod("c", "one"))), ["", "a b"]);
        // The watch was interrupted, and b was deleted meanwhile.
        send(Event::Init);
        let unchanged = send(Event::InitApply(pod("a", "one")));
        assert_eq!(unchanged, ["", "a b"], "the list is not complete");
        assert_eq!(send(Event::InitDone), ["a", ""]);
        let affected: Vec<_> = affected.iter().map(|(_, cluster)| cluster).collect();
        assert_eq!(affected, ["one", "two"], "who has lost one hears of it too");
    }
}
