//! Pins the encodings of records in the log and in snapshots. As in `golden.rs`, never edit a line.

use std::borrow::Cow;

use super::*;
use crate::format::Row;
use crate::model::{LeaseEnd, LeaseRow, RecordRow, WriteOutcome, WriteRow};
use crate::query::RecordChanges;
use crate::testing::golden::Golden;

fn record_row() -> RecordRow {
    RecordRow::new(NamespaceId(2), 300, "user:42", b"\0value")
}

fn write_row(outcome: WriteOutcome) -> WriteRow {
    WriteRow {
        revision: 300,
        id: [1; 16],
        body_hash: [2; 16],
        lease_time_ms: LeaseTime(3),
        outcome,
        namespace: None,
    }
}

#[test]
fn encodings_match_the_golden_file() {
    let mut golden = Golden::default();
    let of_task = || HeldLease::Task {
        id: id("t1"),
        token: Token(300),
    };
    let key = || key("user:42");
    let (token, lease_ms) = (Token(300), 4);
    let conditions = vec![
        Condition::Record {
            key: key(),
            revision: 300,
        },
        Condition::Lease(held("user:42", 300)),
        Condition::Lease(of_task()),
    ];
    let effects = [
        ("put", put_for("user:42", "value", 5)),
        ("delete", delete("user:42")),
        (
            "add",
            Effect::Add(Add {
                key: key(),
                by: -1,
                max: Some(7),
                ttl_ms: 5,
            }),
        ),
        ("acquire", acquire("user:42", "me", true)),
        (
            "create",
            Effect::Create(CreateEffect {
                queue: name("q"),
                new: (
                    NewTask {
                        payload_hash: [7; 16],
                        ..task("t1")
                    },
                    TaskOptions::default(),
                )
                    .into(),
            }),
        ),
        ("settle", settle_effect("t1", token, complete())),
        ("release", Effect::Release(Release { key: key(), token })),
        (
            "extend",
            Effect::Extend(ExtendLease {
                held: of_task(),
                lease_ms,
            }),
        ),
    ];
    let whole = Write {
        namespace: name("ns"),
        request_id: "r".into(),
        body_hash: [6; 16],
        conditions,
        effects: Vec::new(),
        waits: true,
    };
    golden.line("command/write", Command::Write(whole));
    for (what, effect) in effects {
        golden.line(&format!("effect/{what}"), effect);
    }
    let record = Record {
        key: key(),
        value: Bytes::from_static(b"value"),
        revision: 300,
        expires_ms: 1,
        holder: "me".into(),
        lease_token: 2,
        lease_ms: 3,
    };
    let written = WriteResult {
        done: true,
        revision: 300,
        added: vec![-1],
        found: vec![record.clone()],
    };
    golden.line("outcome/written", Outcome::Written(Ok(written)));
    let rejections = [
        ("lease-lost", Rejection::RecordLeaseLost { key: key() }),
        ("not-a-number", Rejection::NotANumber { key: key() }),
        (
            "reused",
            Rejection::RequestIdReused {
                request_id: "r".into(),
            },
        ),
        (
            "contradiction",
            Rejection::Contradiction {
                message: "w".into(),
            },
        ),
        ("quota", Rejection::Quota { bound: "b".into() }),
    ];
    let places = [
        None,
        Some(WritePart::Condition(1)),
        Some(WritePart::Effect(2)),
    ];
    for ((what, rejection), at) in rejections.into_iter().zip(places.into_iter().cycle()) {
        let rejected = Outcome::Written(Err(WriteRejection { at, rejection }));
        golden.line(&format!("outcome/{what}"), rejected);
    }
    let changes = RecordChanges {
        changes: vec![RecordChange {
            record,
            removed: false,
        }],
        revision: 300,
        last_key: Some(key()),
        more: true,
    };
    golden.line("changes", changes);

    golden.line("row/record", record_row());
    golden.line("row/mark", record_row().tombstone(301));
    let lease = LeaseRow {
        token: 300,
        deadline_ms: LeaseTime(1),
        lease_ms: 2,
        holder: "me".into(),
        end: LeaseEnd::Drop,
    };
    let leased = RecordRow {
        end_ms: DelayTime(3),
        lease: Some(Box::new(lease)),
        ..record_row()
    };
    golden.line("row/leased", leased);
    golden.line(
        "row/write-done",
        write_row(WriteOutcome::Done([-1, 300].into())),
    );
    golden.line("row/write-not-done", write_row(WriteOutcome::NotDone));
    let rejected = WriteRejection {
        at: None,
        rejection: Rejection::NotANumber { key: key() },
    };
    golden.line(
        "row/write-refused",
        write_row(WriteOutcome::Rejected(Box::new(rejected))),
    );
    golden.check(include_str!("golden.txt"));
}

#[test]
fn each_table_has_its_number() {
    let rows = [
        Row::Record(Cow::Owned(record_row())),
        Row::Compacted(NamespaceId(2), 300),
        Row::Write(Cow::Owned(write_row(WriteOutcome::NotDone))),
    ];
    let numbers = rows.map(|row| postcard::to_vec(&row).expect("plain values")[0]);
    assert_eq!(numbers, [4, 5, 6]);
}

/// 64-bit mimalloc rounds 49 to 64 bytes up to 64, and an `Arc`'s counters take 16.
#[test]
fn a_row_fits_its_allocator_size_class() {
    assert_eq!(size_of::<RecordRow>(), 48);
    assert_eq!(size_of::<WriteRow>(), 80);
}
