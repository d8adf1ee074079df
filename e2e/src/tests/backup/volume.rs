//! Backups to a volume that all members mount. The first backup starts by itself and passes a restore test. A second
//! cluster is then restored from it while the first keeps running.

use super::restore::{drilled, ended_well, ordered, shipped};
use crate::cluster::local::layout::volumes;
use crate::cluster::store::{READY_LIMIT, Store};
use crate::tests::Story;
use crate::tests::support::fixtures::loaded;
use anyhow::{Context, Result, ensure};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;

/// The group of the members' processes, as documented in the CRD.
const GROUP: u32 = 65_532;
const PLACE: &str = r#"{"url": "file:///backups/team", "volumeClaim": {"name": "backups"}}"#;

pub async fn on_a_volume(story: Story) -> Result<()> {
    let name = &story.namespace;
    let told = copied(&story, &volumes().join(name)).await;
    let delete = [
        "delete",
        "persistentvolume",
        name,
        "--wait=false",
        "--ignore-not-found",
    ];
    story.cluster.kubectl(&delete).await?;
    told
}

async fn copied(story: &Story, folder: &Path) -> Result<()> {
    let (store, load) = loaded(story, 3).await?;
    shared(story, folder).await?;
    let backup = format!(r#"{{"backup": {{"destination": {PLACE}}}}}"#);
    store.patch(&backup).await?;
    store.healed(3, READY_LIMIT).await?;
    drilled(&store).await?;
    let ledger = load.finish().await?;
    let client = store.client().await?.with_deadline(READY_LIMIT);
    let was = shipped(&store, &client).await?;
    ensure!(
        folder.join("team").join(&was.cluster_id).exists(),
        "nothing is on the volume"
    );
    let status = store.get().await?.status.and_then(|status| status.backup);
    let proven = status.and_then(|status| status.last_verified_backup);
    let proven = proven.context("no backup was verified")?;

    let order = format!(
        "apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreRestore
metadata: {{ name: copy }}
spec:
  source: {{ backup: {proven} }}
  cluster:
    name: copy
    spec:
      replicas: 1
      storage: {{ size: 1Gi, logBudget: 256Mi }}
      resources: {{ requests: {{ cpu: 20m, memory: 64Mi }} }}
"
    );
    ended_well(&ordered(story, "copy", &order).await?)?;
    let copy = Store::open(&story.cluster, &story.namespace, "copy").await?;
    copy.ready(1, READY_LIMIT).await?;
    let client = copy.client().await?.with_deadline(READY_LIMIT);
    ledger.check(&client).await.context("in the copy")
}

/// Creates a volume that every node can mount, like one from a file server.
async fn shared(story: &Story, folder: &Path) -> Result<()> {
    std::fs::create_dir_all(folder)?;
    chown(folder, None, Some(GROUP))?;
    std::fs::set_permissions(folder, std::fs::Permissions::from_mode(0o770))?;
    let (name, path) = (&story.namespace, folder.display());
    let volume = format!(
        "apiVersion: v1
kind: PersistentVolume
metadata: {{ name: {name} }}
spec:
  accessModes: [ReadWriteMany]
  capacity: {{ storage: 1Gi }}
  claimRef: {{ namespace: {name}, name: backups }}
  hostPath: {{ path: {path}, type: Directory }}
  persistentVolumeReclaimPolicy: Retain
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{ name: backups }}
spec:
  accessModes: [ReadWriteMany]
  resources: {{ requests: {{ storage: 1Gi }} }}
  storageClassName: \"\"
  volumeName: {name}
"
    );
    story.apply(&volume).await.map(drop)
}
