//! The local cluster's volume provisioner. A PVC gets a directory on the scheduled node or, for classes with `sized:
//! "true"`, a file system of exactly the requested size. All nodes share one disk, so one process serves them.

use crate::cluster;
use crate::process::{output, program, run};
use crate::progress::say;
use anyhow::{Context, Result};
use crds::quantity;
use futures::StreamExt;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::watcher;
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use std::convert::Infallible;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The value of `provisioner` in a StorageClass.
const NAME: &str = "taskstore.dev/local";
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";
const RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(clap::Args, Debug)]
pub struct Provisioner {
    /// Kubeconfig of the cluster
    #[arg(long)]
    kubeconfig: PathBuf,
    /// Root directory of all volumes
    #[arg(long)]
    volumes: PathBuf,
}

struct Volumes {
    client: Client,
    root: PathBuf,
    /// Serializes work on PVCs and volumes.
    lock: Mutex<()>,
}

impl Provisioner {
    /// Serves the cluster until the process is killed.
    pub async fn run(self) -> Result<()> {
        let client = Client::try_from(cluster::config(&self.kubeconfig).await?)?;
        let claims: Api<PersistentVolumeClaim> = Api::all(client.clone());
        let volumes: Api<PersistentVolume> = Api::all(client.clone());
        let own = Arc::new(Volumes {
            client,
            root: self.volumes,
            lock: Mutex::default(),
        });
        let claims = Controller::new(claims, watcher::Config::default()).run(
            async |claim, own: Arc<Volumes>| {
                let _turn = own.lock.lock().await;
                Ok(settled(own.claim(&claim).await))
            },
            |_, never: &Infallible, _| match *never {},
            own.clone(),
        );
        let volumes = Controller::new(volumes, watcher::Config::default()).run(
            async |volume, own: Arc<Volumes>| {
                let _turn = own.lock.lock().await;
                Ok(settled(own.volume(&volume).await))
            },
            |_, never: &Infallible, _| match *never {},
            own,
        );
        tokio::join!(
            claims.for_each(async |_| ()),
            volumes.for_each(async |_| ())
        );
        Ok(())
    }
}

fn settled(done: Result<()>) -> Action {
    match done {
        Ok(()) => Action::await_change(),
        Err(error) => {
            say(&format!("retrying: {error:#}"));
            Action::requeue(RETRY_DELAY)
        }
    }
}

impl Volumes {
    /// Provisions a PVC whose pod is scheduled, or expands a bound one.
    async fn claim(&self, claim: &PersistentVolumeClaim) -> Result<()> {
        let spec = claim.spec.clone().unwrap_or_default();
        let Some(class) = &spec.storage_class_name else {
            return Ok(());
        };
        let classes: Api<StorageClass> = Api::all(self.client.clone());
        let class = classes.get_opt(class).await?;
        let Some(class) = class.filter(|class| class.provisioner == NAME) else {
            return Ok(());
        };
        if claim.metadata.deletion_timestamp.is_some() {
            return Ok(());
        }
        let phase = claim
            .status
            .as_ref()
            .and_then(|status| status.phase.as_ref());
        if phase.is_some_and(|phase| phase == "Bound") {
            return self.grow(claim).await;
        }
        let volumes: Api<PersistentVolume> = Api::all(self.client.clone());
        let name = format!("pvc-{}", claim.uid().unwrap_or_default());
        let node = claim.annotations().get(SELECTED_NODE);
        let Some(node) = node.filter(|_| spec.volume_name.is_none()) else {
            return Ok(());
        };
        if volumes.get_opt(&name).await?.is_some() {
            return Ok(());
        }
        let parameters = class.parameters.unwrap_or_default();
        let is_sized = parameters.get("sized").is_some_and(|sized| sized == "true");
        let requested = spec.resources.and_then(|resources| resources.requests);
        let requested = requested.and_then(|mut requested| requested.remove("storage"));
        let requested = requested.context("the PVC requests no storage")?;
        let bytes =
            quantity::units(&requested).context("the requested storage is not a quantity")?;
        let path = self.root.join(node).join(&name);
        let is_xfs = class.allow_volume_expansion == Some(true);
        create(&path, is_sized.then_some(bytes), is_xfs).await?;
        let volume = json!({
            "metadata": {"name": name, "annotations": {PROVISIONED_BY: NAME}},
            "spec": {
                "capacity": {"storage": requested},
                "accessModes": spec.access_modes,
                "persistentVolumeReclaimPolicy": class.reclaim_policy,
                "storageClassName": spec.storage_class_name,
                "volumeMode": "Filesystem",
                "local": {"path": path},
                "claimRef": {
                    "kind": "PersistentVolumeClaim",
                    "apiVersion": "v1",
                    "namespace": claim.namespace(),
                    "name": claim.name_any(),
                    "uid": claim.uid(),
                },
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [
                    {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]},
                ]}]}},
            },
        });
        let volume = serde_json::from_value(volume)?;
        volumes.create(&PostParams::default(), &volume).await?;
        Ok(())
    }

    /// Grows the disk first, then the volume, then the PVC's status, as an external resizer does.
    async fn grow(&self, claim: &PersistentVolumeClaim) -> Result<()> {
        let storage = "storage";
        let spec = claim.spec.as_ref().context("the PVC has no spec")?;
        let status = claim
            .status
            .as_ref()
            .context("the bound PVC has no status")?;
        let requested = spec
            .resources
            .as_ref()
            .and_then(|has| has.requests.as_ref());
        let requested = requested.and_then(|requested| requested.get(storage));
        let has = status.capacity.as_ref().and_then(|has| has.get(storage));
        let (Some(requested), Some(has), Some(name)) = (requested, has, &spec.volume_name) else {
            return Ok(());
        };
        if !quantity::compare(requested, has).is_some_and(std::cmp::Ordering::is_gt) {
            return Ok(());
        }
        let volumes: Api<PersistentVolume> = Api::all(self.client.clone());
        let Some(path) = path_of(&volumes.get(name).await?) else {
            return Ok(());
        };
        let bytes =
            quantity::units(requested).context("the requested storage is not a quantity")?;
        resize(&path, bytes).await?;
        let capacity = json!({"spec": {"capacity": {storage: requested}}});
        let change = PatchParams::default();
        volumes
            .patch(name, &change, &Patch::Merge(capacity))
            .await?;
        let namespace = claim.namespace().unwrap_or_default();
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &namespace);
        let status = json!({"status": {"capacity": {storage: requested}, "conditions": null}});
        let status = Patch::Merge(status);
        claims
            .patch_status(&claim.name_any(), &change, &status)
            .await?;
        Ok(())
    }

    /// Removes the storage of a released volume whose reclaim policy is Delete.
    async fn volume(&self, volume: &PersistentVolume) -> Result<()> {
        let phase = volume
            .status
            .as_ref()
            .and_then(|status| status.phase.as_deref());
        let spec = volume.spec.as_ref();
        let policy = spec.and_then(|spec| spec.persistent_volume_reclaim_policy.as_deref());
        let is_ours = volume
            .annotations()
            .get(PROVISIONED_BY)
            .is_some_and(|by| by == NAME);
        let path = path_of(volume).filter(|_| is_ours);
        if let (Some(path), Some("Released"), Some("Delete")) = (path, phase, policy) {
            remove(&path).await?;
            let volumes: Api<PersistentVolume> = Api::all(self.client.clone());
            let (name, how) = (volume.name_any(), DeleteParams::default());
            match volumes.delete(&name, &how).await {
                Err(kube::Error::Api(response)) if response.code == 404 => {}
                deleted => drop(deleted?),
            }
        }
        Ok(())
    }
}

fn path_of(volume: &PersistentVolume) -> Option<PathBuf> {
    let local = volume.spec.as_ref()?.local.as_ref()?;
    Some(PathBuf::from(&local.path))
}

/// Creates a volume's directory, with its own file system if a size is given. Idempotent after a crash.
async fn create(path: &Path, sized: Option<u64>, is_xfs: bool) -> Result<()> {
    fs::create_dir_all(path)?;
    let (Some(bytes), false) = (sized, is_mounted(path).await) else {
        return Ok(());
    };
    if !image(path).exists() {
        // The image gets its final name only once it is formatted.
        let fresh = path.with_extension("new");
        fs::File::create(&fresh)?.set_len(bytes)?;
        let options = ["-q", "-F", "-m", "0", "-E", "lazy_itable_init=0,nodiscard"];
        // Growing a mounted ext4 needs CAP_SYS_RESOURCE, which many containers lack.
        let mut format = match is_xfs {
            true => program("mkfs.xfs", ["-q", "-K"]),
            false => program("mkfs.ext4", options),
        };
        output(format.arg(&fresh)).await?;
        fs::rename(fresh, image(path))?;
    }
    let mut mount = program("mount", ["-o", "loop"]);
    output(mount.arg(image(path)).arg(path)).await.map(drop)
}

/// Grows a file system of its own. After a crash the file may have its size already while the file system has not.
async fn resize(path: &Path, bytes: u64) -> Result<()> {
    if !image(path).exists() {
        return Ok(());
    }
    let file = fs::OpenOptions::new().write(true).open(image(path))?;
    if file.metadata()?.len() < bytes {
        file.set_len(bytes)?;
    }
    let device = run(&format!("findmnt -no SOURCE {}", path.display())).await?;
    run(&format!("losetup --set-capacity {device}")).await?;
    run(&format!("xfs_growfs {}", path.display()))
        .await
        .map(drop)
}

async fn remove(path: &Path) -> Result<()> {
    if is_mounted(path).await {
        run(&format!("umount {}", path.display())).await?;
    }
    for gone in [fs::remove_file(image(path)), fs::remove_dir_all(path)] {
        gone.or_else(|error| match error.kind() {
            std::io::ErrorKind::NotFound => Ok(()),
            _ => Err(error),
        })?;
    }
    Ok(())
}

fn image(path: &Path) -> PathBuf {
    path.with_extension("img")
}

async fn is_mounted(path: &Path) -> bool {
    run(&format!("mountpoint -q {}", path.display()))
        .await
        .is_ok()
}
