//! Applies the operator's actions to the model, with the same preconditions as `apply`, and checks the safety
//! invariants.

use crds::conditions::is_true;
use crds::names::{annotation, label};
use crds::status::OperationKind;
use crds::{ConditionType, MemberId, TaskStoreCluster, names};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use operator::actions::{
    Action, BackupAction, CertificateAction, DeleteReason, Impact, MemberAction, ObjectAction,
    Owned, PodAction, Recheck, Singleton, VolumeAction,
};
use operator::observe::objects;
use operator::resources::placement::Placement;
use operator::world::sizes::{self, Resource};
use operator::world::{
    Drift, Lifecycle, Observed, Owner, PodPhase, StartMode, VersionedRef, VolumeState,
};
use operator::{certificates, resources};

use super::World;
use super::raft::{feature_level_max, serves};
use super::text;

/// A guard rejected the action, because the world has changed since the decision.
#[derive(Debug, PartialEq)]
pub struct Rejected(pub &'static str);

pub type Outcome = Result<(), Rejected>;

impl World {
    /// Applies an action. Once status says that the cluster is paused, no action may change it, neither in
    /// Kubernetes nor through a member.
    pub fn effect(&mut self, seen: &(TaskStoreCluster, Observed), action: &Action) -> Outcome {
        let is_told_paused = self.is_told_paused();
        let outcome = self.carry_out(seen, action);
        assert!(
            !is_told_paused || outcome.is_err(),
            "{action:?} while status says that the cluster is paused"
        );
        outcome
    }

    fn carry_out(&mut self, seen: &(TaskStoreCluster, Observed), action: &Action) -> Outcome {
        self.recheck_cluster(&seen.0)?;
        if let Action::Member(MemberAction::SetVoters(_, voters)) = action {
            let is_closed = self
                .objects
                .budget
                .as_ref()
                .is_some_and(|budget| budget.allows(voters, &self.pods()));
            if !is_closed {
                return Err(Rejected("the budget is open"));
            }
        }
        for fact in action.info(text::NAMES).rechecks {
            let Recheck::EarlierPodsGone {
                source: from,
                new: to,
            } = fact
            else {
                continue;
            };
            let accepted = &seen.0.spec.recovery.accept_unconfirmed;
            let pods = self.objects.pods.values().map(|pod| pod.member);
            let mut earlier = pods.filter(|member| member.incarnation() < to.incarnation());
            if earlier.any(|member| member == from || !accepted.contains(&member)) {
                return Err(Rejected("a pod is left"));
            }
        }
        match action {
            Action::Certificate(CertificateAction::EnsureAuthority) => self.take_up_authority(),
            Action::Certificate(CertificateAction::RotateAuthority { bundle, .. }) => {
                return self.rotate_authority(bundle);
            }
            Action::Certificate(CertificateAction::EnsureClient) => {
                let expires = self.now + self.objects.lifetimes.leaf;
                self.objects.credentials.client_expires = Some(expires);
                let mut names = certificates::needed_names(&seen.0);
                names.extend(certificates::client_names(&seen.0));
                self.objects.credentials.client_names = names;
            }
            Action::Certificate(CertificateAction::Ensure(member)) => {
                let has_left = self.raft.joined.contains(member)
                    && !self.raft.config.iter().any(|known| known.contains(*member));
                // While a member's volume is only being inspected, nobody knows yet whether the member has left.
                let is_read = seen.1.cluster_id.is_none();
                assert!(
                    !has_left || is_read || self.trust.is_issued(*member),
                    "{member} has left and gets a certificate again"
                );
                self.issue(*member)?;
                let expires = self.now + self.objects.lifetimes.leaf;
                self.objects
                    .credentials
                    .member_expires
                    .insert(*member, expires);
                self.objects.credentials.withdrawn.remove(member);
            }
            Action::Certificate(CertificateAction::Delete(member)) => {
                self.assert_left(*member, "its certificate is deleted");
                self.trust.withdraw(*member);
                self.objects.credentials.member_expires.remove(member);
                self.objects.credentials.withdrawn.insert(*member);
            }
            Action::Object(ObjectAction::Create(singleton)) => {
                let object = self.object();
                if self.singleton(*singleton).is_none() {
                    *self.singleton(*singleton) = Some(object);
                    self.create_service(*singleton, &seen.0);
                }
            }
            Action::Object(ObjectAction::Repair { singleton, version }) => {
                let fresh = self.fresh("v");
                let object = self.singleton(*singleton).as_mut();
                let object = object.ok_or(Rejected("no such object"))?;
                guarded(&object.version, version)?;
                object.version = fresh;
                self.repair_service(*singleton, &seen.0);
            }
            Action::Object(ObjectAction::SetOwner {
                kind,
                name,
                version,
                owner,
            }) => return self.set_owner(*kind, name, version, *owner),
            Action::Object(ObjectAction::PublishUnready { is_on, version }) => {
                let fresh = self.fresh("v");
                let object = self.objects.client_service.as_mut();
                let object = object.ok_or(Rejected("no such object"))?;
                guarded(&object.version, version)?;
                object.version = fresh;
                self.publish_unready(*is_on);
            }
            Action::AppPods(action) => return self.write_app_pods(&seen.0, action),
            Action::Object(ObjectAction::CreateBudget { min_available }) => {
                if self.objects.budget.is_none() {
                    self.objects.budget = Some(self.budget(*min_available));
                    self.rendered_budget = Some(rendered_budget(seen, *min_available));
                }
            }
            Action::Object(ObjectAction::SetBudget {
                min_available,
                version,
            }) => {
                let fresh = self.fresh("v");
                let status = self
                    .cluster
                    .as_ref()
                    .and_then(|cluster| cluster.status.as_ref());
                let is_busy = status.is_some_and(|status| status.operation.is_some());
                let budget = self.objects.budget.as_mut().ok_or(Rejected("no budget"))?;
                guarded(&budget.object.version, version)?;
                assert!(
                    !is_busy || *min_available >= budget.min_available,
                    "the budget is opened while an operation runs"
                );
                budget.object.version = fresh;
                budget.object.drift = Drift::None;
                budget.object.owner = Owner::Ours;
                budget.min_available = *min_available;
                budget.generation += 1;
                self.rendered_budget = Some(rendered_budget(seen, *min_available));
            }
            Action::Object(ObjectAction::DeleteBudget { uid }) => {
                if self
                    .objects
                    .budget
                    .as_ref()
                    .is_some_and(|budget| budget.object.uid == *uid)
                {
                    self.objects.budget = None;
                }
            }
            Action::Volume(VolumeAction::Create(member)) => {
                self.admit(&seen.0, *member, Resource::Storage)?;
                self.create_volume(*member);
            }
            Action::Volume(VolumeAction::SetMemoryLimit(volume, bytes)) => {
                return self.set_memory_limit(volume, *bytes);
            }
            Action::Pod(PodAction::Resize(pod, memory)) => return self.resize_pod(pod, memory),
            Action::Pod(PodAction::SetVolumeSize(pod, bytes)) => {
                let found = self.objects.pod_of(pod.member).ok_or(Rejected("no pod"))?;
                guarded(&found.version, &pod.version)?;
                self.pod_mut(pod.member).volume_bytes = Some(*bytes);
            }
            Action::Pod(PodAction::MarkResized(pod, memory)) => {
                return self.mark_resized(&seen.0, pod, memory);
            }
            Action::Volume(VolumeAction::MarkFormatted(VersionedRef {
                member, version, ..
            })) => {
                return self.mark_volume(*member, version, VolumeState::Formatted);
            }
            Action::Volume(VolumeAction::Retire(
                VersionedRef {
                    member, version, ..
                },
                kept_for,
            )) => {
                self.abandon_unserved_restore(*member);
                self.assert_left(*member, "its volume is retired");
                self.mark_volume(*member, version, VolumeState::Retired)?;
                let volume = self.volume_entry(*member);
                volume.expect("it was marked").is_kept = kept_for.is_some();
            }
            Action::Volume(VolumeAction::DeleteUnused(VersionedRef {
                member,
                uid,
                version,
            })) => {
                assert_eq!(self.raft.config, None, "the store has begun");
                let mut volumes = self.objects.volumes.values_mut();
                if let Some(volume) = volumes.find(|volume| volume.uid == *uid) {
                    guarded(&volume.version, version)?;
                    let disk = &self.disks[uid];
                    let holds_data = disk.known.is_some() || disk.damage.is_some();
                    assert!(!holds_data, "the volume of {member} holds something");
                    volume.lifecycle = Lifecycle::Deleting;
                }
            }
            Action::Volume(VolumeAction::Delete(VersionedRef {
                member,
                uid,
                version,
            })) => {
                let volume = self
                    .objects
                    .volumes
                    .values_mut()
                    .find(|volume| volume.uid == *uid);
                if let Some(volume) = volume {
                    guarded(&volume.version, version)?;
                    assert!(!volume.is_kept, "{} is to be kept", volume.name);
                    assert_ne!(
                        volume.state,
                        VolumeState::Formatted,
                        "only a volume that is retired, or was never used, is deleted"
                    );
                    volume.lifecycle = Lifecycle::Deleting;
                }
                self.assert_left(*member, "its volume is deleted");
            }
            Action::Pod(PodAction::Create {
                member,
                volume_uid,
                start,
                is_voter,
            }) => {
                let volume = self
                    .objects
                    .volume_of(*member)
                    .ok_or(Rejected("no volume"))?;
                if volume.uid != *volume_uid
                    || volume.state == VolumeState::Retired
                    || volume.lifecycle != Lifecycle::Present
                {
                    return Err(Rejected("the volume is another or retired"));
                }
                self.admit(&seen.0, *member, Resource::Memory)?;
                self.create_pod(seen, *member, volume_uid, *start, *is_voter);
            }
            Action::Member(MemberAction::SetFenced { member, fenced }) => {
                if !serves(&self.objects, &self.disks, *member) {
                    return Err(Rejected("not connected"));
                }
                let volume = self.objects.volume_of(*member).expect("it serves");
                let disk = self.disks.get_mut(&volume.uid).expect("it serves");
                disk.is_fenced = *fenced;
            }
            Action::Member(MemberAction::RaiseFeatureLevel { leader, level }) => {
                let knows = |member| {
                    let pod = self.objects.pod_of(member);
                    pod.is_some_and(|pod| feature_level_max(pod) >= level.0)
                        && serves(&self.objects, &self.disks, member)
                };
                let config = self.raft.config.clone().unwrap_or_default();
                if self.raft.leader != Some(*leader) || !config.members().into_iter().all(knows) {
                    return Err(Rejected("not every member knows the level"));
                }
                self.raft.feature_level = self.raft.feature_level.max(level.0);
                self.raft.spread(&self.objects, &mut self.disks);
            }
            Action::Member(MemberAction::SetTakeover { leader, is_allowed }) => {
                return self.set_takeover(&seen.0, *leader, *is_allowed);
            }
            Action::Member(MemberAction::Recover(member)) => {
                return self.request_promotion(*member, crds::standby::Promote::Failover);
            }
            Action::Member(MemberAction::Promote {
                member, promote, ..
            }) => {
                return self.request_promotion(*member, *promote);
            }
            Action::Member(MemberAction::SetAccess { member, rules }) => {
                return self.set_access(seen, *member, rules.clone());
            }
            Action::Member(MemberAction::SetQuotas { leader, .. }) => {
                return self.set_quotas(&seen.0, *leader);
            }
            Action::Member(MemberAction::Snapshot(snapshot)) => {
                let watched = operator::clients::streams::wanted(&seen.1, &seen.0);
                assert!(
                    watched.contains_key(&snapshot.member),
                    "it has no connection"
                );
                if !self.contents.is_snapshot_stuck {
                    self.objects.responses.snapshot = Some(snapshot.clone());
                }
            }
            Action::Volume(VolumeAction::Expand(
                VersionedRef {
                    member, version, ..
                },
                size,
            )) => return self.grow_volume(*member, size, version),
            Action::Volume(VolumeAction::SetMetadata { claim, version }) => {
                let fresh = self.fresh("v");
                let volume = self.objects.volumes.get_mut(claim);
                let volume = volume.ok_or(Rejected("no volume"))?;
                guarded(&volume.version, version)?;
                (volume.version, volume.from_spec) = (fresh, resources::pvc::from_spec(&seen.0));
            }
            Action::Volume(VolumeAction::Take { claim, member }) => {
                return self.take_volume(claim, *member);
            }
            Action::Volume(VolumeAction::Reassign(
                VersionedRef {
                    member: from,
                    version,
                    ..
                },
                to,
            )) => {
                return self.hand_volume(*from, *to, version);
            }
            Action::Member(MemberAction::ConfirmLoss(survivors)) => {
                let reports = self.raft.reports(&self.objects, &self.disks);
                for survivor in survivors {
                    let report = reports
                        .get(&survivor.id)
                        .and_then(|one| one.report.as_deref());
                    let raft = report.and_then(|report| report.raft.as_ref());
                    let position = raft.and_then(|raft| raft.position);
                    if position.map(|position| position.last) != Some(survivor.last_log) {
                        return Err(Rejected("a survivor is another"));
                    }
                }
            }
            Action::Pod(PodAction::MarkVoter(VersionedRef {
                member, version, ..
            })) => return self.label_pod(*member, version),
            Action::Pod(PodAction::Delete(VersionedRef { member, uid, .. }, why)) => {
                if let Some(pod) = self.objects.pods.values_mut().find(|pod| pod.uid == *uid) {
                    if *why == DeleteReason::QuorumLost && pod.lifecycle == Lifecycle::Present {
                        let cluster = self.cluster.as_ref().expect("checked");
                        let status = cluster.status.clone().unwrap_or_default();
                        let nonce = status.recovery.and_then(|offer| offer.nonce);
                        assert!(nonce.is_some(), "nothing was offered");
                        assert_eq!(cluster.spec.recovery.acknowledge, nonce);
                        assert_eq!(self.raft.leader, None, "a leader loses its pod");
                    }
                    if *why == DeleteReason::Cancelled {
                        let is_new = self.raft.config.is_none();
                        assert!(
                            is_new || pod.start == StartMode::Restore,
                            "a member loses its pod"
                        );
                    }
                    if *why == DeleteReason::InPlaceRestore {
                        let status = self.cluster.as_ref().and_then(|known| known.status.clone());
                        let operation = status.and_then(|status| status.operation);
                        let kind = operation.map(|operation| operation.job.kind());
                        assert_eq!(kind, Some(OperationKind::RestoreInPlace));
                    }
                    if *why == DeleteReason::Ended {
                        assert_eq!(
                            pod.phase,
                            PodPhase::Ended,
                            "a pod that runs is not called ended"
                        );
                    }
                    pod.lifecycle = Lifecycle::Deleting;
                }
                if *why == DeleteReason::Hibernated {
                    let cluster = self.cluster.as_ref().expect("checked");
                    assert!(
                        cluster.spec.hibernated,
                        "a cluster that is awake loses a pod"
                    );
                }
                if *why == DeleteReason::Retired {
                    self.assert_left(*member, "its pod is deleted");
                }
            }
            Action::Pod(PodAction::SetImage {
                pod: VersionedRef {
                    member, version, ..
                },
                image,
                replaces,
                impact,
            }) => {
                let pod = self.objects.pod_of(*member).ok_or(Rejected("no pod"))?;
                guarded(&pod.version, version)?;
                let is_other = pod.image != *image;
                if is_other {
                    self.guarded_pod(*member, version, impact)?;
                }
                let replaced = replaces.clone();
                let pod = self.pod_mut(*member);
                let going = pod.container.clone();
                let going = going.filter(|_| pod.started_image != *image);
                assert!(
                    !is_other || going == replaced,
                    "the container that goes is the one that is there with another image"
                );
                pod.image.clone_from(image);
                pod.named_image.clone_from(&seen.0.spec.image);
                let uid = pod.uid.clone();
                if let Some(container) = replaced {
                    assert!(is_other, "an image that changes nothing replaces nothing");
                    pod.ready = false;
                    self.replaced.insert(uid, container);
                } else if is_other {
                    self.replaced.remove(&uid);
                }
            }
            Action::Pod(PodAction::SetAppImages {
                pod: VersionedRef {
                    member, version, ..
                },
                images,
                replaces,
            }) => {
                let pod = self.objects.pod_of(*member).ok_or(Rejected("no pod"))?;
                guarded(&pod.version, version)?;
                let app = resources::sidecar::App::of(&seen.0).expect("there is a template");
                let wanted = app.images();
                let known = pod.app.as_ref().expect("it has an app");
                let mut after = known.images.clone();
                after.extend(images.clone());
                assert_eq!(after, wanted, "what is set is what the spec names");
                let going: Vec<_> = images.keys().collect();
                let ids = going
                    .into_iter()
                    .filter_map(|name| known.containers.get(name));
                assert!(ids.eq(replaces), "what goes is what is there");
                self.replaced_apps.extend(replaces.clone());
                let app = self.pod_mut(*member).app.as_mut().expect("it has an app");
                app.images = wanted;
                app.problem = Some("an image is about to change".into());
            }
            Action::Pod(PodAction::Renew(
                VersionedRef {
                    member,
                    uid,
                    version,
                },
                impact,
            )) => {
                self.guarded_pod(*member, version, impact)?;
                let pod = self.pod_mut(*member);
                assert_eq!(pod.uid, *uid, "the version is of one pod");
                pod.lifecycle = Lifecycle::Deleting;
            }
            Action::Member(MemberAction::Format { member, volume_uid }) => {
                let volume = self
                    .objects
                    .volume_of(*member)
                    .ok_or(Rejected("no volume"))?;
                let disk = self.disks.get_mut(&volume.uid).ok_or(Rejected("no disk"))?;
                if volume.uid != *volume_uid || disk.stamped || disk.is_off {
                    return Err(Rejected("not this empty volume"));
                }
                if let Some(config) = &self.raft.config {
                    assert!(
                        !config.contains(*member),
                        "{member} has a seat and is formatted anew"
                    );
                }
                (disk.stamped, disk.member) = (true, Some(*member));
                let others = self.disks.iter().filter(|(uid, _)| *uid != volume_uid);
                let taken = others.filter(|(_, disk)| disk.member == Some(*member));
                assert_eq!(taken.count(), 0, "{member} has had another volume");
            }
            Action::Member(MemberAction::Initialize { on, voters }) => {
                return self.initialize(*on, voters);
            }
            Action::Member(MemberAction::Reserve { count, .. }) => {
                return self.reserve(&seen.0, *count);
            }
            Action::Member(MemberAction::AddLearners(guard, members)) => {
                let mut next = self.guarded_config(*guard)?;
                next.learners.extend(members);
                self.commit(next);
            }
            Action::Member(MemberAction::RemoveLearners(guard, members)) => {
                let mut next = self.guarded_config(*guard)?;
                next.learners.retain(|learner| !members.contains(learner));
                self.commit(next);
            }
            Action::Member(MemberAction::SetVoters(guard, voters)) => {
                return self.set_voters(voters, *guard);
            }
            Action::Member(MemberAction::TransferLeader(guard, to)) => {
                if let Ok(config) = self.guarded_config(*guard) {
                    assert!(!config.learners.contains(to), "a learner is to lead");
                }
                let is_behind = self.raft.slow.contains(to);
                if self.raft.term != guard.term
                    || !serves(&self.objects, &self.disks, *to)
                    || is_behind
                {
                    return Err(Rejected("another term, or no successor"));
                }
                self.raft.leader = Some(*to);
                self.raft.term += 1;
            }
            Action::Backup(BackupAction::UpdateRestoreStatus {
                name,
                version,
                status,
            }) => return self.note_restore(name, version, (**status).clone()),
            about_backups => return self.backup_effect(about_backups),
        }
        Ok(())
    }

    /// Checks the guards of a change to a pod. The change must not take down a second voter.
    fn guarded_pod(&self, member: MemberId, version: &str, impact: &Impact) -> Outcome {
        let pod = self.objects.pod_of(member).ok_or(Rejected("no pod"))?;
        guarded(&pod.version, version)?;
        if let Impact::Vote { of } = impact
            && of.len() > 1
        {
            let pods = &self.pods();
            let budget = self.objects.budget.as_ref();
            if !budget.is_some_and(|budget| budget.allows_down(member, of, pods)) {
                return Err(Rejected("the budget is open or not all others are up"));
            }
        }
        let voters = self.raft.config.iter().flat_map(|config| &config.voters);
        let voters: Vec<MemberId> = voters.copied().collect();
        let is_up = |member: MemberId| serves(&self.objects, &self.disks, member);
        let can_lead = voters.iter().filter(|voter| is_up(**voter)).count() * 2 > voters.len();
        if voters.contains(&member) && is_up(member) && can_lead {
            let down: Vec<&MemberId> = voters.iter().filter(|voter| !is_up(**voter)).collect();
            assert!(down.is_empty(), "{member} is taken down while {down:?} are");
            assert!(
                *impact != Impact::Nothing || voters.len() == 1 || self.is_told_to_go(member),
                "{member} serves, and its change is called free"
            );
        }
        Ok(())
    }

    fn pods(&self) -> Vec<operator::world::Pod> {
        self.objects.pods.values().cloned().collect()
    }

    fn is_told_paused(&self) -> bool {
        let mut paused = self.cluster.iter().filter(|cluster| cluster.spec.paused);
        paused.any(|cluster| {
            let status = cluster.status.as_ref();
            status.is_some_and(|status| is_true(&status.conditions, ConditionType::Paused))
        })
    }

    pub fn recheck_cluster(&self, seen: &TaskStoreCluster) -> Outcome {
        let now = self.cluster.as_ref().map(|cluster| &cluster.metadata);
        let same = now.is_some_and(|now| {
            now.resource_version == seen.metadata.resource_version && now.uid == seen.metadata.uid
        });
        if same {
            Ok(())
        } else {
            Err(Rejected("the cluster object moved"))
        }
    }

    /// A restored member serves only after its volume is marked as formatted. Until then, the bucket has all its data.
    fn abandon_unserved_restore(&mut self, member: MemberId) {
        let is_unserved = self.objects.volume_of(member).is_some_and(|volume| {
            let disk = self.disks.get(&volume.uid);
            volume.state == VolumeState::Unformatted
                && disk.is_some_and(|disk| disk.restore_progress.is_some())
        });
        let members = self.raft.config.as_ref().map(|it| it.members());
        if is_unserved && members == Some([member].into()) {
            assert_eq!(self.raft.acknowledged, 0, "{member} has served");
            self.raft.config = None;
        }
    }

    /// Asserts that a member is in no configuration, or only in one of an incarnation that the user has abandoned.
    pub(super) fn assert_left(&self, member: MemberId, what: &str) {
        let status = self.cluster.as_ref().and_then(|known| known.status.clone());
        let identity = status.and_then(|status| status.identity);
        if identity.is_some_and(|identity| identity.incarnation > member.incarnation()) {
            return;
        }
        if let Some(config) = &self.raft.config {
            assert!(
                !config.contains(member),
                "{what} while {member} is in {config:?}"
            );
        }
    }

    fn singleton(&mut self, singleton: Singleton) -> &mut Option<operator::world::Object> {
        match singleton {
            Singleton::ServiceAccount => &mut self.objects.account,
            Singleton::PeerService => &mut self.objects.peer_service,
            Singleton::ClientService => &mut self.objects.client_service,
        }
    }

    fn set_owner(&mut self, kind: Owned, name: &str, version: &str, owner: Owner) -> Outcome {
        let fresh = self.fresh("v");
        let (known, now) = match kind {
            Owned::Volume => {
                let volume = self
                    .objects
                    .volumes
                    .get_mut(name)
                    .ok_or(Rejected("no volume"))?;
                (&mut volume.version, &mut volume.owner)
            }
            Owned::Pod => {
                let pod = self.objects.pods.get_mut(name).ok_or(Rejected("no pod"))?;
                (&mut pod.version, &mut pod.owner)
            }
            Owned::Singleton(singleton) => {
                let object = self
                    .singleton(singleton)
                    .as_mut()
                    .ok_or(Rejected("no object"))?;
                (&mut object.version, &mut object.owner)
            }
        };
        guarded(known, version)?;
        *known = fresh;
        *now = owner;
        Ok(())
    }

    /// Creates a pod from the spec that the operator has seen, which may be outdated.
    fn create_pod(
        &mut self,
        (cluster, observed): &(TaskStoreCluster, Observed),
        member: MemberId,
        volume_uid: &str,
        start: operator::world::StartMode,
        is_voter: bool,
    ) {
        let cluster_id = self
            .objects
            .volume_of(member)
            .expect("checked")
            .cluster_id
            .clone();
        let volume = self.objects.volume_of(member).expect("checked");
        let identity = resources::pod::Identity {
            cluster_id: &cluster_id,
            member,
            volume: &volume.name,
            volume_uid,
            restore: observed
                .restore_request(cluster)
                .filter(|_| start == StartMode::Restore),
            placement: Placement::of(cluster, observed, member),
        };
        assert_eq!(identity.restore.is_some(), start == StartMode::Restore);
        let image = resources::pod::member_image(cluster, observed, member, start);
        let released = resources::release::for_member(cluster, observed, member, start);
        let cluster = &*sizes::for_member(&released, member, observed.volume_of(member));
        let mut pod = resources::pod::build(cluster, &identity, image, start, is_voter);
        self.stamp(&mut pod.metadata);
        let annotations = pod.metadata.annotations.as_ref().expect("rendered");
        let hash = annotations.get(annotation::TEMPLATE_HASH).cloned();
        assert_eq!(hash, Some(resources::spec_hash::hash(&cluster.spec)));
        let uid = pod.metadata.uid.clone().expect("stamped");
        if asks_too_much(&pod) {
            self.too_big.insert(uid.clone());
        }
        if let Some(selector) = pod.spec.as_ref().and_then(|it| it.node_selector.clone()) {
            self.node_selectors.insert(uid.clone(), selector);
        }
        if self.has_affinity || start != StartMode::Serve {
            self.rendered_pods.insert(uid, pod.clone());
        }
        let labels = pod.metadata.labels.as_ref().expect("rendered");
        assert_eq!(labels.get(label::VOTER).is_some(), is_voter);
        let pod = objects::pod(&pod, &self.uid()).expect("what we render can be read");
        assert_eq!(pod.name, names::pod("demo", member));
        self.objects.pods.entry(pod.name.clone()).or_insert(pod);
    }

    pub(super) fn stamp(&mut self, meta: &mut ObjectMeta) {
        meta.uid = Some(self.fresh("uid"));
        meta.resource_version = Some(self.fresh("v"));
        meta.creation_timestamp = Some(Time(self.now));
    }

    fn label_pod(&mut self, member: MemberId, version: &str) -> Outcome {
        let fresh = self.fresh("v");
        let pod = self.pod_entry(member).ok_or(Rejected("no pod"))?;
        guarded(&pod.version, version)?;
        pod.version = fresh;
        pod.is_voter = true;
        Ok(())
    }
}

fn rendered_budget(
    (cluster, observed): &(TaskStoreCluster, Observed),
    min_available: u32,
) -> PodDisruptionBudget {
    resources::disruption_budget::build(cluster, min_available, observed.is_any_fenced())
}

/// Whether the pod requests more CPU than any node has.
fn asks_too_much(pod: &Pod) -> bool {
    let requests = pod.spec.as_ref().and_then(|spec| {
        let resources = resources::pod::member_container(spec)?.resources.as_ref()?;
        resources.requests.as_ref()?.get("cpu")
    });
    requests
        .and_then(crds::quantity::units)
        .is_some_and(|cpus| cpus > 64)
}

pub fn guarded(now: &str, seen: &str) -> Outcome {
    if now == seen {
        Ok(())
    } else {
        Err(Rejected("the object moved"))
    }
}
