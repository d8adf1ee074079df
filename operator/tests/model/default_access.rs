//! Tests that only `defaultAccess: Open` opens a store, and when a store from an earlier version closes. The model also
//! checks each disabling of authorization against the members' pods.

use crds::ConditionType::{AccessReady, DefaultAccessReady, Degraded, Ready, TakeoverReady};
use crds::access::{Access, DefaultAccess};
use crds::cluster::VolumePolicy;
use crds::standby::Promote;
use operator::clients::streams;
use operator::world::{DefaultSecretProblem, PodAccess};
use serde_json::json;

use crate::health::pods;
use crate::standby::condition;
use crate::world::{World, m};

const TOKENS: [&str; 2] = ["default-app", "default-monitor"];

/// Returns everyone whom the store's rules name. `None` if it is open.
fn admitted(world: &World) -> Option<Vec<&str>> {
    let subjects = world
        .contents
        .access
        .as_ref()?
        .rules
        .iter()
        .flat_map(|it| &it.to);
    let names = subjects.filter_map(|it| it.token.as_deref().or(it.service_account.as_deref()));
    Some(names.collect())
}

fn own_rules() -> Option<Access> {
    serde_json::from_value(json!({"rules": [{"to": [{"token": "own"}], "may": ["Read"]}]})).unwrap()
}

fn with_app() -> World {
    let mut world = World::new();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    world.set_template("app:1", "work");
    world.edit(|it| (it.spec.members, it.spec.replicas) = (Some(3), 5));
    world
}

/// Returns the store as the previous operator has left it, under a new one.
fn left_open(mut world: World) -> World {
    world.edit(|it| it.spec.default_access = Some(DefaultAccess::Open));
    world.run();
    world.edit(|it| it.spec.default_access = None);
    for pod in world.objects.pods.values_mut() {
        pod.access = PodAccess::default();
    }
    let mut status = world.status();
    status.default_access = None;
    world.write_status(status);
    world.replace_operator();
    world
}

#[test]
fn a_new_store_is_ready_only_with_the_default_rules() {
    let mut world = World::new();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    while condition(&world, Ready) != "True Serving" {
        world.step();
    }
    assert_eq!(admitted(&world).unwrap(), TOKENS);
    assert!(
        world
            .objects
            .pods
            .values()
            .all(|it| it.access.requires_rules)
    );
    // An earlier operator would take AccessReady for removed rules, and open the store.
    assert_eq!(condition(&world, AccessReady), "absent");
    assert_eq!(condition(&world, DefaultAccessReady), "True RulesCount");
    world.run();
    let (cluster, observed) = world.look().unwrap();
    assert_eq!(streams::wanted(&observed, &cluster).len(), 1);
}

#[test]
fn own_rules_replace_or_join_the_default_ones_without_a_restart() {
    let mut world = World::settled_with(3);
    let before = pods(&world);
    for (default, access, expected) in [
        (None, own_rules(), &["own"][..]),
        (
            Some(DefaultAccess::Namespace),
            own_rules(),
            &["own", TOKENS[0], TOKENS[1]],
        ),
        (Some(DefaultAccess::None), None, &[]),
        (None, None, &TOKENS),
    ] {
        world.edit(|it| (it.spec.default_access, it.spec.access) = (default, access));
        world.run();
        assert_eq!(admitted(&world).unwrap(), expected);
    }
    assert_eq!(pods(&world), before);
}

#[test]
fn a_store_opens_on_request_and_closes_again() {
    let mut world = World::settled_with(3);
    world.edit(|it| it.spec.default_access = Some(DefaultAccess::Open));
    world.run();
    assert_eq!(admitted(&world), None);
    assert_eq!(condition(&world, DefaultAccessReady), "absent");
    assert_eq!(condition(&world, Degraded), "False AllMembersHealthy");
    world.edit(|it| it.spec.default_access = None);
    world.run();
    assert_eq!(admitted(&world).unwrap(), TOKENS);
}

#[test]
fn client_certificates_replace_the_rules_and_never_leave_a_gap() {
    let mut world = World::settled_with(3);
    world.secrets.push("apps".into());
    world.edit(|it| it.spec.tls.client_ca_secret_name = Some("apps".into()));
    world.run();
    assert_eq!(admitted(&world), None);
    world.edit(|it| it.spec.tls.client_ca_secret_name = None);
    while admitted(&world).is_none() {
        let mut pods = world.objects.pods.values();
        assert!(pods.all(|it| it.access.has_clients_ca || it.access.requires_rules));
        world.step();
    }
}

#[test]
fn the_app_keeps_its_access_while_its_service_account_changes() {
    let mut world = with_app();
    world.run();
    assert_eq!(
        admitted(&world).unwrap(),
        [TOKENS[0], "demo-members", TOKENS[1]]
    );
    world.app.is_frozen = true;
    world.edit(|it| it.spec.service_account_name = Some("mailer".into()));
    world.run();
    assert_eq!(
        admitted(&world).unwrap(),
        [TOKENS[0], "demo-members", "mailer", TOKENS[1]]
    );
    world.app.is_frozen = false;
    world.run();
    assert_eq!(admitted(&world).unwrap(), [TOKENS[0], "mailer", TOKENS[1]]);
}

#[test]
fn a_foreign_secret_grants_nothing() {
    let mut world = World::settled_with(3);
    let (cluster, mut observed) = world.look().unwrap();
    observed.credentials.default_secret = Some(DefaultSecretProblem::Foreign);
    let access = operator::world::access_rules::of(&cluster, &observed);
    assert_eq!(access, Some(Access::default()));
    world.objects.credentials.default_secret = Some(DefaultSecretProblem::Foreign);
    (0..3).for_each(|_| drop(world.step()));
    assert_eq!(condition(&world, Degraded), "True SecretInvalid");
}

#[test]
fn an_open_store_closes_when_its_upgrade_ends_and_not_before() {
    for world in [World::settled_with(3), with_app()] {
        let mut world = left_open(world);
        let before = pods(&world);
        world.run();
        assert_eq!((pods(&world), admitted(&world)), (before, None));
        assert_eq!(condition(&world, Degraded), "True StillOpen");

        // Evictions give every member the tokens, but not this version.
        for member in [1, 2, 3].map(m) {
            assert!(world.evict(member));
            world.run();
        }
        assert_eq!(admitted(&world), None);

        let mut world = left_open(world);
        world.edit(|it| it.spec.image = Some("next:1".into()));
        while admitted(&world).is_none() {
            assert!(
                world
                    .objects
                    .pods
                    .values()
                    .all(|it| !it.access.requires_rules)
            );
            world.step();
        }
        let mut members = world.objects.pods.values();
        assert!(members.all(|it| it.image == "next:1" && it.access.has_default_tokens));
        world.run();
        assert_eq!(
            world.status().default_access,
            Some(DefaultAccess::Namespace)
        );
        assert_eq!(condition(&world, Degraded), "False AllMembersHealthy");
    }
}

#[test]
fn an_open_store_closes_if_it_is_recreated_or_its_status_is_lost() {
    let losses: [fn(&mut World); 2] = [|it| it.write_status(Default::default()), World::recreate];
    for lose in losses {
        let mut world = left_open(World::settled_with(3));
        lose(&mut world);
        world.run();
        assert_eq!(admitted(&world).unwrap(), TOKENS);
    }
}

#[test]
fn a_standby_that_would_lock_out_the_clients_of_its_primary_is_not_ready() {
    let mut world = World::new();
    world.bucket.is_open = true;
    world.create_standby(Promote::Never);
    world.run();
    assert_eq!(condition(&world, TakeoverReady), "False PrimaryOpen");
    world.edit(|it| it.spec.default_access = Some(DefaultAccess::Namespace));
    world.run();
    assert_eq!(condition(&world, TakeoverReady), "True Following");
}
