//! Tests individual backup decisions: scheduling, retention, log shipping and the messages that users see.

use std::collections::BTreeSet;

use crate::world::World;
use crate::world::text;
use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::conditions::get;
use crds::destination::{Destination, Lineage};
use crds::restore::RestorePhase;
use crds::status::{Drill, DrillOutcome, LogId};
use crds::time::whole_seconds;
use crds::{ConditionType, MemberId};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::world::backups::{BackupProgress, Failure, PruneResult, Reply, Shipping};
use operator::world::{Lifecycle, PodPhase, RestoreTestPod};

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

/// Returns a cluster with an accepted destination, a shipped log and a daily backup at noon.
fn backed_up() -> World {
    let mut world = World::settled_with(3);
    world.schedule_backups("0 12 * * *");
    world.run();
    world
}

fn actions(world: &World) -> Vec<String> {
    let plan = world.plan();
    plan.actions.iter().map(text::describe).collect()
}

fn ready(world: &World) -> (String, String, String) {
    let ready = world.condition(ConditionType::BackupReady);
    (ready.status, ready.reason, ready.message)
}

#[test]
fn missed_runs_produce_one_backup() {
    let rows = [
        // The columns are: now, what happened before, and the backup that is created.
        ("2026-11-18T11:59:59Z", "", ""),
        ("2026-11-18T12:00:00Z", "", "demo-i1-202611181200"),
        ("2026-11-30T18:00:00Z", "", "demo-i1-202611301200"),
        ("2026-11-18T12:00:00Z", "suspended", ""),
        ("2026-11-18T12:00:00Z", "another is open", ""),
        ("2026-11-18T12:00:00Z", "the destination is another", ""),
        // The backup of this run exists, but status does not say so yet.
        ("2026-11-18T12:00:00Z", "it was created", ""),
    ];
    for (now, before, expected) in rows {
        let mut world = backed_up();
        world.now = at(now);
        match before {
            "suspended" => world.back_up(|policy| policy.suspend = true),
            "another is open" => world.create_backup("by-hand"),
            "the destination is another" => {
                world.back_up(|policy| policy.destination.url = "s3://other".into());
            }
            "it was created" => world.create_backup("demo-i1-202611181200"),
            _ => {}
        }
        let created: Vec<String> = actions(&world)
            .into_iter()
            .filter(|action| action.starts_with("create backup"))
            .collect();
        let wanted = match expected {
            "" => vec![],
            name => vec![format!("create backup {name}")],
        };
        assert_eq!(created, wanted, "{now} {before}");
    }
}

#[test]
fn the_operator_requeues_for_the_next_run() {
    let mut world = backed_up();
    let wake = |world: &World| world.plan().wake_at;
    assert_eq!(wake(&world), Some(at("2026-11-18T12:00:00Z")));
    world.back_up(|policy| {
        policy.schedule = "0 13 * * *".into();
        policy.time_zone = "Europe/Berlin".into();
    });
    assert_eq!(wake(&world), Some(at("2026-11-18T12:00:00Z")));
    world.back_up(|policy| policy.suspend = true);
    assert!(
        wake(&world) > Some(at("2026-11-19T00:00:00Z")),
        "for certificates"
    );
}

#[test]
fn a_backup_object_is_deleted_only_after_its_data_was_pruned() {
    let lineage = |world: &World| Lineage {
        cluster_id: world.status().identity.expect("it began").cluster_id,
        incarnation: 1,
    };
    // The columns are: what is special about the backup, and whether its object is deleted.
    let rows = [
        ("", true),
        ("of another store", false),
        ("at another destination", false),
        ("failed", false),
        ("still there", false),
        ("nothing is left in the bucket", false),
    ];
    for (what, goes) in rows {
        let mut world = backed_up();
        for (index, name) in [(1, "old"), (2, "new")] {
            world.create_backup(name);
            let mut status = TaskStoreBackupStatus {
                phase: BackupPhase::Completed,
                destination: Some(Destination {
                    url: "s3://bucket".into(),
                    ..Destination::default()
                }),
                lineage: Some(lineage(&world)),
                log_id: Some(LogId { term: 1, index }),
                completed_at: Some(Time(world.now)),
                ..TaskStoreBackupStatus::default()
            };
            if name == "old" {
                match what {
                    "of another store" => status.lineage = Some(Lineage::default()),
                    "at another destination" => status.destination = None,
                    "failed" => status.phase = BackupPhase::Failed,
                    _ => {}
                }
            }
            let objects = &mut world.objects.backups.objects;
            objects.get_mut(name).expect("created").status = status;
            world.bucket.backups.insert(name.into(), (index, world.now));
        }
        world.reconcile();
        let order = world.objects.backups.requests.prune.as_mut();
        let names = |names: &[&str]| -> BTreeSet<String> {
            names.iter().map(|name| (*name).to_owned()).collect()
        };
        let kept: &[&str] = match what {
            "still there" => &["old", "new"],
            "nothing is left in the bucket" => &[],
            _ => &["new"],
        };
        order.expect("it was given").reply = Reply::Received(PruneResult {
            deleted: BTreeSet::new(),
            kept: names(kept),
            is_postponed: false,
        });
        let deletes = actions(&world).contains(&"delete backup old".to_owned());
        assert_eq!(deletes, goes, "{what}");
    }
}

/// Kubernetes stores whole seconds, so a backup that was completed right after the request seems to be older than it.
#[test]
fn a_backup_that_completes_during_pruning_is_kept() {
    let mut world = backed_up();
    world.now += SignedDuration::from_millis(500);
    world.back_up(|policy| policy.keep.count = Some(1));
    world.reconcile();
    let order = world.objects.backups.requests.prune.as_mut();
    let order = order.expect("it was given");
    order.reply = Reply::Received(PruneResult {
        kept: world.bucket.backups.keys().cloned().collect(),
        ..PruneResult::default()
    });
    let objects = &mut world.objects.backups.objects;
    let mut status = objects.values().next().expect("the first").status.clone();
    status.completed_at = Some(whole_seconds(world.now.as_millisecond()));
    world.create_backup("a-new-one");
    let objects = &mut world.objects.backups.objects;
    objects.get_mut("a-new-one").expect("created").status = status;
    let index = world.bucket.backups.len() as u64 + 1;
    let taken = (index, world.now);
    world.bucket.backups.insert("a-new-one".into(), taken);
    let actions = actions(&world);
    assert!(
        actions[0].starts_with("apply backup retention"),
        "{actions:?}"
    );
    assert_eq!(actions.len(), 1, "{actions:?}");
}

#[test]
fn retention_spares_verified_and_possibly_needed_backups() {
    let spared = r#"apply backup retention from m2, also keeping {"demo-i1-202611181106"}"#;
    for (what, expected) in [
        ("", vec![spared.to_owned()]),
        ("the last drill failed", vec![]),
        ("the last drill was interrupted", vec![spared.to_owned()]),
        ("a restore reads what it finds", vec![]),
    ] {
        let mut world = backed_up();
        world.create_backup("one");
        world.run();
        let status = world.cluster.as_mut().and_then(|one| one.status.as_mut());
        let backup = status.and_then(|status| status.backup.as_mut());
        let restore_test = backup.and_then(|backup| backup.last_drill.as_mut());
        let restore_test = restore_test.expect("it is drilled");
        match what {
            "the last drill failed" => restore_test.outcome = DrillOutcome::Failed,
            "the last drill was interrupted" => restore_test.outcome = DrillOutcome::Interrupted,
            "a restore reads what it finds" => world.objects.backups.is_any_in_use = true,
            _ => {}
        }
        world.back_up(|policy| policy.keep.count = Some(1));
        let mut prunes = actions(&world);
        prunes.retain(|action| action.starts_with("apply backup retention"));
        assert_eq!(prunes, expected, "{what}");
    }
}

/// An interrupted restore test proves nothing. If it cleared an earlier failure, pruning could delete good backups.
#[test]
fn a_failed_restore_test_is_reported_until_one_passes() {
    let mut world = backed_up();
    world.bucket.rot = Some("a part is torn".into());
    world.run_after(24 * 3_600);
    let last = |world: &World| world.status().backup.and_then(|backup| backup.last_drill);
    let failed = last(&world).expect("it is drilled");
    assert_eq!(failed.outcome, DrillOutcome::Failed);
    let ended_at = Time(world.now + SignedDuration::from_mins(1));
    world.objects.restore_test = Some(RestoreTestPod {
        uid: "interrupted".into(),
        lifecycle: Lifecycle::Present,
        location: failed.about.clone(),
        created: world.now,
        shipped_to: None,
        pending: None,
        end: Some(Drill {
            ended_at: ended_at.clone(),
            outcome: DrillOutcome::Interrupted,
            message: Some("its node is gone".into()),
            ..failed.clone()
        }),
    });
    world.run();
    let expected = Drill { ended_at, ..failed };
    assert_eq!(last(&world), Some(expected));
    assert_eq!(world.objects.restore_test, None);
}

#[test]
fn a_hibernated_store_has_no_overdue_restore_test() {
    let mut world = backed_up();
    let reasons = |world: &World| {
        let all = [ConditionType::BackupReady, ConditionType::BackupVerified];
        all.map(|kind| world.condition(kind).reason)
    };
    let awake = reasons(&world);
    world.edit(|cluster| cluster.spec.hibernated = true);
    world.run();
    assert_eq!(reasons(&world), ["Hibernated"; 2]);
    world.edit(|cluster| cluster.spec.hibernated = false);
    world.run();
    assert_eq!(reasons(&world), awake);
}

#[test]
fn a_restore_test_is_overdue_after_two_intervals() {
    for (hours, reason) in [(47, "DrillPassed"), (49, "DrillOverdue")] {
        let mut world = backed_up();
        world.now += SignedDuration::from_hours(hours);
        let (cluster, observed) = world.look().expect("there is a cluster");
        let plan = world.plan_for(&(cluster.clone(), observed.clone()));
        let next = operator::status::next(&cluster, &observed, &plan, None, world.now);
        let verified = get(&next.conditions, ConditionType::BackupVerified);
        let verified = verified.expect("it is in status");
        assert_eq!(
            verified.reason, reason,
            "after {hours} h: {}",
            verified.message
        );
    }
}

/// The first backup is made at once, even right after a scheduled run or in the middle of a backup, but not after
/// every failed backup.
#[test]
fn a_new_destination_gets_its_first_backup_at_once() {
    for is_moved_in_the_middle in [false, true] {
        let mut world = backed_up();
        if is_moved_in_the_middle {
            world.create_backup("one");
            world.step();
        }
        world.back_up(|policy| policy.destination.url = "s3://other".into());
        world.run();
        let (_, observed) = world.look().expect("there is a cluster");
        let there = observed.backups.objects.values().filter(|backup| {
            let destination = backup.status.destination.as_ref();
            destination.is_some_and(|location| location.url == "s3://other")
        });
        let there: Vec<_> = there.map(|backup| backup.status.phase).collect();
        assert_eq!(there, [BackupPhase::Completed], "{is_moved_in_the_middle}");
        assert_eq!(actions(&world), Vec::<String>::new());
    }
}

/// Backups outlive their cluster. A backup that failed for an earlier cluster of the same name does not count as
/// an attempt for the new one.
#[test]
fn a_recreated_cluster_gets_its_first_backup_at_once() {
    for (born, expected) in [("2026-01-01T00:00:00Z", 0), ("2036-01-01T00:00:00Z", 1)] {
        let mut world = World::settled_with(3);
        world.create_backup("demo-i1-202611181000");
        let failed = TaskStoreBackupStatus {
            phase: BackupPhase::Failed,
            destination: Some(Destination {
                url: "s3://bucket".into(),
                ..Destination::default()
            }),
            ..TaskStoreBackupStatus::default()
        };
        let objects = world.objects.backups.objects.values_mut();
        objects.for_each(|backup| backup.status = failed.clone());
        world.schedule_backups("0 12 * * *");
        let cluster = world.cluster.as_mut().expect("there is a cluster");
        cluster.metadata.creation_timestamp = Some(Time(at(born)));
        world.run();
        let made = world.objects.backups.objects.len() - 1;
        assert_eq!(made, expected, "{born}");
    }
}

#[test]
fn only_the_newest_failed_runs_are_kept() {
    let mut world = backed_up();
    world.create_backup("by-hand");
    world.run();
    for day in 10..16 {
        let name = format!("demo-i1-202611{day}1200");
        world.create_backup(&name);
        let objects = &mut world.objects.backups.objects;
        objects.get_mut(&name).expect("created").status.phase = BackupPhase::Failed;
    }
    let deleted: Vec<String> = actions(&world);
    let expected: Vec<String> = [12, 11, 10]
        .map(|day| format!("delete backup demo-i1-202611{day}1200"))
        .into();
    assert_eq!(deleted, expected);
}

#[test]
fn shipping_errors_are_reported_but_short_interruptions_are_not() {
    let mut world = backed_up();
    let hear = |world: &mut World, state: Reply<Shipping>| {
        let order = world.objects.backups.requests.shipping.as_mut();
        order.expect("it was given").reply = state;
        world.run();
        ready(world)
    };
    let shipped = Reply::Received(Shipping {
        to: Some(at("2026-11-18T11:30:00Z")),
        ..Shipping::default()
    });
    let (state, reason, words) = hear(&mut world, shipped);
    assert_eq!([state, reason], ["True", "DestinationAccepted"]);
    assert_eq!(words, "backups and the log are written to s3://bucket");
    let gap = Reply::Received(Shipping {
        gaps: vec![(at("2026-11-18T11:31:00Z"), at("2026-11-18T11:45:00Z"))],
        ..Shipping::default()
    });
    let (state, _, words) = hear(&mut world, gap);
    let between = "unavailable between 2026-11-18T11:31:00Z and 2026-11-18T11:45:00Z";
    assert!(state == "True" && words.contains(between), "{words}");
    let to = world
        .status()
        .backup
        .expect("it is in status")
        .recoverable_to;
    assert_eq!(to, Some(Time(at("2026-11-18T11:30:00Z"))));

    let failed = Reply::Failed(Failure {
        message: "not reached".into(),
        is_final: false,
        at: world.now,
    });
    let (state, ..) = hear(&mut world, failed);
    assert_eq!(state, "True", "it is ordered again in a moment");

    world.bucket.rejects_members.insert(MemberId::new(1, 2));
    world.run_after(5);
    let (state, reason, words) = ready(&world);
    assert_eq!([state, reason], ["False", "LogNotShipped"]);
    assert_eq!(
        words,
        "log shipping from demo-1-2 is failing: no right to write"
    );
}

#[test]
fn the_restore_window_never_ends_before_a_base_backup() {
    let mut world = backed_up();
    // The log ends at its base backup, within one second.
    let base = at("2026-11-18T11:30:01Z");
    let request = world.objects.backups.requests.shipping.as_mut();
    request.expect("the log is shipped").reply = Reply::Received(Shipping {
        from: Some(base),
        to: Some(at("2026-11-18T11:30:00Z")),
        ..Shipping::default()
    });
    world.run();
    let backup = world.status().backup.expect("it is in status");
    assert_eq!(backup.recoverable_to, Some(Time(base)));
}

#[test]
fn the_restore_window_starts_no_earlier_than_the_search_for_gaps() {
    let mut world = backed_up();
    let first = world.status().backup.unwrap().recoverable_from.unwrap().0;
    let later = first + jiff::SignedDuration::from_secs(5);
    for (oldest_backup, expected) in [(Some(later), later), (None, later), (Some(first), first)] {
        let request = world.objects.backups.requests.shipping.as_mut();
        request.expect("the log is shipped").reply = Reply::Received(Shipping {
            oldest_backup,
            ..Shipping::default()
        });
        world.run();
        let from = world.status().backup.unwrap().recoverable_from;
        assert_eq!(from, Some(Time(expected)), "{oldest_backup:?}");
    }
}

#[test]
fn a_backup_extends_the_restore_window_once_the_log_has_reached_it() {
    let mut world = backed_up();
    let ship = |world: &mut World, to_index| {
        let request = world.objects.backups.requests.shipping.as_mut();
        request.expect("the log is shipped").reply = Reply::Received(Shipping {
            to_index,
            ..Shipping::default()
        });
        world.run();
        world.status().backup.unwrap().recoverable_to
    };
    let before = ship(&mut world, 0);
    world.run_after(60);
    world.create_backup("by-hand");
    world.run();
    let backup = world.objects.backups.objects["by-hand"].status.clone();
    let index = backup.log_id.unwrap().index;
    assert!(backup.taken_at > before);
    assert_eq!(ship(&mut world, index - 1), before);
    assert_eq!(ship(&mut world, index), backup.taken_at);
}

/// Before the log can be shipped, a member may have to write a whole backup.
#[test]
fn an_in_place_restore_waits_for_the_base_backup() {
    let mut world = backed_up();
    let order = world.objects.backups.requests.shipping.as_mut();
    order.expect("it was given").reply = Reply::Received(Shipping {
        is_starting: true,
        since: world.now,
        ..Shipping::default()
    });
    world.restore_in_place("noon", |order| order.safety_backup = false);
    world.run();
    let waits = world.restores[0].status.message.clone();
    let waits = waits.expect("it says why it waits");
    assert!(waits.contains("for log shipping to catch up"), "{waits}");
    assert_eq!(ready(&world).0, "True", "it takes seconds as a rule");
    world.run_after(300);
    let (state, reason, words) = ready(&world);
    assert_eq!([state, reason], ["False", "LogNotShipped"]);
    assert!(words.contains("writing the base backup"), "{words}");
}

/// Runs reconciles for this many minutes. Returns the state of BackupReady and the shipper after each change.
fn shippers(world: &mut World, minutes: i64) -> Vec<(String, MemberId)> {
    let mut seen = Vec::new();
    for _ in 0..minutes * 6 {
        world.tick(10);
        for _ in 0..5 {
            world.step();
            let backup = world.status().backup.expect("it is in status");
            let now = (ready(world).0, backup.shipper.expect("one ships"));
            if seen.last() != Some(&now) {
                seen.push(now);
            }
        }
    }
    seen
}

#[test]
fn a_failing_shipper_is_replaced_by_another_follower() {
    let mut world = backed_up();
    let [second, third] = [2, 3].map(|number| MemberId::new(1, number));
    world.bucket.rejects_members.insert(second);
    let expected = [
        ("False".to_owned(), second),
        ("False".to_owned(), third),
        ("True".to_owned(), third),
    ];
    assert_eq!(shippers(&mut world, 10), expected);
}

/// The bucket does not show what it lacks, so the operator must notice that the shipper is behind.
#[test]
fn a_lagging_shipper_is_replaced_by_another_follower() {
    let mut world = backed_up();
    let [second, third] = [2, 3].map(|number| MemberId::new(1, number));
    let shippers = |world: &mut World, slow: &[MemberId], seconds: i64| {
        world.raft.slow = slow.iter().copied().collect();
        world.run();
        world.run_after(seconds);
        world.bucket.shippers.clone()
    };
    let slow_for_a_moment = shippers(&mut world, &[second], 50);
    assert_eq!(slow_for_a_moment, BTreeSet::from([second]));
    let slow_for_long = shippers(&mut world, &[second], 10);
    assert_eq!(slow_for_long, BTreeSet::from([third]));
    for slow in [&[][..], &[second, third]] {
        let still = shippers(&mut world, slow, 600);
        assert_eq!(still, BTreeSet::from([third]), "{slow:?}");
    }
}

/// The earliest replacement of a stalled member comes after a minute, and a stall outlasts its cause by 30 s.
#[test]
fn a_stalled_shipper_is_relieved_in_time_to_recover() {
    let mut world = backed_up();
    crate::sick_members::stall(&mut world, MemberId::new(1, 2));
    world.run();
    world.run_after(25);
    assert_eq!(world.bucket.shippers, BTreeSet::from([MemberId::new(1, 3)]));
}

#[test]
fn the_shipper_gets_a_changed_rate_limit() {
    let mut world = backed_up();
    world.back_up(|policy| policy.bytes_per_second_max = Some(Quantity("1Mi".into())));
    assert_eq!(actions(&world), ["ship log from m2"]);
    world.run();
    assert_eq!(actions(&world), Vec::<String>::new());
}

/// The leader has enough other work, so the operator checks once a day whether a follower can ship the log again.
#[test]
#[ignore = "slow"]
fn the_leader_ships_the_log_where_no_follower_can() {
    let mut world = backed_up();
    let [leader, second, third] = [1, 2, 3].map(|number| MemberId::new(1, number));
    world.bucket.rejects_members.extend([second, third]);
    let taken_over = [
        ("False".to_owned(), second),
        ("False".to_owned(), third),
        ("False".to_owned(), leader),
        ("True".to_owned(), leader),
    ];
    assert_eq!(shippers(&mut world, 30), taken_over);
    world.bucket.rejects_members.clear();
    assert_eq!(shippers(&mut world, 30), [("True".to_owned(), leader)]);
    world.tick(24 * 3_600);
    assert_eq!(shippers(&mut world, 30), [("True".to_owned(), second)]);
}

/// The operator ends after recording the next shipper, but before telling any member.
#[test]
fn an_operator_crash_during_a_shipper_change_leaves_one_shipper() {
    let mut world = backed_up();
    let [second, third] = [2, 3].map(|number| MemberId::new(1, number));
    world.bucket.rejects_members.insert(second);
    while world.status().backup.and_then(|backup| backup.shipper) == Some(second) {
        world.tick(10);
        world.step();
    }
    assert_eq!(world.bucket.shippers, BTreeSet::from([second]));
    world.replace_operator();
    world.run();
    assert_eq!(world.bucket.shippers, BTreeSet::from([third]));
}

/// The extra member could not be reached when another one took its place.
#[test]
fn a_duplicate_shipper_is_stopped_within_a_day() {
    let mut world = backed_up();
    let [second, third] = [2, 3].map(|number| MemberId::new(1, number));
    world.bucket.shippers.insert(third);
    for (hours, expected) in [(23, vec![second, third]), (1, vec![second])] {
        world.run_after(hours * 3_600);
        assert!(world.bucket.shippers.iter().eq(&expected), "{hours}");
    }
}

/// An earlier in-place restore would lose data that is not in the bucket yet.
#[test]
fn an_in_place_restore_waits_until_a_new_shipper_works() {
    let mut world = backed_up();
    world.bucket.rejects_members.insert(MemberId::new(1, 2));
    world.restore_in_place("noon", |order| order.safety_backup = false);
    let mut waited = 0;
    while world.restores[0].status.phase == RestorePhase::Pending {
        assert!(waited < 60, "{:?}", world.restores[0].status.message);
        world.run_after(10);
        waited += 1;
    }
    assert!(waited >= 12, "a minute for each of them: {waited}");
}

/// Members reach the bucket over different routes, and may have different permissions.
#[test]
fn a_permission_missing_on_one_member_fails_no_backup() {
    let mut world = World::settled_with(3);
    world.back_up(|policy| policy.log_shipping = false);
    let second = MemberId::new(1, 2);
    world.bucket.rejects_members.insert(second);
    world.create_backup("one");
    world.run();
    assert_eq!(ready(&world).0, "True");
    // The operator prefers m2, which may not write.
    world.create_backup("two");
    assert_eq!(world.until_under_way(), MemberId::new(1, 3));
    world.run();
    let backups = world.objects.backups.objects.values();
    let phases: Vec<_> = backups.map(|backup| backup.status.phase).collect();
    assert_eq!(phases, [BackupPhase::Completed; 2]);
}

#[test]
#[ignore = "slow"]
fn a_bucket_that_is_down_for_all_causes_few_writes() {
    let mut world = backed_up();
    world.bucket.is_down = true;
    let seen = shippers(&mut world, 240);
    assert!(seen.iter().all(|(state, _)| state == "False"), "{seen:?}");
    // The shipper changes after 1, 2, 6, 12, 26, 52, 106, 166 and 227 minutes, and four more times after the
    // leader's turns.
    assert_eq!(seen.len(), 1 + 9 + 4);
    world.bucket.is_down = false;
    let back = shippers(&mut world, 10);
    assert_eq!(back.last().expect("it is in status").0, "True");
}

/// The next shipper has yet to find the gap, so status must keep it.
#[test]
fn a_log_gap_is_reported_until_it_leaves_the_recovery_window() {
    let mut world = backed_up();
    let before = world.now;
    world.tick(600);
    let order = world.objects.backups.requests.shipping.as_mut();
    let order = order.expect("it was given");
    let shipper = order.call.member;
    order.reply = Reply::Received(Shipping {
        gaps: vec![(before, world.now)],
        ..Shipping::default()
    });
    world.run();
    let words = |world: &World| ready(world).2;
    let reported = words(&world);
    assert!(
        reported.contains("point-in-time restore is unavailable"),
        "{reported}"
    );

    world.pod_mut(shipper).lifecycle = Lifecycle::Deleting;
    world.run();
    world.replace_operator();
    world.run();
    let backup = world.status().backup.expect("it is in status");
    assert_ne!(backup.shipper, Some(shipper));
    assert_eq!((words(&world), backup.gaps.len()), (reported, 1));

    world.back_up(|policy| policy.keep.count = Some(1));
    for name in ["one", "two"] {
        world.tick(60);
        world.create_backup(name);
        world.run();
        world.run_after(24 * 3_600);
    }
    assert_eq!(
        words(&world),
        "backups and the log are written to s3://bucket"
    );
    assert_eq!(world.status().backup.expect("it is in status").gaps, []);
}

/// O7: status records the progress of a backup in steps, and is not written in between.
#[test]
fn progress_within_a_step_writes_nothing() {
    let mut world = backed_up();
    world.create_backup("by-hand");
    world.until_under_way();
    world.reconcile();
    let order = world.objects.backups.requests.backup.clone();
    assert!(matches!(
        order.expect("it was given").reported(),
        Some(BackupProgress::InProgress { .. })
    ));
    assert_eq!(actions(&world), Vec::<String>::new());
}

/// GitOps tools create a deleted object again. A user who expects a new backup must read that this one is old.
#[test]
fn a_reapplied_backup_shows_what_is_in_the_bucket() {
    let mut world = backed_up();
    world.create_backup("from-git");
    world.run();
    let objects = &mut world.objects.backups.objects;
    let first = objects.remove("from-git").expect("it is completed").status;
    let in_bucket = world.bucket.backups.clone();
    world.tick(600);
    world.create_backup("from-git");
    world.run();
    assert_eq!(world.bucket.backups, in_bucket);
    let again = &world.objects.backups.objects["from-git"].status;
    let message = again.message.clone().unwrap_or_default();
    assert!(
        message.contains("an earlier TaskStoreBackup with this name"),
        "{message}"
    );
    let ready = get(&again.conditions, ConditionType::Ready).expect("it is in status");
    assert_eq!(
        (ready.status.as_str(), ready.reason.as_str()),
        ("True", "FoundInBucket")
    );
    let expected = TaskStoreBackupStatus {
        completed_at: first.taken_at.clone(),
        started_at: None,
        duration_seconds: None,
        verified_at: None,
        message: again.message.clone(),
        conditions: again.conditions.clone(),
        ..first
    };
    assert_eq!(*again, expected);
}

/// An invalid schedule that an API server has accepted must stop only the scheduled backups.
#[test]
fn an_invalid_schedule_does_not_stop_reconciliation() {
    for (schedule, zone, field) in [
        ("0 25 * * *", "UTC", "spec.backup.schedule"),
        ("0 3 30 2 *", "UTC", "spec.backup.schedule"),
        ("0 3 * * *", "Mars/Base", "spec.backup.timeZone"),
    ] {
        let mut world = backed_up();
        world.back_up(|policy| {
            (policy.schedule, policy.time_zone) = (schedule.into(), zone.into());
        });
        world.pod_mut(MemberId::new(1, 3)).phase = PodPhase::Ended;
        world.create_backup("by-hand");
        world.run_after(7 * 24 * 3_600);
        let (state, reason, words) = ready(&world);
        assert_eq!([state, reason], ["False", "InvalidSpec"]);
        assert!(words.contains(field), "{words}");
        let pods = world.objects.pods.values();
        assert_eq!(pods.filter(|pod| pod.ready).count(), 3, "{schedule}");
        let backups = world.objects.backups.objects.values();
        let phases: Vec<_> = backups.map(|backup| backup.status.phase).collect();
        assert_eq!(phases, [BackupPhase::Completed; 2], "{schedule}");
        assert_eq!(world.bucket.shippers.len(), 1, "{schedule}");
    }
}

/// `kubectl wait` must have a reason to show.
#[test]
fn a_backup_reports_that_its_cluster_is_hibernated() {
    let mut world = backed_up();
    world.edit(|cluster| cluster.spec.hibernated = true);
    world.run();
    world.create_backup("by-hand");
    world.run();
    let status = &world.objects.backups.objects["by-hand"].status;
    let words = "waiting for the cluster to resume from hibernation (spec.hibernated)";
    assert_eq!(status.message.as_deref(), Some(words));
    world.edit(|cluster| cluster.spec.hibernated = false);
    world.run();
    let status = &world.objects.backups.objects["by-hand"].status;
    assert_eq!(
        (status.phase, &status.message),
        (BackupPhase::Completed, &None)
    );
}

/// In the bucket alone, the previous backup would appear to be the newest.
#[test]
fn a_missing_newest_backup_fails_the_restore_test() {
    let mut world = backed_up();
    let first = world.objects.backups.objects.values().next();
    assert!(first.expect("it was made").status.verified_at.is_some());
    world.create_backup("newest");
    world.run();
    world.bucket.backups.remove("newest").expect("it is there");
    world.back_up(|policy| policy.suspend = true);
    world.run_after(8 * 24 * 3_600);
    let restore_test = world.status().backup.and_then(|backup| backup.last_drill);
    let restore_test = restore_test.expect("it was drilled");
    let message = restore_test.message.unwrap_or_default();
    assert_eq!(restore_test.outcome, DrillOutcome::Failed, "{message}");
    assert!(
        message.starts_with("backup newest is missing from the bucket"),
        "{message}"
    );
}

/// No log segment names the next one, so only the member that shipped the last segment knows that it existed.
#[test]
fn a_truncated_log_fails_the_restore_test() {
    let mut world = backed_up();
    world.tick(8 * 24 * 3_600);
    for _ in 0..20 {
        if world.objects.restore_test.is_some() {
            break;
        }
        world.step();
    }
    let restore_test = world.objects.restore_test.as_mut().expect("it runs");
    restore_test.shipped_to = Some(world.now + SignedDuration::from_hours(1));
    world.run();
    let restore_test = world.status().backup.and_then(|backup| backup.last_drill);
    let message = restore_test
        .expect("it was drilled")
        .message
        .unwrap_or_default();
    assert!(
        message.ends_with("its last segments are missing"),
        "{message}"
    );
}

/// A restore test whose pod is rejected must not block anything else.
#[test]
fn a_rejected_restore_test_pod_is_retried_after_an_hour() {
    let mut world = World::settled_with(3);
    world.bucket.has_no_room_for_drills = true;
    world.schedule_backups("0 12 * * *");
    world.run();
    world.run_after(60);
    let restore_test = |world: &World| world.status().backup.and_then(|backup| backup.last_drill);
    let rejected = restore_test(&world).expect("it is noted");
    assert_eq!(rejected.message.as_deref(), Some("exceeded quota"));
    world.bucket.has_no_room_for_drills = false;
    world.run_after(3_600);
    let next = restore_test(&world).expect("it was drilled");
    assert_eq!(next.outcome, DrillOutcome::Passed);
}
