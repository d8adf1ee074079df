//! Lists and watches.

use super::*;
use crate::query::{Compacted, RecordChanges};

impl World {
    /// A page that is large enough for everything.
    pub fn changes(&self, prefix: &str, after: u64) -> Result<Vec<RecordChange>, Compacted> {
        let page = self.page(prefix, after, None, 1_000)?;
        assert!(!page.more && page.revision == self.state.revision());
        Ok(page.changes)
    }

    fn page(
        &self,
        prefix: &str,
        after: u64,
        after_key: Option<&str>,
        most: usize,
    ) -> Result<RecordChanges, Compacted> {
        let (namespace, bytes) = (name("ns"), 1 << 20);
        self.state
            .changes(&namespace, prefix, after, after_key, most, bytes)
    }

    fn keys(&self, prefix: &str, after: Option<&str>, descending: bool, most: usize) -> String {
        let after = after.map(key);
        let namespace = name("ns");
        let (records, last) = self.state.records(
            None,
            &namespace,
            prefix,
            after.as_ref(),
            descending,
            most,
            1 << 20,
        );
        let keys: Vec<String> = records.iter().map(|one| one.key.to_string()).collect();
        format!(
            "{}{}",
            keys.join(" "),
            if last.is_some() { " …" } else { "" }
        )
    }
}

#[test]
fn records_are_listed_by_key_in_pages_and_from_both_ends() {
    let mut world = World::new();
    let keys = ["!", "a", "a/1", "a/2", "a/ö", "a0", "b", "🚀"];
    let puts = keys.iter().map(|text| put(text, text));
    world.done(puts.collect());
    let table = [
        ("", None, false, 9, "! a a/1 a/2 a/ö a0 b 🚀"),
        ("", None, true, 3, "🚀 b a0 …"),
        ("", Some("a0"), true, 9, "a/ö a/2 a/1 a !"),
        ("", Some("!"), false, 1, "a …"),
        ("a/", None, false, 2, "a/1 a/2 …"),
        ("a/", Some("a/2"), false, 2, "a/ö"),
        ("a/", Some("a/2"), true, 2, "a/1"),
        ("a/", Some("a/ö"), false, 2, ""),
        ("$", None, false, 9, ""),
        ("c", None, true, 9, ""),
    ];
    for (prefix, after, descending, most, expected) in table {
        let found = world.keys(prefix, after, descending, most);
        assert_eq!(found, expected, "{prefix} {after:?} {descending} {most}");
    }
    let few = world
        .state
        .records(None, &name("ns"), "", None, false, 9, 1);
    assert_eq!(
        (few.0.len(), few.1),
        (1, Some(key("!"))),
        "one is given whatever its size"
    );
    let reported = world.changes("", 0).expect("kept");
    assert_eq!(reported.len(), keys.len());
    assert_eq!(world.changes("$", 0), Ok(vec![]));
}

#[test]
fn each_changed_key_is_reported_once_with_its_newest_value() {
    let mut world = World::new();
    world.done(vec![put("a", "1"), put("b", "1"), put("c", "1")]);
    let listed = world.state.revision();
    world.done(vec![put("a", "2")]);
    world.done(vec![delete("b")]);
    let last = world.done(vec![put("a", "3")]);
    world.done(vec![delete("b")]);
    let changes = world.changes("", listed).expect("kept");
    let reported: Vec<_> = changes
        .iter()
        .map(|one| (one.record.key.as_str(), &one.record.value[..], one.removed))
        .collect();
    assert_eq!(reported, [("b", &b""[..], true), ("a", &b"3"[..], false)]);
    assert_eq!(world.changes("b", last), Ok(vec![]));
    assert_eq!(world.changes("c", listed), Ok(vec![]));
    assert_eq!(world.changes("", world.state.revision()), Ok(vec![]));
    // A recreated key is no longer reported as deleted.
    world.done(vec![put("b", "4")]);
    let changes = world.changes("b", listed).expect("kept");
    assert!(changes.len() == 1 && !changes[0].removed);
    world.check();
}

#[test]
fn pages_of_changes_end_inside_a_revision_and_miss_nothing() {
    let mut world = World::new();
    let keys = |from: u32| (from..from + 7).map(|n| put(&format!("k{n}"), ""));
    world.done(keys(10).collect());
    world.done(keys(20).collect());
    for most in [1, 3, 7, 20] {
        let (mut reported, mut after, mut after_key) = (Vec::new(), 0, None::<Key>);
        loop {
            let after_key_text = after_key.as_ref().map(Key::as_str);
            let page = world.page("k", after, after_key_text, most).expect("kept");
            assert!(page.changes.len() <= most);
            reported.extend(page.changes.into_iter().map(|one| one.record.key));
            (after, after_key) = (page.revision, page.last_key);
            if !page.more {
                break;
            }
        }
        assert_eq!(reported.len(), 14, "{most}");
        assert!(reported.is_sorted());
        assert_eq!(after, world.state.revision());
    }
}

#[test]
fn a_watcher_that_missed_a_dropped_tombstone_must_relist() {
    let mut world = World::with(Limits {
        tombstones_max: 2,
        ..Limits::default()
    });
    world.done(vec![put("a", ""), put("b", ""), put("c", ""), put("d", "")]);
    let listed = world.state.revision();
    let removed = world.done(vec![delete("a"), delete("b")]);
    assert_eq!(
        world.changes("", listed).map(|reported| reported.len()),
        Ok(2)
    );
    let second = world.done(vec![delete("c")]);
    world.check();
    assert_eq!(world.changes("", listed), Err(Compacted));
    // The tombstone of a was dropped, but it was reported before that of b.
    assert_eq!(world.page("", removed, Some("a"), 9), Err(Compacted));
    assert_eq!(
        world.changes("", removed).map(|reported| reported.len()),
        Ok(1)
    );
    assert_eq!(world.changes("", second), Ok(vec![]));
    let elsewhere = name("other");
    let empty = world.state.changes(&elsewhere, "", listed, None, 9, 9);
    assert!(empty.is_ok_and(|page| page.changes.is_empty()));
    world.state = reload(&world.state);
    assert_eq!(world.changes("", listed), Err(Compacted));
}
