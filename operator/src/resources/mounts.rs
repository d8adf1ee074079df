//! Pod volumes and mounts.

use k8s_openapi::api::core::v1::{PodSpec, Volume, VolumeMount};
use serde_json::{Value, json};

use super::manifest;

/// Lets the member's group read, and nobody else.
pub const SECRET_MODE: i32 = 0o440;

pub fn from_pvc(name: &str, claim: &str) -> Volume {
    manifest(json!({"name": name, "persistentVolumeClaim": {"claimName": claim}}))
}

pub fn projected(name: &str, secrets: &[Value]) -> Volume {
    let sources = Vec::from_iter(secrets.iter().map(|secret| json!({"secret": secret})));
    manifest(json!({"name": name, "projected": {"defaultMode": SECRET_MODE, "sources": sources}}))
}

/// Maps Secret keys to file names. The Secret is required, so the pod waits for it.
pub fn entries(secret: &str, files: &[(&str, &str)]) -> Value {
    let item = |(key, path): &(&str, &str)| json!({"key": key, "path": path});
    json!({"name": secret, "items": Vec::from_iter(files.iter().map(item))})
}

/// Adds a volume and mounts it in the first container: writable for PVCs and emptyDirs, otherwise read-only.
pub fn mount(spec: &mut PodSpec, volume: Volume, dir: &str) {
    if let Some(container) = spec.containers.first_mut() {
        let is_disk = volume.persistent_volume_claim.is_some() || volume.empty_dir.is_some();
        let mounts = container.volume_mounts.get_or_insert_default();
        mounts.push(mounted(&volume.name, dir, !is_disk));
    }
    spec.volumes.get_or_insert_default().push(volume);
}

pub fn mounted(volume: &str, dir: &str, is_read_only: bool) -> VolumeMount {
    manifest(json!({"name": volume, "mountPath": dir, "readOnly": is_read_only.then_some(true)}))
}
