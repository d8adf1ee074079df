//! Unused queues and namespaces are removed.

use taskstore_proto::v1::QueueSettings;

use super::*;
use crate::commands::{Effect, Write};
use crate::model::{Key, LimitKind};
use crate::query::Compacted;
use crate::testing::records::{delete, put, write};

fn world() -> World {
    let limits = Limits {
        // One namespace may have two of them.
        queues_max: 3,
        namespaces_max: 2,
        ..Limits::default()
    };
    World::with(limits)
}

fn set_settings(world: &mut World, queue: &str, max_concurrency: u32) {
    let settings = QueueSettings {
        max_concurrency,
        ..QueueSettings::default()
    };
    let set = configure_of(queue, settings);
    assert!(matches!(
        world.one(Command::ConfigureQueue(set)),
        Outcome::Queue(Ok(_))
    ));
    world.check();
}

fn write_in(world: &mut World, namespace: &str, effect: Effect) -> Result<u64, Rejection> {
    let write = Write {
        namespace: name(namespace),
        ..write(&format!("w{}", world.index), vec![], vec![effect])
    };
    let written = world.send(&write);
    world.check();
    written
        .map(|written| written.revision)
        .map_err(|rejected| rejected.rejection)
}

#[test]
fn a_queue_is_removed_with_its_last_task_and_its_id_is_reused() {
    let mut world = world();
    let full = Rejection::AtLimit {
        limit: LimitKind::NamespaceQueues,
        max: 2,
    };
    for queue in ["a", "b"] {
        world.create(queue, vec![task(queue)])[0]
            .as_ref()
            .expect("within the limits");
    }
    assert_eq!(world.create("c", vec![task("c")]), [Err(full.clone())]);
    world.act("a", Action::Delete).expect("it exists");
    world.check();
    assert_eq!(world.state.queue_stats(&name("ns"), &name("a"), 0), None);
    for round in 0..5 {
        let text = format!("c{round}");
        let created = world.create(&text, vec![task(&text)]);
        assert!(created[0].is_ok(), "{created:?}");
        world.act(&text, Action::Delete).expect("it exists");
        world.check();
    }
    // A queue remains as long as it has settings.
    set_settings(&mut world, "kept", 7);
    assert_eq!(world.create("c", vec![task("c")]), [Err(full)]);
    set_settings(&mut world, "kept", 0);
    assert!(world.create("c", vec![task("c")])[0].is_ok());
}

#[test]
fn evicting_an_empty_namespace_makes_its_watchers_relist() {
    let mut world = world();
    let changes = |world: &World, namespace: &str, after: u64| {
        let page = world
            .state
            .changes(&name(namespace), "", after, None, 9, 1 << 20);
        page.map(|page| page.changes.len())
    };
    let followed = write_in(&mut world, "one", put("a", "1")).expect("within the limits");
    write_in(&mut world, "two", put("a", "1")).expect("within the limits");
    let full = Rejection::AtLimit {
        limit: LimitKind::Namespaces,
        max: 2,
    };
    assert_eq!(write_in(&mut world, "three", put("a", "1")), Err(full));
    write_in(&mut world, "one", delete("a")).expect("it exists");
    assert_eq!(
        changes(&world, "one", followed),
        Ok(1),
        "the deletion is reported"
    );
    write_in(&mut world, "three", put("b", "3")).expect("one was evicted");
    assert_eq!(changes(&world, "one", followed), Err(Compacted));
    let key = |text| Key::parse(text).expect("a key");
    let record = world.state.record(&name("three"), &key("b"));
    assert_eq!(record.map(|record| record.value), Some("3".into()));
    assert_eq!(world.state.record(&name("one"), &key("a")), None);
    // The recreated namespace still reports its old revisions as compacted.
    write_in(&mut world, "two", delete("a")).expect("it exists");
    write_in(&mut world, "one", put("c", "1")).expect("one was evicted");
    assert_eq!(changes(&world, "one", followed), Err(Compacted));
}
