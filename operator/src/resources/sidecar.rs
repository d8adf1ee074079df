//! Sidecar mode: renders pods from `spec.template`, with the member next to the app containers.
//!
//! The member is a native sidecar, the first of the init containers. It starts before all containers of the
//! user and restarts by itself, and nothing that happens to the app's containers affects it.
//!
//! On deletion, the kubelet stops the app containers first and the sidecars in reverse order. The member keeps serving
//! until the app has exited, so the app can settle its tasks. Only leadership moves at once: the operator transfers it
//! (`plan/maintenance`), with SIGTERM as the fallback. No preStop hook is needed. If several pods are deleted at once,
//! the member also stays for as long as the apps in the others need its vote.
//!
//! All containers share one grace period, so `MEMBER_GRACE_SECONDS` is added to the app's. An app that overruns eats
//! into it, but the kubelet leaves the member at least 2 s. That is enough to transfer leadership; otherwise the cost
//! is an election, not data.
//!
//! The Service for clients sends requests only to Ready pods, and a pod is Ready only if the app's containers
//! are. So a member whose app is down gets no clients from outside its pod.
//!
//! A pod is Pending until each app container has started once, and Kubernetes evicts Pending pods regardless of the
//! PDB. So a drain can break the quorum while the apps of most members have never started.

use std::collections::BTreeMap;

use crds::TaskStoreCluster;
use crds::names::{self, CA_VOLUME, CLIENT_PORT, annotation, label};
use crds::template::TemplateMetadata;
use k8s_openapi::api::core::v1::{
    Container, EnvVar, PodSecurityContext, PodSpec, SecurityContext, Volume,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;

use super::mounts::mounted;
use super::secret::CA_CERTIFICATE;
use super::{add_metadata, manifest};
use crate::world::{audiences, cluster_name};

const APP_GRACE_SECONDS: i64 = 30;
/// Added to the app's grace period. After SIGTERM the member keeps serving for the usual shutdown delay, then transfers
/// leadership and exits within 10 s. The delay is needed here too: the app may exit at once while the Service still
/// routes clients to the pod.
const MEMBER_GRACE_SECONDS: i64 = 15;
const ALWAYS: &str = "Always";
const CA_DIR: &str = "/var/run/taskstore";
/// Environment variables with the host:port of the store. The CLI reads the second one.
const ADDRESS_VARIABLES: [&str; 2] = ["TASKSTORE_ADDRESS", "TASKSTORE_ENDPOINTS"];
const CA_FILE_VARIABLE: &str = "TASKSTORE_CA_FILE";
/// The clients' default token location.
const TOKEN_DIR: &str = "/var/run/secrets/taskstore";
const TOKEN_FILE: &str = "token";

pub struct App<'a> {
    metadata: &'a TemplateMetadata,
    spec: PodSpec,
}

impl<'a> App<'a> {
    /// Returns `None` outside sidecar mode. `crds::validate` has already rejected malformed templates.
    pub fn of(cluster: &'a TaskStoreCluster) -> Option<Self> {
        let template = cluster.spec.template.as_ref()?;
        Some(Self {
            metadata: &template.metadata,
            spec: template.pod_spec().ok()?,
        })
    }

    /// Returns the images that can change in place, by container. Regular init containers have already run, so changing
    /// their image needs a new pod.
    pub fn images(&self) -> BTreeMap<String, String> {
        let sidecars = self.spec.init_containers.iter().flatten();
        let running = sidecars
            .filter(|container| is_sidecar(container))
            .chain(&self.spec.containers);
        running
            .filter_map(|container| Some((container.name.clone(), container.image.clone()?)))
            .collect()
    }

    pub fn has_sidecar(&self, name: &str) -> bool {
        let mut sidecars = self.spec.init_containers.iter().flatten();
        sidecars.any(|container| is_sidecar(container) && container.name == name)
    }

    /// Adds the template's labels and annotations, and records the images that the spec names.
    pub fn mark(&self, metadata: &mut ObjectMeta) {
        add_template_metadata(metadata, self.metadata);
        let annotations = metadata.annotations.get_or_insert_default();
        annotations.insert(annotation::APP_IMAGES.into(), named(&self.images()));
    }

    /// Renders the app's pod without a member. Its containers reach the store at `host`, and it has the identity, the
    /// pull secrets and the volume group of a `standalone` member.
    pub fn connected(
        self,
        cluster: &TaskStoreCluster,
        standalone: &PodSpec,
        host: &str,
    ) -> PodSpec {
        let (app, standalone) = (self.spec, standalone.clone());
        let wiring = Wiring::of(cluster, host);
        let connect = |all: Vec<Container>| all.into_iter().map(|it| wiring.connect(it)).collect();
        // An app with its own service account decides whether that account's token is mounted.
        let token = match app.service_account_name {
            Some(_) => app.automount_service_account_token,
            None => app.automount_service_account_token.or(Some(false)),
        };
        let security = with_fs_group(app.security_context, standalone.security_context);
        PodSpec {
            init_containers: app.init_containers.map(connect),
            containers: connect(app.containers),
            volumes: joined(app.volumes, wiring.volume.map(|ca| vec![ca])),
            service_account_name: app.service_account_name.or(standalone.service_account_name),
            automount_service_account_token: token,
            enable_service_links: app.enable_service_links.or(standalone.enable_service_links),
            security_context: Some(security),
            image_pull_secrets: joined(standalone.image_pull_secrets, app.image_pull_secrets),
            ..app
        }
    }

    /// Merges the app's pod spec with that of a standalone member.
    pub fn with_member(self, cluster: &TaskStoreCluster, standalone: PodSpec) -> PodSpec {
        let grace = grace_seconds(&self.spec);
        let app = self.connected(cluster, &standalone, "localhost");
        let members = standalone.containers.into_iter();
        let members =
            members.map(|member| as_sidecar(member, standalone.security_context.as_ref(), grace));
        PodSpec {
            init_containers: joined(Some(members.collect()), app.init_containers),
            volumes: joined(standalone.volumes, app.volumes),
            hostname: standalone.hostname,
            subdomain: standalone.subdomain,
            restart_policy: standalone.restart_policy,
            termination_grace_period_seconds: Some(grace.saturating_add(MEMBER_GRACE_SECONDS)),
            tolerations: joined(standalone.tolerations, app.tolerations),
            node_selector: joined(standalone.node_selector, app.node_selector),
            affinity: standalone.affinity.or(app.affinity),
            priority_class_name: standalone.priority_class_name.or(app.priority_class_name),
            topology_spread_constraints: joined(
                standalone.topology_spread_constraints,
                app.topology_spread_constraints,
            ),
            ..app
        }
    }

    /// Renders the pod of a member that does not serve: with the app's scheduling settings, but without its containers.
    pub fn member_only(self, cluster: &TaskStoreCluster, standalone: PodSpec) -> PodSpec {
        let grace = standalone.termination_grace_period_seconds;
        let whole = self.with_member(cluster, standalone);
        let members = whole.init_containers.into_iter().flatten().take(1);
        let members = members.map(|member| Container {
            restart_policy: None,
            ..member
        });
        PodSpec {
            init_containers: None,
            containers: members.collect(),
            termination_grace_period_seconds: grace,
            ..whole
        }
    }
}

/// Our own labels and annotations stay, except for the name, by which the app's Service may select its pods.
pub fn add_template_metadata(metadata: &mut ObjectMeta, theirs: &TemplateMetadata) {
    if theirs.labels.contains_key(label::APP_NAME) {
        metadata
            .labels
            .get_or_insert_default()
            .remove(label::APP_NAME);
    }
    add_metadata(metadata, theirs);
}

pub fn grace_seconds(app: &PodSpec) -> i64 {
    app.termination_grace_period_seconds
        .unwrap_or(APP_GRACE_SECONDS)
}

pub fn named(images: &BTreeMap<String, String>) -> String {
    serde_json::to_string(images).expect("a map of strings is always valid JSON")
}

pub fn is_sidecar(container: &Container) -> bool {
    container.restart_policy.as_deref() == Some(ALWAYS)
}

pub fn token_audience(spec: &PodSpec) -> Option<&String> {
    let volumes = spec.volumes.iter().flatten();
    let ours = volumes.filter(|volume| volume.name == CA_VOLUME);
    let mut sources = ours
        .filter_map(|volume| volume.projected.as_ref()?.sources.as_ref())
        .flatten();
    sources.find_map(|source| source.service_account_token.as_ref()?.audience.as_ref())
}

/// Turns the member's container into a sidecar. It gets the security settings that apply to the whole pod
/// when the member runs alone.
fn as_sidecar(
    mut member: Container,
    pod: Option<&PodSecurityContext>,
    app_grace_seconds: i64,
) -> Container {
    member.restart_policy = Some(ALWAYS.into());
    // A variable, because an older image would reject an argument.
    let wait_ms = app_grace_seconds
        .saturating_mul(1_000)
        .clamp(0, u32::MAX.into());
    let wait = variable("TASKSTORE_QUORUM_WAIT_MS", wait_ms.to_string());
    member.env.get_or_insert_default().push(wait);
    if let Some(pod) = pod {
        let own = member.security_context.take().unwrap_or_default();
        member.security_context = Some(SecurityContext {
            run_as_non_root: pod.run_as_non_root,
            run_as_user: pod.run_as_user,
            run_as_group: pod.run_as_group,
            seccomp_profile: pod.seccomp_profile.clone(),
            ..own
        });
    }
    member
}

/// Returns the app's security context with a group for volumes. The member's volume needs one, and any group
/// will do. Users and profiles are up to the app.
fn with_fs_group(
    app: Option<PodSecurityContext>,
    standalone: Option<PodSecurityContext>,
) -> PodSecurityContext {
    let (app, standalone) = (app.unwrap_or_default(), standalone.unwrap_or_default());
    PodSecurityContext {
        fs_group: app.fs_group.or(standalone.fs_group),
        fs_group_change_policy: app
            .fs_group_change_policy
            .or(standalone.fs_group_change_policy),
        ..app
    }
}

/// The variables and files with which a container reaches the store.
struct Wiring {
    address: String,
    /// Whether the volume has the cluster's own CA. If the certificate comes from a user's Secret, the user has to
    /// distribute the CA.
    has_ca: bool,
    /// Whether the volume has a projected token for authorization.
    has_token: bool,
    volume: Option<Volume>,
}

impl Wiring {
    fn of(cluster: &TaskStoreCluster, host: &str) -> Self {
        let has_ca = cluster.spec.tls.secret_name.is_none();
        let ca = has_ca.then(|| json!({"name": names::ca_config_map(cluster_name(cluster))}));
        let audience = audiences(cluster).into_iter().next();
        let volume = match &audience {
            None => ca.map(|ca| json!({"name": CA_VOLUME, "configMap": ca})),
            Some(audience) => {
                let mut sources = Vec::from_iter(ca.map(|ca| json!({"configMap": ca})));
                let token = json!({"audience": audience, "path": TOKEN_FILE});
                sources.push(json!({"serviceAccountToken": token}));
                Some(json!({"name": CA_VOLUME, "projected": {"sources": sources}}))
            }
        };
        Self {
            address: format!("{host}:{CLIENT_PORT}"),
            has_ca,
            has_token: audience.is_some(),
            volume: volume.map(manifest),
        }
    }

    /// Adds the variables and the CA that a container needs to reach the store. Variables that the user has
    /// set stay. Ours come first, so that the user's can refer to them.
    fn connect(&self, mut container: Container) -> Container {
        let theirs = container.env.take().unwrap_or_default();
        let is_set = |name: &str| theirs.iter().any(|one| one.name == name);
        let unset = ADDRESS_VARIABLES.into_iter().filter(|name| !is_set(name));
        let address = || self.address.clone();
        let mut variables: Vec<EnvVar> = unset.map(|name| variable(name, address())).collect();
        let mut dirs = Vec::new();
        if self.has_ca && !is_set(CA_FILE_VARIABLE) {
            let file = format!("{CA_DIR}/{CA_CERTIFICATE}");
            variables.push(variable(CA_FILE_VARIABLE, file));
            dirs.push(CA_DIR);
        }
        let mut mounts = container.volume_mounts.iter().flatten();
        let is_taken = mounts.any(|mount| mount.mount_path.trim_end_matches('/') == TOKEN_DIR);
        if self.has_token && !is_taken {
            dirs.push(TOKEN_DIR);
        }
        for dir in dirs {
            let mounts = container.volume_mounts.get_or_insert_default();
            mounts.push(mounted(CA_VOLUME, dir, true));
        }
        variables.extend(theirs);
        container.env = Some(variables);
        container
    }
}

fn variable(name: &str, value: String) -> EnvVar {
    manifest(json!({"name": name, "value": value}))
}

fn joined<T: Extend<I> + IntoIterator<Item = I>, I>(
    ours: Option<T>,
    theirs: Option<T>,
) -> Option<T> {
    match (ours, theirs) {
        (Some(mut ours), Some(theirs)) => {
            ours.extend(theirs);
            Some(ours)
        }
        (ours, theirs) => ours.or(theirs),
    }
}
