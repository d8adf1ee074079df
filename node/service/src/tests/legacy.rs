//! Tests the conversion to and from the legacy formats, whose bytes the golden test pins.

use taskstore_proto::v1;

use super::golden::{acquired, task};
use crate::peer::legacy::{at_level, read};
use crate::peer::response::PeerResponse;
use crate::peer::{decode_request, decode_response, encode_request, encode_response};
use crate::request::{Request, Response};
use state::commands::{Claimed, Outcome};
use state::legacy::{LegacyCounters, LegacyTask};
use state::model::{Carried, Encoded, Level, TaskView, Token};
use state::query::TaskPage;

/// Checks that a response has this legacy form at a level, and that it round-trips.
fn is_translated(new: Response, level: u32, old: PeerResponse) {
    assert_eq!(at_level(new.clone(), Level(level)), old);
    assert_eq!(read(old), Ok(new));
}

fn more(first: PeerResponse, rest: impl prost::Message) -> PeerResponse {
    PeerResponse::LegacyExtended(Box::new(first), vec![rest.encode_to_vec().into()])
}

#[test]
fn tasks_use_the_legacy_format_below_level_5() {
    let (view, payload) = task();
    let old = (
        LegacyTask {
            payload_hash: [0; 16],
            ..view
        },
        payload.clone(),
    );
    let rest = v1::Task {
        group: "g".into(),
        ..v1::Task::default()
    };
    let current = |rest: &v1::Task| TaskView {
        seq: 1,
        task: v1::Task {
            namespace: "ns".into(),
            queue: "q".into(),
            id: "t1".into(),
            kind: "mail".into(),
            content_type: "text/plain".into(),
            priority: 2,
            not_before_ms: 3,
            lease_ms: 4,
            attempts_max: 5,
            state: v1::TaskState::Running.into(),
            attempts: 6,
            abandonments: 7,
            created_ms: 8,
            finished_ms: 9,
            lease_token: 10,
            result: "r".into(),
            error: "e".into(),
            payload_bytes: 11,
            revision: 13,
            payload: payload.clone(),
            ..rest.clone()
        },
        carried: Carried::default(),
    };
    let first = PeerResponse::LegacyTask(Box::new(old.clone()));
    let plain = Response::Task(Box::new(current(&v1::Task::default())));
    is_translated(plain.clone(), 4, first.clone());
    is_translated(plain.clone(), 5, plain.into());
    let grouped = Response::Task(Box::new(current(&rest)));
    assert_eq!(at_level(grouped.clone(), Level(2)), first, "nothing later");
    is_translated(grouped, 3, more(first, rest.clone()));

    let page = TaskPage {
        tasks: vec![current(&rest)],
        next_after_seq: 1,
        revision: 2,
    };
    let first = PeerResponse::LegacyPage(page.clone().with(|_| old.clone()));
    is_translated(Response::Page(page), 4, more(first, rest.clone()));

    let claimed = Claimed {
        task: current(&rest),
        token: Token(2),
        lease_ms: 3,
    };
    let first = PeerResponse::LegacyClaimed(vec![claimed.clone().with(|_| old)]);
    let rest = v1::ClaimedTask {
        task: Some(rest),
        ..Default::default()
    };
    is_translated(Response::Claimed(vec![claimed]), 4, more(first, rest));
}

#[test]
fn queues_and_acquires_use_the_legacy_format_below_level_5() {
    let counters = LegacyCounters([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13]);
    let stats = |cancelled, pending| {
        Some(v1::QueueStatsResponse {
            scheduled: 1,
            available: 2,
            running: 3,
            retryable: 4,
            completed: 5,
            discarded: 6,
            created_total: 7,
            completed_total: 8,
            failed_total: 9,
            abandoned_total: 10,
            discarded_total: 11,
            payload_bytes: 12,
            oldest_available_ms: 13,
            cancelled,
            pending,
            unfinished_bytes: 0,
        })
    };
    let queue = |stats| {
        Response::queue(v1::Queue {
            stats,
            ..Default::default()
        })
    };
    is_translated(queue(stats(0, 0)), 1, PeerResponse::LegacyStats(counters));
    is_translated(
        queue(stats(14, 0)),
        2,
        PeerResponse::LegacyCounts(counters, 14),
    );
    is_translated(queue(stats(14, 15)), 3, queue(stats(14, 15)).into());

    let rest = v1::ListedQueue {
        paused: true,
        stats: Some(v1::QueueStatsResponse {
            pending: 15,
            ..Default::default()
        }),
        ..Default::default()
    };
    let listed = v1::ListedQueue {
        namespace: "ns".into(),
        queue: "q".into(),
        stats: stats(14, 15),
        recent: vec![v1::QueueSample {
            ago_ms: 1,
            available: 2,
            created_total: 3,
            completed_total: 4,
            failed_total: 5,
            retryable: 0,
            ..Default::default()
        }],
        ..rest.clone()
    };
    let old = vec![("ns".into(), "q".into(), counters, 14)];
    let first = PeerResponse::LegacyQueues(old, None, vec![vec![[1, 2, 3, 4, 5]]]);
    is_translated(
        Response::Queues(vec![Encoded(listed)], None),
        4,
        more(first, rest),
    );

    let first = at_level(acquired(), Level(2));
    assert!(matches!(
        first,
        PeerResponse::Outcome(Outcome::Written(Ok(_)))
    ));
    let rest = v1::RecordAcquired {
        lease_token: 1,
        lease_ms: 2,
    };
    is_translated(acquired(), 3, more(first, rest));
}

#[test]
fn the_revision_travels_as_an_empty_page() {
    let request = Request::GetRevision;
    let body = encode_request(&request);
    let list = b"\x03\x03any\x03any\x00\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00";
    assert_eq!(&body[..], list);
    assert_eq!(decode_request(&body), Ok((request.clone(), None)));
    for (level, page) in [(4, [0, 3, 0, 0, 7]), (5, [0, 17, 0, 0, 7])] {
        assert_eq!(
            encode_response(Ok(Response::Revision(7)), Level(level)),
            page[..]
        );
        assert_eq!(
            decode_response(&request, &page).unwrap(),
            Response::Revision(7)
        );
    }
}
