//! The objects of the API server, with the rules that the operator relies on: resource versions, preconditions, the
//! status subresource and graceful deletion.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use http::StatusCode;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::lock;

pub type Object = Arc<Value>;

/// The name of a resource in URLs.
pub mod resource {
    pub const PODS: &str = "pods";
    pub const PVCS: &str = "persistentvolumeclaims";
    pub const SECRETS: &str = "secrets";
    pub const CONFIG_MAPS: &str = "configmaps";
    pub const SERVICES: &str = "services";
    pub const NODES: &str = "nodes";
    pub const BUDGETS: &str = "poddisruptionbudgets";
    pub const CLUSTERS: &str = "taskstoreclusters";
    pub const BACKUPS: &str = "taskstorebackups";
    pub const RESTORES: &str = "taskstorerestores";
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub resource: String,
    pub namespace: String,
    pub name: String,
}

impl Key {
    pub fn new(resource: &str, namespace: &str, name: &str) -> Key {
        Key {
            resource: resource.into(),
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    pub fn of(resource: &str, object: &Value) -> Key {
        let [namespace, name] =
            ["/metadata/namespace", "/metadata/name"].map(|it| text(object, it));
        Key::new(resource, namespace, name)
    }
}

/// Returns the string at a JSON pointer, or an empty one.
pub fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    let found = object.pointer(pointer).and_then(Value::as_str);
    found.unwrap_or_default()
}

pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub fn is_deleting(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rejection {
    NotFound,
    AlreadyExists,
    Conflict,
    Forbidden,
    ServiceUnavailable,
}

impl Rejection {
    pub fn status(self) -> StatusCode {
        match self {
            Rejection::NotFound => StatusCode::NOT_FOUND,
            Rejection::AlreadyExists | Rejection::Conflict => StatusCode::CONFLICT,
            Rejection::Forbidden => StatusCode::FORBIDDEN,
            Rejection::ServiceUnavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

#[derive(Clone)]
pub struct Event {
    pub key: Key,
    pub kind: &'static str,
    pub object: Object,
}

#[derive(Default)]
pub struct Api {
    objects: Mutex<BTreeMap<Key, Object>>,
    /// The event at position n has the resource version n + 1.
    pub events: watch::Sender<Vec<Event>>,
}

impl Api {
    pub fn version(&self) -> usize {
        self.events.borrow().len()
    }

    pub fn get(&self, key: &Key) -> Option<Object> {
        lock(&self.objects).get(key).cloned()
    }

    pub fn list(&self, resource: &str) -> Vec<Object> {
        let objects = lock(&self.objects);
        let found = objects.range(Key::new(resource, "", "")..);
        let found = found.take_while(|(key, _)| key.resource == resource);
        found.map(|(_, object)| object.clone()).collect()
    }

    pub fn all(&self) -> BTreeMap<Key, Object> {
        lock(&self.objects).clone()
    }

    pub fn create(&self, key: &Key, mut object: Value) -> Result<Object, Rejection> {
        if self.get(key).is_some() {
            return Err(Rejection::AlreadyExists);
        }
        // Readable, because a cluster's UID becomes its id in logs and in the bucket.
        let uid = format!("{:.20}{}", key.name, self.version());
        let metadata =
            json!({"name": key.name, "uid": uid, "generation": 1, "creationTimestamp": now()});
        merge(&mut object["metadata"], &metadata);
        if !key.namespace.is_empty() {
            object["metadata"]["namespace"] = json!(key.namespace);
        }
        Ok(self.commit(key, "ADDED", object))
    }

    /// Brings a deleted object back with its UID and status.
    pub fn put_back(&self, key: &Key, object: &Value) {
        self.commit(key, "ADDED", object.clone());
    }

    /// Changes an object. If the result names a UID or resource version, it must be the current one.
    pub fn update(&self, key: &Key, change: impl FnOnce(&mut Value)) -> Result<Object, Rejection> {
        let old = self.get(key).ok_or(Rejection::NotFound)?;
        let mut new = Value::clone(&old);
        change(&mut new);
        check_preconditions(&old, &new["metadata"])?;
        for field in ["uid", "resourceVersion", "generation", "creationTimestamp"] {
            new["metadata"][field] = old["metadata"][field].clone();
        }
        if new["spec"] != old["spec"] {
            new["metadata"]["generation"] =
                json!(old["metadata"]["generation"].as_i64().map(|it| it + 1));
        }
        match new == *old {
            true => Ok(old),
            false => Ok(self.commit(key, "MODIFIED", new)),
        }
    }

    /// Applies a JSON merge patch.
    pub fn patch(&self, key: &Key, patch: &Value) -> Result<Object, Rejection> {
        self.update(key, |object| merge(object, patch))
    }

    /// Pods and PVCs are only marked. Their controllers `remove` them.
    pub fn delete(&self, key: &Key, preconditions: &Value) -> Result<Object, Rejection> {
        let object = self.get(key).ok_or(Rejection::NotFound)?;
        check_preconditions(&object, preconditions)?;
        match key.resource.as_str() {
            _ if is_deleting(&object) => Ok(object),
            resource::PODS | resource::PVCS => {
                self.patch(key, &json!({"metadata": {"deletionTimestamp": now()}}))
            }
            _ => self.remove(key).ok_or(Rejection::NotFound),
        }
    }

    pub fn remove(&self, key: &Key) -> Option<Object> {
        let removed = self.commit(key, "DELETED", Value::clone(&*self.get(key)?));
        lock(&self.objects).remove(key);
        Some(removed)
    }

    fn commit(&self, key: &Key, kind: &'static str, mut object: Value) -> Object {
        sim_os::note((&key.name, kind));
        object["metadata"]["resourceVersion"] = json!((self.version() + 1).to_string());
        let (key, object) = (key.clone(), Arc::new(object));
        lock(&self.objects).insert(key.clone(), object.clone());
        let event = Event { key, kind, object };
        self.events.send_modify(|events| events.push(event.clone()));
        event.object
    }
}

fn check_preconditions(object: &Value, expected: &Value) -> Result<(), Rejection> {
    let holds = |field| expected[field].is_null() || expected[field] == object["metadata"][field];
    let hold = holds("uid") && holds("resourceVersion");
    hold.then_some(()).ok_or(Rejection::Conflict)
}

fn merge(into: &mut Value, patch: &Value) {
    let Some(fields) = patch.as_object() else {
        return into.clone_from(patch);
    };
    if !into.is_object() {
        *into = json!({});
    }
    for (name, value) in fields {
        match (value, into.as_object_mut()) {
            (Value::Null, Some(into)) => drop(into.remove(name)),
            _ => merge(&mut into[name], value),
        }
    }
}

/// The current time, in whole seconds as in Kubernetes.
pub fn now() -> String {
    let now = jiff::Timestamp::try_from(sim_os::wall_time()).expect("a valid time");
    now.strftime("%FT%TZ").to_string()
}
