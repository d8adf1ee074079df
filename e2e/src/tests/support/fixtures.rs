//! Fixtures for most tests: a small cluster, optionally under load.

use super::load::Load;
use crate::cluster::store::{READY_TIMEOUT, Store};
use crate::release::images::Image;
use crate::tests::TestContext;
use anyhow::Result;
use taskstore_api::{TaskStoreClient, v1};

/// Returns the YAML of a cluster so small that many fit on one machine.
pub fn small(name: &str, replicas: u32) -> String {
    on_class(name, replicas, "")
}

/// Like `small`, with volumes of this storage class. An empty name means the default class.
pub fn on_class(name: &str, replicas: u32, class: &str) -> String {
    let class = match class {
        "" => String::new(),
        class => format!(", className: {class}"),
    };
    format!(
        "apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata: {{ name: {name} }}
spec:
  replicas: {replicas}
  storage: {{ size: 1Gi, logBudget: 256Mi{class} }}
  resources: {{ requests: {{ cpu: 20m, memory: 64Mi }} }}
"
    )
}

/// Creates a cluster of this size, waits until it is Ready, and puts load on it.
pub async fn loaded(test: &TestContext, replicas: u32) -> Result<(Store, Load)> {
    let store = test.ready_store("store", replicas).await?;
    let load = Load::start(&store, "load").await?;
    load.await_creates(100).await?;
    Ok((store, load))
}

/// Creates a cluster with this image, and waits until it is Ready.
pub async fn with_image(test: &TestContext, image: &Image, replicas: u32) -> Result<Store> {
    test.cluster.load(&image.archive).await?;
    let store = test.store("store").await?;
    let cluster = small(&store.name, replicas) + &format!("  image: {}\n", image.reference);
    test.apply(&cluster).await?;
    store
        .healed(i32::try_from(replicas)?, READY_TIMEOUT)
        .await?;
    Ok(store)
}

/// Creates a task of a kind that triggers a bug in `images::faulty`.
pub async fn plant(client: &TaskStoreClient, kind: &str) -> Result<()> {
    let request = v1::CreateRequest {
        namespace: "planted".into(),
        queue: "planted".into(),
        task: Some(v1::NewTask {
            kind: kind.into(),
            ..Default::default()
        }),
    };
    client.create(request).await?;
    Ok(())
}
