//! Tests an operator that has just become leader, against a mock API server with a settled store.

use std::sync::Arc;
use std::time::Duration;

use crds::{MemberId, TaskStoreCluster};
use k8s_openapi::api::core::v1::{Pod, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::authorities::Authorities;
use operator::certificates::authority;
use operator::context::Context;
use operator::first_reports::must_wait;
use operator::observe::{Cache, Caches, observe};
use operator::reconcile::reconcile;
use operator::resources::{pod, secret};
use operator::world::default_access::TOKENS;
use operator::world::{Credentials, StartMode, key};
use serde_json::json;

use crate::world::server::{CLUSTER, Server};
use crate::world::{World, m};

const CORE: &str = "/api/v1/namespaces/shop";
/// A loopback address where nothing listens on a member's port.
const UNREACHABLE: &str = "127.74.9.9";

fn running(cluster: &TaskStoreCluster, cluster_id: &str, member: MemberId) -> Pod {
    let identity = pod::Identity {
        cluster_id,
        member,
        volume: "volume",
        volume_uid: "uid",
        ..pod::Identity::PLACEHOLDER
    };
    let mut pod = pod::build(cluster, &identity, "taskstore:1", StartMode::Serve, true);
    pod.metadata.uid = Some(member.to_string());
    pod.metadata.resource_version = Some("1".into());
    pod.status = Some(PodStatus {
        phase: Some("Running".into()),
        pod_ip: Some(UNREACHABLE.into()),
        ..PodStatus::default()
    });
    pod
}

/// Starts an operator. The API server holds the cluster, and with `has_authority` also its CA.
async fn begun(cluster: &TaskStoreCluster, has_authority: bool) -> (Server, Arc<Context>, Caches) {
    let status = cluster.status.as_ref().unwrap();
    let id = status.identity.as_ref().unwrap().cluster_id.clone();
    let server = Server::default();
    server.put(CLUSTER, json!(cluster));
    if has_authority {
        let held = Authorities::one(authority(&id, jiff::Timestamp::now()).unwrap(), None);
        let key = secret::authority(cluster, &id, &held);
        let public = secret::ca_config_map(cluster, &held.bundle_pem());
        server.put(&format!("{CORE}/secrets/demo-ca"), json!(key));
        server.put(&format!("{CORE}/configmaps/demo-ca"), json!(public));
        let tokens = TOKENS.map(|token| (token.key, "t".repeat(32)));
        let credentials = secret::credentials(cluster, Some(&held.bundle_pem()), &tokens);
        server.put(
            &format!("{CORE}/secrets/demo-credentials"),
            json!(credentials),
        );
    }
    let pods = [1, 2, 3].map(|number| running(cluster, &id, m(number)));
    let caches = Caches {
        pods: Cache::filled(pods),
        ..Caches::default()
    };
    let context = server.operator().await;
    (server, context, caches)
}

#[tokio::test]
async fn a_new_leader_writes_nothing_before_trying_each_member() {
    let cluster = Arc::new(World::settled_with(3).cluster.unwrap());
    let (server, context, caches) = begun(&cluster, true).await;
    let reconcile_once = async || {
        let done = reconcile(cluster.clone(), context.clone(), caches.clone()).await;
        (done.is_ok(), server.writes())
    };
    assert_eq!(reconcile_once().await, (true, Vec::new()));
    while context.members.is_opening(&key(&cluster)) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let (_, writes) = reconcile_once().await;
    assert_ne!(writes, [""; 0], "nobody was reached, and that is news");
}

/// The last member may report after the operator has read all reports, but before it checks whether all members
/// have reported.
#[tokio::test]
async fn reports_that_arrive_after_the_snapshot_are_awaited() {
    let cluster = Arc::new(World::settled_with(3).cluster.unwrap());
    let (_, context, caches) = begun(&cluster, true).await;
    let key = key(&cluster);
    let first = reconcile(cluster.clone(), context.clone(), caches.clone()).await;
    first.unwrap();
    let (members, facts) = (context.members.known(&key), Credentials::default());
    let known = operator::world::Observed {
        members,
        credentials: facts,
        default_image: "taskstore:1".into(),
        ..Default::default()
    };
    let observed = observe(&context.client, &caches, &cluster, known);
    let observed = observed.await.unwrap();
    while context.members.is_opening(&key) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    for was_opening in [true, false] {
        let scope = operator::apply::Scope::new(&context, &cluster, &observed);
        let waits = must_wait(&scope, was_opening).await;
        assert_eq!(waits, was_opening);
    }
}

#[tokio::test]
async fn a_terminating_cluster_gets_no_certificate_for_streams() {
    let mut cluster = World::settled_with(3).cluster.unwrap();
    cluster.metadata.deletion_timestamp = Some(Time(jiff::Timestamp::now()));
    let (server, context, caches) = begun(&cluster, false).await;
    let _ = reconcile(Arc::new(cluster), context, caches).await;
    let writes = server.writes();
    let made = |write: &&String| !write.ends_with("/status?");
    assert_eq!(writes.iter().find(made), None);
}
