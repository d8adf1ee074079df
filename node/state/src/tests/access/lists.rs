//! Lists and watches return only what the caller may read, and reveal no other names.

use limits::{BATCH_ITEMS_MAX, LIST_SCAN_ROWS_MAX};
use prost::Message;
use taskstore_proto::v1;

use super::*;
use crate::commands::{ScheduleChange, SetSchedule};
use crate::query::{QueueCursor, QueueFilter};
use crate::testing::records::put;

#[test]
fn record_lists_are_filtered_by_prefix_and_permissions() {
    let mut world = world();
    for text in ["flags", "flags2", "sessions/a", "sessions/b", "zoo"] {
        world.done(vec![put(text, "v")]);
    }
    let state = &world.state;
    let listed = |by: &str, prefix: &str, after: Option<&str>, descending, most| {
        let (after, ns, by) = (after.map(key), name("ns"), token(by));
        let (records, last) = state.records(
            Some(&by),
            &ns,
            prefix,
            after.as_ref(),
            descending,
            most,
            1 << 20,
        );
        let keys = records.iter().map(|record| record.key.as_str());
        let more = last.map(|last| format!("after {last}"));
        keys.map(str::to_owned)
            .chain(more)
            .collect::<Vec<_>>()
            .join(" ")
    };
    #[rustfmt::skip]
    let table = [
        ("web", "", None, false, 9, "flags sessions/a sessions/b"),
        ("web", "", Some("flags"), false, 9, "sessions/a sessions/b"),
        ("web", "", None, true, 9, "sessions/b sessions/a flags"),
        ("web", "", Some("sessions/b"), true, 1, "sessions/a after sessions/a"),
        ("web", "fl", None, false, 9, "flags"),
        ("web", "", None, false, 1, "flags after flags"),
        ("web", "", Some("flags"), false, 1, "sessions/a after sessions/a"),
        ("web", "", Some("sessions/a"), false, 1, "sessions/b"),
        ("mailer", "", None, false, 9, ""),
        ("on-call", "", None, false, 9, "flags flags2 sessions/a sessions/b zoo"),
    ];
    for (by, prefix, after, descending, most, expected) in table {
        let found = listed(by, prefix, after, descending, most);
        assert_eq!(
            found, expected,
            "{by} {prefix} {after:?} {descending} {most}"
        );
    }
}

#[test]
fn a_watch_cursor_never_reveals_a_hidden_key() {
    let mut world = world();
    world.done(vec![put("flags", "v")]);
    for first in (0..2 * LIST_SCAN_ROWS_MAX).step_by(BATCH_ITEMS_MAX) {
        let keys = (first..first + BATCH_ITEMS_MAX).map(|number| format!("hidden/{number}"));
        world.done(keys.map(|key| put(&key, "")).collect());
    }
    world.done(vec![put("sessions/a", "v"), put("sessions/b", "v")]);
    let (ns, web) = (name("ns"), token("web"));
    let wanted = world.state.listable_keys(Some(&web), &ns, "");
    let (mut reported, mut position) = (Vec::new(), (0, None));
    loop {
        let (revision, key) = &position;
        let after = (*revision, key.as_ref().map(crate::model::Key::as_str));
        let page = world.state.changes_of(&ns, &wanted, after, 1, 1 << 20);
        let page = page.expect("all are kept");
        let changes = page.changes.into_iter();
        reported.extend(changes.map(|change| change.record.key.to_string()));
        if !page.more {
            break;
        }
        let last = page.last_key.as_ref().map(ToString::to_string);
        assert!(last.is_none_or(|last| reported.contains(&last)));
        position = (page.revision, page.last_key);
    }
    assert_eq!(reported, ["flags", "sessions/a", "sessions/b"]);
}

#[test]
fn queue_lists_are_filtered_by_prefix_and_permissions() {
    let world = world();
    let listed = |by: &str, prefix: &str, from: &str, size| {
        let filter = QueueFilter {
            namespace: None,
            prefix: prefix.into(),
        };
        let from = QueueCursor {
            namespace: if from.is_empty() { "" } else { "ns" }.into(),
            queue: from.into(),
        };
        let by = token(by);
        let page = world.state.list_queues(Some(&by), &filter, &from, size, 0);
        let names = page.queues.iter().map(|view| view.queue.to_string());
        let more = page.next.map(|next| format!("then {}", next.queue));
        names.chain(more).collect::<Vec<_>>().join(" ")
    };
    let table = [
        ("web", "", "", 9, "mail reports-1"),
        ("web", "", "", 1, "mail then reports-1"),
        ("web", "", "reports-1", 1, "reports-1"),
        ("web", "r", "", 9, "reports-1"),
        ("on-call", "", "", 9, "mail orders reports-1"),
        ("mailer", "", "", 9, ""),
    ];
    for (by, prefix, from, size, expected) in table {
        let found = listed(by, prefix, from, size);
        assert_eq!(found, expected, "{by} {prefix} {from} {size}");
    }
}

#[test]
fn schedule_lists_are_filtered_by_queue_permissions() {
    let mut world = world();
    let mut set = |text: &str, queue: &str| {
        let schedule = v1::Schedule {
            queue: queue.into(),
            ..v1::Schedule::default()
        };
        world.one(Command::Schedule(ScheduleChange::Set(SetSchedule {
            namespace: name("ns"),
            name: name(text),
            definition: schedule.encode_to_vec().into(),
            next_ms: 0,
        })));
        world.check();
    };
    set("a", "orders");
    set("b", "reports-1");
    set("c", "orders");
    set("d", "mail");
    set("e", "mail");
    set("f", "orders");
    // A schedule can move to another queue.
    set("e", "orders");
    let listed = |by: &str, from: &str, size| {
        let (ns, by) = (name("ns"), token(by));
        let (rows, next) = world.state.schedules(Some(&by), &ns, from, size, 1 << 20);
        let names = rows.iter().map(|row| row.name.to_string());
        let more = next.map(|next| format!("then {next}"));
        names.chain(more).collect::<Vec<_>>().join(" ")
    };
    let table = [
        ("web", "", 9, "b d"),
        ("web", "", 1, "b then d"),
        ("web", "c", 1, "d"),
        ("web", "e", 1, ""),
        ("on-call", "", 3, "a b c then d"),
        ("mailer", "", 9, ""),
    ];
    for (by, from, size, expected) in table {
        assert_eq!(listed(by, from, size), expected, "{by} {from} {size}");
    }
}
