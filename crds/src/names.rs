//! Every name, label, port and address that is derived from a cluster. They are defined only here.

use std::fmt;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Longest name of a TaskStoreCluster, in characters. A pod's name is also its host name, a DNS label of at most
/// 63 characters. It must hold the cluster's name and `-65535-4294967295` (largest incarnation, largest number).
pub const CLUSTER_NAME_CHARS_MAX: usize = 63 - "-65535-4294967295".len();

pub const CLIENT_PORT: u16 = 7400;
pub const ADMIN_PORT: u16 = 7401;
pub const PEER_PORT: u16 = 7402;
/// Port for health and metrics of a member.
pub const HEALTH_PORT: u16 = 7403;

/// The container that runs a member, in every pod.
pub const MEMBER_CONTAINER: &str = "taskstore";
/// The volume that holds a member's data, in every pod.
pub const DATA_VOLUME: &str = "data";
/// The volume with a member's certificates and keys, in every pod.
pub const TLS_VOLUME: &str = "tls";
/// The volume with the CA that containers beside a member trust.
pub const CA_VOLUME: &str = "taskstore-ca";
/// The volume with the CA that clients' certificates are checked against. It is separate, so that nothing else
/// waits for the user's Secret.
pub const CLIENTS_CA_VOLUME: &str = "taskstore-clients-ca";

/// The volume with the tokens of callers, from the Secret that the spec names.
pub const TOKENS_VOLUME: &str = "taskstore-tokens";

/// The volume with the credentials for the bucket, in pods that get them from a Secret.
pub const BACKUP_VOLUME: &str = "taskstore-backup";
/// The volume with the encryption keys for backups, in the same pods.
pub const BACKUP_KEYS_VOLUME: &str = "taskstore-backup-keys";
/// The volume that stores the backups themselves, for `file://` destinations.
pub const BACKUP_FOLDER_VOLUME: &str = "taskstore-backup-folder";

/// Labels of the objects that we create. The API server indexes them, so facts that nobody selects by are
/// annotations.
pub mod label {
    pub const APP_NAME: &str = "app.kubernetes.io/name";
    pub const APP_COMPONENT: &str = "app.kubernetes.io/component";
    pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
    /// Name of the TaskStoreCluster; on every object that we create.
    pub const CLUSTER: &str = "taskstore.dev/cluster";
    /// Cluster id, incarnation and member id: on every volume from its creation, and on its pod.
    pub const CLUSTER_ID: &str = "taskstore.dev/cluster-id";
    pub const INCARNATION: &str = "taskstore.dev/incarnation";
    pub const MEMBER_ID: &str = "taskstore.dev/member-id";
    /// On the pod of a voter: the label that the disruption budget selects by. It is set before a promotion, and
    /// removed with the pod, which is deleted after the removal of the member has committed.
    pub const VOTER: &str = "taskstore.dev/voter";
    /// On the pod of a member that takes the place of a lost one: the id of that one. It lets the scheduler put the
    /// two on one node.
    pub const REPLACES: &str = "taskstore.dev/replaces";
    /// On a volume that was formatted: if its directory is empty, the data is lost.
    pub const FORMATTED: &str = "taskstore.dev/formatted";
    /// On a volume whose member was removed for good. The member is never started again.
    pub const RETIRED: &str = "taskstore.dev/retired";

    /// On a cluster: UID of the TaskStoreRestore that created it.
    pub const RESTORE_UID: &str = "taskstore.dev/restore-uid";

    pub const TRUE: &str = "true";
    pub const APP_NAME_VALUE: &str = "taskstore";
    pub const COMPONENT_MEMBER: &str = "member";
    pub const COMPONENT_DRILL: &str = "drill";
    pub const MANAGED_BY_VALUE: &str = "taskstore-operator";
}

/// Annotations of the objects that we create.
pub mod annotation {
    /// On a pod: hash of the rendered pod, without its image and the parts that differ between members.
    pub const TEMPLATE_HASH: &str = "taskstore.dev/template-hash";
    /// On the pod of a drill: a short form of the destination that it reads, and the folder in it.
    pub const DRILL_OF: &str = "taskstore.dev/drill-of";
    /// On the pod of a drill: the time up to which the log was shipped when the pod was created.
    pub const SHIPPED_TO: &str = "taskstore.dev/shipped-to";
    /// On a pod: revision of the renderer that created it.
    pub const RENDERER_REVISION: &str = "taskstore.dev/renderer-revision";
    /// On a pod: the image that the spec named for it. Absent if the spec named none, and the pod got the
    /// operator's default image. The image in the pod may differ, because registry mirrors rewrite it.
    pub const IMAGE: &str = "taskstore.dev/image";
    /// On a pod: the `spec.restartedAt` that the pod was created for.
    pub const RESTARTED_AT: &str = "taskstore.dev/restarted-at";
    /// On a pod whose image was changed in place: id of the container to be replaced. While that container still
    /// exists, its readiness is about the old image.
    pub const REPLACED_CONTAINER: &str = "taskstore.dev/replaced-container";
    /// On the same pod: the image that this container was started with.
    pub const REPLACED_IMAGE: &str = "taskstore.dev/replaced-image";
    /// On the Secret with the key of the cluster's own CA: the `spec.tls.rotate` that the CA was created for.
    pub const ROTATE: &str = "taskstore.dev/rotate";
    /// On the ConfigMap with the CA that clients trust: namespace and name of the cluster. A copy in another namespace
    /// keeps them, and is left alone.
    pub const CA_OF: &str = "taskstore.dev/ca-of";
    /// On a pod with containers of the user's: the images that the spec named for them, as a JSON object.
    pub const APP_IMAGES: &str = "taskstore.dev/app-images";
    /// On a pod: ids of the user's containers that a changed image replaces, separated by commas.
    pub const REPLACED_APP_CONTAINERS: &str = "taskstore.dev/replaced-app-containers";
    /// On a pod: lets the cluster autoscaler evict it. Otherwise a node with a pod of an unknown controller is never
    /// removed.
    pub const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
    /// On a Service: the keys of labels and annotations that come from the spec, as a JSON list. They are removed when
    /// the spec has them no longer.
    pub const FROM_SPEC: &str = "taskstore.dev/from-spec";
    /// On a claim: the storage class, access mode and log budget that the spec asked for.
    pub const STORAGE: &str = "taskstore.dev/storage";
    /// On a retired volume that the operator never deletes: it holds the store's data from before a restore in place,
    /// the user has named its claim in `spec.recovery.fromClaims`, or it held something else when the store began.
    pub const KEPT: &str = "taskstore.dev/kept";
    /// On a volume that `spec.recovery.fromClaims` has named: the UID of the claim. A copy of the claim has
    /// another UID.
    pub const TAKEN: &str = "taskstore.dev/taken";
}

/// A member's Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct MemberId(pub u64);

impl MemberId {
    pub fn new(incarnation: u16, number: u32) -> Self {
        Self(u64::from(incarnation) << 32 | u64::from(number))
    }

    /// Returns the high bits. No member has an incarnation above 16 bits; such ids return the largest value.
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

/// Returns the name of a member's pod, which is also its host name.
pub fn pod(cluster: &str, member: MemberId) -> String {
    format!("{cluster}-{}-{}", member.incarnation(), member.number())
}

/// Returns the name of the restore drill's pod. It cannot collide with a member's, whose name ends with two
/// numbers.
pub fn drill(cluster: &str) -> String {
    format!("{cluster}-drill")
}

/// Returns the name of a member's volume claim, which equals its pod's.
pub fn volume_claim(cluster: &str, member: MemberId) -> String {
    pod(cluster, member)
}

/// Returns the name of the Secret with a member's own certificate and key, and with the CA bundle for the peer and
/// admin ports.
pub fn member_secret(cluster: &str, member: MemberId) -> String {
    format!("{}-tls", pod(cluster, member))
}

/// Returns the name of the Service for clients.
pub fn client_service(cluster: &str) -> String {
    cluster.to_owned()
}

/// Returns the name of the headless Service that gives every member a stable DNS name, ready or not.
pub fn peer_service(cluster: &str) -> String {
    format!("{cluster}-peers")
}

/// Returns the name of the Secret with the key of the cluster's own CA. Only the operator reads it; no pod mounts
/// it.
pub fn ca_secret(cluster: &str) -> String {
    format!("{cluster}-ca")
}

/// Returns the name of the ConfigMap with the CA certificates (`ca.crt`) that clients trust when the client port
/// uses our CA.
pub fn ca_config_map(cluster: &str) -> String {
    format!("{cluster}-ca")
}

/// Returns the name of the Secret with the client port's certificate, signed by our CA. Used when the spec names
/// none.
pub fn client_secret(cluster: &str) -> String {
    format!("{cluster}-client-tls")
}

/// Returns the name of the Secret with the last spec that the API server has accepted.
pub fn spec_secret(cluster: &str) -> String {
    format!("{cluster}-accepted-spec")
}

pub fn disruption_budget(cluster: &str) -> String {
    cluster.to_owned()
}

/// Returns the name of the ServiceAccount of the members' pods. No token is mounted.
pub fn service_account(cluster: &str) -> String {
    format!("{cluster}-members")
}

/// Returns a member's stable DNS name. Raft's node entry holds it, never an IP address.
pub fn member_host(cluster: &str, namespace: &str, member: MemberId) -> String {
    format!(
        "{}.{}.{namespace}.svc",
        pod(cluster, member),
        peer_service(cluster)
    )
}

/// Returns the DNS name of the client Service.
pub fn client_host(cluster: &str, namespace: &str) -> String {
    format!("{}.{namespace}.svc", client_service(cluster))
}

/// Returns a member's TLS server name, which is independent of its address and bound to its incarnation.
pub fn member_tls_name(cluster_id: &str, member: MemberId) -> String {
    format!(
        "m{}.i{}.{cluster_id}.taskstore",
        member.number(),
        member.incarnation()
    )
}

/// Returns the name in the certificate that the operator presents on the admin port. It needs no incarnation,
/// because the server's name in the same handshake has it.
pub fn operator_tls_name(cluster_id: &str) -> String {
    format!("operator.{cluster_id}.taskstore")
}

/// Returns the label selector of all pods of a cluster, as in `status.selector`.
pub fn pod_selector(cluster: &str) -> String {
    format!(
        "{}={},{}={cluster}",
        label::APP_COMPONENT,
        label::COMPONENT_MEMBER,
        label::CLUSTER
    )
}

/// Returns the name of a scheduled backup. Every operator derives the same name for the same run.
pub fn scheduled_backup(cluster: &str, incarnation: u16, at: Timestamp) -> String {
    format!("{cluster}-i{incarnation}-{}", at.strftime("%Y%m%d%H%M"))
}

/// Returns the time in the name of a scheduled backup.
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

/// Returns the name of the backup that is made before a restore in place. It is the same for every operator and
/// differs for every restore.
pub fn safety_backup(cluster: &str, incarnation: u16, restore_uid: &str) -> String {
    let order = restore_uid.split('-').next().unwrap_or_default();
    format!("{cluster}-i{incarnation}-before-{order}")
}

/// Whether the operator creates a Secret of this name for the cluster.
pub fn is_own_secret(cluster: &str, secret: &str) -> bool {
    let Some(rest) = secret.strip_prefix(cluster) else {
        return false;
    };
    let member = || {
        let mut parts = rest.strip_prefix('-')?.strip_suffix("-tls")?.split('-');
        let numeric = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
        (numeric(parts.next()?) && numeric(parts.next()?) && parts.next().is_none()).then_some(())
    };
    rest == "-ca" || rest == "-client-tls" || member().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_id_holds_its_incarnation_and_its_number() {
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
    fn names_of_a_small_cluster_read_well() {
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
    fn a_scheduled_backup_says_when_it_was_due() {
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
    fn our_own_secrets_are_told_from_a_users() {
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
