//! Gives a pod access to a backup destination by mounting its Secrets and, for a file destination, its PVC. The Secrets
//! are optional: without them the member starts, and backups and restores fail with a clear error.

use std::collections::BTreeMap;

use crds::destination::SecretName;
use crds::destination::{Destination, VOLUME_DIR};
use crds::names::{BACKUP_FOLDER_VOLUME, BACKUP_KEYS_VOLUME, BACKUP_VOLUME, label};
use k8s_openapi::api::core::v1::PodSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use serde_json::json;

use super::mounts::{SECRET_MODE, from_pvc, mount};
use super::{label_of, manifest};
use crate::world::BackupAccess;

const CREDENTIALS_DIR: &str = "/credentials";
/// Subdirectories of `CREDENTIALS_DIR`.
pub const CREDENTIALS: &str = "backup";
pub const ENCRYPTION_KEYS: &str = "keys";
/// AKS injects workload identity only into pods with this label.
const AZURE_IDENTITY: &str = "azure.workload.identity/use";

impl BackupAccess {
    pub fn of(destination: &Destination) -> BackupAccess {
        let name = |secret: &Option<SecretName>| secret.as_ref().map(|secret| secret.name.clone());
        let claim = destination.volume_claim.as_ref();
        BackupAccess {
            azure_identity: destination.url.starts_with("azure://")
                && destination.credentials.is_none(),
            credentials: name(&destination.credentials),
            encryption_keys: name(&destination.encryption_keys),
            volume_claim: claim.map(|claim| claim.name.clone()),
        }
    }

    pub fn of_pod(metadata: &ObjectMeta, spec: &PodSpec) -> BackupAccess {
        let of = |name: &str| {
            let mut volumes = spec.volumes.iter().flatten();
            volumes.find(|volume| volume.name == name)
        };
        let secret = |name: &str| of(name)?.secret.as_ref()?.secret_name.clone();
        let claim = of(BACKUP_FOLDER_VOLUME).and_then(|it| it.persistent_volume_claim.as_ref());
        BackupAccess {
            azure_identity: label_of(metadata, AZURE_IDENTITY).is_some(),
            credentials: secret(BACKUP_VOLUME),
            encryption_keys: secret(BACKUP_KEYS_VOLUME),
            volume_claim: claim.map(|claim| claim.claim_name.clone()),
        }
    }

    /// Whether this access covers `wanted`. An extra Azure identity is fine, because the app may have requested it.
    pub fn suffices(&self, wanted: &BackupAccess) -> bool {
        let mut needed = self.clone();
        needed.azure_identity &= wanted.azure_identity;
        needed == *wanted
    }

    pub fn labels(&self) -> BTreeMap<String, String> {
        let identity = (AZURE_IDENTITY.to_owned(), label::TRUE.to_owned());
        let labels = self.azure_identity.then_some(identity);
        labels.into_iter().collect()
    }

    /// Mounts the Secrets and the PVC in the first container. The Secrets are optional, because a running member can
    /// report which one is missing and a pending pod cannot.
    pub fn mount(self, spec: &mut PodSpec) {
        if let Some(container) = spec.containers.first_mut()
            && (self.credentials.is_some() || self.encryption_keys.is_some())
        {
            let arguments = container.args.get_or_insert_default();
            arguments.push(format!("--backup-credentials-dir={CREDENTIALS_DIR}"));
        }
        for (secret, name, dir) in [
            (self.credentials, BACKUP_VOLUME, CREDENTIALS),
            (self.encryption_keys, BACKUP_KEYS_VOLUME, ENCRYPTION_KEYS),
        ] {
            let Some(secret) = secret else { continue };
            let secret =
                json!({"secretName": secret, "defaultMode": SECRET_MODE, "optional": true});
            let volume = manifest(json!({"name": name, "secret": secret}));
            mount(spec, volume, &format!("{CREDENTIALS_DIR}/{dir}"));
        }
        if let Some(claim) = &self.volume_claim {
            mount(spec, from_pvc(BACKUP_FOLDER_VOLUME, claim), VOLUME_DIR);
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Container;

    use super::*;

    #[test]
    fn an_extra_azure_identity_is_allowed() {
        let of = |azure_identity, credentials: Option<&str>| BackupAccess {
            azure_identity,
            credentials: credentials.map(str::to_owned),
            ..BackupAccess::default()
        };
        assert!(of(true, Some("s3")).suffices(&of(false, Some("s3"))));
        assert!(of(true, None).suffices(&of(true, None)));
        assert!(!of(false, None).suffices(&of(true, None)));
        assert!(!of(true, None).suffices(&of(false, Some("s3"))));
    }

    #[test]
    fn secrets_are_mounted_as_optional() {
        let bare = PodSpec {
            containers: vec![Container::default()],
            ..PodSpec::default()
        };
        let (credentials, keys) = ("/credentials/backup", "/credentials/keys");
        let rows = [
            (["", "", ""], vec![]),
            (["bucket", "", ""], vec![credentials]),
            (["", "locks", ""], vec![keys]),
            (["bucket", "locks", ""], vec![credentials, keys]),
            (["", "", "nfs"], vec!["/backups"]),
            (["", "locks", "nfs"], vec![keys, "/backups"]),
        ];
        for (names, dirs) in rows {
            let [credentials, encryption_keys, volume_claim] =
                names.map(|name| Some(name.to_owned()).filter(|name| !name.is_empty()));
            let access = BackupAccess {
                azure_identity: false,
                credentials,
                encryption_keys,
                volume_claim,
            };
            let mut spec = bare.clone();
            access.clone().mount(&mut spec);
            assert_eq!(BackupAccess::of_pod(&ObjectMeta::default(), &spec), access);
            let volumes = spec.volumes.iter().flatten();
            let mut secrets = volumes.filter_map(|volume| volume.secret.as_ref());
            assert!(secrets.all(|secret| secret.optional == Some(true)));
            let container = &spec.containers[0];
            let args = container.args.iter().flatten().map(String::as_str);
            let args: Vec<&str> = args.collect();
            let has_secret = dirs.iter().any(|dir| *dir != "/backups");
            let dir = "--backup-credentials-dir=/credentials";
            assert_eq!(args, vec![dir; usize::from(has_secret)]);
            let mounts = container.volume_mounts.iter().flatten();
            let paths: Vec<&str> = mounts.map(|mount| mount.mount_path.as_str()).collect();
            assert_eq!(paths, dirs);
        }
    }
}
