//! Copies the CA of a store to a ConfigMap beside a resource.

use std::collections::HashMap;
use std::time::Duration;

use crds::TaskStoreNamespace;
use crds::names::{ca_bundle, label};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{ObjectMeta, PostParams};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Resource, ResourceExt};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::decide::{Ca, cluster_of};
use crate::clients::objects::Namespace;
use crate::error::{Error, Result, kubernetes};
use crate::resources::secret::{CA_CERTIFICATE, entry};
use crate::resources::{label_of, string_map};
use crate::world::Key;

/// Secrets cannot be watched, and many resources share one.
const SECRET_TTL: Duration = Duration::from_secs(30);

/// The CAs in users' Secrets, each with the time when it was read.
#[derive(Default)]
pub struct Secrets(Mutex<HashMap<Key, (Instant, Option<String>)>>);

impl Secrets {
    async fn ca(&self, api: Namespace<'_>, secret: &str) -> Result<Option<String>> {
        let (mut known, key) = (
            self.0.lock().await,
            (api.name.to_owned(), secret.to_owned()),
        );
        known.retain(|_, (read_at, _)| read_at.elapsed() < SECRET_TTL);
        if let Some((_, ca)) = known.get(&key) {
            return Ok(ca.clone());
        }
        let found = api.get::<Secret>("get client certificate", secret).await?;
        let ca = found.and_then(|it| entry(&it, CA_CERTIFICATE));
        known.insert(key, (Instant::now(), ca.clone()));
        Ok(ca)
    }
}

/// Returns the name of the ConfigMap, unless there is no CA to publish.
pub async fn publish(
    api: Namespace<'_>,
    resource: &TaskStoreNamespace,
    ca: &Ca,
    cached: &Store<ConfigMap>,
    secrets: &Secrets,
) -> Result<Option<String>> {
    let pem = match ca {
        Ca::Pem(pem) => Some(pem.clone()),
        Ca::InSecret(secret) => {
            let name = &cluster_of(resource).0;
            secrets.ca(Namespace { name, ..api }, secret).await?
        }
    };
    let Some(pem) = pem else { return Ok(None) };
    let (name, mut wanted) = (ca_bundle(&resource.name_any()), config_map(resource, &pem));
    let is_current = |found: &ConfigMap| {
        found.data == wanted.data && found.owner_references() == wanted.owner_references()
    };
    let cached = cached.get(&ObjectRef::new(&name).within(api.name));
    if cached.is_some_and(|it| is_current(&it)) {
        return Ok(Some(name));
    }
    let (config_maps, how) = (api.api::<ConfigMap>(), PostParams::default());
    let written = match api.get::<ConfigMap>("get CA ConfigMap", &name).await? {
        None => config_maps.create(&how, &wanted).await,
        Some(found)
            if label_of(&found.metadata, label::NAMESPACE) != resource.metadata.name.as_deref() =>
        {
            let kind = "ConfigMap".to_owned();
            return Err(Error::NameTaken { kind, name });
        }
        Some(found) if is_current(&found) => Ok(found),
        // Keeps the labels and annotations that others have added.
        Some(found) => {
            wanted.metadata = ObjectMeta {
                owner_references: wanted.metadata.owner_references,
                ..found.metadata
            };
            config_maps.replace(&name, &how, &wanted).await
        }
    };
    written.map_err(kubernetes("publish CA"))?;
    Ok(Some(name))
}

fn config_map(resource: &TaskStoreNamespace, pem: &str) -> ConfigMap {
    let name = resource.name_any();
    let labels = [
        (label::MANAGED_BY, label::MANAGED_BY_VALUE),
        (label::NAMESPACE, &name),
    ];
    ConfigMap {
        metadata: ObjectMeta {
            name: Some(ca_bundle(&name)),
            labels: Some(string_map(labels)),
            owner_references: Some(Vec::from_iter(resource.owner_ref(&()))),
            ..ObjectMeta::default()
        },
        data: Some(string_map([(CA_CERTIFICATE, pem)])),
        ..ConfigMap::default()
    }
}
