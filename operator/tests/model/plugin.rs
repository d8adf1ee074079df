//! Tests what `kubectl taskstore` prints about the model world.

use crate::world::server::{CLUSTER, Server};
use crate::world::{World, m};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::plugin;
use serde_json::json;
use taskstore_wire::v1;

fn planned(world: &World) -> String {
    let (cluster, observed) = world.look().expect("there is a cluster");
    let plan = world.plan_for(&(cluster.clone(), observed));
    plugin::plan::render(&cluster, &plan)
}

#[test]
fn plan_shows_status_changes_actions_and_waits() {
    let mut world = World::settled_with(3);
    let rest = planned(&world);
    assert!(rest.contains("Nothing to do"), "{rest}");

    world.edit(|cluster| cluster.spec.replicas = 5);
    let next = planned(&world);
    let (record, act) = next.split_once("Then, ").expect(&next);
    assert!(
        record.contains("operation: ScaleOut, step Reserve, since "),
        "{next}"
    );
    assert!(
        act.contains("reserve 2 members at demo-1-1\n    safe: the reservation is idempotent"),
        "{next}"
    );

    world.edit(|cluster| cluster.spec.paused = true);
    let paused = planned(&world);
    assert!(
        paused.starts_with("Waiting:\n  PausedBySpec: ") && !paused.contains("safe"),
        "{paused}"
    );
}

#[test]
fn status_shows_the_leader_and_replication_lag() {
    let world = World::settled_with(3);
    let (cluster, _) = world.look().expect("there is a cluster");
    let raft = v1::RaftStatus {
        term: 4,
        last_log_index: 90,
        committed_index: 88,
        peers: vec![
            peer(2, v1::PeerHealth::Lagging, 0),
            peer(3, v1::PeerHealth::Unreachable, 64),
        ],
        ..v1::RaftStatus::default()
    };
    let output = plugin::status::render(&cluster, "shop/demo", &Ok((m(1), raft)));
    let line = |start: &str| {
        let found = output.lines().find(|line| line.starts_with(start));
        found
            .expect(&output)
            .split("  ")
            .last()
            .map(str::trim)
            .unwrap_or_default()
    };
    assert!(
        output.starts_with("shop/demo: 3 of 3 voters Ready, 3 desired\n"),
        "{output}"
    );
    assert_eq!(
        (line("demo-1-1 "), line("demo-1-2 "), line("demo-1-3 ")),
        ("0", "behind", "unreachable"),
        "{output}"
    );
    assert!(
        output.contains("Voter, leader") && output.contains("No operation in progress."),
        "{output}"
    );
    assert!(
        output.contains("Leader demo-1-1, term 4, last index 90, commit index 88"),
        "{output}"
    );

    let unknown = plugin::status::render(&cluster, "shop/demo", &Err(anyhow::anyhow!("forbidden")));
    assert!(unknown.contains("is unknown: forbidden"), "{unknown}");
}

#[test]
fn status_shows_the_operation_and_its_waits() {
    let mut world = World::settled_with(3);
    world.raft.slow.insert(m(4));
    world.edit(|cluster| cluster.spec.replicas = 5);
    world.run();
    let (cluster, _) = world.look().expect("there is a cluster");
    let output = plugin::status::render(&cluster, "shop/demo", &Err(anyhow::anyhow!("any")));
    for words in [
        "\nOperation: ScaleOut, step CatchUp, demo-1-4, demo-1-5, since ",
        "waiting for new members to catch up: demo-1-4",
    ] {
        assert!(output.contains(words), "{words}: {output}");
    }
}

#[tokio::test]
async fn restart_sets_a_later_time_with_a_field_manager_that_flux_ignores() {
    let cluster = World::settled_with(3).cluster.expect("there is a cluster");
    let server = Server::default();
    server.put(CLUSTER, json!(cluster));
    let client = server.operator().await.client.clone();
    let mut session = plugin::Session { client, cluster };
    let at = |text: &str| text.parse::<Timestamp>().expect("a time");
    let now = at("2026-03-01T09:00:00.9Z");
    let rows = [
        (None, "2026-03-01T09:00:00Z"),
        (Some("2026-02-01T09:00:00Z"), "2026-03-01T09:00:00Z"),
        // Twice within a second, and after a restart from a machine whose clock is ahead.
        (Some("2026-03-01T09:00:00Z"), "2026-03-01T09:00:01Z"),
        (Some("2026-03-01T09:05:00Z"), "2026-03-01T09:05:01Z"),
    ];
    for (last, wanted) in rows {
        session.cluster.spec.restarted_at = last.map(|last| Time(at(last)));
        server.forget_requests();
        let output = plugin::restart::run(&session, now).await;
        let output = output.expect("the object was patched");
        let wait = "kubectl taskstore rollout status demo --namespace shop";
        assert!(output.contains(wait), "{output}");
        let patch = &server.requests(&format!("PATCH {CLUSTER}?"))[0];
        assert_eq!(patch.body, json!({"spec": {"restartedAt": wanted}}));
        // Flux undoes what field managers have set whose names begin like this.
        let undone = ["kubectl", "before-first-apply", "flux", "helm"];
        let (_, manager) = patch.line.split_once("fieldManager=").unwrap();
        let is_undone = undone.iter().any(|name| manager.starts_with(name));
        assert!(!is_undone, "{manager}");
    }
    session.cluster.spec.paused = true;
    let output = plugin::restart::run(&session, now).await;
    let output = output.expect("the object was patched");
    assert!(output.contains("is paused"), "{output}");
}

fn peer(number: u32, health: v1::PeerHealth, lag_entries: u64) -> v1::PeerStatus {
    v1::PeerStatus {
        member_id: m(number).0,
        health: health.into(),
        lag_entries,
        ready: true,
        ..v1::PeerStatus::default()
    }
}
