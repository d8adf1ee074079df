//! Queue permissions govern the records of the SQS API, and `keys` rules do not.

use super::*;
use crate::testing::records::put;

/// Each caller has one permission on `mail` and `in-*`. `keys` has every key, and no queue.
fn access() -> AccessPolicy {
    let mut rules = Vec::from(Permission::ALL.map(|permission| AccessRule {
        queues: patterns(&["mail", "in-*"]),
        ..rule(&permission.to_string(), &[permission])
    }));
    for caller in ["keys", "Read"] {
        rules.push(AccessRule {
            keys: patterns(&["*"]),
            ..rule(caller, &[Permission::Read, Permission::Write])
        });
    }
    AccessPolicy { rules }
}

#[test]
fn a_record_needs_a_permission_on_its_queue() {
    use Permission::{Read, Write};
    let table = [
        (Read, "sqs/queues/mail", "Create Work Read Manage"),
        (Read, "sqs/queues/in-1", "Create Work Read Manage"),
        (Write, "sqs/queues/mail", "Manage"),
        (Read, "sqs/sent/mail/1/id", "Create Read"),
        (Write, "sqs/sent/mail/1/id", "Create"),
        (Write, "sqs/sent/in-1/1/id", "Create"),
        (Read, "sqs/queues/mail2", ""),
        (Write, "sqs/queues/mail2", ""),
        (Write, "sqs/queues/mail/x", ""),
        (Read, "sqs/sent/mail2/1/id", ""),
        (Write, "sqs/sent/mail2/mail/id", ""),
        (Write, "sqs/other", "Read keys"),
    ];
    let access = access();
    for (permission, text, expected) in table {
        let allowed = |namespace| {
            let scope = Scope::Record(name(namespace), key(text));
            let callers = ["Create", "Work", "Read", "Write", "Manage", "keys"].into_iter();
            let callers = callers.filter(|caller| access.may(&token(caller), permission, &scope));
            callers.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(allowed("ns"), expected, "{permission} {text}");
        assert_eq!(allowed("other"), "", "{permission} {text}");
    }
}

#[test]
fn lists_and_watches_skip_the_records_of_other_queues() {
    let mut world = world();
    let row = AccessRow {
        access: access(),
        ..AccessRow::default()
    };
    world.one(Command::SetAccess(Some(Box::new(row))));
    let all = "a sqs/queues sqs/queues/in-1 sqs/queues/mail sqs/queues/mail2 sqs/queues0 \
               sqs/sent/mail/1 sqs/sent/mail2/1 z";
    world.done(all.split(' ').map(|key| put(key, "")).collect());
    #[rustfmt::skip]
    let table = [
        ("keys", "", "a sqs/queues sqs/queues0 z"),
        ("keys", "sqs/queues/", ""),
        ("Read", "", "a sqs/queues sqs/queues/in-1 sqs/queues/mail sqs/queues0 sqs/sent/mail/1 z"),
        ("Read", "sqs/queues/m", "sqs/queues/mail"),
        ("Create", "sqs/", "sqs/queues/in-1 sqs/queues/mail"),
    ];
    let (state, ns) = (&world.state, name("ns"));
    for (caller, prefix, expected) in table {
        let by = token(caller);
        for descending in [false, true] {
            let (mut listed, mut after) = (Vec::new(), None);
            loop {
                let (page, last) =
                    state.records(Some(&by), &ns, prefix, after.as_ref(), descending, 1, 99);
                listed.extend(page.into_iter().map(|record| record.key.to_string()));
                after = last;
                if after.is_none() {
                    break;
                }
            }
            if descending {
                listed.reverse();
            }
            assert_eq!(listed.join(" "), expected, "{caller} {prefix}");
        }
        let ranges = state
            .readable_keys(Some(&by), &ns, prefix)
            .expect("allowed");
        let page = state.changes_of(&ns, &ranges, (0, None), 99, 1 << 20);
        let changes = page.expect("not compacted").changes;
        let watched: Vec<_> = changes.iter().map(|one| one.record.key.as_str()).collect();
        assert_eq!(watched.join(" "), expected, "{caller} {prefix}");
        // Otherwise the request would reach the state without its caller, and nothing would be filtered.
        let scope = Scope::Records(ns.clone(), prefix.into());
        assert!(!access().covers(&by, Permission::Read, &scope));
    }
    assert!(
        state
            .readable_keys(Some(&token("Create")), &ns, "")
            .is_err()
    );
}
