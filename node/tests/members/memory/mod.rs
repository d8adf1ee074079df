//! The overload test: one namespace floods three members that have a real memory limit and a real volume size.

mod cgroup;
mod claims;
mod conflicts;
mod crashing_entry;
mod limited;
mod overfull;
mod promises;
mod quotas;

use std::fs::{self, File};
use std::time::Duration;

use anyhow::ensure;
use cluster::Signal;
use overload::connections::{expired_calls, result_waits, stalled_streams, unread_responses};
use overload::tenant::{BALLAST_BYTES, MIB, Tenant, put, task};
use overload::workloads::*;
use rustix::fs::{FallocateFlags, fallocate, statvfs};

use self::Pressure::{Buffers, Evicts, Full};
use self::limited::{LIMIT_BYTES, Limited};
use self::promises::{evicted, metric, repeat_during, serves_during, snapshot_all};
use crate::support::{Cluster, create_in};

/// What a workload must cause. Otherwise it was too small to prove anything.
enum Pressure {
    /// A `QUEUE_FULL` with this text.
    Full(&'static str),
    Evicts(&'static str),
    /// The workload checks its own responses.
    Buffers,
}

/// Defines a test for each row: the MiB of memory that ballast leaves free, the workload, and what it must cause.
macro_rules! alone {
    (|$tenant:ident, $bystander:ident| $($name:ident: $room:expr, $load:expr, $pressure:expr;)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        #[ignore = "cargo verify memory runs this as root"]
        async fn $name() {
            let load = async |$tenant: &Tenant, $bystander: &Tenant| {
                let _ = $bystander;
                $load.await
            };
            run_alone($room, load, $pressure).await;
        }
    )*};
}

alone! { |tenant, bystander|
    payloads_from_4_producers:   None,     producers(tenant, 4),                Full("storage");
    payloads_from_64_producers:  Some(2),  producers(tenant, 64),               Full("storage");
    payloads_from_200_producers: Some(2),  producers(tenant, 200),              Full("storage");
    json_bodies_of_8_mib:        Some(2),  large_json(tenant),                  Buffers;
    results_that_are_awaited:    None,     fan_in(tenant),                      Full("memory");
    results_that_nobody_awaits:  None,     results_after_a_minute(tenant),      Evicts("tasks");
    every_task_fails:            Some(4),  failures(tenant),                    Evicts("errors");
    every_task_reports_progress: Some(4),  progress(tenant),                    Evicts("progress");
    every_task_is_leased_singly: Some(8),  single_leases(tenant),               Full("memory");
    tasks_of_the_smallest_size:  None,     small_tasks(tenant),                 Full("memory");
    tasks_with_the_longest_texts: None,    longest_texts(tenant),               Full("memory");
    a_queue_for_every_task:      None,     queues(tenant),                      Full("");
    schedules_with_payloads:     None,     schedules(tenant),                   Full("memory");
    records_and_tombstones:      Some(16), records(tenant),                     Evicts("tombstones");
    counters_when_full:          Some(0),  counters(tenant),                    Full("memory");
    celery_results_when_full:    Some(2),  celery_results(tenant),              Full("memory");
    sqs_redrive_when_full:       Some(1),  sqs_redrive(tenant),                 Full("memory");
    connections_wait_for_results: Some(1), result_waits(tenant, bystander),     Buffers;
    connections_stall:           Some(0),  stalled_streams(tenant, bystander),  Buffers;
    connections_do_not_read:     Some(1),  unread_responses(tenant, bystander), Buffers;
    connections_cancel_calls:    None,     expired_calls(tenant),               Buffers;
}

/// Eviction prefers tasks that are older than a minute, as the bystander's then are.
async fn results_after_a_minute(tenant: &Tenant) {
    tokio::time::sleep(Duration::from_millis(limits::FINISHED_AGE_MS_MIN)).await;
    unawaited_results(tenant).await;
}

/// Waits for the budgets. Returns the flooding namespace, whose first endpoint is the leader, and the bystander.
async fn tenants(cluster: &Cluster) -> (Tenant, Tenant) {
    let leader = cluster.leader().await;
    cluster.until(leader, |it| it.capacity.is_some()).await;
    let tenant = Tenant::new("flood", cluster.leader_first().await.unwrap());
    (tenant, promises::bystander(cluster).await)
}

/// Runs `load`, then takes snapshots and checks the promises.
async fn run(limit_bytes: u64, load: impl AsyncFnOnce(&mut Limited, &mut Tenant, &Tenant)) {
    let test = async |limited: &mut Limited| {
        let (mut tenant, bystander) = tenants(&limited.cluster).await;
        // These futures are too large for a test thread's stack.
        Box::pin(load(limited, &mut tenant, &bystander)).await;
        serves_during(&bystander, snapshot_all(&limited.cluster)).await;
        Box::pin(promises::check(&limited.cluster, &tenant, &bystander)).await;
    };
    Limited::serving(limit_bytes, &[]).await.watch(test).await;
}

async fn run_alone(
    room_mib: Option<usize>,
    load: impl AsyncFn(&Tenant, &Tenant),
    pressure: Pressure,
) {
    run(LIMIT_BYTES, async |limited, tenant, bystander| {
        if let Some(room_mib) = room_mib {
            tenant.leave_room(room_mib).await;
        }
        serves_during(bystander, load(tenant, bystander)).await;
        let (cluster, rejection) = (&limited.cluster, tenant.ledger.borrow().rejection.clone());
        match pressure {
            Full(text) => assert!(rejection.as_ref().unwrap().contains(text), "{rejection:?}"),
            Evicts(what) => {
                let has_evicted = async || evicted(cluster, 0, what).await.unwrap() > 0;
                cluster.until_true("an eviction", has_evicted).await;
            }
            Buffers => {}
        }
    })
    .await;
}

/// Takes snapshots, makes a follower with a full state install a snapshot, and kills the leader. The tenant must keep
/// writing.
async fn faults(limited: &mut Limited, tenant: &Tenant) {
    snapshot_all(&limited.cluster).await;
    let follower = limited.cluster.follower().await.unwrap();
    limited.cluster.kill(follower);
    let written = || tenant.ledger.borrow().written_bytes;
    let (cluster, at_kill) = (&limited.cluster, written());
    for other in [(follower + 1) % 3, (follower + 2) % 3] {
        let is_purged = async || {
            let missed = written() - at_kill;
            let live = metric(cluster, other, "taskstore_log_live_bytes").await?;
            ensure!(missed > live, "{missed} bytes missed, {live} in the log");
            Ok(())
        };
        cluster.wait("a purge", is_purged).await.unwrap();
    }
    restart(limited, follower).await;
    let leader = limited.cluster.leader().await;
    limited.cluster.kill(leader);
    restart(limited, leader).await;
}

/// Waits until the member has applied what the leader had at its start.
async fn restart(limited: &mut Limited, index: usize) {
    let leader = limited.cluster.leader().await;
    let applied = limited.cluster.raft(leader).await.applied_index;
    limited.start(index);
    let cluster = &limited.cluster;
    cluster
        .until_raft(index, |it| it.applied_index >= applied)
        .await;
    cluster.until_ready(index).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn overwrites_with_faults() {
    run(LIMIT_BYTES, async |limited, tenant, bystander| {
        while tenant.add_ballast().await {}
        let load = repeat_during(Box::pin(faults(limited, tenant)), async || {
            overwrites(tenant).await
        });
        serves_during(bystander, load).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn all_workloads_with_faults() {
    run(LIMIT_BYTES, async |limited, tenant, bystander| {
        tenant.is_disturbed = true;
        let tenant = &*tenant;
        let load = async {
            // These two need room for their first requests, and then fill the namespace.
            tenant.leave_room(1).await;
            sqs_redrive(tenant).await;
            counters(tenant).await;
            let ballast = tenant.keys("ballast/");
            let free = async |mibs: std::ops::Range<usize>| {
                let [from, to] = [mibs.start, mibs.end].map(|mib| mib * MIB / BALLAST_BYTES);
                tenant.delete_records(&ballast[from..to]).await;
            };
            free(0..40).await;
            tokio::join!(
                fan_in(tenant),
                unawaited_results(tenant),
                failures(tenant),
                progress(tenant),
                single_leases(tenant),
                longest_texts(tenant),
                queues(tenant),
                schedules(tenant),
                records(tenant),
                celery_results(tenant),
            );
            // Payloads reach the log and the caches only if creates are accepted.
            free(40..56).await;
            let traffic = async || {
                tokio::join!(
                    result_waits(tenant, bystander),
                    unread_responses(tenant, bystander),
                    stalled_streams(tenant, bystander),
                    expired_calls(tenant),
                    producers(tenant, 64),
                    large_json(tenant),
                );
                tenant.complete_all(PAYLOADS).await;
            };
            let faults = repeat_during(Box::pin(faults(limited, tenant)), async || {
                overwrites(tenant).await
            });
            repeat_during(faults, traffic).await;
        };
        serves_during(bystander, Box::pin(load)).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn a_full_volume() {
    run(LIMIT_BYTES, async |limited, tenant, bystander| {
        // The log wraps around, and every snapshot is full. That must not cause DISK_HIGH_WATER.
        let cluster = &limited.cluster;
        let rounds = async {
            for _ in 0..4 {
                tenant.complete_all(PAYLOADS).await;
                producers(tenant, 4).await;
                snapshot_all(cluster).await;
            }
        };
        serves_during(bystander, rounds).await;

        // No budget protects against other files on the volume.
        let files = [0, 1, 2].map(|index| limited.volume(index).join("other"));
        for (index, path) in files.iter().enumerate() {
            let (file, space) = (File::create(path).unwrap(), statvfs(path).unwrap());
            let bytes = space.f_bavail * space.f_frsize - limits::FREE_BYTES_MIN / 2;
            fallocate(file, FallocateFlags::empty(), 0, bytes).unwrap();
            cluster.until(index, |it| it.disk_high_water).await;
        }
        let rejected = bystander
            .client
            .create(create_in("bystander", "late"))
            .await;
        assert_eq!(rejected.unwrap_err().reason(), "DISK_HIGH_WATER");
        tenant.complete_all(PAYLOADS).await;
        for (index, path) in files.iter().enumerate() {
            fs::remove_file(path).unwrap();
            cluster.until(index, |it| !it.disk_high_water).await;
        }
        let leader = cluster.leader().await;
        let is_accepted = async || {
            let probe = create_in("probe", "late");
            cluster.client(&[leader]).create(probe).await.is_ok()
        };
        cluster.until_true("an accepted create", is_accepted).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn a_lowered_memory_limit() {
    run(2 * LIMIT_BYTES, async |limited, tenant, bystander| {
        let cluster = &limited.cluster;
        let resize = async |indexes: &[usize], limit_bytes: u64| {
            for index in indexes {
                limited.cgroups[*index].set_limit(limit_bytes);
            }
            let budget = limits::MemoryPlan::for_limit(Some(limit_bytes)).budget_bytes;
            let line = format!("taskstore_memory_budget_bytes {budget}");
            cluster.until_metric(cluster.leader().await, &line).await;
        };
        // This fits the lower budget, but exceeds a namespace's share of it.
        for number in 0..122 {
            assert!(tenant.write([put(number.to_string(), MIB)]).await);
        }
        let follower = cluster.follower().await.unwrap();
        resize(&[follower], LIMIT_BYTES).await;
        assert!(!tenant.create(PAYLOADS, vec![task(0)]).await);
        bystander.round_trip().await;
        resize(&[follower], 2 * LIMIT_BYTES).await;
        tenant.round_trip().await;
        resize(&[0, 1, 2], LIMIT_BYTES).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn a_restart_replays_more_log_than_fits_in_memory() {
    run(LIMIT_BYTES, async |limited, tenant, _| {
        let cluster = &limited.cluster;
        let follower = cluster.follower().await.unwrap();
        // Without its directory, the follower writes no checkpoint, and so keeps its whole log.
        let volume = limited.volume(follower);
        let current = fs::read_to_string(volume.join("CURRENT")).unwrap();
        let snapshots = volume.join(current.trim()).join("snapshots");
        let hidden = snapshots.with_extension("hidden");
        fs::rename(&snapshots, &hidden).unwrap();
        let log_bytes = async || metric(cluster, follower, "taskstore_log_live_bytes").await;
        while log_bytes().await.unwrap() < LIMIT_BYTES * 5 / 4 {
            for _ in 0..16 {
                assert!(tenant.write([put("overwritten".into(), MIB)]).await);
            }
        }
        cluster.signal(follower, Signal::STOP).unwrap();
        fs::rename(&hidden, &snapshots).unwrap();
        limited.cluster.kill(follower);
        restart(limited, follower).await;
    })
    .await;
}

/// Shows that the cgroups enforce their limit, and that the tests notice.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
#[should_panic(expected = "a member was OOM-killed")]
async fn a_member_that_ignores_its_limit_is_oom_killed() {
    let test = async |limited: &mut Limited| {
        let (tenant, _) = tenants(&limited.cluster).await;
        while tenant.add_ballast().await {}
    };
    let limited = Limited::serving(LIMIT_BYTES / 4, &["--memory-limit=0"]).await;
    limited.watch(test).await;
}
