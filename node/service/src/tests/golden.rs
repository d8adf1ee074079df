//! Pins the wire format of forwarded requests. Any difference breaks rolling upgrades: append lines, never edit them.

use bytes::Bytes;
use taskstore_proto::v1;

use crate::peer::response::PeerResponse;
use crate::peer::{decode_request, decode_response, encode_request, encode_response};
use crate::request::*;
use state::commands::{
    BulkProgress, Claimed, Command, Condition, Delete, Effect, Outcome, Settled, Write, WriteResult,
};
use state::model::{
    ByResource, Caller, Carried, Encoded, Key, Rejection, TaskState, TaskView, Token,
};
use state::query::{QueueCursor, QueueFilter, Record, Selection, TaskPage};
use state::testing::golden::Golden;
use state::testing::{claim_of, id, name};
use storage::types::MemberId;

fn requests(golden: &mut Golden) {
    let claim = claim_of(&["q"], "c1", 2);
    let list = List {
        namespace: name("ns"),
        queue: name("q"),
        selection: Selection::of_states([TaskState::Available, TaskState::Discarded]),
        page_size: 3,
        after_seq: 4,
        with_payload: true,
    };
    golden.line("request/write", Request::Write(Command::Tick));
    golden.line(
        "request/claim",
        Request::Claim {
            claim,
            wait_ms: 300,
        },
    );
    golden.line(
        "request/get",
        Request::Get {
            namespace: name("ns"),
            id: id("t1"),
            with_payload: true,
        },
    );
    golden.line("request/list", Request::List(list));
    golden.line(
        "request/queue_stats",
        Request::QueueStats {
            namespace: name("ns"),
            queue: name("q"),
        },
    );
}

fn errors(golden: &mut Golden) {
    let mut error = |what: &str, error| golden.line(what, Err::<PeerResponse, Error>(error));
    let rejection = Rejection::TaskNotFound { id: id("t1") };
    error("error/rejected", Error::Rejected(rejection));
    for (what, cause) in [
        ("error/no_leader", UnavailableCause::NoLeader),
        ("error/not_ready", UnavailableCause::NotReady),
    ] {
        let unavailable = Error::Unavailable {
            cause,
            reason: "r".into(),
            retry_after_ms: 300,
        };
        error(what, unavailable);
    }
    error(
        "error/overloaded",
        Error::Overloaded {
            bound: "b".into(),
            retry_after_ms: 300,
        },
    );
    error("error/disk_high_water", Error::DiskHighWater);
    let reason = "r".into();
    error("error/outcome_unknown", Error::OutcomeUnknown { reason });
    let bound = "b".into();
    error("error/too_large", Error::TooLarge { bound });
}

fn records(golden: &mut Golden) {
    let key = Key::parse("a/b").unwrap();
    let write = Write {
        namespace: name("ns"),
        request_id: "r1".into(),
        body_hash: [1; 16],
        conditions: vec![Condition::Record {
            key: key.clone(),
            revision: 300,
        }],
        effects: vec![Effect::Delete(Delete { key: key.clone() })],
        waits: false,
    };
    let get = Request::GetRecords {
        namespace: name("ns"),
        keys: vec![key.clone()],
    };
    golden.line("request/get_records", get);
    let list = ListRecords {
        namespace: name("ns"),
        prefix: "a/".into(),
        descending: true,
        page_size: 3,
        after: Some(key.clone()),
    };
    golden.line("request/list_records", Request::ListRecords(list));
    let written = Request::WriteRecords {
        write: write.clone(),
        wait_ms: 300,
    };
    golden.line("request/write_records", written);
    let each = vec![Command::Write(write), Command::Tick];
    golden.line("request/write_each", Request::WriteEach(each));
    let record = Record {
        key,
        value: Bytes::from_static(b"v"),
        revision: 1,
        expires_ms: 2,
        holder: "h".into(),
        lease_token: 3,
        lease_ms: 4,
    };
    let records = Records {
        records: vec![record],
        more: true,
        revision: 5,
        is_member_unhealthy: false,
    };
    let mut ok = |what: &str, response| golden.line(what, Ok::<PeerResponse, Error>(response));
    ok("answer/records", PeerResponse::Records(records));
    ok(
        "answer/outcomes",
        PeerResponse::Outcomes(vec![Outcome::Done]),
    );
}

fn of_level_2(golden: &mut Golden) {
    let ok = Ok::<PeerResponse, Error>;
    let position = QueueCursor {
        namespace: "ns".into(),
        queue: "r".into(),
    };
    let filter = QueueFilter {
        namespace: Some(name("ns")),
        prefix: "q".into(),
    };
    let list = ListQueues {
        filter,
        from: position,
        page_size: 3,
        samples: crate::request::Samples::Recent,
    };
    golden.line("2/request/list_queues", Request::ListQueues(list));
    golden.line("2/request/list_members", Request::ListMembers);
    let actual = MemberStatus {
        leads: true,
        ready: true,
        disk_high_water: false,
        version: "1.2.3".into(),
        applied_index: 4,
        backup_ms: 5,
    };
    let member = MemberView {
        id: MemberId(1),
        name: "m1".into(),
        is_voter: true,
        status: Some(actual),
    };
    golden.line("2/answer/members", ok(PeerResponse::Members(vec![member])));
}

fn of_level_3(golden: &mut Golden) {
    let ok = Ok::<PeerResponse, Error>;
    let (namespace, queue) = (name("ns"), name("q"));
    golden.line(
        "3/request/get_queue",
        Request::GetQueue { namespace, queue },
    );
    let queue = v1::Queue {
        queue: "q".into(),
        paused: true,
        ..v1::Queue::default()
    };
    golden.line("3/answer/queue", ok(Response::queue(queue).into()));
    golden.line("3/request/tell_time", Request::GetTime);
    golden.line("3/answer/time", ok(PeerResponse::Time { unix_ms: 300 }));
}

fn of_level_5(golden: &mut Golden) {
    let delete = Request::DeleteQueue {
        namespace: name("ns"),
        queue: name("q"),
        with_tasks: true,
    };
    golden.line("5/request/delete_queue", delete);
    let run = Request::RunSchedule {
        namespace: name("ns"),
        name: name("s"),
        id: id("t1"),
    };
    golden.line("5/request/run_schedule", run);
    let list = List {
        namespace: name("ns"),
        queue: name("q"),
        selection: Selection {
            states: Vec::new(),
            labels: vec!["l".into()],
        },
        page_size: 9,
        after_seq: 0,
        with_payload: false,
    };
    golden.line("5/request/list_labelled", Request::List(list));
    let called = Request::ListMembers.with_caller(Caller::Token("t".into()));
    golden.line("5/request/called", called);
    let ok = Ok::<PeerResponse, Error>;
    let shown = TaskView {
        seq: 1,
        task: v1::Task {
            id: "t1".into(),
            ..v1::Task::default()
        },
        carried: Carried::of(b"\xa2\x06\x01t"),
    };
    let claimed = Claimed {
        task: shown.clone(),
        token: Token(2),
        lease_ms: 3,
    };
    golden.line("5/answer/claimed", ok(PeerResponse::Claimed(vec![claimed])));
    golden.line(
        "5/answer/task",
        ok(PeerResponse::Task(Box::new(shown.clone()))),
    );
    let page = TaskPage {
        tasks: vec![shown],
        next_after_seq: 1,
        revision: 2,
    };
    golden.line("5/answer/page", ok(PeerResponse::Page(page)));
    golden.line(
        "5/answer/queues",
        ok(PeerResponse::Queues(Vec::new(), None)),
    );
    golden.line("5/answer/acquired", ok(acquired().into()));
}

fn of_level_7(golden: &mut Golden) {
    golden.line("7/request/budgets", Request::GetBudgets);
    let list = Request::ListNamespaces {
        from: "n".into(),
        page_size: 300,
    };
    golden.line("7/request/namespaces", list);
    let budgets = ByResource {
        memory: 300,
        storage: 2,
    };
    let namespace = Encoded(v1::ListedNamespace {
        namespace: "ns".into(),
        ..Default::default()
    });
    let deleted = PeerResponse::QueueDeleted {
        outcome: Box::new(Outcome::Done),
        tasks: 300,
    };
    for (what, response) in [
        ("budgets", PeerResponse::Budgets(Some(budgets))),
        (
            "namespaces",
            PeerResponse::Namespaces(vec![namespace], Some(name("o"))),
        ),
        ("queue-deleted", deleted),
    ] {
        golden.line(&format!("7/answer/{what}"), Ok::<_, Error>(response));
    }
}

fn of_level_8(golden: &mut Golden) {
    golden.line("8/request/payloads", Request::GetPayloads(vec![2, 300]));
    golden.line("8/request/workers", Request::ListWorkers(Some(name("ns"))));
    golden.line("8/samples", [Samples::None, Samples::Recent, Samples::Day]);
    let copies = vec![
        PayloadCopy::Intact(Bytes::from_static(b"p")),
        PayloadCopy::Searching,
        PayloadCopy::Missing,
    ];
    let workers = Encoded(v1::ListWorkersResponse::default());
    for (what, response) in [
        ("payloads", PeerResponse::Payloads(copies)),
        ("workers", PeerResponse::Workers(workers)),
    ] {
        golden.line(&format!("8/answer/{what}"), Ok::<_, Error>(response));
    }
}

fn of_level_9(golden: &mut Golden) {
    let user = Caller::User {
        name: "u".into(),
        groups: vec!["g".into()],
    };
    golden.line(
        "9/request/called-by-user",
        Request::ListMembers.with_caller(user),
    );
    for (what, response) in [
        (
            "workflows",
            PeerResponse::Workflows(vec![Encoded::default()], Some(300)),
        ),
        ("groups", PeerResponse::Groups(Encoded::default())),
    ] {
        golden.line(&format!("9/answer/{what}"), Ok::<_, Error>(response));
    }
}

fn of_level_10(golden: &mut Golden) {
    let erased = BulkProgress {
        tasks: 1,
        spared: 2,
        next_after_seq: 3,
        needed: 4,
    };
    let cancelled = Settled {
        state: TaskState::Cancelled,
        revision: 5,
    };
    let continuing = Outcome::Continuing {
        results: vec![Ok(cancelled)],
        positions: vec![0],
    };
    for (what, outcome) in [("erased", erased.into()), ("continuing", continuing)] {
        let response = Ok::<_, Error>(PeerResponse::Outcome(outcome));
        golden.line(&format!("10/answer/{what}"), response);
    }
}

fn of_level_11(golden: &mut Golden) {
    let delete = Request::ForceDeleteQueue {
        namespace: name("ns"),
        queue: name("q"),
    };
    golden.line("11/request/force-delete-queue", delete);
}

fn acquired() -> Response {
    let written = WriteResult {
        done: true,
        revision: 1,
        added: Vec::new(),
        found: Vec::new(),
    };
    Response::Acquired {
        written,
        lease_ms: 2,
    }
}

#[test]
fn forwarded_requests_and_responses_keep_their_encoding() {
    let mut golden = Golden::default();
    requests(&mut golden);
    let done = PeerResponse::Outcome(Outcome::Done);
    golden.line("answer/outcome", Ok::<_, Error>(done));
    errors(&mut golden);
    records(&mut golden);
    of_level_2(&mut golden);
    of_level_3(&mut golden);
    of_level_5(&mut golden);
    golden.line("6/error/sealed", Error::sealed());
    of_level_7(&mut golden);
    of_level_8(&mut golden);
    of_level_9(&mut golden);
    of_level_10(&mut golden);
    of_level_11(&mut golden);
    golden.check(include_str!("golden.txt"));
}

#[test]
fn the_revision_travels_as_an_empty_page() {
    let request = Request::GetRevision;
    let body = encode_request(&request);
    let list = b"\x03\x03any\x03any\x00\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00";
    assert_eq!(&body[..], list);
    assert_eq!(decode_request(&body), Ok((request.clone(), None)));
    let page = [0, 17, 0, 0, 7];
    assert_eq!(encode_response(Ok(Response::Revision(7))), page[..]);
    assert_eq!(
        decode_response(&request, &page).unwrap(),
        Response::Revision(7)
    );
}

#[test]
fn a_response_at_a_reserved_position_does_not_decode() {
    for position in [1, 2, 3, 4, 5, 9, 12] {
        let body = [0, position, 0, 0, 7];
        assert!(
            decode_response(&Request::GetRevision, &body).is_err(),
            "{position}"
        );
    }
}
