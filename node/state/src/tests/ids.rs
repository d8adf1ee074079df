//! Ids keep their exact text in every representation, and hash collisions do not confuse them.

use std::collections::BTreeMap;
use std::hash::{BuildHasherDefault, Hasher};

use super::*;
use crate::index::TaskIdIndex;

const UUID: &str = "018bcfe5-6800-7abc-9def-0123456789ab";

#[test]
fn an_id_keeps_its_exact_text_also_when_it_looks_like_a_uuid() {
    let upper = UUID.to_uppercase();
    let texts = [
        UUID,
        &upper,
        &UUID.replace('a', "A"),
        &UUID.replace('-', ""),
        &UUID[1..],
        &format!("{UUID}0"),
        &UUID.replace("-7abc-9", "7-abc9-"),
        &UUID.replace('f', "g"),
        &UUID.replace('-', "."),
        "00000000-0000-0000-0000-000000000000",
        "ffffffff-ffff-ffff-ffff-ffffffffffff",
        "t1",
        &"x".repeat(128),
        "https://example.com/a b?c=%20#d",
        "gr\u{f6}\u{df}e",
        "gro\u{308}\u{df}e",
        "\u{4ef6} 7",
    ];
    for text in texts {
        let bytes = postcard::to_vec(text).expect("a text");
        assert_eq!(id(text).to_string(), text);
        assert_eq!(postcard::to_vec(&id(text)).expect("a text"), bytes);
        assert_eq!(postcard::from_bytes::<TaskId>(&bytes), Ok(id(text)));
        for other in texts {
            assert_eq!(id(text) == id(other), text == other, "{text} {other}");
        }
    }
}

#[test]
fn a_task_id_is_a_single_line_with_a_byte_limit() {
    for text in [
        " ",
        ".",
        "..",
        "%2e",
        "user:42@example.com/7",
        "\u{4ef6}",
        "\u{1f468}\u{200d}\u{1f680}",
    ] {
        assert_eq!(id(text).to_string(), text);
    }
    assert!(TaskId::parse(&"é".repeat(64)).is_ok());
    let rejected = |text: &str| TaskId::parse(text).unwrap_err().to_string();
    assert_eq!(rejected(&"é".repeat(65)), "must be 1 to 128 bytes, got 130");
    assert_eq!(rejected(""), "must be 1 to 128 bytes, got 0");
    for text in ["a\nb", "\0", "\u{7f}", "\u{85}"] {
        assert_eq!(rejected(text), "must not contain control characters");
    }
}

#[test]
fn names_allow_letters_digits_and_three_symbols() {
    for text in [
        "mail",
        "Mail_EU.v2",
        "_private",
        "7",
        "a-",
        "a..b",
        &"Q".repeat(63),
    ] {
        assert_eq!(name(text).as_str(), text);
    }
    for text in [
        "",
        ".",
        "..",
        ".a",
        "-a",
        "a b",
        "a/b",
        "a:b",
        "größe",
        &"q".repeat(64),
    ] {
        assert!(Name::parse(text).is_err(), "{text}");
    }
}

#[test]
fn only_uuids_have_an_age_in_either_case() {
    let mut world = World::new();
    world.wall_time_ms = START_MS + 30 * 86_400_000;
    let mut is_too_old = |text: &str| {
        let created = world.create_one(task(text));
        match created {
            Err(Rejection::IdTooOld { .. }) => true,
            Ok(_) => false,
            other => panic!("{other:?}"),
        }
    };
    assert!(is_too_old(UUID));
    assert!(is_too_old(&UUID.to_uppercase()));
    assert!(!is_too_old(&UUID.replace("-7", "-4")), "another version");
    assert!(!is_too_old(&UUID.replace("-9", "-c")), "another variant");
    assert!(!is_too_old(&UUID.replace('-', "")), "no hyphens");
}

#[test]
fn hash_collisions_between_ids_are_resolved() {
    #[derive(Default)]
    struct Same;
    impl Hasher for Same {
        fn finish(&self) -> u64 {
            7
        }
        fn write(&mut self, _: &[u8]) {}
    }
    let mut ids = TaskIdIndex::<BuildHasherDefault<Same>>::default();
    let mut kept = BTreeMap::new();
    for seq in 1..=200u64 {
        let id = id(&format!("t{seq}"));
        ids.insert(NamespaceId(0), &id, Seq(seq));
        kept.insert(seq, id);
    }
    let find = |ids: &TaskIdIndex<_>, kept: &BTreeMap<u64, TaskId>, wanted: &TaskId| {
        ids.find(NamespaceId(0), wanted, |seq| {
            (kept[&seq.0] == *wanted).then_some(seq.0)
        })
    };
    for seq in (1..=200).step_by(3) {
        let gone = kept[&seq].clone();
        ids.remove(NamespaceId(0), &gone, Seq(seq));
        kept.remove(&seq);
        assert_eq!(find(&ids, &kept, &gone), None);
    }
    for (seq, id) in &kept {
        assert_eq!(find(&ids, &kept, id), Some(*seq));
    }
    assert_eq!(find(&ids, &kept, &id("none")), None);
    assert_eq!(ids.len(), kept.len());
}

/// The index keeps 24 bits of each hash, so this many ids include collisions.
#[test]
fn every_one_of_many_tasks_is_found_by_its_id_in_its_namespace() {
    let mut world = World::new();
    for first in (0..20_000).step_by(1_000) {
        let tasks = || (first..first + 1_000).map(|n| task(&format!("t{n}")));
        world.create("q", tasks().collect());
        for (namespace, kind) in [("ns", "mail"), ("other", "call")] {
            let tasks = tasks().map(|task| NewTask {
                kind: kind.into(),
                ..task
            });
            let created = world.create_all(CreateTasks {
                namespace: name(namespace),
                queue: name("q"),
                tasks: tasks.map(|task| with_options(task, None)).collect(),
            });
            let existed = created
                .into_iter()
                .map(|one| one.expect("within the limits").existed);
            assert!(existed.eq(vec![namespace == "ns"; 1_000]));
        }
    }
    for n in 0..20_000 {
        let text = format!("t{n}");
        let other = world.state.get(&name("other"), &id(&text)).expect("there");
        assert_eq!((other.task.id, &*other.task.kind), (text.clone(), "call"));
        assert_eq!(world.get(&text).expect("there").kind, "mail");
    }
    assert_eq!(world.get("t20000"), None);
}
