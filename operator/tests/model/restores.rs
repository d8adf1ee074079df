//! Tests the outcome of a TaskStoreRestore, with a table of cases and with an operator that dies at every effect.

use std::sync::Arc;

use crds::backup::{BackupPhase, TaskStoreBackupSpec};
use crds::conditions::{self, State};
use crds::destination::{Destination, Lineage};
use crds::names::label;
use crds::restore::{BucketSource, RestorePhase};
use crds::status::{LogId, Restored};
use crds::{
    ConditionType, Reason, TaskStoreBackup, TaskStoreBackupStatus, TaskStoreCluster,
    TaskStoreClusterSpec, TaskStoreRestore,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::observe::objects;
use operator::restores::{Found, Next, next, reconcile};
use operator::world::Restore;
use serde_json::json;

use crate::world::server::{CLUSTER, Server};

fn now() -> Timestamp {
    Timestamp::from_second(1_795_000_000).unwrap()
}

fn restore(source: serde_json::Value) -> TaskStoreRestore {
    serde_json::from_value(json!({
        "apiVersion": "taskstore.dev/v1alpha1",
        "kind": "TaskStoreRestore",
        "metadata": {"name": "r", "namespace": "shop", "uid": "r-uid"},
        "spec": {"source": source, "cluster": {"name": "demo", "spec": {"replicas": 1}}},
    }))
    .unwrap()
}

fn from_bucket() -> TaskStoreRestore {
    restore(json!({"bucket": {
        "destination": {"url": "s3://bucket"},
        "lineage": {"clusterId": "lost", "incarnation": 4},
    }}))
}

fn from_backup() -> TaskStoreRestore {
    restore(json!({"backup": "b"}))
}

fn made() -> TaskStoreCluster {
    let mut cluster = TaskStoreCluster::new("demo", TaskStoreClusterSpec::default());
    cluster.metadata.uid = Some("c-uid".into());
    let label = (label::RESTORE_UID.to_owned(), "r-uid".to_owned());
    cluster.metadata.labels = Some([label].into());
    cluster
}

fn says(cluster: &mut TaskStoreCluster, kind: ConditionType, state: State, reason: Reason) {
    let status = cluster.status.get_or_insert_default();
    let at = Time(now());
    conditions::set(
        &mut status.conditions,
        kind,
        state,
        reason,
        "words",
        None,
        &at,
    );
}

fn serving(cluster: &mut TaskStoreCluster) {
    says(cluster, ConditionType::Ready, State::True, Reason::Serving);
}

fn progressing(cluster: &mut TaskStoreCluster, reason: Reason) {
    says(cluster, ConditionType::Progressing, State::True, reason);
}

fn fill(cluster: &mut TaskStoreCluster) {
    cluster.status.get_or_insert_default().restored = Some(Restored {
        parent: Lineage::default(),
        backup: "b".into(),
        log_id: LogId { term: 1, index: 2 },
        restored_to: Time(now()),
        state_hash: "5a".into(),
        tasks: 1,
        claimed: true,
        lossless: false,
        had_access_rules: false,
        namespaces: None,
        upto: Default::default(),
        restore: None,
    });
}

fn backup(phase: BackupPhase) -> TaskStoreBackup {
    let spec = TaskStoreBackupSpec {
        cluster: "demo".into(),
    };
    let mut backup = TaskStoreBackup::new("b", spec);
    backup.status = Some(TaskStoreBackupStatus {
        phase,
        destination: Some(Destination {
            url: "s3://bucket".into(),
            ..Destination::default()
        }),
        lineage: Some(Lineage {
            cluster_id: "lost".into(),
            incarnation: 4,
        }),
        ..TaskStoreBackupStatus::default()
    });
    backup
}

fn decide(
    restore: &TaskStoreRestore,
    cluster: Option<TaskStoreCluster>,
    backup: Option<TaskStoreBackup>,
) -> Next {
    next(restore, &Found { cluster, backup }, now())
}

/// Returns the restore after this status was written.
fn then(mut restore: TaskStoreRestore, next: Next) -> TaskStoreRestore {
    restore.status = Some(next.status);
    restore
}

fn words(next: &Next) -> String {
    let status = &next.status;
    format!(
        "{:?} {}",
        status.phase,
        status.message.clone().unwrap_or_default()
    )
}

#[test]
fn a_restore_waits_for_its_backup_and_resolves_the_source() {
    let restore = from_backup();
    let missing = decide(&restore, None, None);
    assert_eq!(
        words(&missing),
        "Pending waiting for TaskStoreBackup b to be created"
    );
    assert!(missing.polls && !missing.makes_cluster);
    let running = decide(&restore, None, Some(backup(BackupPhase::Running)));
    assert_eq!(
        words(&running),
        "Pending waiting for TaskStoreBackup b to complete"
    );
    let failed = decide(&restore, None, Some(backup(BackupPhase::Failed)));
    assert_eq!(words(&failed), "Failed TaskStoreBackup b failed");
    let complete = decide(&restore, None, Some(backup(BackupPhase::Completed)));
    let source = complete.status.source.expect("it is known");
    let expected = BucketSource {
        backup: Some("b".into()),
        ..from_bucket().spec.source.bucket.expect("the same bucket")
    };
    assert_eq!(source, expected);
}

#[test]
fn an_existing_cluster_is_never_touched() {
    let restore = from_bucket();
    let theirs = TaskStoreCluster::new("demo", TaskStoreClusterSpec::default());
    let rejected = decide(&restore, Some(theirs.clone()), None);
    assert_eq!(
        words(&rejected),
        "Failed TaskStoreCluster demo already exists"
    );
    assert!(rejected.status.source.is_none(), "nobody begins with it");
    let recorded = decide(&restore, None, None);
    let restore = then(restore, recorded);
    let rejected = decide(&restore, Some(theirs), None);
    assert_eq!(
        words(&rejected),
        "Failed TaskStoreCluster demo already exists"
    );
    let mut of_another = made();
    of_another.metadata.labels = Some([(label::RESTORE_UID.into(), "other".into())].into());
    assert_eq!(
        decide(&restore, Some(of_another), None).status.phase,
        RestorePhase::Failed
    );
    assert!(decide(&restore, None, None).makes_cluster);
}

#[test]
fn a_restore_tracks_its_cluster_to_completion() {
    let restore = from_bucket();
    let recorded = decide(&restore, None, None);
    let restore = then(restore, recorded);
    let mut cluster = made();
    let restoring = decide(&restore, Some(cluster.clone()), None);
    assert_eq!(restoring.status.cluster_uid.as_deref(), Some("c-uid"));
    let restore = then(restore, restoring);

    let gone = decide(&restore, None, None);
    assert_eq!(
        words(&gone),
        "Failed TaskStoreCluster demo was deleted before the restore completed"
    );
    let mut again = cluster.clone();
    again.metadata.uid = Some("another".into());
    assert_eq!(
        decide(&restore, Some(again), None).status.phase,
        RestorePhase::Failed
    );

    progressing(&mut cluster, Reason::Restoring);
    assert_eq!(
        words(&decide(&restore, Some(cluster.clone()), None)),
        "Restoring words"
    );
    let mut rejected = cluster.clone();
    progressing(&mut rejected, Reason::RestoreRefused);
    assert_eq!(
        words(&decide(&restore, Some(rejected), None)),
        "Failed words"
    );

    fill(&mut cluster);
    assert_eq!(
        words(&decide(&restore, Some(cluster.clone()), None)),
        "Starting words"
    );
    serving(&mut cluster);
    let done = decide(&restore, Some(cluster.clone()), None);
    assert_eq!(words(&done), "Completed ");
    assert!(done.status.completed_at.is_some() && done.status.restored.is_some());
    let restore = then(restore, done.clone());
    assert_eq!(
        decide(&restore, None, None),
        done,
        "final whatever comes later"
    );
}

#[test]
fn an_in_place_restore_only_resolves_its_source() {
    let mut restore = from_backup();
    restore.spec.cluster.spec = None;
    let nothing = decide(&restore, Some(made()), None);
    assert_eq!(
        nothing.status.phase,
        RestorePhase::Failed,
        "older than a rule"
    );
    let identity = json!({"identity": {"clusterId": "c-uid", "incarnation": 1}});
    restore.spec.cluster.in_place = Some(serde_json::from_value(identity).unwrap());
    assert_eq!(
        words(&decide(&restore, None, None)),
        "Failed TaskStoreCluster demo not found, so it cannot be restored in place"
    );
    let waiting = decide(&restore, Some(made()), Some(backup(BackupPhase::Running)));
    assert_eq!(
        words(&waiting),
        "Pending waiting for TaskStoreBackup b to complete"
    );
    let given = decide(&restore, Some(made()), Some(backup(BackupPhase::Completed)));
    assert!(given.status.source.is_some() && !given.makes_cluster && given.polls);
    let mut restore = then(restore, given);

    // The phase and message that the cluster has set stay, unless the cluster is paused.
    let status = restore.status.as_mut().unwrap();
    (status.phase, status.message) = (RestorePhase::Restoring, Some("half".into()));
    assert_eq!(
        words(&decide(&restore, Some(made()), None)),
        "Restoring half"
    );
    let mut paused = made();
    paused.spec.paused = true;
    assert_eq!(
        words(&decide(&restore, Some(paused), None)),
        "Restoring waiting until the cluster is unpaused (spec.paused)"
    );
    let mut again = made();
    again.metadata.uid = Some("another".into());
    for cluster in [None, Some(again)] {
        assert_eq!(
            words(&decide(&restore, cluster, None)),
            "Failed TaskStoreCluster demo was deleted before the restore completed"
        );
    }
}

/// Runs until nothing changes. The operator dies at the effect with this number, either before or after it is
/// done.
fn run(dies_at: Option<(usize, bool)>) -> (TaskStoreRestore, Option<TaskStoreCluster>, usize) {
    let (mut restore, mut cluster, mut effects) = (from_backup(), None, 0);
    let mut makes = 0;
    for pass in 0..20 {
        let next = decide(
            &restore,
            cluster.clone(),
            Some(backup(BackupPhase::Completed)),
        );
        let mut happens = |world: &mut dyn FnMut()| {
            let death = dies_at.filter(|(at, _)| *at == effects);
            effects += 1;
            if !matches!(death, Some((_, false))) {
                world();
            }
            death.is_none()
        };
        let mut goes_on = true;
        if next.makes_cluster {
            goes_on = happens(&mut || {
                makes += 1;
                cluster = Some(made());
            });
        }
        if goes_on && restore.status.as_ref() != Some(&next.status) {
            happens(&mut || restore.status = Some(next.status.clone()));
        }
        // Meanwhile the cluster makes progress.
        if let Some(cluster) = &mut cluster {
            progressing(cluster, Reason::Restoring);
            if pass > 5 {
                fill(cluster);
            }
            if pass > 8 {
                serving(cluster);
            }
        }
    }
    assert_eq!(makes, 1, "one cluster is made once");
    (restore, cluster, effects)
}

#[test]
fn the_next_operator_resumes_after_a_crash_at_any_effect() {
    let (restore, cluster, effects) = run(None);
    assert!(effects >= 5, "{effects}");
    assert_eq!(
        restore.status.as_ref().map(|status| status.phase),
        Some(RestorePhase::Completed)
    );
    for at in 0..effects {
        for is_done in [false, true] {
            let (ended, theirs, _) = run(Some((at, is_done)));
            assert_eq!(
                (ended.status, theirs),
                (restore.status.clone(), cluster.clone()),
                "{at} {is_done}"
            );
        }
    }
}

/// If the cluster was never created, nothing else reports the failure.
#[tokio::test]
async fn the_end_of_a_restore_into_a_new_cluster_is_an_event() {
    let (server, restore) = (Server::default(), from_bucket());
    let path = "/apis/taskstore.dev/v1alpha1/namespaces/shop/taskstorerestores/r";
    server.put(path, json!(restore));
    // A cluster of this name exists, but no restore has created it.
    let cluster = TaskStoreCluster::new("demo", TaskStoreClusterSpec::default());
    server.put(CLUSTER, json!(cluster));
    let context = server.operator().await;
    reconcile(Arc::new(restore), context).await.unwrap();
    let event = server.first_request("POST /apis/events.k8s.io").await.body;
    let words = ["reason", "type"].map(|field| event[field].as_str().unwrap().to_owned());
    assert_eq!(words, ["FailRestore", "Warning"]);
    assert_eq!(event["regarding"]["name"], "r");
}

#[test]
fn a_recreated_split_with_other_namespaces_is_not_reported_as_completed() {
    let split = |namespaces: &[&str]| {
        let destination = json!({"url": "s3://bucket"});
        restore(
            json!({"follow": {"destination": destination, "clusterId": "old", "namespaces": namespaces}}),
        )
    };
    let mut cluster = made_before();
    fill(&mut cluster);
    serving(&mut cluster);
    let restored = cluster.status.as_mut().unwrap().restored.as_mut().unwrap();
    restored.parent.cluster_id = "old".into();
    restored.namespaces = Some(vec!["a".into()]);
    let phase = |namespaces| {
        decide(&split(namespaces), Some(cluster.clone()), None)
            .status
            .phase
    };
    assert_eq!(phase(&["a"][..]), RestorePhase::Completed);
    assert_eq!(phase(&["a", "b"][..]), RestorePhase::Failed);
}

/// Returns the cluster that an earlier TaskStoreRestore of the same name has made.
fn made_before() -> TaskStoreCluster {
    let mut cluster = made();
    cluster.metadata.labels = Some([(label::RESTORE_UID.into(), "earlier".into())].into());
    cluster.spec.restored_by = Some("r".into());
    cluster
}

#[test]
fn a_reapplied_restore_shows_what_was_restored() {
    let mut cluster = made_before();
    fill(&mut cluster);
    serving(&mut cluster);
    // The backup itself may have been pruned meanwhile.
    let shown = decide(&from_backup(), Some(cluster.clone()), None);
    assert_eq!(words(&shown), "Completed ");
    assert!(!shown.makes_cluster && shown.status.restored.is_some());
    assert_eq!(shown.status.completed_at, None, "nobody knows when");

    says(
        &mut cluster,
        ConditionType::Ready,
        State::False,
        Reason::WaitingForLeader,
    );
    let starting = decide(&from_backup(), Some(cluster.clone()), None);
    assert_eq!(starting.status.phase, RestorePhase::Starting);
    serving(&mut cluster);
    let again = then(from_backup(), starting);
    assert_eq!(
        words(&decide(&again, Some(cluster.clone()), None)),
        "Completed "
    );

    let mut further = from_backup();
    further.spec.upto.index = Some(7);
    for other in [
        further,
        from_bucket(),
        restore(json!({"backup": "another"})),
    ] {
        assert_eq!(
            words(&decide(&other, Some(cluster.clone()), None)),
            "Failed TaskStoreCluster demo already exists",
            "other data was asked for"
        );
    }
}

#[test]
fn a_restore_reapplied_midway_continues_with_its_cluster() {
    let cluster = made_before();
    let restore = from_bucket();
    assert_eq!(objects::restore(Some(&restore), &cluster), Restore::Missing);
    let resolved = decide(&restore, Some(cluster.clone()), None);
    let restore = then(restore, resolved);
    let taken = decide(&restore, Some(cluster.clone()), None);
    assert!(!taken.makes_cluster);
    assert_eq!(taken.status.phase, RestorePhase::Restoring);
    let restore = then(restore, taken);
    let order = objects::restore(Some(&restore), &cluster);
    assert!(matches!(order, Restore::Resolved(_)), "{order:?}");
}

#[test]
fn an_in_place_restore_is_left_to_a_cluster_that_uses_its_accepted_spec() {
    let mut order = from_bucket();
    let cluster =
        json!({"name": "demo", "inPlace": {"identity": {"clusterId": "c", "incarnation": 1}}});
    order.spec.cluster = serde_json::from_value(cluster).unwrap();
    let world = crate::world::World::settled_with(3);
    let (mut cluster, mut observed) = world.look().unwrap();
    observed.spec_violations = vec![crds::Violation {
        field: "spec.image".into(),
        message: "it is forbidden".into(),
    }];
    let plan = operator::plan::plan(&cluster, &observed, now());
    cluster.status = Some(operator::status::next(
        &cluster,
        &observed,
        &plan,
        None,
        now(),
    ));
    assert_eq!(
        words(&decide(&order, Some(cluster.clone()), None)),
        "Pending "
    );

    // Without a kept spec, no reconcile of the cluster writes to the restore.
    cluster.status = Some(operator::status::invalid(
        &cluster,
        &observed.spec_violations,
        now(),
    ));
    assert_eq!(
        words(&decide(&order, Some(cluster), None)),
        "Pending waiting until the cluster's spec is fixed"
    );
}
