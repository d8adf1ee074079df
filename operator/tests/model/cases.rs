//! The scenarios that `crash_plans`, `stale_views` and `wakes` run.

use crds::MemberId;
use crds::cluster::{OnDrain, VolumePolicy};
use crds::split::SplitPhase;
use crds::standby::Promote;
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::world::{Lifecycle, PodPhase, RestoreProgress, VolumeState};

use crate::autoscaling;
use crate::world::autoscaling::Resizing;
use crate::world::faults::Effects;
use crate::world::watches::View;
use crate::world::{self, World};

/// A settled cluster, and an event that happens to it.
pub struct Case {
    pub name: &'static str,
    /// Initial number of members; 0 if the cluster does not exist yet.
    from: i32,
    happens: fn(&mut World),
}

pub fn resize<const TO: i32>(world: &mut World) {
    world.edit(|cluster| cluster.spec.replicas = TO);
}

fn create<const SIZE: i32>(world: &mut World) {
    world.create(SIZE, VolumePolicy::Retain, VolumePolicy::Delete);
}

fn restore<const SIZE: i32>(world: &mut World) {
    world.create_restored(SIZE);
}

/// The bucket knows of a later incarnation than the restored one.
fn restore_outlived(world: &mut World) {
    world.create_restored(1);
    world.restore_response = Some(RestoreProgress::IncarnationTaken(7));
}

fn follow(world: &mut World) {
    world.create_standby(Promote::Never);
}

fn switch_over(world: &mut World) {
    follow(world);
    world.run();
    world.promote(Promote::Switchover);
}

/// The primary was restored before, so the standby has to change its incarnation.
fn fail_over(world: &mut World) {
    world.create_standby(Promote::Failover);
    world.takeover.is_primary_lost = true;
    world.restore_response = Some(RestoreProgress::IncarnationTaken(7));
}

fn lose_pods_when_sealed(world: &mut World) {
    world.allow_takeover();
    world.run();
    world.seal();
    lose_pods(world);
}

fn lose_pods_during_a_split(world: &mut World) {
    world.allow_takeover();
    world.run();
    world.split(SplitPhase::Draining);
    world.run();
    world.split(SplitPhase::Moved);
    lose_pods(world);
}

/// The bucket rejects the restore permanently.
fn restore_refused(world: &mut World) {
    world.create_restored(3);
    reject(world);
}

fn reject(world: &mut World) {
    world.restore_response = Some(RestoreProgress::Rejected("a segment is damaged".into()));
}

/// The store is backed up first, and then restored in place from the bucket.
fn restore_in_place(world: &mut World) {
    world.back_up(|policy| policy.log_shipping = false);
    world.run();
    world.restore_in_place("back", |_| {});
}

/// The log after the backup is in the bucket too, and log shipping continues during the restore.
fn restore_in_place_from_log(world: &mut World) {
    world.back_up(|_| {});
    world.run();
    world.restore_in_place("back", |_| {});
}

/// The bucket rejects the restore, so the store keeps serving.
fn restore_in_place_rejected(world: &mut World) {
    restore_in_place(world);
    reject(world);
}

/// The end of the pod on the dead node is never confirmed, and the user accepts that.
fn restore_in_place_with_dead_node(world: &mut World) {
    let lost = MemberId::new(1, 3);
    let node = world.pod_mut(lost).node.clone();
    world.kill_node(&node.expect("it runs somewhere"));
    world.edit(|cluster| cluster.spec.recovery.accept_unconfirmed = vec![lost]);
    restore_in_place(world);
}

/// Somebody has labelled the volumes of an earlier cluster of this name as retired.
fn restore_beside(world: &mut World) {
    world.delete_cluster();
    world.run();
    for volume in world.objects.volumes.values_mut() {
        volume.state = VolumeState::Retired;
    }
    world.raft = world::Raft::default();
    world.create_restored(3);
}

/// Every other pod has ended; the rest are terminating.
fn lose_pods(world: &mut World) {
    world.tick(60);
    for (number, pod) in world.objects.pods.values_mut().enumerate() {
        match number % 2 {
            0 => pod.phase = PodPhase::Ended,
            _ => pod.lifecycle = Lifecycle::Deleting,
        }
    }
}

fn delete_and_create(world: &mut World) {
    let size = world
        .cluster
        .as_ref()
        .map_or(3, |cluster| cluster.spec.replicas);
    world.delete_cluster();
    world.run();
    world.create(size, VolumePolicy::Retain, VolumePolicy::Delete);
}

fn take_certificate(world: &mut World) {
    world.secrets = vec!["web".into()];
    world.edit(|cluster| cluster.spec.tls.secret_name = Some("web".into()));
}

fn take_certificate_and_return_it(world: &mut World) {
    take_certificate(world);
    world.run();
    world.edit(|cluster| cluster.spec.tls.secret_name = None);
}

fn require_client_certificates(world: &mut World) {
    world.secrets = vec!["apps".into()];
    world.edit(|cluster| cluster.spec.tls.client_ca_secret_name = Some("apps".into()));
}

fn hibernate(world: &mut World) {
    world.edit(|cluster| cluster.spec.hibernated = true);
}

fn hibernate_and_wake(world: &mut World) {
    hibernate(world);
    world.run();
    world.edit(|cluster| cluster.spec.hibernated = false);
}

/// The volume was lost long enough ago for its member to be replaced at once.
pub fn lose_volume(world: &mut World) {
    world.lose_volume(MemberId::new(1, 2));
    world.run();
    world.tick(600);
}

fn lose_volume_of_leader(world: &mut World) {
    let leader = world.raft.leader.expect("it serves");
    world.lose_volume(leader);
    world.run();
    world.tick(600);
}

/// The member's volume stays behind, and the user does not want to wait for the node.
fn drain(world: &mut World) {
    world.edit(|cluster| cluster.spec.replacement.on_drain = OnDrain::Replace);
    world.cordoned.push("n2".into());
    world.evict(MemberId::new(1, 2));
}

fn grow(world: &mut World) {
    world.edit(|cluster| cluster.spec.storage.size = Quantity("20Gi".into()));
}

fn fence(world: &mut World) {
    let leader = world.raft.leader.expect("it serves");
    world.edit(|cluster| cluster.spec.fenced = vec![leader]);
}

/// The leader's pod stays until the app in it has ended, and the member keeps running.
fn evict_leader_beside_slow_app(world: &mut World) {
    give_template(world);
    world.run();
    world.apps_end_at = Some(world.now + SignedDuration::from_mins(5));
    let leader = world.raft.leader.expect("it serves");
    world.evict(leader);
}

fn lose_node(world: &mut World) {
    world.kill_node("n2");
    world.run();
    world.tick(600);
}

/// The replaced member's successor shares a node with another voter, until the dead node is back.
fn share_node(world: &mut World) {
    world.cordoned.push("n4".into());
    lose_node(world);
    world.run();
    world.tick(3_700);
    world.revive_node("n2");
}

/// The node only seems to have room for one of the two voters.
fn share_node_beside_full_one(world: &mut World) {
    share_node(world);
    world.full.push("n2".into());
}

/// The disks of a majority are gone permanently, and the user lets the store continue with the remaining members.
fn lose_quorum(world: &mut World) {
    for number in [2, 3, 4] {
        world.lose_volume(MemberId::new(1, number));
    }
    acknowledge(world);
}

/// The end of the pods is never confirmed either, and the user accepts that.
fn lose_quorum_of_nodes(world: &mut World) {
    for number in [2, 3] {
        let node = world.pod_mut(MemberId::new(1, number)).node.clone();
        world.kill_node(&node.expect("it runs somewhere"));
    }
    world.edit(|cluster| {
        let accepted = [2, 3].map(|number| MemberId::new(1, number));
        cluster.spec.recovery.accept_unconfirmed = accepted.to_vec();
    });
    acknowledge(world);
}

fn acknowledge(world: &mut World) {
    world.run();
    world.run_after(60);
    world.acknowledge();
}

pub fn change_image(world: &mut World) {
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
}

fn change_version(world: &mut World) {
    world.edit(|cluster| {
        cluster.spec.image = Some("next:1".into());
        cluster.spec.feature_level = Some(11);
    });
}

/// The older version stops at the first member, which is not replaced.
fn correct_older_version(world: &mut World) {
    change_version(world);
    world.run();
    change_image(world);
    outlast(world);
    change_version(world);
}

pub fn change_resources(world: &mut World) {
    world.edit(|cluster| {
        let cpu = ("cpu".to_owned(), Quantity("1".into()));
        cluster.spec.resources.requests.extend([cpu]);
    });
}

fn correct_image(world: &mut World) {
    world.edit(|cluster| cluster.spec.image = Some("bad:1".into()));
    world.run();
    change_image(world);
}

fn change_and_resize(world: &mut World) {
    change_resources(world);
    resize::<5>(world);
}

fn give_template(world: &mut World) {
    world.set_template("app:1", "work");
}

fn change_app_image(world: &mut World) {
    give_template(world);
    world.run();
    world.set_template("app:2", "work");
}

/// The bad image stops at the first member.
fn correct_app_image(world: &mut World) {
    give_template(world);
    world.run();
    world.set_template("bad:1", "work");
    world.run();
    world.set_template("app:2", "work");
}

/// The image changes while the app of every member keeps crashing.
fn change_image_beside_broken_app(world: &mut World) {
    world.set_template("crashing:1", "work");
    // A rolling update would stop at the first pod.
    lose_pods(world);
    outlast(world);
    change_image(world);
}

fn take_template(world: &mut World) {
    give_template(world);
    world.run();
    world.edit(|cluster| cluster.spec.template = None);
}

/// The new CA is about to be trusted.
fn rotate(world: &mut World) {
    world.edit(|cluster| cluster.spec.tls.rotate = Some("leaked".into()));
}

/// The new CA is trusted, and is about to sign.
fn rotate_and_sign(world: &mut World) {
    rotate(world);
    world.run();
    world.tick(600);
}

/// The new CA signs, and the old one is about to be removed.
fn rotate_and_forget(world: &mut World) {
    rotate_and_sign(world);
    world.run();
    world.tick(600);
}

fn lose_status(world: &mut World) {
    world.edit(|cluster| cluster.status = None);
}

fn lose_status_and_pods(world: &mut World) {
    lose_status(world);
    lose_pods(world);
}

fn keep_volumes_no_longer(world: &mut World) {
    world.edit(|cluster| {
        cluster.spec.storage.when_deleted = VolumePolicy::Delete;
        cluster.spec.replicas = 3;
    });
}

/// The case starts an hour before noon, and continues an hour after it.
fn schedule_backup(world: &mut World) {
    world.schedule_backups("0 12 * * *");
    world.run();
    world.tick(7_200);
}

fn back_up_by_hand(world: &mut World) {
    world.back_up(|policy| policy.log_shipping = false);
    world.create_backup("by-hand");
}

/// Somebody has damaged the contents of the bucket.
fn fail_restore_test(world: &mut World) {
    world.bucket.rot = Some("a part is torn".into());
    back_up_by_hand(world);
}

fn lose_member_in_backup(world: &mut World) {
    back_up_by_hand(world);
    let member = world.until_under_way();
    world.pod_mut(member).lifecycle = Lifecycle::Deleting;
}

fn lose_operator_in_backup(world: &mut World) {
    back_up_by_hand(world);
    world.until_under_way();
    world.replace_operator();
}

/// Members may not write to the destination at first. Once they may, the next backup finds out.
fn correct_destination(world: &mut World) {
    world.bucket.lacks = Some("write".into());
    back_up_by_hand(world);
    outlast(world);
    world.bucket.lacks = None;
    world.tick(1);
    world.create_backup("later");
}

/// Two of three backups are to be deleted, while a restore reads one of them.
fn keep_one_backup(world: &mut World) {
    for name in ["one", "two"] {
        back_up_by_hand(world);
        world.create_backup(name);
        world.run();
        world.tick(60);
    }
    world.objects.backups.in_use.insert("one".into());
    world.back_up(|policy| policy.keep.count = Some(1));
    world.create_backup("three");
}

fn back_up_no_more(world: &mut World) {
    world.back_up(|_| {});
    world.run();
    world.edit(|cluster| cluster.spec.backup = None);
}

/// During the pause, the user changes the spec and pods are lost. The operator handles all of it at once.
fn pause_and_go_on(world: &mut World) {
    world.edit(|cluster| cluster.spec.paused = true);
    world.run();
    lose_pods(world);
    change_and_resize(world);
    world.run();
    world.edit(|cluster| cluster.spec.paused = false);
}

fn resize_and_back(world: &mut World) {
    resize::<5>(world);
    for _ in 0..6 {
        world.step();
    }
    resize::<3>(world);
}

fn outgrow(world: &mut World) {
    autoscaling::scaling::<3>(world);
    (world.contents.used_mib, world.contents.payload_mib) = (100, 3_000);
}

fn outgrow_without_resize(world: &mut World) {
    outgrow(world);
    (world.room.resizing, world.has_fixed_volumes) = (Resizing::Rejected, true);
}

fn scale_down(world: &mut World) {
    outgrow(world);
    world.run();
    world.contents.used_mib = 0;
    world.edit(|cluster| {
        let range = cluster.spec.autoscaling.as_mut().expect("a range");
        range.scale_down_after = serde_json::from_value("10m".into()).expect("a duration");
    });
    world.run();
    world.tick(600);
}

fn recover_grown_store(world: &mut World) {
    world.create_recovering(&["lost"]);
    autoscaling::enable(world);
    (world.room.source, world.has_fixed_volumes) = (Some(autoscaling::LARGE), true);
    (world.contents.used_mib, world.contents.payload_mib) = (300, 4_700);
}

#[rustfmt::skip]
pub static CASES: &[Case] = &[
    Case { name: "create 1", from: 0, happens: create::<1> },
    Case { name: "create 3", from: 0, happens: create::<3> },
    Case { name: "create 5", from: 0, happens: create::<5> },
    Case { name: "restore 1", from: 0, happens: restore::<1> },
    Case { name: "restore 3", from: 0, happens: restore::<3> },
    Case { name: "restore what has lived on", from: 0, happens: restore_outlived },
    Case { name: "restore rejected", from: 0, happens: restore_refused },
    Case { name: "restore beside a retired volume", from: 3, happens: restore_beside },
    Case { name: "standby follows", from: 0, happens: follow },
    Case { name: "switchover", from: 0, happens: switch_over },
    Case { name: "failover", from: 0, happens: fail_over },
    Case { name: "no predecessor", from: 0, happens: |world| world.create_recovering(&[]) },
    Case { name: "predecessor recovered", from: 0, happens: |world| world.create_recovering(&["lost"]) },
    Case { name: "takeover allowed", from: 3, happens: World::allow_takeover },
    Case { name: "pods lost when sealed", from: 3, happens: lose_pods_when_sealed },
    Case { name: "pods lost during a split", from: 3, happens: lose_pods_during_a_split },
    Case { name: "gone back in place", from: 3, happens: restore_in_place },
    Case { name: "gone back in place by the log", from: 3, happens: restore_in_place_from_log },
    Case { name: "in-place restore rejected", from: 3, happens: restore_in_place_rejected },
    Case { name: "gone back in place beside a dead node", from: 3, happens: restore_in_place_with_dead_node },
    Case { name: "scale 1 to 3", from: 1, happens: resize::<3> },
    Case { name: "scale 3 to 5", from: 3, happens: resize::<5> },
    Case { name: "scale 5 to 7", from: 5, happens: resize::<7> },
    Case { name: "scale 1 to 5", from: 1, happens: resize::<5> },
    Case { name: "scale 1 to 7", from: 1, happens: resize::<7> },
    Case { name: "scale 3 to 7", from: 3, happens: resize::<7> },
    Case { name: "scale 7 to 5", from: 7, happens: resize::<5> },
    Case { name: "scale 7 to 3", from: 7, happens: resize::<3> },
    Case { name: "scale 7 to 1", from: 7, happens: resize::<1> },
    Case { name: "scale 5 to 1", from: 5, happens: resize::<1> },
    Case { name: "scale 5 to 3", from: 5, happens: resize::<3> },
    Case { name: "scale 3 to 1", from: 3, happens: resize::<1> },
    Case { name: "scale out taken back", from: 3, happens: resize_and_back },
    Case { name: "pods lost", from: 3, happens: lose_pods },
    Case { name: "paused and gone on", from: 3, happens: pause_and_go_on },
    Case { name: "deleted and created", from: 3, happens: delete_and_create },
    Case { name: "status lost", from: 3, happens: lose_status },
    Case { name: "status and pods lost", from: 3, happens: lose_status_and_pods },
    Case { name: "hibernated", from: 3, happens: hibernate },
    Case { name: "woken", from: 3, happens: hibernate_and_wake },
    Case { name: "volume lost", from: 3, happens: lose_volume },
    Case { name: "volume of the leader lost", from: 5, happens: lose_volume_of_leader },
    Case { name: "node lost", from: 3, happens: lose_node },
    Case { name: "voters moved apart", from: 3, happens: share_node },
    Case { name: "voters not moved apart", from: 3, happens: share_node_beside_full_one },
    Case { name: "migrated to other nodes", from: 3, happens: |world| world.set_pool(Some("green")) },
    Case { name: "one migrated to another class", from: 1, happens: |world| world.set_class(Some("fast")) },
    Case { name: "leader fenced", from: 3, happens: fence },
    Case { name: "volumes grown", from: 3, happens: grow },
    Case { name: "grown in place", from: 0, happens: outgrow },
    Case { name: "grown by replacement", from: 0, happens: outgrow_without_resize },
    Case { name: "scaled down", from: 0, happens: scale_down },
    Case { name: "grown store recovered", from: 0, happens: recover_grown_store },
    Case { name: "node drained", from: 3, happens: drain },
    Case { name: "quorum lost of 3", from: 3, happens: lose_quorum },
    Case { name: "quorum lost of 5", from: 5, happens: lose_quorum },
    Case { name: "quorum of nodes lost", from: 3, happens: lose_quorum_of_nodes },
    Case { name: "image changed", from: 3, happens: change_image },
    Case { name: "image put right", from: 3, happens: correct_image },
    Case { name: "version changed", from: 3, happens: change_version },
    Case { name: "older version put right", from: 3, happens: correct_older_version },
    Case { name: "resources changed", from: 3, happens: change_resources },
    Case { name: "resources and size changed", from: 3, happens: change_and_resize },
    Case { name: "template given", from: 3, happens: give_template },
    Case { name: "app image changed", from: 3, happens: change_app_image },
    Case { name: "app image put right", from: 3, happens: correct_app_image },
    Case { name: "image changed beside a broken app", from: 3, happens: change_image_beside_broken_app },
    Case { name: "leader evicted beside a slow app", from: 3, happens: evict_leader_beside_slow_app },
    Case { name: "template taken away", from: 3, happens: take_template },
    Case { name: "authority replaced", from: 3, happens: rotate },
    Case { name: "next authority signs", from: 3, happens: rotate_and_sign },
    Case { name: "last authority goes", from: 3, happens: rotate_and_forget },
    Case { name: "certificate of the user's taken", from: 3, happens: take_certificate },
    Case { name: "certificate of the user's returned", from: 3, happens: take_certificate_and_return_it },
    Case { name: "clients asked for certificates", from: 3, happens: require_client_certificates },
    Case { name: "backup scheduled", from: 3, happens: schedule_backup },
    Case { name: "backup by hand", from: 3, happens: back_up_by_hand },
    Case { name: "drill failed", from: 3, happens: fail_restore_test },
    Case { name: "member lost in a backup", from: 3, happens: lose_member_in_backup },
    Case { name: "operator lost in a backup", from: 3, happens: lose_operator_in_backup },
    Case { name: "destination put right", from: 3, happens: correct_destination },
    Case { name: "backups kept no longer", from: 3, happens: keep_one_backup },
    Case { name: "backed up no more", from: 3, happens: back_up_no_more },
    Case { name: "volumes kept no longer", from: 5, happens: keep_volumes_no_longer },
];

impl Case {
    /// Returns the world right after the event.
    pub fn begin(&self) -> World {
        let mut world = World::new();
        if self.from > 0 {
            world.create(self.from, VolumePolicy::Retain, VolumePolicy::Delete);
            world.run();
        }
        (self.happens)(&mut world);
        world
    }
}

/// Returns all cases, or the one that `ONLY` names.
pub fn chosen() -> Vec<&'static Case> {
    let only = std::env::var("ONLY").ok();
    let is_chosen = |case: &&Case| only.as_deref().is_none_or(|only| only == case.name);
    let chosen: Vec<&Case> = CASES.iter().filter(is_chosen).collect();
    assert!(!chosen.is_empty(), "no case is named {only:?}");
    chosen
}

/// Runs a turn and a reconcile. Returns whether anything changed.
pub fn turn_and_reconcile(world: &mut World, effects: &mut Effects) -> bool {
    let (moved, before) = (world.turn(), effects.done);
    let last_reconcile = |seen: &View| world.is_triggered(seen) || effects.is_stalled();
    let Some(seen) = world.look().filter(last_reconcile) else {
        return moved;
    };
    world.reconcile_with_faults(seen, effects);
    moved || effects.done > before || effects.is_stalled()
}

/// Lets enough time pass for everything that only waits for time. A new operator measures from zero how long a
/// member has been lost, and cancelled replacements count towards the hourly limit.
pub fn outlast(world: &mut World) {
    for _ in 0..3 {
        settle(world, &mut Effects::without_faults());
        world.tick(3_700);
    }
    settle(world, &mut Effects::without_faults());
}

/// Far more reconciles than any case needs.
pub const RECONCILES_MAX: usize = 300;

pub fn settle(world: &mut World, effects: &mut Effects) {
    for _ in 0..RECONCILES_MAX {
        if !turn_and_reconcile(world, effects) {
            return;
        }
    }
    panic!(
        "nothing settles: {:#?} {:#?}",
        world.summary(),
        world.waits()
    );
}
