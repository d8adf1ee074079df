//! Tests quotas, `status.capacity`, and rolling updates that lower the memory limit.

use crate::world::text;
use crate::world::{World, m};
use crds::cluster::VolumePolicy;
use crds::conditions::get;
use crds::{ConditionType, TaskStoreClusterStatus};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::plugin;
use operator::status::transitions;
use operator::world::capacity::FullNamespaces;
use serde_json::json;

use ConditionType::{CapacityAvailable, Progressing, QuotasReady, Stalled};

fn settled(limit: Option<&str>) -> World {
    let mut world = World::new();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    if let Some(limit) = limit {
        set_limit(&mut world, limit);
    }
    world.run();
    world
}

pub fn set_limit(world: &mut World, limit: &str) {
    let limits = [("memory".to_owned(), Quantity(limit.into()))];
    world.edit(|cluster| cluster.spec.resources.limits = limits.into());
}

fn set_quotas(world: &mut World, patterns: &[&str]) {
    let quotas = patterns
        .iter()
        .map(|it| json!({"namespaces": [it], "memory": "32Mi"}));
    let quotas = serde_json::from_value(quotas.collect()).expect("quotas");
    world.edit(|cluster| cluster.spec.quotas = quotas);
}

pub fn status(world: &World) -> TaskStoreClusterStatus {
    let cluster = world.cluster.clone().expect("there is a cluster");
    cluster.status.expect("it has a status")
}

/// Returns a condition as `status reason: message`, or `absent`.
pub fn condition(world: &World, kind: ConditionType) -> String {
    let status = status(world);
    get(&status.conditions, kind).map_or("absent".into(), |it| {
        format!("{} {}: {}", it.status, it.reason, it.message)
    })
}

#[track_caller]
pub fn assert_condition(world: &World, kind: ConditionType, start: &str) {
    let found = condition(world, kind);
    assert!(found.starts_with(start), "{found}");
}

/// Runs the operator, and returns the reasons of its Events. Warnings end in `!`.
pub fn events(world: &mut World) -> Vec<String> {
    let before = status(world);
    world.run();
    let all = transitions::between(&before, &status(world), text::NAMES).into_iter();
    Vec::from_iter(all.map(|it| it.reason + if it.warns { "!" } else { "" }))
}

fn limits_mib(world: &World) -> Vec<Option<u64>> {
    let pods = world.objects.pods.values();
    Vec::from_iter(pods.map(|pod| pod.memory_limit.map(|bytes| bytes >> 20)))
}

#[test]
fn quotas_are_applied_changed_and_removed_without_a_restart() {
    let mut world = settled(None);
    assert_condition(&world, QuotasReady, "absent");
    for patterns in [&["*"][..], &["a", "b*"]] {
        set_quotas(&mut world, patterns);
        assert_eq!(world.run(), ["apply quotas on m1"]);
        assert_eq!(world.contents.quotas, patterns);
        assert_condition(&world, QuotasReady, "True QuotasApplied");
    }

    set_quotas(&mut world, &["wrong"]);
    assert_eq!(events(&mut world), ["QuotasRejected!"]);
    assert_condition(
        &world,
        QuotasReady,
        "False QuotasRejected: spec.quotas: quotas[0] is wrong",
    );

    // The operator that removes them never saw them.
    set_quotas(&mut world, &[]);
    world.replace_operator();
    assert!(world.run().contains(&"remove quotas on m1".to_owned()));
    assert!(world.contents.quotas.is_empty());
    assert_condition(&world, QuotasReady, "absent");

    world.replace_operator();
    assert!(!world.run().concat().contains("quotas"));
}

#[test]
fn quotas_wait_for_the_feature_level() {
    let mut world = crate::low_levels::held_at(6);
    set_quotas(&mut world, &["*"]);
    assert!(world.run().is_empty());
    assert_condition(
        &world,
        QuotasReady,
        "False QuotasPending: spec.quotas is not in effect yet",
    );
    assert_condition(&world, CapacityAvailable, "absent");
    assert_eq!(status(&world).capacity, None);

    world.edit(|cluster| cluster.spec.feature_level = Some(7));
    world.run();
    assert_eq!(world.contents.quotas, ["*"]);
    assert_condition(&world, QuotasReady, "True QuotasApplied");
}

#[test]
fn a_restored_store_gets_the_quotas_of_its_spec() {
    for patterns in [&["*"][..], &[]] {
        let mut world = settled(None);
        set_quotas(&mut world, &["*"]);
        world.run();
        set_quotas(&mut world, patterns);
        world.back_up(|policy| policy.destination.url = "s3://bucket".into());
        world.run();
        world.contents.quotas = vec!["of-the-backup".into()];
        world.restore_in_place("noon", |_| {});
        world.run();
        assert_eq!(world.contents.quotas, patterns);
    }
}

#[test]
fn status_shows_the_budgets_and_full_namespaces() {
    let mut world = settled(Some("1Gi"));
    (world.contents.used_mib, world.contents.history_mib) = (300, 20);
    assert!(events(&mut world).is_empty());
    let expected = json!({
        "memory": {"budget": "332Mi", "used": "300Mi", "member": m(1)},
        "storage": {"budget": "4864Mi", "used": "300Mi", "member": m(1)},
        "history": "20Mi",
    });
    assert_eq!(json!(status(&world).capacity), expected);
    assert_condition(&world, CapacityAvailable, "True WithinLimits");

    let message = "namespace mail is full".to_owned();
    world.contents.full = Some(FullNamespaces { count: 2, message });
    assert_eq!(events(&mut world), ["NamespaceFull!"]);
    let cluster = world.cluster.as_ref().expect("there is a cluster");
    let output = plugin::status::render(cluster, "shop/demo", &Err(anyhow::anyhow!("any")));
    let words = Vec::from_iter(output.split_whitespace()).join(" ");
    for line in [
        "memory 332Mi 300Mi 20Mi demo-1-1 storage 4864Mi 300Mi 20Mi demo-1-1",
        "CapacityAvailable False NamespaceFull 2 namespaces are full; namespace mail is full",
    ] {
        assert!(words.contains(line), "{output}");
    }

    world.contents.full = None;
    assert_eq!(events(&mut world), ["WithinLimits"]);

    world.edit(|cluster| cluster.spec.hibernated = true);
    world.run();
    assert_condition(&world, CapacityAvailable, "Unknown Hibernated");
    assert_eq!(json!(status(&world).capacity), expected);
}

#[test]
fn a_lower_limit_waits_until_the_data_and_history_fit() {
    for before in [Some("1Gi"), None] {
        let mut world = settled(before);
        (world.contents.used_mib, world.contents.history_mib) = (100, 45);
        set_limit(&mut world, "512Mi");
        assert_eq!(events(&mut world), ["MemoryLimitTooLow!"]);
        assert_eq!(limits_mib(&world), [before.map(|_| 1_024); 3]);
        assert_eq!(status(&world).operation, None, "drains must stay possible");
        let message = condition(&world, Stalled);
        for words in ["145 MiB of data", "limit of 512Mi", "at least 576Mi"] {
            assert!(message.contains(words), "{message}");
        }

        // This is above the budget of 128 MiB, but within its extra eighth.
        world.contents.history_mib = 43;
        world.run();
        assert_eq!(limits_mib(&world), [Some(512); 3]);
        assert_condition(&world, Progressing, "False Settled");
    }
}

#[test]
fn an_overfull_store_can_be_updated_unless_its_limit_is_lowered() {
    let mut world = settled(Some("512Mi"));
    world.contents.used_mib = 1_000;
    world.contents.is_snapshot_stuck = true;
    set_limit(&mut world, "1Gi");
    world.run();
    assert_eq!(limits_mib(&world), [Some(1_024); 3]);
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    world.run();
    assert_condition(&world, Progressing, "False Settled");
}

#[test]
fn each_member_takes_a_snapshot_before_it_restarts_with_a_lower_limit() {
    let mut world = settled(Some("1Gi"));
    world.contents.is_snapshot_stuck = true;
    set_limit(&mut world, "512Mi");
    world.run();
    assert_eq!(limits_mib(&world), [Some(1_024); 3]);
    assert_condition(
        &world,
        Progressing,
        "True RollingOut: waiting for demo-1-2 to take a snapshot",
    );

    world.contents.is_snapshot_stuck = false;
    world.replace_operator();
    let mut done = world.run();
    done.retain(|line| line.starts_with("take a snapshot") || line.starts_with("create pod"));
    let expected = ["m2", "m3", "m1"].map(|member| {
        [
            format!("take a snapshot on {member}"),
            format!("create pod of {member} (Serve, voter)"),
        ]
    });
    assert_eq!(done, expected.concat());
}

#[test]
fn data_that_grows_during_the_update_stops_it() {
    let mut world = settled(Some("1Gi"));
    set_limit(&mut world, "512Mi");
    for _ in 0..20 {
        if !limits_mib(&world).contains(&Some(512)) {
            world.step();
        }
    }
    world.contents.used_mib = 200;
    world.run();
    assert_eq!(limits_mib(&world), [Some(1_024), Some(512), Some(1_024)]);
    assert_eq!(status(&world).operation, None);
    assert_condition(&world, Stalled, "True MemoryLimitTooLow");
}
