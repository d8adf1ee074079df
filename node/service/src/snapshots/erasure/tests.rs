//! Searches the volumes of a real cluster for deleted data. The test runs the snapshot jobs itself, hour by hour.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::{sleep, timeout};

use super::*;
use crate::clock::now_ms;
use crate::request::{Request, Response};
use crate::tests::{Cluster, Serving, create_with};
use limits::CLEANUP_INTERVAL_MS;
use raft::testing::cluster::SOON;
use state::commands::{
    Action, Claim, Command, Effect, Lease, Settle, SettleAction, Target, TaskAction,
};
use state::testing::records::{delete, put, write};
use state::testing::{id, name};
use storage::files::paths_in;
use storage::replica::Replica;
use storage::snapshot::SnapshotHandle;

const SECRETS: [&str; 3] = ["secret-payload", "secret-result", "secret-record"];
const KEPT: &str = "kept-payload";

struct Rig {
    cluster: Cluster,
    jobs: Vec<Job>,
    started: Instant,
    hour: u32,
}

fn files_with(path: &Path, text: &str) -> Vec<PathBuf> {
    if path.is_dir() {
        return paths_in(path)
            .unwrap()
            .iter()
            .flat_map(|path| files_with(path, text))
            .collect();
    }
    let found = memchr::memmem::find(&fs::read(path).unwrap(), text.as_bytes());
    Vec::from_iter(found.map(|_| path.to_owned()))
}

impl Rig {
    async fn start(size: u64) -> Rig {
        let cluster = Cluster::start(size).await;
        cluster.serving_leader().await;
        let jobs = cluster.running.values().map(|it| {
            Job::new(
                it.consensus.clone(),
                it.store.clone(),
                it.log.clone(),
                it.peers.clone(),
                Arc::default(),
            )
        });
        Rig {
            jobs: jobs.collect(),
            cluster,
            started: Instant::now(),
            hour: 0,
        }
    }

    /// Returns once every member has applied the command.
    async fn write(&self, command: Command) {
        self.cluster.call(1, Request::Write(command)).await.unwrap();
        let members = || self.cluster.running.keys().copied();
        let index = members()
            .map(|n| self.cluster.last_applied(n))
            .max()
            .unwrap();
        for n in members() {
            self.cluster
                .until(n, || self.cluster.last_applied(n) >= index)
                .await;
        }
    }

    async fn create(&self, id: &str, payload: String) {
        self.write(create_with(&[id.into()], 60_000, payload.as_bytes()))
            .await;
    }

    async fn change_record(&self, request_id: &str, effect: Effect) {
        self.write(Command::Write(write(request_id, vec![], vec![effect])))
            .await;
    }

    /// Each is repeated, because the end of a log sector may split one.
    async fn store_secrets(&self) {
        let [payload, result, record] = SECRETS.map(|it| it.repeat(3));
        self.create("done", String::new()).await;
        let claim = Claim {
            namespace: name("n"),
            queues: vec![name("q")],
            max_tasks: 1,
            max_bytes: 1 << 20,
            lease_ms: 0,
            claim_id: "c".into(),
            worker: String::new(),
        };
        let Ok(Response::Claimed(tasks)) = self
            .cluster
            .call(1, Request::Claim { claim, wait_ms: 0 })
            .await
        else {
            panic!("no task was claimed");
        };
        let lease = Lease {
            namespace: name("n"),
            id: id("done"),
            token: tasks[0].token,
        };
        let action = SettleAction::Complete {
            result: Bytes::from(result),
        };
        self.write(Command::Settle(vec![Settle { lease, action }]))
            .await;
        self.create("waiting", payload).await;
        // The payload file stays nearly full, so only its age gets it rewritten.
        self.create("kept", KEPT.repeat(1_000)).await;
        self.change_record("put", put("key", &record)).await;
    }

    async fn delete_secrets(&self) {
        let target = Target::Ids(vec![id("done"), id("waiting")]);
        self.write(Command::Act(TaskAction {
            namespace: name("n"),
            target,
            action: Action::Delete,
            seen: None,
        }))
        .await;
        self.change_record("delete", delete("key")).await;
    }

    async fn pass_hours(&mut self, hours: u32) {
        for _ in 0..hours {
            self.hour += 1;
            let now = self.started + CLEANUP_INTERVAL * self.hour;
            let now_ms = now_ms() + CLEANUP_INTERVAL_MS * u64::from(self.hour);
            for job in &mut self.jobs {
                job.clean_up_if_due(&mut CheckTrigger::at(&job.log), now, now_ms)
                    .await;
                // The engine purges in the background, and a real hour would be enough for that.
                let finished = async {
                    while job.erasure.erased_before < job.erasure.expired_before
                        && job.retained_after() == u64::MAX
                    {
                        sleep(Duration::from_millis(5)).await;
                        job.overwrite_freed_segments();
                    }
                };
                timeout(SOON, finished).await.unwrap();
            }
        }
    }

    fn volumes(&self) -> impl Iterator<Item = &Path> {
        self.jobs
            .iter()
            .map(|job| job.store.snapshots().dir().parent().unwrap())
    }
}

#[track_caller]
fn assert_erased(volume: &Path) {
    for secret in SECRETS {
        assert_eq!(files_with(volume, secret), [] as [PathBuf; 0], "{secret}");
    }
    assert!(!files_with(volume, KEPT).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_data_leaves_every_volume_of_a_quiet_store_within_a_day() {
    let mut rig = Rig::start(3).await;
    rig.store_secrets().await;
    rig.pass_hours(1).await;
    rig.delete_secrets().await;
    for volume in rig.volumes() {
        for (secret, dir) in SECRETS
            .iter()
            .flat_map(|it| [(it, "log"), (it, "snapshots")])
        {
            assert!(
                !files_with(&volume.join(dir), secret).is_empty(),
                "{secret} in {dir}"
            );
        }
    }
    rig.pass_hours(24).await;
    rig.volumes().for_each(assert_erased);
    assert!(rig.jobs.iter().all(|job| !job.log.is_unused()));

    // Members with empty logs can still elect a leader and replicate.
    let leader = rig
        .cluster
        .running
        .iter()
        .find(|(_, it)| it.raft.as_leader().is_ok());
    rig.cluster.stop(leader.map_or(1, |(n, _)| *n)).await;
    let leader = rig.cluster.serving_leader().await;
    assert!(rig.cluster.view(leader, "kept").is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_checkpoint_of_a_quiet_store_is_rewritten_if_it_is_damaged() {
    let mut rig = Rig::start(1).await;
    rig.create("kept", KEPT.into()).await;
    rig.pass_hours(9).await;
    let store = rig.jobs[0].store.clone();
    let only = store.snapshots().newest().unwrap();
    let flip_a_bit = |path: &Path| {
        let mut bytes = fs::read(path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(path, bytes)
    };
    for damage in [flip_a_bit, |path: &Path| fs::remove_file(path)] {
        assert_eq!(store.snapshots().positions(), [only.position()]);
        damage(only.path()).unwrap();
        rig.pass_hours(4).await;
        SnapshotHandle::open(only.path(), store.snapshots().identity()).unwrap();
        assert!(!store.needs_checkpoint());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_is_over_half_full_is_erased_within_a_day() {
    let mut rig = Rig::start(1).await;
    rig.store_secrets().await;
    for number in 0..40 {
        rig.change_record(&number.to_string(), put("key", &SECRETS[2].repeat(15_000)))
            .await;
    }
    rig.delete_secrets().await;
    rig.pass_hours(24).await;
    rig.volumes().for_each(assert_erased);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unshipped_entries_are_kept_and_a_standby_erases_its_copy() {
    let mut rig = Rig::start(1).await;
    rig.store_secrets().await;
    let backup = rig.jobs[0].snapshot(None).await.unwrap();
    let standby = tempfile::tempdir().unwrap();
    let (file, export) = (
        Replica::snapshot_path(standby.path(), backup.position()),
        backup.export().unwrap(),
    );
    fs::create_dir(file.parent().unwrap()).unwrap();
    fs::write(file, export.read_at(0, 1 << 20).unwrap()).unwrap();
    let hold = rig.jobs[0].holds.add();
    hold.retain_after(backup.position().index);
    rig.delete_secrets().await;
    rig.pass_hours(24).await;

    let job = &rig.jobs[0];
    let mut replica =
        Replica::open(standby.path(), job.store.snapshots().identity(), u64::MAX).unwrap();
    for entry in job
        .log
        .entries(backup.position().index + 1..u64::MAX, usize::MAX)
        .await
        .unwrap()
    {
        replica.apply(entry).unwrap();
    }
    while !replica.erase(now_ms() + 20 * CLEANUP_INTERVAL_MS).unwrap() {}
    assert_erased(standby.path());
}
