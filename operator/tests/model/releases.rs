//! Tests that an app in sidecar mode is released and stopped as it would be in a Deployment.

use crds::ConditionType::{Degraded, Progressing, Stalled};
use crds::{MemberId, TaskStoreRestore};
use operator::plugin::rollout::{Progress, progress};
use operator::resources::app_pods;
use operator::world::{Lifecycle, Pod};
use serde_json::json;

use crate::app_pods::{images, settled, state};
use crate::world::sidecar::{cluster, mailer};
use crate::world::{World, m};

fn app_image(pod: &Pod) -> &str {
    &pod.app.as_ref().unwrap().images["app"]
}

fn members_with(world: &World, image: &str) -> Vec<MemberId> {
    let pods = world.objects.pods.values();
    pods.filter(|pod| app_image(pod) == image)
        .map(|pod| pod.member)
        .collect()
}

fn rollout(world: &World) -> Progress {
    progress(world.cluster.as_ref().unwrap())
}

/// A new image changes a pod in place, and a new command recreates it.
const COMMANDS: [&str; 2] = ["work", "other"];

fn halted(command: &str) -> World {
    let mut world = settled(5);
    world.set_template("bad:2", command);
    world.run();
    assert_eq!(members_with(&world, "bad:2").len(), 1);
    world
}

#[test]
fn a_release_ends_at_a_full_quota() {
    let mut world = settled(5);
    world.app.quota = Some(2);
    world.set_template("app:2", "work");
    assert!(matches!(rollout(&world), Progress::Waiting(_)));
    world.run();
    assert_eq!(
        (images(&world), rollout(&world)),
        (vec!["app:2"; 2], Progress::Complete)
    );
}

#[test]
fn a_release_is_complete_only_once_the_last_app_pod_has_its_successor() {
    let mut world = settled(5);
    world.app.pods.pop();
    world.app.quota = Some(1);
    world.set_template("app:2", "work");
    world.run();
    assert!(matches!(rollout(&world), Progress::Waiting(_)));
    world.tick(5);
    assert_eq!(world.run(), ["retry the app pods that were rejected"]);
    world.app.quota = None;
    world.run();
    assert_eq!(rollout(&world), Progress::Complete);
}

#[test]
fn the_strategy_applies_at_once_and_restarts_nothing() {
    let mut world = settled(8);
    let deployment = |world: &World| json!(world.app.deployment)["spec"].take();
    let before = deployment(&world);
    assert_eq!(
        before["strategy"]["rollingUpdate"],
        json!({"maxUnavailable": 2, "maxSurge": 2})
    );
    let limits = json!({"maxUnavailable": 0, "maxSurge": 1});
    world.edit(|it| {
        it.spec.strategy = serde_json::from_value(json!({"rollingUpdate": limits})).unwrap()
    });
    assert_eq!(world.run(), ["scale to 5 app pods"]);
    assert_eq!(deployment(&world)["strategy"]["rollingUpdate"], limits);
    assert_eq!(deployment(&world)["template"], before["template"]);
}

#[test]
fn a_pod_that_is_recreated_during_a_halted_release_gets_the_last_working_template() {
    for command in COMMANDS {
        for loses_volume in [false, true] {
            let mut world = halted(command);
            let other = members_with(&world, "app:1")[0];
            match loses_volume {
                true => world.lose_volume(other),
                false => world.pod_mut(other).lifecycle = Lifecycle::Deleting,
            }
            for _ in 0..4 {
                world.replace_operator();
                world.run_after(700);
            }
            assert_eq!(
                members_with(&world, "app:1").len(),
                2,
                "{command}, {loses_volume}"
            );
            assert_eq!(world.status().summary.unwrap().app.unwrap(), "4/5");
            assert!(
                matches!(rollout(&world), Progress::Failed(it) if it.contains("ImagePullBackOff"))
            );

            world.set_template("app:3", command);
            world.run();
            assert_eq!(
                (members_with(&world, "app:3").len(), images(&world)),
                (3, vec!["app:3"; 2])
            );
            assert_eq!(rollout(&world), Progress::Complete);
        }
    }
}

#[test]
fn a_halted_release_stays_halted_through_hibernation() {
    for command in COMMANDS {
        let mut world = halted(command);
        world.run_after(700);
        for is_hibernated in [true, false] {
            world.edit(|it| it.spec.hibernated = is_hibernated);
            world.run();
        }
        world.run_after(700);
        assert_eq!(
            (members_with(&world, "app:1").len(), images(&world)),
            (2, vec!["app:1"; 2])
        );
        assert_eq!(state(&world, Stalled), "True AppNotReady");
    }
}

#[test]
fn undo_returns_to_the_last_other_template_that_worked() {
    let undo = |world: &mut World| {
        let current = world.cluster.clone().unwrap().spec.template.unwrap();
        let earlier = world.app.templates.before(&current).cloned();
        world.edit(|it| it.spec.template = earlier);
        world.run();
        assert_eq!(rollout(world), Progress::Complete);
        images(world)[0].to_owned()
    };
    let mut world = halted("work");
    assert_eq!(undo(&mut world), "app:1");
    world.set_template("app:2", "work");
    world.run();
    assert_eq!(undo(&mut world), "app:1");
    assert_eq!(undo(&mut world), "app:2");
}

fn with_a_dead_node() -> World {
    let mut world = settled(5);
    let node = world.objects.node_of(m(3)).unwrap().clone();
    world.kill_node(&node);
    world.run();
    world
}

#[test]
fn a_dead_node_holds_up_no_new_image_and_a_bad_one_still_stops_at_one_pod() {
    let mut world = with_a_dead_node();
    world.set_template("bad:2", "work");
    world.run();
    assert_eq!(
        (members_with(&world, "bad:2").len(), images(&world)),
        (1, vec!["app:1"; 2])
    );
    world.set_template("app:3", "work");
    world.run();
    assert_eq!(
        (members_with(&world, "app:3"), images(&world)),
        (vec![m(1), m(2)], vec!["app:3"; 2])
    );
    assert_eq!(rollout(&world), Progress::Complete);
}

#[test]
fn a_dead_node_holds_up_only_the_members_new_pods() {
    let mut world = with_a_dead_node();
    world.set_template("app:2", "other");
    world.run();
    world.pod_mut(m(3)).grace_ends = Some(world.now);
    world.run_after(20);
    assert_eq!(
        (members_with(&world, "app:1").len(), images(&world)),
        (3, vec!["app:2"; 2])
    );
    world.run_after(600);
    assert_eq!(
        (members_with(&world, "app:2").len(), rollout(&world)),
        (3, Progress::Complete)
    );
}

#[test]
fn members_hibernate_once_the_app_pods_are_gone_or_out_of_time() {
    for do_they_end in [true, false] {
        let mut world = settled(5);
        world.app.is_frozen = true;
        world.edit(|it| it.spec.hibernated = true);
        world.run();
        world.run_after(29);
        assert_eq!(world.objects.present_pods().count(), 3);
        assert_eq!(state(&world, Progressing), "True Hibernating");
        match do_they_end {
            true => world.app.is_frozen = false,
            false => world.tick(11),
        }
        world.run();
        assert_eq!(
            (world.objects.pods.len(), &world.app.deployment),
            (0, &None)
        );
    }
}

#[test]
fn degraded_names_every_pod_whose_app_is_down() {
    let mut world = settled(3);
    for member in [m(1), m(3)] {
        world.pod_mut(member).app.as_mut().unwrap().problem = Some("app is not Ready".into());
    }
    world.reconcile();
    let message = world.condition(Degraded).message;
    assert!(
        message.contains("demo-1-1") && message.contains("demo-1-3"),
        "{message}"
    );
}

#[test]
fn a_template_may_have_the_labels_of_a_helm_chart_and_new_pod_fields() {
    let mut template = mailer();
    let labels = ["name", "instance", "version", "managed-by"]
        .map(|it| (format!("app.kubernetes.io/{it}"), json!("mine")));
    template["metadata"]["labels"] = labels.into_iter().collect();
    let from_file = json!({"fileKeyRef": {"volumeName": "mine", "path": "env", "key": "STORE"}});
    template["spec"]["containers"][0]["env"] = json!([{"name": "STORE", "valueFrom": from_file}]);
    let mut cluster = cluster(template);
    cluster.spec.members = Some(3);
    let app_pod = json!(app_pods::build(&cluster, 1, false))["spec"]["template"].take();
    for pod in [app_pod, json!(crate::sidecar::pod(&cluster))] {
        assert_eq!(pod["metadata"]["labels"]["app.kubernetes.io/name"], "mine");
        assert_eq!(
            pod["metadata"]["labels"]["app.kubernetes.io/managed-by"],
            "taskstore-operator"
        );
        assert!(
            pod["spec"]["containers"][0]["env"]
                .to_string()
                .contains("fileKeyRef")
        );
    }
}

#[test]
fn a_restored_copy_starts_no_app_unless_it_is_asked_to() {
    let full = json!({"members": 3, "replicas": 10, "strategy": {}, "template": {"spec": {"serviceAccountName": "s3"}}});
    let created = |start_app| {
        let spec = json!({"source": {"backup": "noon"}, "cluster": {"name": "copy", "spec": full, "startApp": start_app}});
        json!(
            TaskStoreRestore::new("copy", serde_json::from_value(spec).unwrap())
                .spec
                .cluster_spec()
        )
    };
    assert_eq!(
        created(false),
        json!({"replicas": 3, "serviceAccountName": "s3"})
    );
    assert_eq!(created(true), full);
}
