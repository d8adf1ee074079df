//! Dumps the objects of a namespace field by field, without IDs and times.

use std::fmt::Debug;

use crds::TaskStoreCluster;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{
    ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount,
};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ListParams;
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Fields that differ between equal runs: ids, times, and values that depend on the number of writes.
const LEFT_OUT: [&str; 23] = [
    "certificateExpires",
    "clusterIP",
    "clusterIPs",
    "containerID",
    "creationTimestamp",
    "generation",
    // The hash of a pod's template, which contains the namespace.
    "hash",
    "id",
    "lastTransitionTime",
    "lossUnconfirmedSince",
    "lostSince",
    "managedFields",
    "node",
    "nodeName",
    "observedGeneration",
    "replacements",
    "resourceVersion",
    "since",
    "startTime",
    "startedAt",
    "taskstore.dev/template-hash",
    "uid",
    "zone",
];

/// Returns one line for each field.
pub async fn held(client: &Client, namespace: &str) -> kube::Result<Vec<String>> {
    let mut dump = Dump {
        client,
        namespace,
        lines: Vec::new(),
        ids: vec![(namespace.to_owned(), "(namespace)".to_owned())],
    };
    dump.add::<TaskStoreCluster>().await?;
    dump.add::<PersistentVolumeClaim>().await?;
    dump.add::<Pod>().await?;
    dump.add::<Secret>().await?;
    dump.add::<ConfigMap>().await?;
    dump.add::<Service>().await?;
    dump.add::<ServiceAccount>().await?;
    dump.add::<PodDisruptionBudget>().await?;
    let named = |line: &String| {
        let ids = dump.ids.iter();
        ids.fold(line.clone(), |line, (id, name)| line.replace(id, name))
    };
    Ok(dump.lines.iter().map(named).collect())
}

struct Dump<'a> {
    client: &'a Client,
    namespace: &'a str,
    lines: Vec<String>,
    /// Ids of objects, each with the text that replaces it in all lines.
    ids: Vec<(String, String)>,
}

impl Dump<'_> {
    async fn add<K>(&mut self) -> kube::Result<()>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned
            + Serialize,
    {
        let api: Api<K> = Api::namespaced(self.client.clone(), self.namespace);
        for object in api.list(&ListParams::default()).await? {
            let name = format!("{} {}", K::kind(&()), object.name_any());
            if let Some(uid) = object.uid() {
                self.ids.push((uid, format!("({name})")));
            }
            let value = serde_json::to_value(&object).map_err(kube::Error::SerdeError)?;
            self.flatten(&name, &value);
        }
        Ok(())
    }

    fn flatten(&mut self, path: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                for (key, value) in fields {
                    if !LEFT_OUT.contains(&key.as_str()) {
                        self.flatten(&format!("{path}/{key}"), value);
                    }
                }
            }
            Value::Array(items) => {
                for (at, item) in items.iter().enumerate() {
                    self.flatten(&format!("{path}/{at}"), item);
                }
            }
            // Keys and certificates differ between equal runs, so only the name of the entry is listed.
            _ if path.contains("/data/") => self.lines.push(path.to_owned()),
            value => self.lines.push(format!("{path} = {value}")),
        }
    }
}
