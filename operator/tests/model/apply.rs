//! Runs `apply` against a mock API server, and checks its rechecks and writes.

use operator::actions::{
    Action, BackupAction, CertificateAction, Impact, MemberAction, ObjectAction, PodAction,
    Singleton, VolumeAction,
};
use operator::world::{Guard, Observed, StartMode, VersionedRef};
use std::sync::Arc;

use crate::world::server::{CLUSTER, Request, Server};
use crate::world::{World, m};
use crds::names::label;
use crds::{MemberId, TaskStoreCluster};
use operator::apply::{Scope, apply};
use operator::context::Context;
use operator::error::Error;
use operator::resources;
use serde_json::{Value, json};

const BUDGET: &str = "/apis/policy/v1/namespaces/shop/poddisruptionbudgets/demo";
const PODS: &str = "/api/v1/namespaces/shop/pods";
const VOLUMES: &str = "/api/v1/namespaces/shop/persistentvolumeclaims";
const SECRETS: &str = "/api/v1/namespaces/shop/secrets";
const ENSURE_CA: [Action; 1] = [Action::Certificate(CertificateAction::EnsureAuthority)];

async fn serve() -> (Server, Arc<Context>) {
    let server = Server::default();
    let ctx = server.operator().await;
    (server, ctx)
}

fn running() -> (TaskStoreCluster, Observed) {
    World::settled_with(3).look().expect("there is a cluster")
}

/// Like `serve`, with a running cluster that the server holds.
async fn serve_running() -> (Server, Arc<Context>, TaskStoreCluster, Observed) {
    let ((server, ctx), (cluster, observed)) = (serve().await, running());
    server.put(CLUSTER, json!(cluster));
    (server, ctx, cluster, observed)
}

fn guard() -> Guard {
    Guard {
        leader: m(1),
        term: 1,
        log_id: Default::default(),
    }
}

pub fn seen_m1(uid: &str, version: &str) -> VersionedRef {
    VersionedRef {
        member: m(1),
        uid: uid.into(),
        version: version.into(),
    }
}

#[track_caller]
fn assert_stale(outcome: &Result<(), Error>, check: &str) {
    let is_stale = matches!(outcome, Err(Error::Stale { context }) if *context == check);
    assert!(is_stale, "{outcome:?}");
}

fn budget(cluster: &TaskStoreCluster, min_available: u32) -> Value {
    let mut budget = json!(resources::disruption_budget::build(
        cluster,
        min_available,
        false
    ));
    budget["metadata"]["generation"] = json!(1);
    budget["status"] = json!({
        "observedGeneration": 1, "expectedPods": 3, "currentHealthy": 3,
        "desiredHealthy": min_available, "disruptionsAllowed": 3 - min_available,
    });
    budget
}

/// Returns the pods of m1 to m3. The PDB counts all of them, but m2 only if `is_m2_counted` is set.
fn pods(cluster: &TaskStoreCluster, is_m2_counted: bool) -> Value {
    let pod = |number: u32| {
        let identity = resources::pod::Identity {
            cluster_id: "c",
            member: m(number),
            volume: "demo-1-1",
            volume_uid: "v",
            ..resources::pod::Identity::PLACEHOLDER
        };
        let is_voter = number != 2 || is_m2_counted;
        let mut pod = json!(resources::pod::build(
            cluster,
            &identity,
            "taskstore:1",
            StartMode::Serve,
            is_voter
        ));
        pod["status"] = json!({"phase": "Running"});
        pod["metadata"]["uid"] = json!(number.to_string());
        pod["metadata"]["resourceVersion"] = json!("1");
        pod
    };
    let items: Vec<Value> = (1..=3).map(pod).collect();
    json!({"apiVersion": "v1", "kind": "PodList", "metadata": {}, "items": items})
}

#[tokio::test]
async fn voters_change_only_under_a_pdb_that_is_currently_closed() {
    let (server, ctx, cluster, observed) = serve_running().await;
    server.put(PODS, pods(&cluster, true));
    let change = [Action::Member(MemberAction::SetVoters(
        guard(),
        [m(1), m(2)].into(),
    ))];
    let scope = Scope::new(&ctx, &cluster, &observed);
    for open in [None, Some(budget(&cluster, 2))] {
        if let Some(open) = open {
            server.put(BUDGET, open);
        }
        let rejected = apply(&scope, &change).await;
        assert_stale(&rejected, "recheck PodDisruptionBudget");
    }
    server.put(BUDGET, budget(&cluster, 3));
    server.put(PODS, pods(&cluster, false));
    let rejected = apply(&scope, &change).await;
    assert!(
        matches!(rejected, Err(Error::Stale { .. })),
        "m2 was made again and is not counted: {rejected:?}"
    );
    server.put(PODS, pods(&cluster, true));
    let outcome = apply(&scope, &change).await;
    assert!(
        matches!(outcome, Err(Error::NotConnected { .. })),
        "now the leader is asked: {outcome:?}"
    );
}

/// If another operator was faster or the cluster was paused, the reconcile drops all of its remaining actions.
#[tokio::test]
async fn apply_stops_once_the_cluster_object_has_changed() {
    let (server, ctx, cluster, observed) = serve_running().await;
    server.intercept(|request, objects| {
        if !request.line.starts_with("GET") {
            objects.get_mut(CLUSTER)?["metadata"]["resourceVersion"] = json!("later");
        }
        None
    });
    let actions = [
        Action::Object(ObjectAction::Create(Singleton::ServiceAccount)),
        Action::Member(MemberAction::TransferLeader(guard(), m(2))),
    ];
    let scope = Scope::new(&ctx, &cluster, &observed);
    let rejected = apply(&scope, &actions).await;
    assert_stale(&rejected, "recheck cluster");
    let accounts = "POST /api/v1/namespaces/shop/serviceaccounts";
    assert_eq!(server.requests(accounts).len(), 1, "before that");
}

#[tokio::test]
async fn a_leftover_ca_config_map_is_adopted_but_a_foreign_one_is_not() {
    let path = "/api/v1/namespaces/shop/configmaps/demo-ca";
    let left = json!({"name": "demo-ca", "labels": {"taskstore.dev/cluster": "demo"}});
    let mut copied = left.clone();
    copied["annotations"] = json!({"taskstore.dev/ca-of": "other/demo"});
    let strange = json!({"name": "demo-ca"});
    for (metadata, is_ours) in [(left, true), (copied, false), (strange, false)] {
        let (server, ctx) = serve().await;
        let (cluster, observed) = running();
        server.put(
            path,
            json!({"metadata": metadata, "data": {"ca.crt": "old"}}),
        );
        server.put(CLUSTER, json!(cluster));
        let scope = Scope::new(&ctx, &cluster, &observed);
        let done = apply(&scope, &ENSURE_CA).await;
        let found = server.get(path);
        match done {
            Ok(()) => assert!(is_ours && found["metadata"]["annotations"].is_object()),
            Err(Error::NameTaken { .. }) => assert!(!is_ours && found["data"]["ca.crt"] == "old"),
            Err(other) => panic!("{other}"),
        }
    }
}

#[tokio::test]
async fn an_uninitialized_store_gets_a_new_ca_without_a_rotation() {
    let (server, ctx) = serve().await;
    let (mut cluster, observed) = running();
    let status = cluster.status.as_mut().unwrap();
    status.identity.as_mut().unwrap().initialized = false;
    let secret = json!({"metadata": {"name": "demo-1-2-tls"}, "data": {"ca.crt": "b2xk"}});
    server.put(&format!("{SECRETS}/demo-1-2-tls"), secret);
    server.put(CLUSTER, json!(cluster));
    let scope = Scope::new(&ctx, &cluster, &observed);
    apply(&scope, &ENSURE_CA).await.unwrap();
    // The CA and the credentials.
    assert_eq!(server.requests(&format!("POST {SECRETS}")).len(), 2);
}

/// Returns the CAs that an operator knows, and the bundle in the Secret of m1.
fn trusted(server: &Server, operator: &Context) -> (Vec<String>, String) {
    let key = ("shop".to_owned(), "demo".to_owned());
    let known = operator.memory(&key, |memory| memory.credentials.authority.clone());
    let secret = server.get(&format!("{SECRETS}/demo-1-1-tls"));
    let stored = secret["data"]["ca.crt"].to_string();
    (known.expect("it is known").bundle, stored)
}

#[tokio::test]
async fn a_stale_operator_neither_repeats_a_rotation_nor_signs_with_the_old_ca() {
    let (server, one) = serve().await;
    let other = server.operator().await;
    let (cluster, observed) = running();
    server.put(CLUSTER, json!(cluster));
    let (ours, theirs) = (
        Scope::new(&one, &cluster, &observed),
        Scope::new(&other, &cluster, &observed),
    );
    let member = m(1);
    let issue = [Action::Certificate(CertificateAction::Ensure(member))];
    let next = |bundle: &[String]| {
        let bundle = bundle.to_vec();
        [Action::Certificate(CertificateAction::RotateAuthority {
            bundle,
            to: None,
        })]
    };
    apply(&ours, &ENSURE_CA).await.unwrap();
    apply(&theirs, &ENSURE_CA).await.unwrap();
    let (first, _) = trusted(&server, &one);
    assert_eq!(trusted(&server, &other).0, first, "there is only one");

    apply(&ours, &next(&first)).await.unwrap();
    apply(&ours, &issue).await.unwrap();
    let (both, stored) = trusted(&server, &one);
    assert_eq!((both.len(), &both[0]), (2, &first[0]));

    let rejected = apply(&theirs, &issue).await;
    assert!(matches!(rejected, Err(Error::Stale { .. })), "{rejected:?}");
    assert_eq!(trusted(&server, &one).1, stored, "nothing was written");
    apply(&theirs, &next(&first)).await.unwrap();
    assert_eq!(trusted(&server, &other).0, both, "it was made already");

    apply(&theirs, &next(&both)).await.unwrap();
    let (turned, _) = trusted(&server, &other);
    assert_eq!(turned, [both[1].clone(), both[0].clone()]);
    apply(&theirs, &next(&turned)).await.unwrap();
    apply(&theirs, &issue).await.unwrap();
    let (last, stored) = trusted(&server, &other);
    assert_eq!(last, both[1..], "the first is trusted no more");

    apply(&ours, &issue).await.unwrap_err();
    apply(&ours, &ENSURE_CA).await.unwrap();
    apply(&ours, &issue).await.unwrap();
    assert_eq!(trusted(&server, &one), (last, stored), "it is as good");
    let path = "/api/v1/namespaces/shop/configmaps/demo-ca";
    let published = server.get(path)["data"]["ca.crt"].to_string();
    assert_eq!(published.matches("BEGIN CERTIFICATE").count(), 1);
}

#[tokio::test]
async fn a_certificate_is_deleted_by_uid_and_only_when_it_is_ours() {
    let (server, ctx, cluster, observed) = serve_running().await;
    let scope = Scope::new(&ctx, &cluster, &observed);
    let path = format!("{SECRETS}/demo-1-2-tls");
    let action = [Action::Certificate(CertificateAction::Delete(m(2)))];
    server.put(
        &path,
        json!({"metadata": {"name": "demo-1-2-tls", "uid": "s-1"}}),
    );
    apply(&scope, &action).await.unwrap();
    assert_eq!(server.requests("DELETE"), [], "somebody else's stays");

    let labels = json!({"taskstore.dev/cluster": "demo"});
    let ours = json!({"metadata": {"name": "demo-1-2-tls", "uid": "s-2", "labels": labels}});
    server.put(&path, ours);
    apply(&scope, &action).await.unwrap();
    let deletes = server.requests("DELETE");
    assert_eq!(deletes.len(), 1);
    assert_eq!(deletes[0].body["preconditions"]["uid"], "s-2");
}

fn image_of_m1(impact: Impact) -> Action {
    Action::Pod(PodAction::SetImage {
        pod: seen_m1("", "1"),
        image: "taskstore:2".into(),
        replaces: Some("container-1".into()),
        impact,
    })
}

fn one_vote() -> Impact {
    Impact::Vote {
        of: (1..=3).map(m).collect(),
    }
}

#[tokio::test]
async fn a_member_goes_down_only_while_all_others_are_currently_ready() {
    let (server, ctx) = serve().await;
    let (mut cluster, observed) = running();
    cluster.spec.image = Some("taskstore:2".into());
    server.put(CLUSTER, json!(cluster));
    server.put(BUDGET, budget(&cluster, 3));
    let scope = Scope::new(&ctx, &cluster, &observed);
    let change = [image_of_m1(one_vote())];
    let is_rejected = |outcome: Result<(), Error>| matches!(outcome, Err(Error::Stale { .. }));

    let mut list = pods(&cluster, true);
    let conditions = json!([{"type": "Ready", "status": "True"}]);
    for pod in list["items"].as_array_mut().unwrap() {
        pod["status"]["conditions"] = conditions.clone();
    }
    let mut one_unready = list.clone();
    one_unready["items"][1]["status"]["conditions"] = json!([]);
    server.put(PODS, one_unready);
    assert!(is_rejected(apply(&scope, &change).await), "m2 is not Ready");

    let mut one_replaced = list.clone();
    let pod = &mut one_replaced["items"][1];
    pod["metadata"]["annotations"]["taskstore.dev/replaced-container"] = json!("container-2");
    let name = pod["spec"]["containers"][0]["name"].clone();
    pod["status"]["containerStatuses"] = json!([{"name": name, "containerID": "container-2", "image": "", "imageID": "",
                "ready": true, "restartCount": 0}]);
    server.put(PODS, one_replaced);
    assert!(
        is_rejected(apply(&scope, &change).await),
        "the kubelet has not yet seen the image of m2"
    );

    let mut one_going = list.clone();
    one_going["items"][2]["metadata"]["deletionTimestamp"] = json!("2026-11-25T00:00:00Z");
    server.put(PODS, one_going);
    assert!(
        is_rejected(apply(&scope, &change).await),
        "m3 is on its way out"
    );

    server.put(PODS, list);
    server.put(BUDGET, budget(&cluster, 2));
    assert!(
        is_rejected(apply(&scope, &change).await),
        "the budget is open"
    );
    assert_eq!(server.requests("PATCH"), []);

    server.put(BUDGET, budget(&cluster, 3));
    server.put(&format!("{PODS}/demo-1-1"), json!({"metadata": {}}));
    apply(&scope, &change).await.unwrap();
    let patches = server.requests(&format!("PATCH {PODS}/demo-1-1"));
    let metadata = json!({
        "resourceVersion": "1",
        "annotations": {
            "taskstore.dev/image": "taskstore:2",
            "taskstore.dev/replaced-container": "container-1",
            "taskstore.dev/replaced-image": "taskstore:1",
        },
    });
    assert_eq!(patches[0].body["metadata"], metadata);
    assert_eq!(
        patches[0].body["spec"],
        json!({"containers": [{"name": "taskstore", "image": "taskstore:2"}]})
    );
}

#[tokio::test]
async fn an_outdated_pod_is_deleted_only_if_pod_and_spec_are_unchanged() {
    let (server, ctx) = serve().await;
    let (cluster, observed) = running();
    let mut later = json!(cluster);
    later["metadata"]["resourceVersion"] = json!("later");
    server.put(CLUSTER, later);
    server.put(&format!("{PODS}/demo-1-1"), json!({"metadata": {}}));
    let scope = Scope::new(&ctx, &cluster, &observed);
    let change = [Action::Pod(PodAction::Renew(
        seen_m1("u", "7"),
        Impact::Nothing,
    ))];
    let outcome = apply(&scope, &change).await;
    assert!(matches!(outcome, Err(Error::Stale { .. })), "{outcome:?}");
    assert_eq!(server.requests("DELETE"), []);

    server.put(CLUSTER, json!(cluster));
    apply(&scope, &change).await.unwrap();
    let deletes = server.requests("DELETE");
    let preconditions = json!({"uid": "u", "resourceVersion": "7"});
    assert_eq!(deletes[0].body["preconditions"], preconditions);
}

#[tokio::test]
async fn a_survivors_pvc_is_reassigned_only_after_all_old_pods_are_gone() {
    let (server, ctx) = serve().await;
    let (mut cluster, observed) = running();
    cluster.spec.recovery.accept_unconfirmed = vec![m(1), m(2)];
    server.put(CLUSTER, json!(cluster));
    let claim = "/api/v1/namespaces/shop/persistentvolumeclaims/demo-1-1";
    server.put(claim, json!({"metadata": {"resourceVersion": "7"}}));
    let scope = Scope::new(&ctx, &cluster, &observed);
    let change = [Action::Volume(VolumeAction::Reassign(
        seen_m1("", "7"),
        MemberId::new(2, 4),
    ))];
    let left = |numbers: &[usize]| {
        let mut list = pods(&cluster, true);
        let all = list["items"].as_array().unwrap().clone();
        list["items"] = numbers
            .iter()
            .map(|number| all[number - 1].clone())
            .collect();
        list
    };
    for numbers in [&[3][..], &[2, 3], &[1]] {
        server.put(PODS, left(numbers));
        let outcome = apply(&scope, &change).await;
        assert!(
            matches!(outcome, Err(Error::Stale { .. })),
            "{numbers:?}: {outcome:?}"
        );
    }
    assert_eq!(server.requests("PATCH"), []);

    server.put(PODS, left(&[2]));
    apply(&scope, &change).await.unwrap();
    let patches = server.requests(&format!("PATCH {claim}"));
    let metadata = json!({
        "resourceVersion": "7",
        "labels": {
            "taskstore.dev/incarnation": "2",
            "taskstore.dev/member-id": MemberId::new(2, 4).to_string(),
        },
    });
    assert_eq!(patches[0].body["metadata"], metadata);
}

#[tokio::test]
async fn a_stale_operator_creates_no_pod() {
    let (server, ctx) = serve().await;
    let (cluster, observed) = running();
    let mut later = json!(cluster);
    later["metadata"]["resourceVersion"] = json!("later");
    server.put(CLUSTER, later);
    let scope = Scope::new(&ctx, &cluster, &observed);
    let create = [Action::Pod(PodAction::Create {
        member: m(1),
        volume_uid: "u".into(),
        start: StartMode::Serve,
        is_voter: true,
    })];
    let outcome = apply(&scope, &create).await;
    assert_stale(&outcome, "recheck cluster");
}

#[tokio::test]
async fn a_pod_is_created_only_for_its_members_original_pvc() {
    let (server, ctx, cluster, observed) = serve_running().await;
    let scope = Scope::new(&ctx, &cluster, &observed);
    let member = m(1);
    let create = [Action::Pod(PodAction::Create {
        member,
        volume_uid: "u".into(),
        start: StartMode::Serve,
        is_voter: true,
    })];
    let mut volume = json!(resources::pvc::build(&cluster, "c", member));
    volume["metadata"]["uid"] = json!("u");
    volume["metadata"]["resourceVersion"] = json!("1");
    let changed = |at: &str, to: Value| {
        let mut changed = volume.clone();
        *changed.pointer_mut(at).unwrap() = to;
        changed
    };
    let mut retired = volume.clone();
    retired["metadata"]["labels"][label::RETIRED] = json!("true");
    let mut ending = volume.clone();
    ending["metadata"]["deletionTimestamp"] = json!("2026-11-25T12:00:00Z");
    let another = resources::pvc::build(&cluster, "c", m(2));
    let of_another = changed("/metadata/labels", json!(another.metadata.labels));
    let made_again = changed("/metadata/uid", json!("v"));
    for wrong in [
        None,
        Some(retired),
        Some(ending),
        Some(of_another),
        Some(made_again),
    ] {
        if let Some(wrong) = &wrong {
            server.put(&format!("{VOLUMES}/demo-1-1"), wrong.clone());
        }
        let outcome = apply(&scope, &create).await;
        let context = "recheck PVC";
        assert!(
            matches!(outcome, Err(Error::Stale { context: why }) if why == context),
            "{wrong:?}: {outcome:?}"
        );
    }
    assert_eq!(server.requests(&format!("POST {PODS}")), []);
    server.put(&format!("{VOLUMES}/demo-1-1"), volume);
    let _ = apply(&scope, &create).await;
    assert_eq!(server.requests(&format!("POST {PODS}")).len(), 1);
}

const BACKUPS: &str = "/apis/taskstore.dev/v1alpha1/namespaces/shop/taskstorebackups";

fn backup(created: &str) -> crds::TaskStoreBackup {
    serde_json::from_value(json!({
        "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreBackup",
        "metadata": {
            "name": "one", "namespace": "shop", "uid": "b-1", "resourceVersion": "7",
            "creationTimestamp": created,
        },
        "spec": {"cluster": "gone"},
    }))
    .unwrap()
}

/// Returns caches that hold one backup.
fn caches(backup: &crds::TaskStoreBackup) -> operator::observe::Caches {
    operator::observe::Caches {
        backups: operator::observe::Cache::filled(vec![backup.clone()]),
        ..Default::default()
    }
}

#[tokio::test]
async fn a_backup_without_a_cluster_fails_once_after_the_grace_period() {
    let (server, ctx) = serve().await;
    let backup = backup("2026-11-25T12:00:00Z");
    let path = format!("{BACKUPS}/one");
    server.put(&path, json!(backup));
    let key = ("shop".to_owned(), "gone".to_owned());
    let fail_backups = async |backup: &crds::TaskStoreBackup, now: &str| {
        let now = now.parse().unwrap();
        operator::orphans::fail_backups(&ctx.client, &caches(backup), &key, now)
            .await
            .unwrap()
    };
    let wait = fail_backups(&backup, "2026-11-25T12:00:20Z").await;
    assert_eq!(wait, Some(std::time::Duration::from_secs(40)));
    assert_eq!(server.requests("PUT"), []);

    assert_eq!(fail_backups(&backup, "2026-11-25T12:01:00Z").await, None);
    let writes = server.requests(&format!("PUT {path}/status"));
    let [Request { body: written, .. }] = writes.as_slice() else {
        panic!("{writes:?}");
    };
    assert_eq!(written["metadata"]["resourceVersion"], "7");
    assert_eq!(written["status"]["phase"], "Failed");
    let failed = serde_json::from_value(written.clone()).unwrap();
    assert_eq!(fail_backups(&failed, "2026-11-25T12:02:00Z").await, None);
    assert_eq!(server.requests("PUT").len(), 1);
}

#[tokio::test]
async fn a_backup_status_update_is_conditional_on_the_observed_version() {
    let (server, ctx, cluster, observed) = serve_running().await;
    let status = crds::TaskStoreBackupStatus {
        phase: crds::backup::BackupPhase::Completed,
        ..Default::default()
    };
    let scope = Scope::new(&ctx, &cluster, &observed);
    let actions = [
        Action::Backup(BackupAction::Create {
            name: "demo-i1-202611251200".into(),
        }),
        Action::Backup(BackupAction::UpdateStatus {
            name: "demo-i1-202611251200".into(),
            version: "1".into(),
            status: Box::new(status),
        }),
        Action::Backup(BackupAction::Delete {
            name: "old".into(),
            uid: "b-0".into(),
        }),
    ];
    apply(&scope, &actions).await.unwrap();
    let created = server.requests(&format!("POST {BACKUPS}"));
    assert_eq!(created[0].body["spec"], json!({"cluster": "demo"}));
    assert!(created[0].body["metadata"]["ownerReferences"].is_null());
    let noted = server.requests(&format!("PUT {BACKUPS}/demo-i1-202611251200/status"));
    assert_eq!(noted[0].body["metadata"]["resourceVersion"], "1");
    assert_eq!(noted[0].body["status"]["phase"], "Completed");
    let deleted = server.requests(&format!("DELETE {BACKUPS}/old"));
    assert_eq!(deleted[0].body["preconditions"]["uid"], "b-0");
}
