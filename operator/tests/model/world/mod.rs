//! A small model of Kubernetes and Raft that plans are applied to. It is deterministic, has versions, UIDs and
//! guards, and fails the test when a plan breaks a promise.
//!
//! Pods and volumes are rendered and parsed by the operator's own code, so that code is tested too. The model of
//! Raft covers membership and liveness. A leader exists while a quorum of every half of the configuration is up. A
//! change commits at once, and a change of voters in two steps. Every running member of a configuration knows it.

mod access;
pub mod app_pods;
pub mod autoscaling;
pub mod backups;
mod bucket;
mod capacity;
mod client_writes;
mod crashes;
mod effects;
pub mod faults;
pub mod fields;
mod in_place;
mod kubernetes;
mod membership;
pub mod nodes;
pub mod placement;
mod pvcs;
mod queries;
mod raft;
pub mod runs;
pub mod server;
mod services;
pub mod sidecar;
mod standby;
pub mod text;
mod triggers;
mod trust;
mod volumes;
pub mod watches;

use operator::actions::Action;
use std::collections::{BTreeMap, BTreeSet};

use crds::cluster::{ClientTls, TaskStoreClusterSpec, VolumePolicy};
use crds::{MemberId, TaskStoreCluster};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use operator::error::Error;
use operator::plan::{Plan, plan};
use operator::resources::disruption_budget;
use operator::status;
use operator::world::backups::Requests;
use operator::world::{
    Budget, Credentials, Drift, InPlaceRestore, Lifecycle, Object, Observed, Owner, Pod,
    RestoreProgress, SecretState, Volume, VolumeState,
};

pub use effects::Rejected;
pub use raft::{Disk, Raft};

#[derive(Clone)]
pub struct World {
    pub cluster: Option<TaskStoreCluster>,
    pub objects: Observed,
    /// Disks by volume UID. A disk outlives its pod, but not its PVC.
    pub disks: BTreeMap<String, Disk>,
    pub raft: Raft,
    pub now: Timestamp,
    /// Nodes that take no new pods.
    pub cordoned: Vec<String>,
    /// Nodes that seem to accept pods, but have no room.
    pub full: Vec<String>,
    /// Nodes without power: their pods neither run nor disappear.
    pub dead: Vec<String>,
    /// Members that were seen unable to work, in a way that their leader can detect.
    pub lost: BTreeSet<MemberId>,
    /// When each replacement began, by the id of its operation.
    pub replacements: BTreeMap<String, Timestamp>,
    /// Whether the storage class forbids volumes to grow.
    pub has_fixed_volumes: bool,
    pub app: app_pods::App,
    pub trust: trust::Trust,
    pub bucket: backups::Bucket,
    pub takeover: standby::Takeover,
    pub contents: capacity::Contents,
    pub room: autoscaling::Room,
    /// Until when the apps of terminating pods keep running.
    pub apps_end_at: Option<Timestamp>,
    /// The bucket's response to a restore, instead of the requested data.
    pub restore_response: Option<RestoreProgress>,
    /// The PDB as it was last written.
    rendered_budget: Option<PodDisruptionBudget>,
    /// TaskStoreRestores that take the cluster back in place.
    pub restores: Vec<InPlaceRestore>,
    /// PVCs that no cluster has labelled. The operator does not see them.
    pub unlabelled: BTreeMap<String, Volume>,
    /// Existing Secrets of the user's.
    pub secrets: Vec<String>,
    /// By pod UID: the container that an image change replaces.
    replaced: BTreeMap<String, String>,
    /// Containers of apps that an image change replaces.
    replaced_apps: BTreeSet<String>,
    /// UIDs of pods that request more than any node has.
    too_big: BTreeSet<String>,
    /// The pods as the operator rendered them, by UID. Serving pods are kept only with `has_affinity`.
    pub rendered_pods: BTreeMap<String, k8s_openapi::api::core::v1::Pod>,
    /// Whether the scheduler obeys anti-affinity. Without it, all sizes fit on the few nodes.
    pub has_affinity: bool,
    /// By pod UID, for the pods that have one.
    node_selectors: BTreeMap<String, nodes::Labels>,
    /// Whether the operator sees the nodes' labels.
    pub may_watch_nodes: bool,
    /// Whether those include their zones.
    pub has_zone_labels: bool,
    pub services: services::Services,
    /// Founders that know the access rules with which their store begins.
    pub told_founders: BTreeSet<MemberId>,
    /// Actions of reconciles without faults, in order.
    pub done: Vec<Action>,
    /// Whether the operator's process has just started: no member has reported to it, and it knows of no Secret.
    is_new_process: bool,
    /// The trigger of the next reconcile; none before the first one.
    last_reconcile: Option<triggers::LastReconcile>,
    counter: u64,
}

pub const NODES: [(&str, &str); 4] = [("n1", "a"), ("n2", "b"), ("n3", "c"), ("n4", "a")];

/// Returns the id of a member of the first incarnation.
pub fn m(number: u32) -> MemberId {
    MemberId::new(1, number)
}

impl World {
    /// Creates a cluster of this size and runs it until nothing changes any more.
    pub fn settled_with(size: i32) -> Self {
        let mut world = Self::new();
        world.create(size, VolumePolicy::Retain, VolumePolicy::Retain);
        world.run();
        world
    }

    pub fn new() -> Self {
        Self {
            cluster: None,
            objects: Observed {
                default_image: "taskstore:1".into(),
                ..Observed::default()
            },
            disks: BTreeMap::new(),
            raft: Raft::default(),
            now: Timestamp::from_second(1_795_000_000).unwrap(),
            cordoned: Vec::new(),
            full: Vec::new(),
            dead: Vec::new(),
            lost: BTreeSet::new(),
            replacements: BTreeMap::new(),
            has_fixed_volumes: false,
            app: app_pods::App::default(),
            trust: trust::Trust::default(),
            bucket: backups::Bucket::default(),
            takeover: standby::Takeover::default(),
            contents: capacity::Contents::default(),
            room: autoscaling::Room::default(),
            apps_end_at: None,
            restore_response: None,
            rendered_budget: None,
            restores: Vec::new(),
            unlabelled: BTreeMap::new(),
            secrets: Vec::new(),
            replaced: BTreeMap::new(),
            replaced_apps: BTreeSet::new(),
            too_big: BTreeSet::new(),
            rendered_pods: BTreeMap::new(),
            has_affinity: false,
            node_selectors: BTreeMap::new(),
            may_watch_nodes: true,
            has_zone_labels: false,
            services: services::Services::new(),
            told_founders: BTreeSet::new(),
            done: Vec::new(),
            is_new_process: false,
            last_reconcile: None,
            counter: 0,
        }
    }

    pub fn create(&mut self, replicas: i32, when_deleted: VolumePolicy, when_scaled: VolumePolicy) {
        let mut spec = TaskStoreClusterSpec {
            replicas,
            ..TaskStoreClusterSpec::default()
        };
        spec.storage.when_deleted = when_deleted;
        spec.storage.when_scaled = when_scaled;
        let mut cluster = TaskStoreCluster::new("demo", spec);
        cluster.metadata.namespace = Some("shop".into());
        cluster.metadata.uid = Some(self.fresh("uid"));
        cluster.metadata.generation = Some(1);
        cluster.metadata.resource_version = Some(self.fresh("v"));
        self.cluster = Some(cluster);
    }

    pub fn fresh(&mut self, what: &str) -> String {
        self.counter += 1;
        format!("{what}-{}", self.counter)
    }

    pub fn edit(&mut self, change: impl FnOnce(&mut TaskStoreCluster)) {
        let version = self.fresh("v");
        let cluster = self.cluster.as_mut().expect("there is a cluster");
        change(cluster);
        cluster.metadata.generation = cluster.metadata.generation.map(|generation| generation + 1);
        cluster.metadata.resource_version = Some(version);
    }

    /// Sets a pod template with one app container. Another command requires new pods.
    pub fn set_template(&mut self, image: &str, command: &str) {
        let template = serde_json::json!({
            "spec": {"containers": [{"name": "app", "image": image, "command": [command]}]},
        });
        let template = serde_json::from_value(template).expect("a template");
        self.edit(|cluster| cluster.spec.template = Some(template));
        let cluster = self.cluster.as_ref().expect("there is a cluster");
        assert_eq!(crds::validate(cluster, None), []);
    }

    pub fn uid(&self) -> String {
        self.cluster
            .as_ref()
            .and_then(|cluster| cluster.metadata.uid.clone())
            .unwrap_or_default()
    }

    /// Returns what an operator sees now.
    pub fn observe(&self) -> Observed {
        let mut observed = self.objects.clone();
        if !self.is_new_process {
            observed.members = self.raft.reports(&self.objects, &self.disks);
            for (member, known) in &mut observed.members {
                let pod = self.objects.pod_of(*member);
                let bundle = pod.map(|pod| self.trust.of(pod)).unwrap_or_default();
                let Some(report) = known.report.as_mut() else {
                    continue;
                };
                report.bundle = bundle;
                report.capacity = self.capacity_report(*member);
                self.report_needs(report);
                report.takeover = self.takeover.row.clone().map(Box::new);
                report.ownership = self.takeover.ownership.clone().map(Box::new);
            }
            if let Some(status) = self.cluster.as_ref().and_then(|it| it.status.as_ref()) {
                observed.infer_readiness(status);
            }
        }
        observed.draining_nodes = self.cordoned.iter().cloned().collect();
        self.compare_services(&mut observed);
        observed.app_pods = self.observe_app_pods();
        observed.templates = Some(self.app.templates.clone());
        observed.free_node = self.free_node();
        self.observe_zones(&mut observed);
        observed.on_excluded_nodes = self.on_excluded_nodes();
        observed.restore = self.restore_seen();
        observed.in_place = self.in_place_seen();
        let read = |name: String| {
            let state = match self.secrets.contains(&name) {
                true => SecretState::Valid,
                false => SecretState::Missing,
            };
            (name, state)
        };
        let [certificate, clients_ca] = self.named_secrets();
        observed.credentials.client_secret = certificate.map(read);
        observed.credentials.clients_ca = clients_ca.map(read);
        let access = self.cluster.as_ref().and_then(|it| it.spec.access.as_ref());
        let tokens = access.and_then(|access| access.tokens_secret_name.clone());
        observed.credentials.tokens = tokens.map(read);
        if self.is_budget_outdated(&observed)
            && let Some(budget) = &mut observed.budget
        {
            budget.object.drift = Drift::Changed;
        }
        observed
    }

    /// Whether the PDB rendered now differs from the written one.
    fn is_budget_outdated(&self, observed: &Observed) -> bool {
        let (Some(cluster), Some(budget)) = (&self.cluster, &observed.budget) else {
            return false;
        };
        let min_available = budget.min_available;
        let is_any_fenced = observed.is_any_fenced();
        let wanted = disruption_budget::build(cluster, min_available, is_any_fenced);
        self.rendered_budget.as_ref().map(|known| &known.spec) != Some(&wanted.spec)
    }

    /// Returns the names of the Secrets with the client port's certificate and with the CA for clients.
    fn named_secrets(&self) -> [Option<String>; 2] {
        let tls = self.cluster.as_ref().map(|cluster| &cluster.spec.tls);
        let named = |of: fn(&ClientTls) -> &Option<String>| tls.and_then(|tls| of(tls).clone());
        [
            named(|tls| &tls.secret_name),
            named(|tls| &tls.client_ca_secret_name),
        ]
    }

    /// Ends the operator, and lets a new process take over.
    pub fn replace_operator(&mut self) {
        self.objects.credentials = Credentials::default();
        autoscaling::forget_rejections(&mut self.objects);
        (self.objects.issuer, self.objects.responses.applied_rules) = Default::default();
        (
            self.objects.responses.applied_quotas,
            self.objects.responses.snapshot,
        ) = (None, None);
        self.objects.backups.requests = Requests::default();
        self.objects.verdict = Default::default();
        self.is_new_process = true;
        self.last_reconcile = None;
    }

    /// Returns the plan of an operator that has seen this.
    pub fn plan_for(&self, seen: &(TaskStoreCluster, Observed)) -> Plan {
        let first = plan(&seen.0, &seen.1, self.now);
        assert_eq!(
            first,
            plan(&seen.0, &seen.1, self.now),
            "the same input gives the same plan"
        );
        self.check_requeue(&first);
        first
    }

    pub fn look(&self) -> Option<(TaskStoreCluster, Observed)> {
        Some((self.cluster.clone()?, self.observe()))
    }

    /// Runs one reconcile of an operator that dies after `effects_max` effects. Returns what it did.
    pub fn reconcile_once(
        &mut self,
        seen: &(TaskStoreCluster, Observed),
        effects_max: usize,
    ) -> Vec<String> {
        let violations = crds::validate::blocking_violations(&seen.0);
        if !violations.is_empty() {
            let _ = self.record(&seen.0, status::invalid(&seen.0, &violations, self.now));
            self.trigger_again(seen, None);
            return Vec::new();
        }
        let thought = self.plan_for(seen);
        self.is_new_process = false;
        self.trigger_again(seen, thought.wake_at);
        let mut done = Vec::new();
        if thought.must_record(&seen.0) {
            if effects_max > 0 && self.report(seen, &thought, None).is_ok() {
                done.push(describe(&seen.0, &thought));
            }
            return done;
        }
        for action in thought.actions.iter().take(effects_max) {
            match self.effect(seen, action) {
                Ok(()) => {
                    done.push(text::describe(action));
                    self.done.push(action.clone());
                }
                Err(Rejected(why)) => {
                    done.push(format!("{}: refused, {why}", text::describe(action)));
                    self.trigger_again(seen, Some(self.now));
                    break;
                }
            }
        }
        if done.len() < effects_max {
            let _ = self.report(seen, &thought, None);
        }
        done
    }

    /// Writes status, guarded by the version that it was computed from.
    fn report(
        &mut self,
        seen: &(TaskStoreCluster, Observed),
        thought: &Plan,
        failure: Option<&Error>,
    ) -> Result<(), Rejected> {
        let wanted = status::next(&seen.0, &seen.1, thought, failure, self.now);
        self.record(&seen.0, wanted)
    }

    fn record(
        &mut self,
        seen: &TaskStoreCluster,
        wanted: crds::TaskStoreClusterStatus,
    ) -> Result<(), Rejected> {
        self.recheck_cluster(seen)?;
        if seen.status.as_ref() != Some(&wanted) {
            self.write_status(wanted);
        }
        Ok(())
    }

    pub fn write_status(&mut self, status: crds::TaskStoreClusterStatus) {
        let stored = serde_json::json!({"operation": status.operation});
        let read: crds::TaskStoreClusterStatus = serde_json::from_value(stored).expect("a status");
        let plan = [&read, &status].map(|it| it.operation.as_ref().map(|it| &it.job));
        assert_eq!(plan[0], plan[1], "the next operator reads another job");
        if matches!(plan[0], Some(crds::job::Job::Bootstrap(_))) {
            self.check_may_start_empty();
        }
        let version = self.fresh("v");
        let identity = status.identity.as_ref();
        self.objects.cluster_id = identity.map(|identity| identity.cluster_id.clone());
        if let Some(cluster) = self.cluster.as_mut() {
            cluster.status = Some(status);
            cluster.metadata.resource_version = Some(version);
        }
    }

    /// Runs everything that happens without the operator: scheduling, kubelets, garbage collection, elections and the
    /// PDB's controller. Returns whether anything changed.
    pub fn turn(&mut self) -> bool {
        let before = (self.objects.clone(), self.raft.clone(), self.disks.clone());
        self.collect_garbage();
        self.run_nodes();
        self.observe_budget();
        self.run_requests();
        self.run_restore_test();
        self.number_pods(&before.0);
        let has_loaded = self.trust.turn(&self.objects, &self.dead);
        self.check_trust();
        let has_app_moved = self.run_app_pods();
        let now = (self.objects.clone(), self.raft.clone(), self.disks.clone());
        let has_moved = has_loaded || before != now;
        // A settled world gets no more work, so that it is recognized as settled.
        self.raft
            .serve_clients(&self.objects, &mut self.disks, has_moved);
        has_moved || has_app_moved
    }

    /// Runs the scheduler, the kubelets and the members, but not the controllers of the API objects.
    pub fn run_nodes(&mut self) {
        self.schedule();
        self.grow_volumes();
        self.resize_pods();
        self.run_pods();
        self.crash_members();
        self.fill_disks();
        self.raft.rewrite(&self.objects, &mut self.disks);
        self.raft.restore_in_place(&self.objects, &self.disks);
        self.raft.turn(&self.objects, &mut self.disks);
        self.ready_pods();
        self.run_apps();
        self.note_losses();
    }

    /// Deletes the cluster object. The objects that it owned no longer have an owner.
    pub fn delete_cluster(&mut self) {
        self.cluster = None;
        self.objects.cluster_id = None;
        self.objects.credentials = Credentials::default();
        self.collect_secrets();
        let disown = |owner: &mut Owner| {
            if *owner == Owner::Ours {
                *owner = Owner::Other;
            }
        };
        self.objects
            .pods
            .values_mut()
            .for_each(|pod| disown(&mut pod.owner));
        self.objects
            .volumes
            .values_mut()
            .for_each(|volume| disown(&mut volume.owner));
        for object in [
            &mut self.objects.account,
            &mut self.objects.client_service,
            &mut self.objects.peer_service,
        ]
        .into_iter()
        .flatten()
        {
            disown(&mut object.owner);
        }
        if let Some(budget) = self.objects.budget.as_mut() {
            disown(&mut budget.object.owner);
        }
    }

    /// Records the members that an operator may find lost: they do not reach the leader, or their volume must not
    /// be used.
    fn note_losses(&mut self) {
        let Some(config) = &self.raft.config else {
            return;
        };
        let is_lost = |member: &&MemberId| {
            let is_retired = self
                .objects
                .volume_of(**member)
                .is_some_and(|volume| volume.state == VolumeState::Retired);
            let (objects, disks) = (&self.objects, &self.disks);
            is_retired
                || (!raft::serves(objects, disks, **member)
                    && !raft::is_too_old(objects, disks, **member))
        };
        let lost: Vec<MemberId> = config.voters.iter().filter(is_lost).copied().collect();
        self.lost.extend(lost);
    }

    /// Whether a member serves.
    pub fn serves(&self, member: MemberId) -> bool {
        raft::serves(&self.objects, &self.disks, member)
    }

    fn is_leaving(&self, member: MemberId) -> bool {
        let pod = self.objects.pod_of(member);
        pod.is_some_and(|pod| pod.lifecycle == Lifecycle::Deleting)
    }

    /// Checks that the running voters form a quorum. Members that are being removed do not count.
    pub fn check_quorum(&self, after: &str) {
        let Some(config) = &self.raft.config else {
            return;
        };
        let up = config
            .voters
            .iter()
            .filter(|voter| self.serves(**voter) && !self.is_leaving(**voter))
            .count();
        assert!(
            up * 2 > config.voters.len(),
            "{after} and only {up} of {} voters are up",
            config.voters.len()
        );
    }

    /// Runs turns, and every reconcile that something triggers, until nothing changes. Returns a transcript.
    pub fn run(&mut self) -> Vec<String> {
        let mut transcript = Vec::new();
        for _ in 0..200 {
            let moved = self.turn();
            match self.look().filter(|seen| self.is_triggered(seen)) {
                Some(seen) => transcript.extend(self.reconcile_once(&seen, usize::MAX)),
                None if moved => {}
                None => return transcript,
            }
        }
        panic!("nothing settles: {transcript:#?}");
    }

    /// Describes what the operator still waits for.
    pub fn waits(&self) -> Vec<String> {
        let Some(seen) = self.look() else {
            return Vec::new();
        };
        let planned = self.plan_for(&seen);
        let waits = planned
            .waiting
            .iter()
            .map(|it| text::abbreviated(|names| it.message(names)));
        let waits = waits.map(|words| format!("waits: {words}"));
        let rotation = planned
            .rotation
            .iter()
            .map(|it| text::abbreviated(|names| it.message(names)));
        let rotation = rotation.map(|words| format!("beside: {words}"));
        waits.chain(rotation).collect()
    }

    pub fn label_volume(&mut self, member: MemberId, state: VolumeState) {
        let version = self.fresh("v");
        let volume = self.volume_entry(member).expect("the member has a volume");
        (volume.state, volume.version) = (state, version);
    }

    /// Deletes a member's PVC and its pod.
    pub fn lose_volume(&mut self, member: MemberId) {
        let Some(volume) = self.objects.volume_of(member).cloned() else {
            return;
        };
        self.objects.volumes.remove(&volume.name);
        self.disks.remove(&volume.uid);
        self.objects.pods.retain(|_, pod| pod.member != member);
    }

    /// Copies the nonce from status into the spec, as the user does.
    pub fn acknowledge(&mut self) {
        let status = self.cluster.as_ref().and_then(|known| known.status.clone());
        let offer = status.and_then(|status| status.recovery);
        let nonce = offer.and_then(|offer| offer.nonce);
        self.edit(|cluster| cluster.spec.recovery.acknowledge = nonce);
    }

    /// Runs a turn and one reconcile, whether or not it is triggered. Returns what the operator did.
    pub fn step(&mut self) -> Vec<String> {
        self.turn();
        self.reconcile()
    }

    pub fn reconcile(&mut self) -> Vec<String> {
        let seen = self.look().expect("there is a cluster");
        self.reconcile_once(&seen, usize::MAX)
    }

    /// Lets this many seconds pass, and then runs until nothing changes.
    pub fn run_after(&mut self, seconds: i64) {
        self.tick(seconds);
        self.run();
    }

    pub fn tick(&mut self, seconds: i64) {
        self.now += SignedDuration::from_secs(seconds);
    }

    fn pod_entry(&mut self, member: MemberId) -> Option<&mut Pod> {
        let mut pods = self.objects.pods.values_mut();
        pods.find(|pod| pod.member == member)
    }

    fn volume_entry(&mut self, member: MemberId) -> Option<&mut Volume> {
        let mut volumes = self.objects.volumes.values_mut();
        volumes.find(|volume| volume.member == member)
    }

    pub fn pod_mut(&mut self, member: MemberId) -> &mut Pod {
        let version = self.fresh("v");
        let pod = self.pod_entry(member).expect("the member has a pod");
        pod.version = version;
        pod
    }

    /// Describes the final state, which every run must reach, whatever happened before.
    pub fn summary(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for volume in self.objects.volumes.values() {
            let pod = self.objects.pod_of(volume.member);
            let pod = pod.map_or("no pod".to_owned(), |pod| {
                let phase = match pod.lifecycle {
                    Lifecycle::Present => format!("{:?}", pod.phase),
                    Lifecycle::Deleting => "Terminating".to_owned(),
                };
                format!("pod {phase} ready={} voter={}", pod.ready, pod.is_voter)
            });
            lines.push(format!(
                "{} {:?} {:?}, {pod}",
                volume.name, volume.state, volume.owner
            ));
        }
        if let Some(config) = &self.raft.config {
            lines.push(format!(
                "raft voters {} learners {}",
                text::list(&config.voters),
                text::list(&config.learners)
            ));
        }
        if ![0, 10].contains(&self.raft.feature_level) {
            lines.push(format!("feature level {}", self.raft.feature_level));
        }
        if let Some(budget) = &self.objects.budget {
            lines.push(format!("budget min={}", budget.min_available));
        }
        if self.app.deployment.is_some() {
            let images = Vec::from_iter(self.app.pods.iter().map(app_pods::image));
            lines.push(format!("app pods {images:?}"));
        }
        lines.extend(self.trust.summary());
        lines.extend(self.summary_of_backups());
        lines.extend(self.summary_of_restores());
        let status = self
            .cluster
            .as_ref()
            .and_then(|cluster| cluster.status.clone())
            .unwrap_or_default();
        for condition in &status.conditions {
            lines.push(format!(
                "{} {} {}",
                condition.type_, condition.status, condition.reason
            ));
        }
        lines
    }

    /// Describes the final state without the members' identities.
    pub fn shape(&self) -> Vec<String> {
        let id = self.objects.cluster_id.as_ref();
        let in_use = self.objects.volumes.values().filter(|volume| {
            volume.state != VolumeState::Retired && id.is_none_or(|id| *id == volume.cluster_id)
        });
        let mut lines = vec![
            format!(
                "{} volumes, {} pods",
                in_use.count(),
                self.objects.pods.len()
            ),
            format!(
                "{} ready voters",
                self.objects
                    .pods
                    .values()
                    .filter(|pod| pod.ready && pod.is_voter)
                    .count()
            ),
        ];
        if let Some(config) = &self.raft.config {
            lines.push(format!(
                "raft {} voters {} learners",
                config.voters.len(),
                config.learners.len()
            ));
        }
        let is_hibernated = self.objects.pods.is_empty();
        let of_objects = |line: &String| {
            line.starts_with("demo-")
                || line.starts_with("raft ")
                // Without pods, the PDB has no effect.
                || is_hibernated && line.starts_with("budget ")
        };
        lines.extend(self.summary().into_iter().filter(|line| !of_objects(line)));
        lines
    }

    /// Returns the id of the cluster that the CA belongs to, and whether the CA is deleted with the cluster.
    fn authority_is_of(&self) -> (String, Owner) {
        let cluster = self.cluster.as_ref().expect("there is a cluster");
        let recorded = cluster
            .status
            .as_ref()
            .and_then(|status| status.identity.as_ref());
        let in_use = self
            .objects
            .volumes
            .values()
            .find(|volume| volume.state != VolumeState::Retired);
        let owner = match cluster.spec.storage.when_deleted {
            VolumePolicy::Delete => Owner::Ours,
            VolumePolicy::Retain => Owner::Nobody,
        };
        let cluster_id = recorded
            .map(|identity| identity.cluster_id.clone())
            .or_else(|| in_use.map(|volume| volume.cluster_id.clone()))
            .unwrap_or_else(|| self.uid());
        (cluster_id, owner)
    }

    fn object(&mut self) -> Object {
        Object {
            uid: self.fresh("uid"),
            version: self.fresh("v"),
            owner: Owner::Ours,
            drift: Drift::None,
        }
    }

    fn budget(&mut self, min_available: u32) -> Budget {
        Budget {
            object: self.object(),
            min_available,
            generation: 1,
            observed_generation: 0,
            disruptions_allowed: 0,
            expected: 0,
            healthy: 0,
            disrupted: 0,
        }
    }
}

fn describe(cluster: &TaskStoreCluster, thought: &Plan) -> String {
    let old = cluster.status.clone().unwrap_or_default();
    let new = &thought.progress;
    let (old_backup, backup) = (old.backup.unwrap_or_default(), &thought.backup());
    let mut words = Vec::new();
    if old.identity != new.identity
        && let Some(identity) = &new.identity
    {
        words.push(format!(
            "identity of {} founders, initialized={}",
            identity.founders.len(),
            identity.initialized
        ));
    }
    if old.operation != new.operation {
        words.push(match new.operation.as_ref().map(|it| it.job.fields()) {
            Some(operation) => format!(
                "operation {:?} at {:?} of [{}]",
                operation.kind,
                operation.step,
                text::list(&operation.members)
            ),
            None => "no operation".to_owned(),
        });
    }
    let [before, canary] = [&old.release, &new.release].map(|it| Some(it.clone()?.canary?.member));
    if before != canary {
        words.push(canary.map_or("no canary".into(), |it| {
            format!("canary {}", text::short(it))
        }));
    } else if words.is_empty() && old.release != new.release {
        words.push(
            if new.release.is_some() {
                "a release"
            } else {
                "no release"
            }
            .into(),
        );
    }
    if old.autoscaling != new.autoscaling {
        words.push(autoscaling::describe(new));
    }
    if old.membership != new.membership
        && let Some(membership) = &new.membership
    {
        words.push(format!(
            "voters {} learners {}",
            text::list(&membership.voters),
            text::list(&membership.learners)
        ));
    }
    if old_backup != *backup {
        let accepted = if backup.accepted.is_some() {
            "accepted"
        } else {
            "not accepted"
        };
        let shipper = backup.shipper.map(text::short);
        let up_to = backup.scheduled_up_to.as_ref().map(|at| at.0.to_string());
        let shipped = match &backup.unshipped_since {
            Some(_) => "not shipped",
            None => "shipped",
        };
        words.push(format!(
            "destination {accepted}, log {shipped} by {}, scheduled up to {}",
            shipper.as_deref().unwrap_or("nobody"),
            up_to.as_deref().unwrap_or("never")
        ));
    }
    if old.recovery != new.recovery {
        words.push(match &new.recovery {
            Some(offer) => match offer.source {
                Some(source) => format!("recovery from {}", text::short(source)),
                None => "a lost majority".to_owned(),
            },
            None => "no recovery".to_owned(),
        });
    }
    if old_backup.last_drill != backup.last_drill
        && let Some(restore_test) = &backup.last_drill
    {
        words.push(match &restore_test.message {
            Some(problem) => format!("drill failed: {problem}"),
            None => "drill passed".to_owned(),
        });
    }
    if old.tls != new.tls {
        let rotation = new.tls.as_ref().and_then(|tls| tls.rotation.as_ref());
        words.push(match rotation {
            Some(rotation) => format!("rotation at {:?}", rotation.step),
            None => "no rotation".to_owned(),
        });
    }
    if old.restored != new.restored
        && let Some(restored) = &new.restored
    {
        words.push(format!("restored from {}", restored.backup));
    }
    format!("record {}", words.join("; "))
}
