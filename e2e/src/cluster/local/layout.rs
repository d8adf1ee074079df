//! Names, paths and addresses of the local cluster. They are fixed, so that the leftovers of a killed run can be found
//! without any state.
//!
//! All addresses are in 198.18.0.0/15, which is reserved for tests of networks (RFC 2544), so they collide
//! neither with a home network nor with a cloud's.

use std::path::{Path, PathBuf};

pub const STATE: &str = "/var/lib/taskstore-local";
/// Holds a directory for each bucket of the S3 server. It is not in STATE, because a bucket can outlive the
/// Kubernetes that wrote it.
pub const BUCKETS: &str = "/var/lib/taskstore-local-buckets";
/// Prefix of the network namespaces, and name of the cluster's part of every cgroup tree.
pub const NAME: &str = "taskstore-local";
/// The only network device that the machine itself gets.
pub const HOST_DEVICE: &str = "taskstore0";

pub const HOST: &str = "198.18.0.1";
pub const CONTROL: &str = "198.18.0.2";
pub const S3: &str = "198.18.0.3";
pub const S3_PORT: u16 = 7070;
pub const NODE_NETWORK_BITS: u8 = 24;
pub const PODS: &str = "198.18.8.0/21";
pub const SERVICES: &str = "198.19.0.0/16";
/// The API server's own service, which has the first address of SERVICES.
pub const API_SERVICE: &str = "198.19.0.1";
pub const ALL: &str = "198.18.0.0/15";

pub const FABRIC: &str = "fabric";
pub const CONTROL_NAME: &str = "control";
/// Name of the S3 server's machine, and of its Service, which has a namespace of its own.
pub const S3_NAME: &str = "s3";
pub const S3_NAMESPACE: &str = "bucket";

pub const S3_ACCESS_KEY_ID: &str = "taskstore-local";
/// The bucket that clients may also name in the host name instead of the path.
pub const S3_BUCKET: &str = "backups";

/// The sandbox image of every pod. All local images carry the name of this registry, which does not exist.
pub const PAUSE_IMAGE: &str = "taskstore.local/pause:1";

/// A registry that tests start on this machine, for nodes to pull from.
pub const REGISTRY: &str = "198.18.0.1:5000";

#[derive(Debug, PartialEq, Eq)]
pub struct Worker {
    pub name: &'static str,
    /// The zone in its labels. Many real nodes have none.
    pub zone: Option<&'static str>,
    pub address: &'static str,
    pub pods: &'static str,
}

pub const WORKERS: [Worker; 4] = [
    Worker {
        name: "worker-1",
        zone: Some("zone-a"),
        address: "198.18.0.11",
        pods: "198.18.11.0/24",
    },
    Worker {
        name: "worker-2",
        zone: Some("zone-b"),
        address: "198.18.0.12",
        pods: "198.18.12.0/24",
    },
    Worker {
        name: "worker-3",
        zone: Some("zone-c"),
        address: "198.18.0.13",
        pods: "198.18.13.0/24",
    },
    Worker {
        name: "worker-4",
        zone: None,
        address: "198.18.0.14",
        pods: "198.18.14.0/24",
    },
];

pub fn state() -> &'static Path {
    Path::new(STATE)
}

/// Returns the file that is written last, when the whole cluster is up.
pub fn ready_mark() -> PathBuf {
    state().join("ready")
}

pub fn kubeconfig() -> PathBuf {
    state().join("admin.kubeconfig")
}

pub fn pki() -> PathBuf {
    state().join("pki")
}

/// Returns the log of what pods requested from the API server, one event a line.
pub fn audit_log() -> PathBuf {
    home(CONTROL_NAME).join("logs/audit.log")
}

pub fn s3_host() -> String {
    format!("{S3_NAME}.{S3_NAMESPACE}.svc")
}

pub fn s3_secret() -> PathBuf {
    pki().join("s3-secret-access-key")
}

pub fn buckets() -> &'static Path {
    Path::new(BUCKETS)
}

pub fn volumes() -> PathBuf {
    state().join("volumes")
}

/// Returns the directory of one node, or of the control plane.
pub fn home(name: &str) -> PathBuf {
    state().join("nodes").join(name)
}

pub fn containerd_socket(name: &str) -> PathBuf {
    home(name).join("containerd.sock")
}

pub fn namespace(name: &str) -> String {
    format!("{NAME}-{name}")
}

pub fn namespace_file(name: &str) -> PathBuf {
    Path::new("/run/netns").join(namespace(name))
}
