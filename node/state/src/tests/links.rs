//! Fair queuing, and what a resent create must repeat.

use std::sync::Arc;

use taskstore_proto::v1::{QueueSettings, Wait};

use super::*;
use crate::model::{Links, TaskState};

impl World {
    pub(super) fn tied(&mut self, tasks: &[(&str, &str, &str)]) -> Vec<Result<Created, Rejection>> {
        let tasks = tasks.iter().map(|(text, group, parent)| {
            let links = Links {
                group: (*group).into(),
                parent: (!parent.is_empty()).then(|| id(parent)),
            };
            with_options(task(text), (None, links))
        });
        let results = self.create_all(create_of("q", tasks.collect()));
        self.check();
        results
    }

    fn group(&mut self, group: &str, count: usize) {
        let names: Vec<String> = (1..=count).map(|n| format!("{group}{n}")).collect();
        let tasks: Vec<_> = names
            .iter()
            .map(|text| (text.as_str(), group, ""))
            .collect();
        assert!(self.tied(&tasks).iter().all(Result::is_ok));
    }

    pub(super) fn next(&mut self, claim_id: &str, max_tasks: u32) -> String {
        let claimed = self.claim(claim_of(&["q"], claim_id, max_tasks));
        self.check();
        let ids = claimed.into_iter().map(|one| one.task.id.to_string());
        ids.collect::<Vec<_>>().join(" ")
    }

    pub(super) fn end(&mut self, text: &str, action: SettleAction) {
        let token = Token(self.message(text).lease_token);
        self.settle(text, token, action).unwrap();
        self.check();
    }
}

#[test]
fn a_flood_in_one_group_does_not_starve_another() {
    let mut world = World::new();
    world.group("a", 100);
    assert_eq!(world.next("c1", 3), "a1 a2 a3");
    world.group("b", 3);
    world.create("q", vec![task("alone")]);
    assert_eq!(world.next("c2", 1), "a4");
    assert_eq!(world.next("c3", 6), "b1 alone a5 b2 a6 b3");
    assert_eq!(world.next("c4", 2), "a7 a8");
}

/// There may be millions of tasks in groups.
#[test]
fn group_names_are_interned() {
    let mut world = World::new();
    world.group("a", 2);
    let names = [1, 2].map(|seq| world.state.group(Seq(seq)).unwrap());
    assert!(Arc::ptr_eq(names[0], names[1]));
}

/// A group that creates its next task as soon as one finishes does not starve the others.
#[test]
fn a_returning_group_joins_the_back_of_the_rotation() {
    let mut world = World::new();
    world.group("a", 9);
    world.group("b", 1);
    let mut order = Vec::new();
    for round in 0..6 {
        let next = world.next(&format!("c{round}"), 1);
        world.end(&next, complete());
        if next.starts_with('b') {
            world.tied(&[(&format!("b-{round}"), "b", "")]);
        }
        order.push(next[..1].to_owned());
    }
    assert_eq!(order.concat(), "ababab");
}

#[test]
fn a_group_at_its_concurrency_limit_does_not_block_others() {
    let mut world = World::new();
    let settings = QueueSettings {
        max_group_concurrency: 2,
        ..QueueSettings::default()
    };
    let set = configure_of("q", settings);
    world.group("a", 5);
    world.group("b", 1);
    world.one(Command::ConfigureQueue(set));
    let available = |world: &World| world.state.available(&name("ns"), &name("q"));
    assert_eq!(available(&world), 3);
    assert_eq!(world.next("c1", 9), "a1 b1 a2");
    assert_eq!((available(&world), world.next("c2", 9)), (0, String::new()));
    let waits_for = world.message("a3").waits_for;
    assert_eq!(waits_for, Wait::GroupLimit as i32);
    world.state.take_ready_queues();
    world.end("a1", fail());
    assert_eq!(world.state.take_ready_queues().len(), 1);
    assert_eq!(
        (available(&world), world.next("c3", 9)),
        (1, "a3".to_owned())
    );
}

#[test]
fn changing_the_group_limit_updates_the_rotation() {
    let mut world = World::new();
    world.group("a", 4);
    world.group("b", 2);
    world.group("c", 1);
    assert_eq!(world.next("c1", 4), "a1 b1 c1 a2");
    for (max_concurrency, available) in [(1, 0), (2, 1), (3, 2), (0, 3), (1, 0), (0, 3)] {
        let settings = QueueSettings {
            max_group_concurrency: max_concurrency,
            ..QueueSettings::default()
        };
        world.one(Command::ConfigureQueue(configure_of("q", settings)));
        world.check();
        let found = world.state.available(&name("ns"), &name("q"));
        assert_eq!(found, available, "at most {max_concurrency}");
    }
    assert_eq!(world.next("c2", 9), "b2 a3 a4");
}

/// Resends creates without their links, and checks whether they are rejected.
pub fn resend_without_links(mut world: World, is_duplicate: bool) {
    let tied = [
        ("alone", "", ""),
        ("grouped", "g", ""),
        ("parent", "", ""),
        ("child", "", "parent"),
    ];
    assert!(world.tied(&tied).iter().all(Result::is_ok));
    let mut plain = |text: &str| {
        let created = world.create_one(task(text));
        created.map(|created| created.existed)
    };
    assert_eq!(plain("alone"), Ok(true));
    for text in ["grouped", "child"] {
        let expected = match is_duplicate {
            false => Ok(true),
            true => Err(Rejection::Duplicate { id: id(text) }),
        };
        assert_eq!(plain(text), expected, "{text}");
    }
    world.act("grouped", Action::Cancel).unwrap();
    let again = world.create_one(task("grouped"));
    assert_eq!(
        matches!(again, Err(Rejection::Duplicate { .. })),
        is_duplicate,
        "{again:?}"
    );
    let sent_again = world.tied(&tied[..1]);
    assert!(sent_again[0].as_ref().is_ok_and(|created| created.existed));
}

#[test]
fn a_create_that_omits_existing_links_is_a_duplicate() {
    resend_without_links(World::new(), true);
}

fn children_failed(world: &World) -> u32 {
    world.message("parent").children_failed
}

pub fn children_failed_after_a_late_complete(mut world: World) -> u32 {
    world.tied(&[("parent", "", ""), ("child", "", "parent")]);
    for round in 0..5 {
        assert_eq!(world.next(&format!("c{round}"), 1), "child");
        // The lease expires, and then the backoff ends.
        world.pass(30_000);
        world.pass(60_000);
    }
    assert_eq!(world.state_of("child"), Some(TaskState::Discarded));
    assert_eq!(children_failed(&world), 1);
    world.end("child", complete());
    children_failed(&world)
}

#[test]
fn a_child_that_is_completed_late_has_not_failed() {
    assert_eq!(children_failed_after_a_late_complete(World::new()), 0);
}

#[test]
fn results_of_children_stay_until_their_parent_has_ended() {
    let limits = Limits::default();
    for runs_again in [false, true] {
        let mut world = World::with(limits);
        world.tied(&[
            ("parent", "", ""),
            ("child", "", "parent"),
            ("last", "", "parent"),
        ]);
        world.create("q", vec![task("other")]);
        assert_eq!(world.next("c1", 1), "child");
        world.end("child", complete());
        if runs_again {
            world.act("parent", Action::Cancel).expect("it waits");
            world.check();
            world.act("parent", Action::Run).expect("it was cancelled");
            world.check();
        }
        assert_eq!(world.next("c2", 2), "last other");
        world.end("other", complete());
        world.pass(2 * limits.finished_age_ms_max);
        world.check();
        assert_eq!(world.get("other"), None);
        assert!(world.get("child").is_some(), "its parent still waits");
        world.end("last", complete());
        assert_eq!(world.next("c3", 1), "parent");
        world.pass(1_000);
        assert!(world.get("child").is_some(), "its parent reads it");
        world.end("parent", complete());
        world.pass(1_000);
        assert_eq!(world.get("child"), None);
    }
}
