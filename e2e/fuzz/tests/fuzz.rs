//! Runs the fuzz targets on their seeds, and on inputs that once broke a parser.

use bytes::BytesMut;
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use taskstore_fuzz::snapshot_files::{Content, checkpoints, load, open, unless_damaged};
use taskstore_fuzz::{TARGETS, Target};

use backup::log::segment::{self, Head};
use raft::transport::append::{put_append, read_append};
use raft::transport::wire;
use service::peer;
use service::request::Request;
use state::commands::{Command, WithCaller};
use state::format::Row;
use state::model::{Caller, Name, NamespaceId, Seq, TaskRow};
use storage::codec::log_id;
use storage::identity::Lineage;
use storage::snapshot::Position;
use storage::snapshot::format::Record;
use storage::types::{Entry, MemberId, Membership, Vote};

#[test]
fn every_target_accepts_its_seeds_and_rejects_garbage() {
    for target @ Target { name, seeds, .. } in TARGETS {
        let seeds = seeds();
        assert!(!seeds.is_empty() && !target.accepts(&[0xfe; 600]), "{name}");
        for seed in seeds {
            assert!(target.accepts(&seed), "{name}: {}", seed.escape_ascii());
        }
    }
}

/// Whether a checkpoint still loads and exports after a change that its hashes cover.
fn is_valid_after(change: fn(&mut Content)) -> bool {
    let (file, payloads) = checkpoints().next().unwrap();
    let mut content = Content::of(&file).unwrap();
    // Keep the rows up to the first payload, so that none refers to that task.
    let has_payload = |it: &Record| it.row.payload().is_some_and(|it| it.bytes > 0);
    let last = content.records.iter().position(has_payload).unwrap();
    content.records.truncate(last + 1);
    change(&mut content);
    let dir = tempfile::tempdir().unwrap();
    let handle = open(dir.path(), &content.seal(), &[&payloads]).unwrap();
    let mut export = None;
    let heap = allocation_counter::measure(|| {
        export = load(&handle).and_then(|_| unless_damaged(handle.export()));
    });
    assert!(heap.bytes_max < 4 << 20, "{heap:?}");
    export.is_some()
}

fn last_task<'a>(content: &'a mut Content) -> &'a mut TaskRow {
    match &mut content.records.last_mut().unwrap().row {
        Row::Task(task) => task.to_mut(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn impossible_numbers_in_a_checkpoint_are_damage() {
    assert!(is_valid_after(|_| {}));
    assert!(!is_valid_after(|it| last_task(it).payload_bytes = u32::MAX));
    assert!(!is_valid_after(|it| it
        .records
        .last_mut()
        .unwrap()
        .payload = Some(&[0xff; 8])));
    assert!(!is_valid_after(|it| {
        it.header.meta.last_seq = u64::MAX;
        last_task(it).seq = Seq(1 << 48);
    }));
    assert!(!is_valid_after(|it| {
        let row = Row::Namespace(NamespaceId(1 << 20), Name::parse("far").unwrap());
        it.records.push(Record { row, payload: None });
    }));
}

#[test]
fn a_task_in_a_gap_between_queue_ids_is_damage() {
    assert!(!is_valid_after(|it| {
        for record in &mut it.records {
            if let Row::Queue(queue) = &mut record.row {
                queue.to_mut().id.0 += 50;
            }
        }
    }));
}

#[test]
fn deep_nesting_is_rejected_before_it_overflows_the_stack() {
    let by = Caller::Token("t".into());
    let request = Request::ListMembers.with_caller(by.clone());
    let command = Box::new(Command::Tick);
    let write = Request::Write(Command::WithCaller(WithCaller { by, command }));
    for (request, wrapper_at) in [(request, 0), (write, 1)] {
        let bytes = peer::encode_request(&request);
        let (head, rest) = bytes.split_at(wrapper_at);
        let (wrapper, innermost) = rest.split_at(rest.len() - 1);
        for (depth, is_valid) in [(100_000, false), (2, true)] {
            let nested = [head, &wrapper.repeat(depth), innermost].concat();
            assert_eq!(peer::decode_request(&nested.into()).is_ok(), is_valid);
        }
    }
}

#[test]
fn no_entry_follows_the_highest_index() {
    let (term, index) = (1, u64::MAX);
    let entries = vec![Entry {
        log_id: log_id(term, index),
        payload: EntryPayload::Blank,
    }];
    let head = Head {
        identity: Lineage {
            cluster_id: "c".into(),
            incarnation: 1,
        },
        previous: None,
        after: Position { term, index },
        last: Position { term, index },
        entries: 1,
        wall_time_ms: 0,
    };
    let shipped = segment::encode(&head, &entries).bytes;
    assert!(segment::decode(&shipped, "s", &head.identity, index).is_err());

    let request = AppendEntriesRequest {
        vote: Vote::new(term, MemberId(1)),
        prev_log_id: Some(log_id(term, index)),
        leader_commit: None,
        entries,
    };
    let mut frame = BytesMut::new();
    put_append(1, &request, &mut frame).unwrap();
    assert!(read_append(frame.freeze()).is_err());
}

#[test]
fn a_membership_that_the_log_cannot_store_is_rejected() {
    for (configs, name_bytes, is_valid) in [(2, 253, true), (256, 1, false), (1, 1 << 16, false)] {
        let sent = wire::Membership {
            configs: vec![[MemberId(1)].into(); configs],
            members: [(MemberId(1), "m".repeat(name_bytes))].into(),
        };
        assert_eq!(Membership::try_from(sent).is_ok(), is_valid);
    }
}

#[test]
fn a_schedule_whose_times_are_all_skipped_is_rejected() {
    let cron = Target::named("cron").unwrap();
    assert!(cron.accepts(b"\0\0\0\0America/New_York\n0 3/23 * 3 SUN#2"));
    assert!(!cron.accepts(b"\0\0\0\0America/New_York\n0 2/23 * 3 SUN#2"));
}
