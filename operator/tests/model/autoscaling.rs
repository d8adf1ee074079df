//! Tests each rule of autoscaling. Every test runs twice: the second time, the operator crashes after each action.

use std::collections::BTreeSet;

use crds::cluster::VolumePolicy;
use crds::standby::Promote;
use crds::{ConditionType, TaskStoreCluster};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::actions::{Action, PodAction, VolumeAction};
use operator::status::transitions;
use operator::world::capacity::{DataUsage, FullNamespaces, MIB};
use operator::world::sizes::{self, Resource};
use operator::world::{Lifecycle, VolumeState};
use serde_json::json;

use crate::capacity::{assert_condition, condition, set_limit, status};
use crate::world::autoscaling::Resizing;
use crate::world::text;
use crate::world::{World, m};

use ConditionType::{Degraded, Progressing, Ready, ScalingLimited, Stalled};

/// Sets the range: 512Mi to 2Gi of memory, and 10Gi to 40Gi of storage.
pub fn enable(world: &mut World) {
    set_limit(world, "512Mi");
    let range = serde_json::from_value(json!({"maxMemory": "2Gi", "maxStorage": "40Gi"}));
    world.edit(|cluster| {
        cluster.spec.autoscaling = range.expect("a range");
    });
}

/// Creates a store that has settled at its minimum.
pub fn scaling<const REPLICAS: i32>(world: &mut World) {
    world.create(REPLICAS, VolumePolicy::Retain, VolumePolicy::Delete);
    enable(world);
    world.run();
}

/// The data of a store that needs 2Gi of memory and 20Gi of storage.
pub const LARGE: DataUsage = DataUsage {
    memory_bytes: 300 * MIB,
    storage_bytes: 5_000 * MIB,
    history_bytes: 0,
};

struct Test {
    world: World,
    crashes: bool,
    events: Vec<String>,
}

fn twice(begin: fn(&mut World), test: impl Fn(&mut Test)) {
    for crashes in [false, true] {
        let mut world = World::new();
        begin(&mut world);
        world.done.clear();
        println!("crashes: {crashes}");
        test(&mut Test {
            world,
            crashes,
            events: Vec::new(),
        });
    }
}

impl Test {
    /// Runs until nothing changes. A store that serves must never lose its quorum, and the spec never changes.
    fn run(&mut self) {
        let (world, mut repeated) = (&mut self.world, BTreeSet::new());
        let spec = |world: &World| world.cluster.as_ref().map(|it| it.spec.clone());
        let (before, was_ready) = (
            spec(world),
            world.raft.leader.is_some() && world.objects.pods.len() > 1,
        );
        for _ in 0..600 {
            let moved = world.turn();
            let Some(seen) = world.look().filter(|seen| world.is_triggered(seen)) else {
                if moved {
                    continue;
                }
                return assert_eq!(spec(world), before);
            };
            // What only the operator's memory holds must be repeated after a crash, so each action causes only one.
            let plan = world.plan_for(&seen);
            let mut actions = plan
                .actions
                .iter()
                .filter(|_| self.crashes && !plan.must_record(&seen.0));
            let crash_after = actions.position(|action| repeated.insert(text::describe(action)));
            let done = world.reconcile_once(&seen, crash_after.map_or(usize::MAX, |at| at + 1));
            done.iter().for_each(|line| println!("  {line}"));
            if crash_after.is_some() {
                world.replace_operator();
            }
            let written = world
                .cluster
                .as_ref()
                .and_then(|it| it.status.clone())
                .unwrap_or_default();
            // Two operations never begin at the same time, which their IDs rely on.
            world.tick(
                (written.operation.is_none() && operator::world::job(&seen.0).is_some()).into(),
            );
            let events =
                transitions::between(&seen.0.status.unwrap_or_default(), &written, text::NAMES)
                    .into_iter();
            self.events.extend(
                events
                    .filter(|it| it.reason.starts_with("Scal"))
                    .map(|it| it.message),
            );
            if was_ready {
                world.check_quorum("autoscaling went on");
            }
        }
        panic!("nothing settles: {:#?}", world.waits());
    }

    fn after(&mut self, seconds: i64) {
        self.world.tick(seconds);
        self.run();
    }

    fn fill(&mut self, used_mib: u64, payload_mib: u64) {
        (
            self.world.contents.used_mib,
            self.world.contents.payload_mib,
        ) = (used_mib, payload_mib);
        self.run();
    }

    fn cluster(&self) -> &TaskStoreCluster {
        self.world.cluster.as_ref().expect("there is a cluster")
    }

    fn edit_range(&mut self, range: serde_json::Value) {
        let range = serde_json::from_value(range).expect("a range");
        self.world.edit(|cluster| cluster.spec.autoscaling = range);
        self.run();
    }

    /// Returns each member's memory limit in MiB and volume in GiB, without repetitions.
    fn sizes(&self) -> Vec<(u64, u64)> {
        let objects = &self.world.objects;
        let sizes = objects.pods.values().map(|pod| {
            let volume = objects
                .volume_of(pod.member)
                .and_then(|it| it.capacity_bytes);
            (
                self.world.memory_limit(pod).unwrap_or(0) >> 20,
                volume.unwrap_or(0) >> 30,
            )
        });
        Vec::from_iter(BTreeSet::from_iter(sizes))
    }

    fn restarts(&self) -> usize {
        let restarts = self
            .world
            .done
            .iter()
            .filter(|it| matches!(it, Action::Pod(PodAction::Renew(..))));
        restarts.count()
    }

    fn new_volumes(&self) -> usize {
        let created = self
            .world
            .done
            .iter()
            .filter(|it| matches!(it, Action::Volume(VolumeAction::Create(_))));
        created.count()
    }

    #[track_caller]
    fn assert_settled(&self, size: (u64, u64)) {
        assert_eq!(self.sizes(), [size]);
        assert_condition(&self.world, Ready, "True");
        assert_condition(&self.world, Progressing, "False Settled");
    }

    #[track_caller]
    fn assert_failed(&self, cause: &str) {
        let limited = condition(&self.world, ScalingLimited);
        assert!(
            limited.starts_with("True GrowthFailed") && limited.contains(cause),
            "{limited}"
        );
        assert_condition(&self.world, Degraded, "False");
        assert_eq!(self.restarts(), 0);
    }
}

#[test]
fn memory_and_volumes_double_in_place_at_60_percent() {
    twice(scaling::<3>, |test| {
        test.fill(76, 2_800);
        assert_eq!(
            (status(&test.world).autoscaling, test.sizes()),
            (None, vec![(512, 10)])
        );
        test.fill(77, 2_800);
        test.assert_settled((1_024, 10));
        test.fill(77, 2_900);
        test.assert_settled((1_024, 20));
        assert_condition(
            &test.world,
            ScalingLimited,
            "False WithinRange: each member has 1Gi of memory and 20Gi of storage",
        );
        assert_eq!(test.world.pod_mut(m(1)).memory_request, Some(1 << 30));
        assert_eq!((test.restarts(), test.new_volumes()), (0, 0));
        let expected = [
            "memory of each member to 1Gi",
            "is now 1Gi",
            "storage of each member to 20Gi",
            "is now 20Gi",
        ];
        assert_eq!(test.events.len(), expected.len(), "{:?}", test.events);
        assert!(
            test.events
                .iter()
                .zip(expected)
                .all(|(event, end)| event.ends_with(end)),
            "{:?}",
            test.events
        );
    });
}

#[test]
fn growth_ends_at_the_maximum_or_the_largest_budget() {
    twice(scaling::<3>, |test| {
        test.edit_range(json!({"maxMemory": "1536Mi", "maxStorage": "100Gi"}));
        test.fill(500, 25_000);
        test.assert_settled((1_536, 73));
        let limited = condition(&test.world, ScalingLimited);
        assert!(
            limited.starts_with("True AtMaximum") && limited.contains("spec.autoscaling.maxMemory"),
            "{limited}"
        );
        test.fill(10, 10);
        assert_condition(&test.world, ScalingLimited, "False WithinRange");
    });
}

#[test]
fn history_and_quotas_never_cause_growth() {
    twice(scaling::<3>, |test| {
        test.world.contents.history_mib = 100;
        let message = "namespace mail is at its memory quota".to_owned();
        test.world.contents.full = Some(FullNamespaces { count: 1, message });
        test.fill(30, 0);
        test.assert_settled((512, 10));
    });
}

#[test]
fn a_disk_that_fills_up_grows_unless_it_is_larger_than_its_pvc() {
    twice(scaling::<3>, |test| {
        test.world.room.low_disk_up_to_gib = 10;
        test.run();
        test.assert_settled((512, 20));
        (
            test.world.room.shared_file_system_gib,
            test.world.room.low_disk_up_to_gib,
        ) = (Some(50), 50);
        test.fill(0, 20_000);
        test.assert_settled((512, 20));
        assert_condition(&test.world, ScalingLimited, "True AtMaximum");
    });
}

#[test]
fn a_silent_voter_holds_the_next_step_back() {
    twice(scaling::<3>, |test| {
        let node = test
            .world
            .pod_mut(m(3))
            .node
            .clone()
            .expect("it is scheduled");
        test.world.kill_node(&node);
        test.fill(300, 0);
        assert_eq!(test.sizes(), [(512, 10), (1_024, 10)]);
        assert_condition(&test.world, ScalingLimited, "False Growing");
        test.world.revive_node(&node);
        test.run();
        test.assert_settled((2_048, 10));
    });
}

#[test]
#[ignore = "slow"]
fn members_that_cannot_grow_in_place_are_replaced() {
    let obstacles: [fn(&mut World); 5] = [
        |world| world.room.resizing = Resizing::Rejected,
        |world| world.room.resizing = Resizing::Infeasible,
        |world| world.room.resizing = Resizing::Deferred,
        |world| world.has_fixed_volumes = true,
        |world| world.room.is_expansion_stuck = true,
    ];
    for (obstacle, delay) in obstacles.into_iter().zip([0, 0, 60, 0, 600]) {
        for (begin, replicas) in [(scaling::<1> as fn(&mut World), 1), (scaling::<3>, 3)] {
            twice(begin, |test| {
                obstacle(&mut test.world);
                test.fill(100, 3_000);
                assert_eq!(test.new_volumes() == 0, delay > 0);
                test.after(delay);
                test.assert_settled((1_024, 20));
                assert_eq!((test.restarts(), test.new_volumes()), (0, replicas));
            });
        }
    }
}

#[test]
fn all_members_keep_serving_if_no_node_has_room() {
    twice(scaling::<3>, |test| {
        (
            test.world.room.node_memory_mib,
            test.world.has_fixed_volumes,
        ) = (Some(600), true);
        test.fill(100, 3_000);
        test.assert_failed(
            "in place: the node is too small; by replacement: a larger member cannot be scheduled",
        );
        // The attempt ends, and the volumes grow without the memory.
        test.after(600);
        test.assert_settled((512, 20));
        test.assert_failed("Insufficient memory");

        // Pods that are recreated and members that are replaced meanwhile must fit.
        test.world.pod_mut(m(5)).lifecycle = Lifecycle::Deleting;
        test.run();
        test.world.lose_volume(m(6));
        test.run();
        test.after(301);
        test.assert_settled((512, 20));

        test.world.room.node_memory_mib = None;
        test.run();
        test.assert_settled((1_024, 20));
        assert_condition(&test.world, ScalingLimited, "False WithinRange");
    });
}

#[test]
#[ignore = "slow"]
fn all_members_keep_serving_until_a_quota_is_raised() {
    for (resource, meanwhile) in [
        (Resource::Memory, (512, 20)),
        (Resource::Storage, (1_024, 10)),
    ] {
        twice(scaling::<3>, |test| {
            let world = &mut test.world;
            (
                world.room.quota,
                world.room.resizing,
                world.has_fixed_volumes,
            ) = (Some(resource), Resizing::Rejected, true);
            test.fill(100, 3_000);
            test.assert_settled(meanwhile);
            test.assert_failed("exceeded quota");
            test.world.room.quota = None;
            test.after(800);
            test.assert_settled(meanwhile);
            test.after(100);
            test.assert_settled((1_024, 20));
        });
    }
}

#[test]
fn a_step_that_is_no_longer_needed_is_not_retried() {
    twice(scaling::<3>, |test| {
        (test.world.room.quota, test.world.room.resizing) =
            (Some(Resource::Memory), Resizing::Rejected);
        test.fill(100, 0);
        test.fill(10, 0);
        let attempts = test.new_volumes();
        test.after(3_600);
        assert_condition(&test.world, ScalingLimited, "False WithinRange");
        test.after(24 * 3_600);
        assert_eq!(
            (status(&test.world).autoscaling, test.new_volumes()),
            (None, attempts)
        );
        test.assert_settled((512, 10));
    });
}

#[test]
fn memory_is_halved_after_a_quiet_day_and_volumes_stay() {
    twice(scaling::<3>, |test| {
        test.fill(300, 3_000);
        test.assert_settled((2_048, 20));
        // A third of the budget of 1Gi is 110 MiB, history included.
        test.world.contents.history_mib = 111;
        test.fill(0, 0);
        test.after(48 * 3_600);
        test.world.contents.history_mib = 40;
        test.run();
        test.after(23 * 3_600);
        test.assert_settled((2_048, 20));
        for (hours, limit_mib, restarts) in [(1, 1_024, 3), (24, 512, 6), (99, 512, 6)] {
            test.after(hours * 3_600);
            test.assert_settled((limit_mib, 20));
            assert_eq!(test.restarts(), restarts);
        }
    });
}

#[test]
fn a_single_member_never_scales_down_by_itself() {
    twice(scaling::<1>, |test| {
        test.fill(100, 0);
        test.fill(0, 0);
        test.after(99 * 3_600);
        test.assert_settled((1_024, 10));
    });
}

#[test]
fn a_scale_down_that_the_data_outgrows_is_taken_back() {
    twice(scaling::<3>, |test| {
        test.fill(100, 0);
        test.fill(0, 0);
        test.world.raft.slow.extend([m(2), m(3)]);
        test.after(24 * 3_600);
        test.world.contents.history_mib = 200;
        test.world.raft.slow.clear();
        test.run();
        test.assert_settled((1_024, 10));
        assert_eq!(test.restarts(), 0);
    });
}

#[test]
fn removing_the_field_keeps_the_memory_that_the_data_needs() {
    twice(scaling::<3>, |test| {
        test.fill(100, 3_000);
        test.edit_range(json!(null));
        test.fill(300, 9_000);
        test.assert_settled((1_024, 20));
        test.fill(10, 0);
        test.assert_settled((512, 20));
        assert_condition(&test.world, ScalingLimited, "absent");
        test.world.edit(|cluster| cluster.spec.replicas = 5);
        test.run();
        test.assert_settled((512, 20));
    });
}

#[test]
fn a_manual_increase_is_in_place_or_else_a_rolling_update() {
    let ways = [
        (Resizing::Works, 0),
        (Resizing::Rejected, 3),
        (Resizing::Infeasible, 3),
        (Resizing::Deferred, 3),
    ];
    for (resizing, restarts) in ways {
        twice(scaling::<3>, |test| {
            test.edit_range(json!(null));
            test.world.room.resizing = resizing;
            set_limit(&mut test.world, "1.5Gi");
            test.run();
            test.after(60);
            test.assert_settled((1_536, 10));
            assert_eq!((test.restarts(), test.new_volumes()), (restarts, 0));
        });
    }
}

#[test]
fn the_sizes_outlast_the_status_and_the_cluster() {
    let accidents: [fn(&mut World); 2] = [
        |world| world.edit(|cluster| cluster.status = None),
        World::recreate,
    ];
    for accident in accidents {
        twice(scaling::<3>, |test| {
            test.fill(300, 3_000);
            test.fill(150, 0);
            accident(&mut test.world);
            test.world.run();
            test.world.edit(|cluster| cluster.spec.replicas = 5);
            test.run();
            test.assert_settled((2_048, 20));
            assert_eq!(test.restarts(), 0);
        });
    }
}

#[test]
fn a_restore_and_a_recovery_start_with_the_sizes_that_their_data_needs() {
    let starts: [fn(&mut World); 2] = [
        |world| world.create_restored(3),
        |world| world.create_recovering(&["lost"]),
    ];
    for (start, has_fixed_volumes) in starts
        .into_iter()
        .flat_map(|start| [(start, false), (start, true)])
    {
        twice(start, |test| {
            enable(&mut test.world);
            (test.world.room.source, test.world.has_fixed_volumes) =
                (Some(LARGE), has_fixed_volumes);
            test.run();
            test.assert_settled((2_048, 20));
            let volumes = test.world.objects.volumes.values();
            assert!(volumes.map(|it| it.state).eq([VolumeState::Formatted; 3]));
        });
    }
}

#[test]
fn a_standby_keeps_up_with_its_primary_up_to_its_own_maximum() {
    twice(
        |world| world.create_standby(Promote::Never),
        |test| {
            enable(&mut test.world);
            test.run();
            test.world.has_fixed_volumes = true;
            test.world.room.source = Some(LARGE);
            test.run();
            assert_eq!(test.sizes(), [(2_048, 20)]);
            test.edit_range(json!({"maxMemory": "1Gi", "maxStorage": "40Gi"}));
            assert_eq!(test.sizes(), [(1_024, 20)]);
            test.world.promote(Promote::Switchover);
            test.run();
            test.assert_settled((1_024, 20));
        },
    );
}

#[test]
fn restore_tests_keep_the_memory_until_two_backups_follow_a_scale_down() {
    twice(scaling::<3>, |test| {
        let limit_mib = |test: &Test| {
            Resource::Memory
                .size(&sizes::for_restore_test(test.cluster()))
                .min
                >> 20
        };
        test.world.back_up(|policy| policy.suspend = true);
        test.fill(100, 0);
        assert_eq!(limit_mib(test), 1_024);
        test.fill(0, 0);
        test.after(24 * 3_600);
        test.assert_settled((512, 10));
        for (backup, expected) in [("first", 1_024), ("second", 512)] {
            test.world.tick(60);
            test.world.create_backup(backup);
            test.run();
            assert_eq!(limit_mib(test), expected);
        }
    });
}

#[test]
fn a_size_that_no_volume_has_reached_can_be_reverted() {
    let obstacles: [fn(&mut World); 2] = [
        |world| world.has_fixed_volumes = true,
        |world| world.room.is_expansion_stuck = true,
    ];
    for obstacle in obstacles {
        twice(scaling::<3>, |test| {
            let commit = |test: &mut Test, size: &str| {
                let old = test.cluster().clone();
                test.world
                    .edit(|cluster| cluster.spec.storage.size = Quantity(size.into()));
                let violations = crds::validate(test.cluster(), Some(&old));
                test.run();
                violations.is_empty()
            };
            assert!(commit(test, "20Gi"));
            obstacle(&mut test.world);
            assert!(commit(test, "30Gi"));
            assert_condition(&test.world, Progressing, "True");
            assert!(commit(test, "20Gi"));
            test.assert_settled((512, 20));
            assert_condition(&test.world, Stalled, "absent");
            assert!(!commit(test, "10Gi"));
            assert_eq!(test.new_volumes(), 0);
        });
    }
}

#[test]
fn a_grown_store_whose_pods_no_longer_fit_starts_at_the_size_in_its_manifest() {
    let obstacles: [fn(&mut World); 2] = [
        |world| (world.room.quota, world.room.is_quota_new) = (Some(Resource::Memory), true),
        |world| world.room.node_memory_mib = Some(600),
    ];
    let remedies: [fn(&mut World); 3] = [
        |world| world.edit(|it| it.spec.autoscaling = None),
        |world| {
            world.edit(|it| {
                it.spec.autoscaling.as_mut().unwrap().max_memory = Some(Quantity("512Mi".into()))
            })
        },
        |world| {
            world.edit(|it| it.spec.autoscaling = None);
            world.recreate();
        },
    ];
    for (obstacle, remedy) in obstacles
        .into_iter()
        .flat_map(|it| remedies.map(|remedy| (it, remedy)))
    {
        for begin in [scaling::<1> as fn(&mut World), scaling::<3>] {
            twice(begin, |test| {
                test.fill(100, 0);
                test.fill(0, 0);
                obstacle(&mut test.world);
                test.world.objects.pods.clear();
                (0..5).for_each(|_| drop(test.world.step()));
                assert_condition(
                    &test.world,
                    ScalingLimited,
                    "True GrowthFailed: members cannot start with the 1Gi of memory that autoscaling gave them",
                );
                remedy(&mut test.world);
                test.world.run();
                test.assert_settled((512, 10));
            });
        }
    }
}

#[test]
fn a_store_that_depends_on_a_size_beyond_its_manifest_says_so() {
    for (used_mib, payload_mib, size) in [(100, 0, "1Gi of memory"), (0, 3_000, "20Gi of storage")]
    {
        twice(scaling::<3>, |test| {
            test.fill(used_mib, payload_mib);
            test.edit_range(json!(null));
            assert_condition(
                &test.world,
                ScalingLimited,
                &format!("True AboveMaximum: the data needs {size}"),
            );
            // Pods that can start keep their size, even if all of them restart at once.
            let sizes = test.sizes();
            test.world.objects.pods.clear();
            test.world.run();
            assert_eq!(test.sizes(), sizes);
            test.fill(0, 0);
            assert_condition(&test.world, ScalingLimited, "absent");
        });
    }
}

#[test]
fn a_limit_that_something_else_has_lowered_is_reported() {
    twice(scaling::<3>, |test| {
        test.world.pod_mut(m(2)).memory_limit = Some(256 * MIB);
        test.run();
        assert_condition(
            &test.world,
            ScalingLimited,
            "True LimitOverridden: demo-1-2 has a memory limit of 256Mi",
        );
    });
}

#[test]
fn a_higher_request_that_is_refused_in_place_restarts_the_pods() {
    for resizing in [Resizing::Rejected, Resizing::Infeasible] {
        for used_mib in [0, 100] {
            twice(scaling::<3>, |test| {
                let request = |test: &mut Test, size: &str| {
                    test.world.edit(|it| {
                        drop(
                            it.spec
                                .resources
                                .requests
                                .insert("memory".into(), Quantity(size.into())),
                        )
                    });
                    test.run();
                };
                request(test, "128Mi");
                test.fill(used_mib, 0);
                test.world.room.resizing = resizing;
                request(test, "512Mi");
                assert_eq!(test.restarts(), 3);
                assert_condition(&test.world, Progressing, "False Settled");
            });
        }
    }
}

#[test]
fn an_expansion_that_does_not_finish_stalls_after_ten_minutes() {
    twice(scaling::<3>, |test| {
        test.after(3_600);
        test.world.room.is_expansion_stuck = true;
        test.world
            .edit(|it| it.spec.storage.size = Quantity("20Gi".into()));
        test.run();
        test.after(590);
        assert_condition(&test.world, Stalled, "absent");
        test.after(11);
        assert_condition(&test.world, Stalled, "True VolumeGrowthRefused");
        assert!(condition(&test.world, Stalled).contains("kubectl taskstore restart"));
    });
}

#[test]
fn a_step_never_reports_the_old_size_as_enough() {
    let mut world = World::new();
    scaling::<3>(&mut world);
    world.contents.used_mib = 100;
    for _ in 0..10 {
        world.step();
        assert!(!condition(&world, ScalingLimited).contains("512Mi"));
    }
    assert_condition(&world, ScalingLimited, "False WithinRange");
    assert_eq!(json!(status(&world).summary)["used"], "30%");
}

#[test]
fn an_infeasible_expansion_fails_at_once() {
    for is_automatic in [false, true] {
        twice(scaling::<1>, |test| {
            test.world.room.is_expansion_stuck = true;
            match is_automatic {
                true => test.world.contents.payload_mib = 3_000,
                false => test
                    .world
                    .edit(|it| it.spec.storage.size = Quantity("20Gi".into())),
            }
            test.run();
            let status = &mut test
                .world
                .objects
                .volumes
                .values_mut()
                .next()
                .unwrap()
                .expansion;
            (status.is_infeasible, status.message) = (true, Some("too large".into()));
            test.run();
            match is_automatic {
                true => test.assert_settled((512, 20)),
                false => assert!(condition(&test.world, Stalled).contains("demo-1-1: too large")),
            }
        });
    }
}

#[test]
fn an_election_is_no_reason_to_give_up_memory_that_the_data_needs() {
    twice(scaling::<3>, |test| {
        test.fill(100, 0);
        test.edit_range(json!(null));
        test.world.room.node_memory_mib = Some(600);
        test.world.pod_mut(m(3)).lifecycle = Lifecycle::Deleting;
        test.run();
        test.world.raft.leader = None;
        let seen = test.world.look().unwrap();
        assert!(
            seen.1.pod_of(m(3)).unwrap().problem.is_some()
                && seen.1.leader(&status(&test.world)).is_none()
        );
        assert_eq!(
            test.world.plan_for(&seen).progress.autoscaling,
            status(&test.world).autoscaling
        );
    });
}
