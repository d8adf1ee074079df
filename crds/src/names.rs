//! Names, labels, annotations and ports of the objects that belong to a cluster.

use std::fmt;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The API group of all our kinds, and the prefix of our labels and annotations.
pub const GROUP: &str = "taskstore.dev";
pub const VERSION: &str = "v1alpha1";

/// A pod's name is also its host name, so the cluster name plus the longest member suffix must fit a DNS label.
pub const CLUSTER_NAME_CHARS_MAX: usize = 63 - "-65535-4294967295".len();

pub const CLIENT_PORT: u16 = 7400;
pub const ADMIN_PORT: u16 = 7401;
pub const PEER_PORT: u16 = 7402;
/// Serves probes and metrics.
pub const HEALTH_PORT: u16 = 7403;

pub const MEMBER_CONTAINER: &str = "taskstore";
pub const DATA_VOLUME: &str = "data";
pub const SIZE_VOLUME: &str = "taskstore-volume-size";
/// The member's certificates and keys.
pub const TLS_VOLUME: &str = "tls";
/// The CA that the user's containers trust in sidecar mode.
pub const CA_VOLUME: &str = "taskstore-ca";
/// The CA for client certificates. It is a separate volume so that nothing else waits for the user's Secret.
pub const CLIENTS_CA_VOLUME: &str = "taskstore-clients-ca";

/// The static tokens that a member accepts: the default ones, and those from `spec.access.tokensSecretName`.
pub const TOKENS_VOLUME: &str = "taskstore-member-tokens";

pub const BACKUP_VOLUME: &str = "taskstore-backup";
pub const BACKUP_KEYS_VOLUME: &str = "taskstore-backup-keys";
/// The backups themselves, for `file://` destinations.
pub const BACKUP_FOLDER_VOLUME: &str = "taskstore-backup-folder";

/// Labels of managed objects. Anything that no selector needs is an annotation instead.
pub mod label {
    pub const APP_NAME: &str = "app.kubernetes.io/name";
    pub const APP_COMPONENT: &str = "app.kubernetes.io/component";
    pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
    /// Name of the TaskStoreCluster, on every managed object.
    pub const CLUSTER: &str = "taskstore.dev/cluster";
    /// This and the next two are set on every PVC at creation, and on its pod.
    pub const CLUSTER_ID: &str = "taskstore.dev/cluster-id";
    pub const INCARNATION: &str = "taskstore.dev/incarnation";
    pub const MEMBER_ID: &str = "taskstore.dev/member-id";
    /// On a voter's pod, for the PodDisruptionBudget's selector. It is set before promotion and stays until the pod is
    /// deleted, after the member's removal has committed.
    pub const VOTER: &str = "taskstore.dev/voter";
    /// On a replacement's pod: the ID of the lost member. It lets the scheduler put both on one node.
    pub const REPLACES: &str = "taskstore.dev/replaces";
    /// On a formatted volume. If such a volume is empty, its data was lost.
    pub const FORMATTED: &str = "taskstore.dev/formatted";
    /// On a volume whose member was permanently removed. That member never starts again.
    pub const RETIRED: &str = "taskstore.dev/retired";

    /// On a cluster: UID of the TaskStoreRestore that created it.
    pub const RESTORE_UID: &str = "taskstore.dev/restore-uid";

    /// On the CA ConfigMap of a TaskStoreNamespace: its name.
    pub const NAMESPACE: &str = "taskstore.dev/namespace";

    pub const TRUE: &str = "true";
    pub const APP_NAME_VALUE: &str = "taskstore";
    pub const COMPONENT_MEMBER: &str = "member";
    pub const COMPONENT_APP: &str = "app";
    pub const COMPONENT_DRILL: &str = "drill";
    pub const MANAGED_BY_VALUE: &str = "taskstore-operator";
}

/// Annotations of managed objects.
pub mod annotation {
    /// On a pod: hash of the spec fields that shape it. A different hash triggers a rolling update.
    pub const TEMPLATE_HASH: &str = "taskstore.dev/template-hash";
    /// On a pod with a memory limit: the memory request and limit that its hash was computed with, as `REQUEST,LIMIT`.
    pub const MEMORY: &str = "taskstore.dev/memory";
    /// On a pod: the size of its member's volume in bytes, which limits the storage budget. The member reads it.
    pub const VOLUME_SIZE: &str = "taskstore.dev/volume-size";
    /// On a PVC: the memory limit that autoscaling has given its member. It outlasts the cluster's status.
    pub const MEMORY_LIMIT: &str = "taskstore.dev/memory-limit";
    /// On a restore test's pod: a digest of the destination, and the directory that it reads.
    pub const DRILL_OF: &str = "taskstore.dev/drill-of";
    /// On a restore test's pod: how far the log had been shipped when the pod was created.
    pub const SHIPPED_TO: &str = "taskstore.dev/shipped-to";
    /// On a pod: revision of the renderer that created it.
    pub const RENDERER_REVISION: &str = "taskstore.dev/renderer-revision";
    /// On a pod: `spec.image`, absent if the operator's default was used. The container's image may differ, because
    /// registry mirrors rewrite it.
    pub const IMAGE: &str = "taskstore.dev/image";
    /// On a pod: the `spec.restartedAt` that the pod was created for.
    pub const RESTARTED_AT: &str = "taskstore.dev/restarted-at";
    /// On a pod whose image was updated in place: the ID of the old container. While that container exists, the pod's
    /// readiness refers to the old image.
    pub const REPLACED_CONTAINER: &str = "taskstore.dev/replaced-container";
    /// On the same pod: the old container's image.
    pub const REPLACED_IMAGE: &str = "taskstore.dev/replaced-image";
    /// On the Secret with the key of the cluster's own CA: the `spec.tls.rotate` that the CA was created for.
    pub const ROTATE: &str = "taskstore.dev/rotate";
    /// On the CA ConfigMap: the cluster's namespace and name. They identify copies in other namespaces, which the
    /// operator ignores.
    pub const CA_OF: &str = "taskstore.dev/ca-of";
    /// On a pod in sidecar mode: the spec's images for the user's containers, as a JSON object.
    pub const APP_IMAGES: &str = "taskstore.dev/app-images";
    /// On a pod: comma-separated IDs of the user's containers that an image update replaces.
    pub const REPLACED_APP_CONTAINERS: &str = "taskstore.dev/replaced-app-containers";
    /// On the app pods' Deployment: its generation when the template was last written. Scaling raises the generation too.
    pub const TEMPLATE_GENERATION: &str = "taskstore.dev/template-generation";
    /// `true` on that Deployment if the pods that its last rolling update replaces have no valid token.
    pub const ADDS_TOKEN: &str = "taskstore.dev/adds-token";
    /// On that Deployment: when the operator last had it retry its rejected pods.
    pub const RETRIED_AT: &str = "taskstore.dev/retried-at";
    /// `true` on the client Service while the operator, and not a user, has set `publishNotReadyAddresses`.
    pub const PUBLISHES_UNREADY: &str = "taskstore.dev/publishes-unready";
    /// On a pod: lets the cluster autoscaler evict it. Otherwise it never removes a node that runs a pod of an unknown
    /// controller.
    pub const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
    /// On a Service, PVC or ServiceAccount: the label and annotation keys that came from the spec, as a JSON list, so
    /// that they can be removed later.
    pub const FROM_SPEC: &str = "taskstore.dev/from-spec";
    /// On a PVC: the storage class, access mode and log budget that the spec requested.
    pub const STORAGE: &str = "taskstore.dev/storage";
    /// `true` on a PVC whose member may be moved to another zone. A member without it stays where it is.
    pub const REBALANCE_ZONES: &str = "taskstore.dev/rebalance-zones";
    /// On a retired volume that the operator never deletes: it holds the data from before an in-place restore, is
    /// listed in `spec.recovery.fromClaims`, or held foreign data at bootstrap.
    pub const KEPT: &str = "taskstore.dev/kept";
    /// On a PVC listed in `spec.recovery.fromClaims`: its own UID, which distinguishes it from a copy.
    pub const TAKEN: &str = "taskstore.dev/taken";
}

/// A member's Raft ID: incarnation · 2³² + number. Numbers only increase and are never reused.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct MemberId(pub u64);

impl MemberId {
    pub fn new(incarnation: u16, number: u32) -> Self {
        Self(u64::from(incarnation) << 32 | u64::from(number))
    }

    /// Saturates for IDs whose incarnation exceeds 16 bits, which no member has.
    pub fn incarnation(self) -> u16 {
        u16::try_from(self.0 >> 32).unwrap_or(u16::MAX)
    }

    pub fn number(self) -> u32 {
        (self.0 & u64::from(u32::MAX)) as u32
    }

    /// Parses a value of [`label::MEMBER_ID`].
    pub fn parse(label: &str) -> Option<Self> {
        label.parse().ok().map(Self)
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Also the pod's host name.
pub fn pod(cluster: &str, member: MemberId) -> String {
    format!("{cluster}-{}-{}", member.incarnation(), member.number())
}

/// The restore test's pod. It cannot collide with a member's pod, whose name ends with two numbers.
pub fn drill(cluster: &str) -> String {
    format!("{cluster}-drill")
}

pub fn volume_claim(cluster: &str, member: MemberId) -> String {
    pod(cluster, member)
}

/// The Secret with a member's certificate and key, and the CA bundle for the peer and admin ports.
pub fn member_secret(cluster: &str, member: MemberId) -> String {
    format!("{}-tls", pod(cluster, member))
}

pub fn client_service(cluster: &str) -> String {
    cluster.to_owned()
}

/// The headless Service that gives every member a stable DNS name, ready or not.
pub fn peer_service(cluster: &str) -> String {
    format!("{cluster}-peers")
}

/// The Secret with the CA's private key. Only the operator reads it, and no pod mounts it.
pub fn ca_secret(cluster: &str) -> String {
    format!("{cluster}-ca")
}

/// The ConfigMap with the CA bundle (`ca.crt`) for clients.
pub fn ca_config_map(cluster: &str) -> String {
    format!("{cluster}-ca")
}

/// The ConfigMap with the CA beside a TaskStoreNamespace. It does not end in `-ca`, so it is never that of a cluster.
pub fn ca_bundle(store_namespace: &str) -> String {
    format!("{store_namespace}-ca-bundle")
}

/// The Secret with the client port's certificate, unless the spec provides one.
pub fn client_secret(cluster: &str) -> String {
    format!("{cluster}-client-tls")
}

/// The Secret that clients mount, with the store's address, its CA and the default tokens.
pub fn credentials_secret(cluster: &str) -> String {
    format!("{cluster}-credentials")
}

/// The Secret with the last spec that the API server accepted.
pub fn spec_secret(cluster: &str) -> String {
    format!("{cluster}-accepted-spec")
}

pub fn disruption_budget(cluster: &str) -> String {
    cluster.to_owned()
}

/// The Deployment of the pods that run the app without a member.
pub fn app_deployment(cluster: &str) -> String {
    format!("{cluster}-app")
}

pub fn service_account(cluster: &str) -> String {
    format!("{cluster}-members")
}

/// A member's stable DNS name. The Raft configuration stores this, never an IP address.
pub fn member_host(cluster: &str, namespace: &str, member: MemberId) -> String {
    format!(
        "{}.{}.{namespace}.svc",
        pod(cluster, member),
        peer_service(cluster)
    )
}

pub fn client_host(cluster: &str, namespace: &str) -> String {
    format!("{}.{namespace}.svc", client_service(cluster))
}

/// A member's TLS server name: independent of its address, and bound to its incarnation.
pub fn member_tls_name(cluster_id: &str, member: MemberId) -> String {
    format!(
        "m{}.i{}.{cluster_id}.taskstore",
        member.number(),
        member.incarnation()
    )
}

/// The name in the operator's client certificate for the admin port. It needs no incarnation, because the server name
/// in the same handshake has one.
pub fn operator_tls_name(cluster_id: &str) -> String {
    format!("operator.{cluster_id}.taskstore")
}

/// Selects the members' pods, as in `status.selector`.
pub fn pod_selector(cluster: &str) -> String {
    format!(
        "{}={},{}={cluster}",
        label::APP_COMPONENT,
        label::COMPONENT_MEMBER,
        label::CLUSTER
    )
}

/// Selects every pod that runs the app, as in `status.selector` with `spec.members`.
pub fn all_pods_selector(cluster: &str) -> String {
    let (member, app) = (label::COMPONENT_MEMBER, label::COMPONENT_APP);
    let (component, key) = (label::APP_COMPONENT, label::CLUSTER);
    format!("{component} in ({member},{app}),{key}={cluster}")
}

/// Narrows a label selector. There may be many app pods, and the operator needs only their Deployment.
pub fn without_app_pods(selector: &str) -> String {
    let (component, app) = (label::APP_COMPONENT, label::COMPONENT_APP);
    format!("{selector},{component}!={app}")
}

/// Deterministic, so that two operators cannot create two backups for one run.
pub fn scheduled_backup(cluster: &str, incarnation: u16, at: Timestamp) -> String {
    format!("{cluster}-i{incarnation}-{}", at.strftime("%Y%m%d%H%M"))
}

/// The inverse of [`scheduled_backup`].
pub fn scheduled_at(cluster: &str, incarnation: u16, backup: &str) -> Option<Timestamp> {
    let minute = backup.strip_prefix(&format!("{cluster}-i{incarnation}-"))?;
    let digits = minute.len() == 12 && minute.bytes().all(|b| b.is_ascii_digit());
    let read = || {
        DateTime::strptime("%Y%m%d%H%M", minute)
            .ok()?
            .to_zoned(TimeZone::UTC)
            .ok()
    };
    digits.then(read)?.map(|zoned| zoned.timestamp())
}

/// The backup taken before an in-place restore. Deterministic, and unique per restore.
pub fn safety_backup(cluster: &str, incarnation: u16, restore_uid: &str) -> String {
    let short_uid = restore_uid.split('-').next().unwrap_or_default();
    format!("{cluster}-i{incarnation}-before-{short_uid}")
}

/// Whether the operator manages a Secret of this name for the cluster.
pub fn is_own_secret(cluster: &str, secret: &str) -> bool {
    let Some(rest) = secret.strip_prefix(cluster) else {
        return false;
    };
    rest == "-ca"
        || rest == "-client-tls"
        || rest.strip_suffix("-tls").is_some_and(is_member_suffix)
}

/// Whether a member or the restore test of the cluster can have a pod of this name.
pub fn is_own_pod(cluster: &str, pod: &str) -> bool {
    pod == drill(cluster) || pod.strip_prefix(cluster).is_some_and(is_member_suffix)
}

/// Matches `-INCARNATION-NUMBER`.
fn is_member_suffix(suffix: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    let numbers = suffix
        .strip_prefix('-')
        .and_then(|rest| rest.split_once('-'));
    numbers.is_some_and(|(incarnation, number)| is_number(incarnation) && is_number(number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_id_encodes_incarnation_and_number() {
        let id = MemberId::new(2, 7);
        assert_eq!(id.0, 2 * (1 << 32) + 7);
        assert_eq!((id.incarnation(), id.number()), (2, 7));
        assert_eq!(MemberId::parse(&id.to_string()), Some(id));
    }

    #[test]
    fn every_name_of_the_longest_cluster_fits_a_dns_label() {
        let cluster = "c".repeat(CLUSTER_NAME_CHARS_MAX);
        let member = MemberId::new(u16::MAX, u32::MAX);
        for name in [
            pod(&cluster, member),
            volume_claim(&cluster, member),
            client_service(&cluster),
            peer_service(&cluster),
            disruption_budget(&cluster),
            service_account(&cluster),
        ] {
            assert!(name.len() <= 63, "{name} has {} characters", name.len());
        }
        assert_eq!(pod(&cluster, member).len(), 63);
    }

    #[test]
    fn derives_pod_host_and_secret_names() {
        let member = MemberId::new(1, 3);
        assert_eq!(pod("demo", member), "demo-1-3");
        assert_eq!(
            member_host("demo", "shop", member),
            "demo-1-3.demo-peers.shop.svc"
        );
        assert_eq!(member_tls_name("uid", member), "m3.i1.uid.taskstore");
        assert_eq!(member_secret("demo", member), "demo-1-3-tls");
    }

    #[test]
    fn scheduled_backup_name_round_trips() {
        let at: Timestamp = "2026-11-25T03:05:00Z".parse().unwrap();
        let name = scheduled_backup("demo", 2, at);
        assert_eq!(name, "demo-i2-202611250305");
        assert_eq!(scheduled_at("demo", 2, &name), Some(at));
        for other in [
            "demo-i1-202611250305",
            "demo-i2-2026",
            "demo-i2-20261125030x",
            "by-hand",
        ] {
            assert_eq!(scheduled_at("demo", 2, other), None, "{other}");
        }
    }

    #[test]
    fn recognizes_managed_secrets() {
        for own in ["demo-ca", "demo-client-tls", "demo-1-3-tls"] {
            assert!(is_own_secret("demo", own), "{own}");
        }
        for other in [
            "demo-tls",
            "demo-web-tls",
            "other-ca",
            "demo-1-tls",
            "demo-1-2-3-tls",
            "demo-1-x-tls",
        ] {
            assert!(!is_own_secret("demo", other), "{other}");
        }
    }
}
