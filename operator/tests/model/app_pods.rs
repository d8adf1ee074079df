//! Tests `spec.members`: the app pods follow `replicas` and the template, and the store never notices.

use crds::access::DefaultAccess;
use crds::cluster::VolumePolicy;
use crds::{ConditionType, TaskStoreCluster};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::actions::{Action, AppPodsAction};
use operator::resources::app_pods;
use operator::world::{Pod, PublishedBy};
use serde_json::{Value, json};

use crate::world::app_pods::image;
use crate::world::sidecar::{cluster, mailer};
use crate::world::{World, m, text};

pub fn created(replicas: i32) -> World {
    let mut world = World::new();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    world.set_template("app:1", "work");
    world.edit(|it| (it.spec.members, it.spec.replicas) = (Some(3), replicas));
    world
}

pub fn settled(replicas: i32) -> World {
    let mut world = created(replicas);
    world.run();
    world
}

fn scale(world: &mut World, replicas: i32) {
    world.edit(|it| it.spec.replicas = replicas);
}

pub fn images(world: &World) -> Vec<&str> {
    world.app.pods.iter().map(image).collect()
}

pub fn state(world: &World, kind: ConditionType) -> String {
    let found = crds::conditions::get(&world.status().conditions, kind).cloned();
    found.map_or("absent".into(), |it| format!("{} {}", it.status, it.reason))
}

fn member_pods(world: &World) -> Vec<Pod> {
    world.objects.pods.values().cloned().collect()
}

fn writes(world: &World) -> usize {
    let is_written = |it: &&Action| matches!(it, Action::AppPods(AppPodsAction::Update { .. }));
    world.done.iter().filter(is_written).count()
}

#[test]
fn scaling_changes_only_the_app_pods_and_no_condition() {
    let mut world = settled(3);
    let (members, conditions) = (member_pods(&world), |world: &World| {
        let all = world.status().conditions.into_iter();
        Vec::from_iter(all.map(|it| (it.type_, it.status, it.reason)))
    });
    let before = conditions(&world);
    for (replicas, pods) in [(0, 3), (1, 3), (2, 3), (10, 10), (4, 4)] {
        scale(&mut world, replicas);
        for _ in 0..10 {
            world.step();
            assert_eq!(conditions(&world), before, "at {replicas}");
        }
        let status = world.status();
        assert_eq!((status.replicas, status.ready_replicas), (pods, pods));
        assert_eq!(world.app.pods.len() + 3, pods as usize);
        assert_eq!(member_pods(&world), members);
    }
    assert_eq!(
        world.status().selector.unwrap(),
        "app.kubernetes.io/component in (member,app),taskstore.dev/cluster=demo"
    );
}

/// Each operation must take the same steps with a restless autoscaler as without one.
#[test]
#[ignore = "slow"]
fn random_replicas_change_no_operation() {
    type Begin = fn(&mut World);
    let operations: [(&str, Begin); 9] = [
        ("bootstrap", |world| *world = created(3)),
        ("scale out", |world| {
            world.edit(|it| it.spec.members = Some(5))
        }),
        ("scale in", |world| {
            world.edit(|it| it.spec.members = Some(1))
        }),
        ("rolling update", |world| {
            world.set_template("app:2", "more")
        }),
        ("replacement", |world| world.lose_volume(m(2))),
        ("migration", |world| world.set_class(Some("fast"))),
        ("hibernation", |world| {
            world.edit(|it| it.spec.hibernated = true)
        }),
        ("recovery", |world| {
            world.lose_volume(m(2));
            world.lose_volume(m(3));
            world.run();
            world.run_after(600);
            world.acknowledge();
        }),
        ("adoption", |world| {
            let spec = world.cluster.clone().unwrap().spec;
            world.delete_cluster();
            world.run();
            world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
            world.edit(|it| it.spec = spec);
        }),
    ];
    let mut rng = fastrand::Rng::with_seed(trials::seed("--test model app_pods"));
    for (name, begin) in operations {
        let run = |replicas: &mut dyn FnMut() -> i32| {
            let mut world = settled(3);
            begin(&mut world);
            world.done.clear();
            let mut voters = Vec::new();
            for _ in 0..120 {
                scale(&mut world, replicas());
                world.tick(10);
                world.step();
                voters.push(world.raft.config.as_ref().map(|it| it.voters.clone()));
            }
            scale(&mut world, 6);
            world.run();
            world.done.retain(|it| !matches!(it, Action::AppPods(_)));
            let done = Vec::from_iter(world.done.iter().map(text::describe));
            assert!(!done.is_empty(), "{name}");
            assert_eq!(world.waits(), [""; 0], "{name}");
            (voters, done, world.summary())
        };
        assert_eq!(run(&mut || rng.i32(0..12)), run(&mut || 3), "{name}");
    }
}

#[test]
fn app_pods_start_only_after_all_members() {
    let mut world = created(10);
    let start = |world: &mut World| {
        world.full = vec!["n3".into()];
        world.has_affinity = true;
        world.edit(|it| it.spec.scheduling.spread = crds::cluster::Spread::Required);
        world.cordoned = vec!["n4".into()];
        world.run();
        assert_eq!(world.app.deployment, None);
        world.full.clear();
        world.run();
        assert_eq!(world.app.pods.len(), 7);
    };
    start(&mut world);
    world.edit(|it| it.spec.hibernated = true);
    world.run();
    assert_eq!(
        (&world.app.deployment, world.status().ready_replicas),
        (&None, 0)
    );
    world.edit(|it| it.spec.hibernated = false);
    start(&mut world);
}

#[test]
fn app_pods_scale_without_a_quorum_or_with_a_fence_but_not_during_a_pause() {
    let mut world = settled(5);
    world.edit(|it| (it.spec.fenced, it.spec.replicas) = (vec![m(1)], 6));
    world.run();
    assert_eq!(world.app.pods.len(), 3);
    world.lose_volume(m(2));
    world.lose_volume(m(3));
    scale(&mut world, 4);
    world.run();
    assert_eq!(world.app.pods.len(), 1);
    world.edit(|it| (it.spec.paused, it.spec.replicas) = (true, 9));
    world.run();
    assert_eq!(world.app.pods.len(), 1);
}

#[test]
fn a_new_version_reaches_the_app_pods_after_the_members() {
    let mut world = settled(6);
    world.set_template("app:2", "work");
    while images(&world) != ["app:2"; 3] {
        world.step();
        let is_current =
            |pod: &Pod| pod.is_endpoint() && pod.app.as_ref().unwrap().images["app"] == "app:2";
        assert!(writes(&world) == 0 || member_pods(&world).iter().all(is_current));
        let is_done = images(&world) == ["app:2"; 3];
        assert!(is_done || state(&world, ConditionType::Progressing).starts_with("True"));
    }
    world.run();
    assert_eq!(state(&world, ConditionType::Progressing), "False Settled");
}

#[test]
fn a_bad_version_stops_at_one_member_and_the_old_one_still_scales() {
    let mut world = settled(4);
    world.set_template("crashing:1", "work");
    world.run();
    world.run_after(700);
    scale(&mut world, 6);
    world.run();
    assert_eq!(images(&world), ["app:1"; 3]);
    assert_eq!(state(&world, ConditionType::Stalled), "True AppNotReady");
    world.set_template("app:1", "work");
    world.run();
    assert_eq!(
        (writes(&world), &*state(&world, ConditionType::Progressing)),
        (0, "False Settled")
    );
}

#[test]
fn app_pods_that_never_become_ready_stall_the_cluster_until_the_template_is_fixed() {
    let mut world = settled(3);
    world.edit(|it| it.spec.members = Some(1));
    world.run();
    for (image, command, culprit) in [
        ("crashing:1", "work", "stopped at demo-1-"),
        ("app:3", "localhost", "Deployment demo-app"),
    ] {
        world.set_template(image, command);
        for _ in 0..3 {
            world.run_after(700);
        }
        assert_eq!(images(&world), ["app:1"; 2]);
        let stalled = world.condition(ConditionType::Stalled);
        assert!(stalled.message.contains(culprit), "{stalled:?}");
    }
    world.set_template("app:2", "work");
    world.run();
    assert_eq!(images(&world), ["app:2"; 2]);
    assert_eq!(state(&world, ConditionType::Progressing), "False Settled");
}

#[test]
fn only_the_app_pods_own_inputs_and_a_later_restart_replace_them() {
    let mut world = settled(5);
    let now = Time(world.now);
    type Change<'a> = &'a dyn Fn(&mut TaskStoreCluster);
    let changes: [(Change, usize); 7] = [
        (&|it| it.spec.image = Some("taskstore:2".into()), 0),
        (
            &|it| it.spec.scheduling.priority_class_name = Some("high".into()),
            0,
        ),
        (&|it| it.spec.restarted_at = Some(now.clone()), 1),
        (&|it| it.spec.restarted_at = None, 1),
        (&|it| it.spec.access = Some(Default::default()), 1),
        (&|it| it.spec.access = None, 1),
        (
            &|it| it.spec.service_account_name = Some("mailer".into()),
            2,
        ),
    ];
    for (at, (change, expected)) in changes.into_iter().enumerate() {
        world.edit(change);
        world.replace_operator();
        world.run();
        assert_eq!(writes(&world), expected, "change {at}");
    }
}

#[test]
fn the_first_access_rule_waits_until_every_app_pod_has_a_token() {
    let mut world = created(6);
    world.edit(|it| it.spec.default_access = Some(DefaultAccess::Open));
    world.run();
    world.app.is_frozen = true;
    world.edit(|it| (it.spec.default_access, it.spec.access) = (None, Some(Default::default())));
    world.run();
    assert_eq!(writes(&world), 1);
    // Another version overtakes the one with the token.
    world.set_template("app:2", "work");
    world.run();
    world.app.is_frozen = false;
    while images(&world) != ["app:2"; 3] {
        assert_eq!(
            state(&world, ConditionType::AccessReady),
            "False RulesWaitForPods"
        );
        world.step();
    }
    world.run();
    assert_eq!(state(&world, ConditionType::AccessReady), "True RulesCount");

    // A later rolling update does not hold up a revocation.
    world.app.is_frozen = true;
    world.set_template("app:3", "work");
    world.edit(|it| it.spec.access.as_mut().unwrap().revoked = Some("leaked".into()));
    world.run();
    assert_eq!(state(&world, ConditionType::Progressing), "True RollingOut");
    assert_eq!(state(&world, ConditionType::AccessReady), "True RulesCount");
}

#[test]
fn without_the_permission_only_a_store_with_members_stalls_and_it_still_heals() {
    for (mut world, stalled) in [
        (created(5), "True DeploymentRejected"),
        (World::settled_with(3), "absent"),
    ] {
        world.app.is_forbidden = true;
        world.run();
        world.lose_volume(m(2));
        world.run();
        world.run_after(300);
        assert_eq!(world.voters(), [m(1), m(3), m(4)]);
        assert_eq!(state(&world, ConditionType::Stalled), stalled);
    }
}

#[test]
fn a_foreign_deployment_is_left_alone_and_an_orphan_is_adopted() {
    let mut world = settled(5);
    let ours = world.app.deployment.as_mut().unwrap();
    ours.metadata.owner_references = None;
    let mut foreign = ours.clone();
    world.run();
    assert!(
        world
            .app
            .deployment
            .as_ref()
            .unwrap()
            .metadata
            .owner_references
            .is_some()
    );

    foreign.metadata.labels = None;
    world.app.deployment = Some(foreign.clone());
    scale(&mut world, 9);
    world.run();
    assert_eq!(state(&world, ConditionType::Stalled), "True NameTaken");
    assert_eq!(world.status().replicas, 3);
    world.edit(|it| (it.spec.members, it.spec.replicas) = (None, 3));
    world.run();
    assert_eq!(world.app.deployment, Some(foreign));
}

#[test]
fn a_full_quota_degrades_the_cluster_but_the_store_reports_first() {
    let mut world = created(10);
    world.app.quota = Some(2);
    world.run();
    assert_eq!(
        state(&world, ConditionType::Degraded),
        "True AppPodsRejected"
    );
    assert_eq!(state(&world, ConditionType::Ready), "True Serving");
    world.lose_volume(m(2));
    world.run();
    assert_eq!(state(&world, ConditionType::Degraded), "True VolumeLost");
}

#[test]
fn adding_and_removing_members_restarts_nothing() {
    let mut world = settled(3);
    let members = member_pods(&world);
    for (field, replicas, pods) in [(None, 3, 0), (Some(3), 8, 5), (None, 3, 0)] {
        world.edit(|it| (it.spec.members, it.spec.replicas) = (field, replicas));
        world.run();
        assert_eq!(world.app.pods.len(), pods);
        assert_eq!(world.app.deployment.is_some(), field.is_some());
        assert_eq!(world.status().app_pods.is_some(), field.is_some());
        assert_eq!(member_pods(&world), members);
    }
}

#[test]
fn the_service_keeps_its_members_while_no_app_is_ready() {
    let published_by = |world: &World| world.observe().unready_published_by;
    for (members, by_user, during, after) in [
        (Some(3), false, PublishedBy::Operator, PublishedBy::Nobody),
        (Some(3), true, PublishedBy::User, PublishedBy::User),
        (None, false, PublishedBy::Nobody, PublishedBy::Nobody),
    ] {
        let mut world = created(3);
        world.set_template("crashing:1", "work");
        world.edit(|it| it.spec.members = members);
        while !world.services.contains_key("demo") {
            world.step();
        }
        if by_user {
            world.services.get_mut("demo").unwrap()["spec"]["publishNotReadyAddresses"] =
                json!(true);
        }
        world.run();
        assert_eq!(published_by(&world), during);
        assert_eq!(state(&world, ConditionType::Ready), "False AppNotReady");
        world.set_template("app:1", "work");
        world.run();
        assert_eq!(published_by(&world), after);
    }
}

#[test]
fn an_app_pod_has_the_template_and_nothing_of_a_member() {
    let mut cluster = cluster(mailer());
    (cluster.spec.members, cluster.spec.replicas) = (Some(3), 5);
    cluster.spec.access = Some(Default::default());
    // If this changes, the next operator restarts the app pods of every user.
    assert_eq!(app_pods::hash(&cluster), "98675dcdff616f20");
    let rendered = json!(app_pods::build(&cluster, 1, false))["spec"].take();
    let pod = &rendered["template"]["spec"];
    let names = |list: &Value, key: &str| {
        Value::from_iter(list.as_array().unwrap().iter().map(|it| it[key].clone()))
    };
    assert_eq!(
        names(&pod["initContainers"], "name"),
        json!(["migrate", "logs"])
    );
    assert_eq!(
        names(&pod["volumes"], "name"),
        json!(["mine", "taskstore-ca"])
    );
    assert_eq!(
        names(&pod["imagePullSecrets"], "name"),
        json!(["ours", "theirs"])
    );
    assert_eq!(
        names(&pod["initContainers"][0]["env"], "value"),
        json!([
            "demo.shop.svc:7400",
            "demo.shop.svc:7400",
            "/var/run/taskstore/ca.crt"
        ])
    );
    for own in [
        "tolerations",
        "nodeSelector",
        "terminationGracePeriodSeconds",
    ] {
        assert_eq!(pod[own], mailer()["spec"][own]);
    }
    assert_eq!(pod["serviceAccountName"], "demo-members");
    assert_eq!(pod["securityContext"]["fsGroup"], 65532);
    assert_eq!(pod["subdomain"], Value::Null);
    let labels = &rendered["template"]["metadata"]["labels"];
    assert_eq!(
        (&labels["team"], &labels["app.kubernetes.io/component"]),
        (&json!("mail"), &json!("app"))
    );
}
