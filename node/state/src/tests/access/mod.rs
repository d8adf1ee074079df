//! Authorization tests.

mod extended;
mod lists;
mod sqs;

use bytes::Bytes;

use crate::commands::{
    Action, Command, Condition, Effect, Extend, HeldLease, Outcome, Put, Settle, Target,
    WithCaller, Write,
};
use crate::model::{
    AccessPolicy, AccessRow, AccessRule, Caller, CreateTasks, Issuer, Links, Name, Pattern,
    Permission, Rejection, Scope, TaskOptions, disjoint,
};
use crate::testing::records::key;
use crate::testing::{
    World, action_of, claim_of, complete, create_of, id, lease_of, name, reload, settle_effect,
    task, with_options,
};

fn token(name: &str) -> Caller {
    Caller::Token(name.into())
}

fn patterns(texts: &[&str]) -> Option<Vec<Pattern>> {
    let parsed = texts.iter().map(|text| Pattern::parse(text));
    Some(parsed.collect::<Option<_>>().expect("good patterns"))
}

fn rule(to: &str, may: &[Permission]) -> AccessRule {
    AccessRule {
        to: vec![token(to)],
        may: may.to_vec(),
        namespaces: vec![Pattern::exact("ns")],
        ..AccessRule::default()
    }
}

/// The rules from the manual, plus a few more.
fn access() -> AccessPolicy {
    use Permission::{Create, Manage, Read, Work};
    let in_queues = |to, may: &[Permission], queues| AccessRule {
        queues: patterns(queues),
        ..rule(to, may)
    };
    AccessPolicy {
        rules: vec![
            in_queues("web", &[Create, Read], &["mail", "reports-*"]),
            in_queues("mailer", &[Work], &["mail"]),
            AccessRule {
                keys: patterns(&["sessions/*", "flags"]),
                ..rule("web", &[Read, Permission::Write])
            },
            rule("on-call", &[Read, Manage]),
        ],
    }
}

#[test]
fn a_rule_grants_what_it_names_and_nothing_else() {
    let queue = |queue| Scope::Queue(name("ns"), name(queue));
    let record = |text| Scope::Record(name("ns"), key(text));
    let queues = |prefix: &str| Scope::Queues(Some(name("ns")), prefix.into());
    let records = |prefix: &str| Scope::Records(name("ns"), prefix.into());
    let other = || Scope::Queue(name("other"), name("mail"));
    use Permission::{Create, Manage, Read, Work, Write};
    #[rustfmt::skip]
    let table = [
        ("web", Create, queue("mail"), true),
        ("web", Create, queue("mail2"), false),
        ("web", Create, queue("reports-"), true),
        ("web", Create, queue("reports-2026"), true),
        ("web", Create, queue("report"), false),
        ("web", Work, queue("mail"), false),
        ("web", Manage, queue("mail"), false),
        ("web", Create, other(), false),
        ("web", Read, record("sessions/a"), true),
        ("web", Write, record("sessions/a"), true),
        ("web", Write, record("flags"), true),
        ("web", Write, record("flags2"), false),
        ("web", Create, record("sessions/a"), false),
        ("web", Read, queues(""), true),
        ("web", Read, queues("m"), true),
        ("web", Read, queues("x"), false),
        ("web", Read, records("s"), true),
        ("web", Read, records("sessions/a/"), true),
        ("web", Read, records("t"), false),
        ("web", Read, Scope::Queues(None, "rep".into()), true),
        ("web", Read, Scope::Store, true),
        ("mailer", Work, queue("mail"), true),
        ("mailer", Read, queue("mail"), false),
        ("mailer", Read, Scope::Store, false),
        ("mailer", Read, records(""), false),
        ("on-call", Manage, queue("mail"), true),
        ("on-call", Read, record("any"), true),
        ("on-call", Write, record("any"), false),
        ("on-call", Read, other(), false),
        ("nobody", Read, Scope::Store, false),
    ];
    let access = access();
    for (caller, permission, scope, expected) in table {
        let actual = access.may(&token(caller), permission, &scope);
        assert_eq!(actual, expected, "{caller} {permission} {scope}");
        let denied = access.check(&token(caller), permission, scope);
        assert_eq!(denied.is_ok(), expected);
    }
    let account = Caller::ServiceAccount {
        namespace: "shop".into(),
        name: "web".into(),
    };
    assert!(
        !access.may(&account, Read, &Scope::Store),
        "a ServiceAccount does not get the permissions of a token with its name"
    );
}

#[test]
fn wildcards_are_trailing_and_patterns_nest() {
    for bad in ["", "a*b", "*a", "**"] {
        assert_eq!(Pattern::parse(bad), None, "{bad}");
    }
    let of = |text| Pattern::parse(text).expect("a good pattern");
    for (one, other, common) in [
        ("*", "mail", Some("mail")),
        ("a*", "ab*", Some("ab*")),
        ("ab", "a*", Some("ab")),
        ("a", "a", Some("a")),
        ("a", "ab*", None),
        ("a*", "b*", None),
    ] {
        let common = common.map(of);
        assert_eq!(of(one).common(&of(other)), common, "{one} {other}");
        assert_eq!(of(other).common(&of(one)), common, "{other} {one}");
    }
    let all = ["b", "ab*", "a-", "a*", "b", "c*", "cd"].map(of);
    assert_eq!(disjoint(all.to_vec()), ["a*", "b", "c*"].map(of));
}

fn world() -> World {
    let mut world = World::new();
    world.create("mail", vec![task("m1"), task("m2")]);
    world.create("orders", vec![task("o1")]);
    world.create("reports-1", vec![task("r1")]);
    let row = AccessRow {
        access: access(),
        ..AccessRow::default()
    };
    world.one(Command::SetAccess(Some(Box::new(row))));
    world
}

fn called(by: &str, command: Command) -> Command {
    Command::WithCaller(WithCaller {
        by: token(by),
        command: Box::new(command),
    })
}

#[test]
fn a_lease_token_grants_no_permission() {
    let mut world = world();
    let claimed = world.claim(claim_of(&["mail", "orders"], "c", 3));
    let token_of = claimed[0].token;
    let settle = |text| {
        Command::Settle(vec![Settle {
            lease: lease_of(text, token_of),
            action: complete(),
        }])
    };
    let extend = Command::Extend(Extend {
        lease: lease_of("m1", token_of),
        lease_ms: 0,
    });
    let missing = |text| Rejection::TaskNotFound { id: id(text) };
    let of = |outcome| match outcome {
        Outcome::Settled(mut results) => results.remove(0).map(drop),
        Outcome::Extended(result) => result.map(drop),
        other => panic!("{other:?}"),
    };
    // A caller with `Read` learns which permission is missing. Other callers learn nothing.
    let reported = of(world.one(called("web", settle("m1"))));
    assert!(
        matches!(reported, Err(Rejection::NotAllowed(_))),
        "{reported:?}"
    );
    assert_eq!(
        of(world.one(called("mailer", settle("o1")))),
        Err(missing("o1"))
    );
    assert_eq!(
        of(world.one(called("nobody", extend.clone()))),
        Err(missing("m1"))
    );
    assert_eq!(of(world.one(called("mailer", extend))), Ok(()));
    assert_eq!(of(world.one(called("mailer", settle("m1")))), Ok(()));
    world.check();
}

#[test]
fn actions_require_manage_on_the_queue_of_the_task() {
    let mut world = world();
    let cancel = || {
        Command::Act(action_of(
            Target::Ids(vec![id("m1"), id("o1"), id("none")]),
            Action::Cancel,
        ))
    };
    let mut of = |by| match world.one(called(by, cancel())) {
        Outcome::Acted(results) => results.into_iter().map(|one| one.is_ok()).collect(),
        other => panic!("{other:?}"),
    };
    let none: Vec<bool> = of("web");
    assert_eq!(none, [false; 3]);
    assert_eq!(of("on-call"), [true, true, false]);
    world.check();
}

#[test]
fn a_child_requires_create_on_the_queue_of_its_parent() {
    let mut world = world();
    world.create_tied(name("orders"), "p", "first");
    world.create_tied(name("mail"), "q", "second");
    let child = |child: &str, parent: &str| {
        let links = Links {
            parent: Some(id(parent)),
            ..Links::default()
        };
        with_options(task(child), (None, links))
    };
    let mut create = |child| {
        world.one(called(
            "web",
            Command::CreateTasks(create_of("mail", vec![child])),
        ))
    };
    let rejection = Rejection::TaskNotFound { id: id("p") };
    assert_eq!(
        create(child("c1", "p")),
        Outcome::BatchRejected { at: 0, rejection }
    );
    let allowed = create(child("c2", "q"));
    assert!(
        matches!(&allowed, Outcome::Created(it) if it[0].is_ok()),
        "{allowed:?}"
    );
    world.check();
}

impl World {
    /// Creates a parent with a first child.
    fn create_tied(&mut self, queue: Name, parent: &str, first: &str) {
        let links = Links {
            parent: Some(id(parent)),
            ..Links::default()
        };
        let create = CreateTasks {
            namespace: name("ns"),
            queue,
            tasks: vec![
                with_options(task(parent), TaskOptions::default()),
                with_options(task(first), (None, links)),
            ],
        };
        let made = self.one(Command::CreateTasks(create));
        assert!(matches!(made, Outcome::Created(made) if made.iter().all(Result::is_ok)));
    }
}

#[test]
fn a_transaction_on_an_unauthorized_task_is_rejected() {
    let mut world = world();
    let claimed = world.claim(claim_of(&["mail", "orders"], "c", 3));
    let token_of = claimed[0].token;
    let settle = |text| settle_effect(text, token_of, complete());
    let held = |text| {
        Condition::Lease(HeldLease::Task {
            id: id(text),
            token: token_of,
        })
    };
    let mut write = |by, conditions, effects| {
        let write = Write {
            namespace: name("ns"),
            request_id: format!("{by}{conditions:?}{effects:?}"),
            body_hash: [0; 16],
            conditions,
            effects,
            waits: false,
        };
        match world.one(called(by, Command::Write(write))) {
            Outcome::Written(written) => written.is_ok(),
            other => panic!("{other:?}"),
        }
    };
    assert!(!write("mailer", vec![], vec![settle("o1")]));
    assert!(
        !write("mailer", vec![held("m2")], vec![settle("m1")]),
        "a condition needs Read"
    );
    assert!(write("mailer", vec![], vec![settle("m1")]));
    let put_session = Effect::Put(Put {
        key: key("sessions/a"),
        value: Bytes::new(),
        ttl_ms: 0,
    });
    assert!(write("web", vec![held("m2")], vec![put_session]));
}

#[test]
fn a_retried_claim_gets_only_tasks_of_its_own_queues() {
    let mut world = world();
    let ids = |claimed: Vec<crate::commands::Claimed<taskstore_proto::v1::Task>>| {
        let ids = claimed.into_iter().map(|one| one.task.id.to_string());
        ids.collect::<Vec<_>>()
    };
    let claim = |queues: &[&str]| claim_of(queues, "c", 2);
    assert_eq!(ids(world.claim(claim(&["mail"]))), ["m1", "m2"]);
    assert_eq!(ids(world.claim(claim(&["mail"]))), ["m1", "m2"]);
    assert_eq!(ids(world.claim(claim(&["orders"]))), ["o1"]);
    assert_eq!(
        ids(world.claim(claim(&["mail", "orders"]))),
        ["m1", "o1", "m2"]
    );
}

/// Sets issuers with these keys in turn, hours apart and with a `revoked` value, and checks which keys remain valid.
fn check_keys(steps: &[(Option<&str>, &str, u64, &str)]) {
    let mut world = world();
    for (position, (keys, revoked, hours, expected)) in steps.iter().enumerate() {
        world.pass(hours * 3_600_000);
        let row = AccessRow {
            issuer: keys.map(|keys| Issuer {
                url: "https://issuer".into(),
                keys: keys.into(),
            }),
            revoked: (*revoked).into(),
            ..AccessRow::default()
        };
        world.one(Command::SetAccess(Some(Box::new(row))));
        world.check();
        assert_eq!(reload(&world.state).access(), world.state.access());
        let row = world.state.access().expect("rules").clone();
        let issuers = row.issuers(world.state.wall_time_ms());
        let keys: Vec<_> = issuers.map(|(issuer, _)| &*issuer.keys).collect();
        assert_eq!(keys.join(" "), *expected, "step {position}");
    }
}

#[test]
fn replaced_keys_stay_valid_for_a_day_unless_revoked() {
    check_keys(&[
        (Some("a"), "", 0, "a"),
        (Some("b"), "", 1, "b a"),
        (Some("b"), "", 1, "b a"),
        (Some("c"), "", 1, "c b a"),
        (Some("c"), "", 22, "c b"),
        (Some("c"), "leaked", 0, "c"),
        (Some("d"), "leaked", 1, "d c"),
        // The field is removed from the spec.
        (Some("d"), "", 1, "d c"),
    ]);
}

#[test]
fn revocation_takes_effect_with_the_next_fetched_issuer() {
    check_keys(&[
        (Some("a"), "", 0, "a"),
        (Some("b"), "", 1, "b a"),
        (None, "", 1, "b a"),
        // Either a or b has leaked, and callers with b may be legitimate.
        (None, "leaked", 1, "b"),
        (None, "leaked", 48, "b"),
        (Some("c"), "leaked", 1, "c"),
        (Some("d"), "leaked", 1, "d c"),
        (None, "leaked", 1, "d c"),
    ]);
}

#[test]
fn a_restored_store_denies_the_callers_of_its_old_rules() {
    let mut world = world();
    world.state.reset_access();
    let row = world.state.access().expect("still closed");
    assert!(row.access.rules.is_empty());
    world.one(Command::SetAccess(None));
    world.state.reset_access();
    assert_eq!(world.state.access(), None);
}
