//! Models what Kubernetes does by itself: garbage collection, scheduling, kubelets, evictions and the PDB's controller.
//! Nodes can also lose their power.

use std::collections::{BTreeMap, BTreeSet};

use crds::MemberId;
use operator::world::{Lifecycle, Observed, Owner, Pod, PodPhase, PodProblem};

use super::nodes::selects;
use super::raft::{self, Raft};
use super::{NODES, World};

impl World {
    /// Gives every pod that the scheduler or a kubelet has changed a new version.
    pub(super) fn number_pods(&mut self, before: &Observed) {
        let names: Vec<String> = self.objects.pods.keys().cloned().collect();
        for name in names {
            if before.pods.get(&name) != self.objects.pods.get(&name) {
                let version = self.fresh("v");
                self.objects.pods.get_mut(&name).expect("listed").version = version;
            }
        }
    }

    pub(super) fn collect_garbage(&mut self) {
        let uid = self.uid();
        let is_orphan =
            |owner: &Owner| *owner == Owner::Other || (*owner == Owner::Ours && uid.is_empty());
        for pod in self
            .objects
            .pods
            .values_mut()
            .filter(|pod| is_orphan(&pod.owner))
        {
            pod.lifecycle = Lifecycle::Deleting;
        }
        for volume in self
            .objects
            .volumes
            .values_mut()
            .filter(|volume| is_orphan(&volume.owner))
        {
            volume.lifecycle = Lifecycle::Deleting;
        }
        // The end of a pod on a dead node is never confirmed.
        let dead = &self.dead;
        let is_held = |pod: &Pod| pod.node.as_ref().is_some_and(|node| dead.contains(node));
        let are_apps_ending = self.apps_end_at.is_some_and(|at| at > self.now);
        let outlasts = |pod: &Pod| are_apps_ending && pod.app.is_some() && pod.node.is_some();
        self.objects
            .pods
            .retain(|_, pod| pod.lifecycle == Lifecycle::Present || is_held(pod) || outlasts(pod));
        for volume in self.objects.volumes.values() {
            let pod = self.objects.pod_of(volume.member);
            if let Some(disk) = self.disks.get_mut(&volume.uid) {
                disk.outlasts_pod =
                    pod.is_some_and(|pod| pod.lifecycle == Lifecycle::Deleting && outlasts(pod));
            }
        }
        let in_use: Vec<MemberId> = self.objects.pods.values().map(|pod| pod.member).collect();
        let disks = &mut self.disks;
        self.objects.volumes.retain(|_, volume| {
            let stays = volume.lifecycle == Lifecycle::Present || in_use.contains(&volume.member);
            if !stays {
                disks.remove(&volume.uid);
            }
            stays
        });
        if self.objects.cluster_id.is_none() && self.disks.is_empty() {
            // Nothing is left of the old store.
            self.raft = Raft::default();
        }
        for object in [
            &mut self.objects.account,
            &mut self.objects.client_service,
            &mut self.objects.peer_service,
        ] {
            if object
                .as_ref()
                .is_some_and(|object| is_orphan(&object.owner))
            {
                *object = None;
            }
        }
        if self
            .objects
            .budget
            .as_ref()
            .is_some_and(|budget| is_orphan(&budget.object.owner))
        {
            self.objects.budget = None;
        }
    }

    /// Whether the pod has a new image that its kubelet has not applied yet.
    pub fn is_told_to_go(&self, member: MemberId) -> bool {
        let pod = self.objects.pod_of(member);
        pod.is_some_and(|pod| is_replaced(&self.replaced, pod))
    }

    /// Places pods on nodes. A volume ties its member to the node where it first ran, as local volumes do.
    pub(super) fn schedule(&mut self) {
        let unplaced: Vec<String> = self
            .objects
            .pods
            .values()
            .filter(|pod| pod.node.is_none() && pod.lifecycle == Lifecycle::Present)
            .map(|pod| pod.name.clone())
            .collect();
        for name in unplaced {
            let pod = &self.objects.pods[&name];
            let volume_uid = self
                .objects
                .volume_of(pod.member)
                .map(|volume| volume.uid.clone());
            let bound = volume_uid
                .as_ref()
                .and_then(|uid| self.disks.get(uid))
                .and_then(|disk| disk.node.clone());
            let uid = pod.uid.clone();
            let is_kept_off =
                |node: &str| self.is_kept_off(&uid, node) || !self.is_selected(pod, node);
            let lacks_memory = !self.room.fits(pod.memory_limit);
            let is_too_big = lacks_memory || self.too_big.contains(&pod.uid);
            let has_no_volume = self.has_missing_class(pod.member);
            let is_any_selected = NODES.iter().any(|(node, _)| self.is_selected(pod, node));
            let why = match bound {
                _ if has_no_volume => "pod has unbound immediate PersistentVolumeClaims",
                _ if !is_any_selected => "4 node(s) didn't match Pod's node affinity/selector",
                _ if lacks_memory => "4 Insufficient memory",
                _ if is_too_big => "4 Insufficient cpu",
                Some(_) => "1 node(s) didn't match PersistentVolume's node affinity",
                None if self.has_affinity => "3 node(s) didn't match pod anti-affinity rules",
                None => "no node is left",
            };
            let node = bound.or_else(|| {
                let load = |node: &str| {
                    self.objects
                        .pods
                        .values()
                        .filter(|pod| pod.node.as_deref() == Some(node))
                        .count()
                };
                let free = NODES
                    .iter()
                    .filter(|(node, _)| self.takes_pods(node) && !is_kept_off(node));
                free.min_by_key(|(node, _)| load(node))
                    .map(|(node, _)| (*node).to_owned())
            });
            let node = node.filter(|_| !has_no_volume);
            let node =
                node.filter(|node| self.takes_pods(node) && !is_kept_off(node) && !is_too_big);
            let pod = self.objects.pods.get_mut(&name).expect("it was listed");
            match node {
                Some(node) => {
                    pod.zone = NODES
                        .iter()
                        .find(|(name, _)| *name == node)
                        .map(|(_, zone)| (*zone).to_owned());
                    pod.problem = None;
                    if let Some(disk) = volume_uid.and_then(|uid| self.disks.get_mut(&uid)) {
                        disk.node = Some(node.clone());
                    }
                    pod.node = Some(node);
                }
                None => pod.problem = Some(PodProblem::Unschedulable(why.into())),
            }
        }
    }

    pub(super) fn takes_pods(&self, node: &str) -> bool {
        self.is_open(node) && !self.full.iter().any(|known| known == node)
    }

    pub(super) fn is_open(&self, node: &str) -> bool {
        let mut closed = self.cordoned.iter().chain(&self.dead);
        !closed.any(|known| known == node)
    }

    /// Returns a free node, as an operator finds it that may watch nodes.
    pub(super) fn free_node(&self) -> Option<String> {
        let taken = || {
            self.objects
                .pods
                .values()
                .filter_map(|pod| pod.node.as_deref())
        };
        let distinct: BTreeSet<&str> = taken().collect();
        let is_any_shared = distinct.len() < taken().count();
        let selector = &self.cluster.as_ref()?.spec.scheduling.node_selector;
        let open = NODES.iter().map(|(node, _)| *node);
        let mut open = open.filter(|node| selects(selector, node));
        let free = open.find(|node| self.is_open(node) && !distinct.contains(node));
        free.filter(|_| is_any_shared).map(str::to_owned)
    }

    /// Cuts the power of a node. Its containers stop at once, and its objects stay as they are.
    pub fn kill_node(&mut self, node: &str) {
        self.dead.push(node.to_owned());
        self.switch_disks();
    }

    pub fn revive_node(&mut self, node: &str) {
        self.dead.retain(|known| known != node);
        self.switch_disks();
    }

    pub(super) fn switch_disks(&mut self) {
        for disk in self.disks.values_mut() {
            disk.is_off = disk
                .node
                .as_ref()
                .is_some_and(|node| self.dead.contains(node));
        }
    }

    pub(super) fn grow_volumes(&mut self) {
        for volume in self.objects.volumes.values_mut() {
            let disk = self.disks.get(&volume.uid);
            // A volume is bound once its first pod has a node.
            let is_stuck = self.room.is_expansion_stuck && volume.capacity_bytes.is_some();
            if disk.is_some_and(|disk| disk.node.is_some()) && !is_stuck {
                volume.capacity_bytes = Some(volume.requested_bytes);
            }
        }
    }

    pub(super) fn run_pods(&mut self) {
        let dead = self.dead.clone();
        let can_mount = self
            .named_secrets()
            .into_iter()
            .flatten()
            .all(|name| self.secrets.contains(&name));
        let counter = &mut self.counter;
        let stalled = &self.trust.stalled;
        for pod in self.objects.pods.values_mut() {
            let is_replaced = is_replaced(&self.replaced, pod);
            let is_off = pod.node.as_ref().is_some_and(|node| dead.contains(node));
            if pod.node.is_none() || pod.phase == PodPhase::Ended || !can_mount || is_off {
                continue;
            }
            if pod.container.is_some() && is_replaced {
                // The kubelet stops the old container before it pulls the new image.
                pod.container.take_if(|_| !stalled.contains(&pod.member));
            } else if pod.container.is_none() && pod.image.starts_with("bad") {
                let words = format!("ImagePullBackOff: no such image: {}", pod.image);
                pod.problem = Some(PodProblem::Container(words));
            } else if pod.container.is_none() {
                *counter += 1;
                pod.container = Some(format!("container-{counter}"));
                pod.started_image.clone_from(&pod.image);
                (pod.phase, pod.problem) = (PodPhase::Running, None);
                pod.ip = Some("10.0.0.1".into());
            }
        }
    }

    /// Runs the apps, which start after their member. Their image decides whether they run, cannot be pulled or
    /// keep crashing.
    pub(super) fn run_apps(&mut self) {
        let (counter, replaced) = (&mut self.counter, &self.replaced_apps);
        for pod in self.objects.pods.values_mut() {
            let is_running = raft::is_up(pod);
            let Some(app) = pod.app.as_mut().filter(|_| is_running) else {
                continue;
            };
            app.problem = None;
            for (name, image) in &app.images {
                let known = app.containers.get(name);
                if known.is_some_and(|id| replaced.contains(id)) {
                    app.containers.remove(name);
                    app.problem = Some(format!("{name} is not Ready"));
                } else if known.is_none() && !image.starts_with("bad") {
                    *counter += 1;
                    let id = format!("container-{counter}");
                    app.containers.insert(name.clone(), id);
                }
                let reason = match image.split_once(':') {
                    Some(("bad", _)) => "ImagePullBackOff",
                    Some(("crashing", _)) => "CrashLoopBackOff",
                    _ => continue,
                };
                app.problem = Some(format!("{name} is not Ready: {reason}"));
            }
        }
    }

    pub(super) fn ready_pods(&mut self) {
        let is_fenced = |member: MemberId| {
            let volume = self.objects.volume_of(member);
            let disk = volume.and_then(|volume| self.disks.get(&volume.uid));
            disk.is_none_or(|disk| disk.is_fenced)
        };
        let able: Vec<MemberId> = self
            .objects
            .pods
            .values()
            .map(|pod| pod.member)
            .filter(|member| raft::serves(&self.objects, &self.disks, *member))
            .filter(|member| !is_fenced(*member) && !self.takeover.is_sealed())
            .filter(|_| {
                self.takeover
                    .row
                    .iter()
                    .all(|row| row.failed_check.is_none())
            })
            .collect();
        for pod in self.objects.pods.values_mut() {
            let runs = able.contains(&pod.member);
            let is_member = self
                .raft
                .config
                .as_ref()
                .is_some_and(|config| config.contains(pod.member));
            // A member becomes ready when there is a leader, and stays ready without one.
            pod.ready = runs
                && is_member
                && !is_replaced(&self.replaced, pod)
                && (pod.ready || self.raft.leader.is_some());
        }
    }

    pub(super) fn observe_budget(&mut self) {
        let pods = &self.objects.pods;
        let expected = pods.values().filter(|pod| pod.is_voter);
        let healthy = expected
            .clone()
            .filter(|pod| is_pod_ready(pod) && pod.lifecycle == Lifecycle::Present)
            .count();
        let expected = expected.count();
        if let Some(budget) = self.objects.budget.as_mut() {
            budget.observed_generation = budget.generation;
            (budget.expected, budget.healthy) = (expected, healthy);
            let allowed = healthy as i64 - i64::from(budget.min_available);
            budget.disruptions_allowed = i32::try_from(allowed.max(0)).unwrap_or(0);
        }
    }

    /// Evicts a pod through the API, if the PDB allows it. Returns whether it did.
    pub fn evict(&mut self, member: MemberId) -> bool {
        let Some(pod) = self.objects.pod_of(member) else {
            return false;
        };
        let (name, is_healthy) = (pod.name.clone(), is_pod_ready(pod));
        let has_template = pod.app.is_some();
        let is_granted = match self.objects.budget.as_mut() {
            // Policy IfHealthyBudget: a pod that is not Ready may be evicted while enough others are healthy, and
            // does not count.
            Some(budget) if has_template && !is_healthy => {
                budget.observed_generation == budget.generation
                    && budget.healthy >= budget.min_available as usize
            }
            Some(budget) => {
                let is_granted = budget.disruptions_allowed > 0
                    && budget.observed_generation == budget.generation;
                budget.disruptions_allowed -= i32::from(is_granted);
                is_granted
            }
            None => true,
        };
        if is_granted {
            self.objects
                .pods
                .get_mut(&name)
                .expect("it was found")
                .lifecycle = Lifecycle::Deleting;
            self.check_quorum("an eviction was granted");
        }
        is_granted
    }
}

fn is_replaced(replaced: &BTreeMap<String, String>, pod: &Pod) -> bool {
    pod.container.is_some() && pod.container.as_ref() == replaced.get(&pod.uid)
}

/// Whether the pod is Ready, which requires all of its containers to be ready.
fn is_pod_ready(pod: &Pod) -> bool {
    let app = pod.app.as_ref();
    pod.ready && app.is_none_or(|app| app.problem.is_none())
}
