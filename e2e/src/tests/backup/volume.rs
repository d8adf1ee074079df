//! Backups to a volume that all members mount. The first backup starts by itself and passes a restore test. A second
//! cluster is then restored from it while the first keeps running.

use super::restore::{apply_restore, await_restore_test, await_shipped, expect_completed};
use crate::cluster::local::layout::volumes;
use crate::cluster::store::READY_TIMEOUT;
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use anyhow::{Context, Result, ensure};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;

/// The group of the members' processes, as documented in the CRD.
const GROUP: u32 = 65_532;
const DESTINATION: &str = r#"{"url": "file:///backups/team", "volumeClaim": {"name": "backups"}}"#;

pub async fn on_a_volume(test: TestContext) -> Result<()> {
    let name = &test.namespace;
    let outcome = restore_copy(&test, &volumes().join(name)).await;
    let delete = [
        "delete",
        "persistentvolume",
        name,
        "--wait=false",
        "--ignore-not-found",
    ];
    test.cluster.kubectl(&delete).await?;
    outcome
}

async fn restore_copy(test: &TestContext, dir: &Path) -> Result<()> {
    let (store, load) = loaded(test, 3).await?;
    create_shared_volume(test, dir).await?;
    let backup = format!(r#"{{"backup": {{"destination": {DESTINATION}}}}}"#);
    store.patch(&backup).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    await_restore_test(&store).await?;
    let ledger = load.finish().await?;
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    let was = await_shipped(&store, &client).await?;
    ensure!(
        dir.join("team").join(&was.cluster_id).exists(),
        "nothing is on the volume"
    );
    let status = store.get().await?.status.and_then(|status| status.backup);
    let verified = status.and_then(|status| status.last_verified_backup);
    let verified = verified.context("no backup was verified")?;

    let yaml = format!(
        "apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreRestore
metadata: {{ name: copy }}
spec:
  source: {{ backup: {verified} }}
  cluster:
    name: copy
    spec:
      replicas: 1
      storage: {{ size: 1Gi, logBudget: 256Mi }}
      resources: {{ requests: {{ cpu: 20m, memory: 64Mi }} }}
"
    );
    expect_completed(&apply_restore(test, "copy", &yaml).await?)?;
    let copy = test.store("copy").await?;
    copy.ready(1, READY_TIMEOUT).await?;
    let client = copy.client().await?.with_deadline(READY_TIMEOUT);
    ledger.check(&client).await.context("in the copy")
}

/// Creates a volume that every node can mount, like one from a file server.
async fn create_shared_volume(test: &TestContext, dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir)?;
    chown(dir, None, Some(GROUP))?;
    std::fs::set_permissions(dir, std::fs::Permissions::from_mode(0o770))?;
    let (name, path) = (&test.namespace, dir.display());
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
    test.apply(&volume).await.map(drop)
}
