//! Pins the wire format of forwarded requests. Any difference breaks rolling upgrades: append lines, never edit them.

use bytes::Bytes;
use taskstore_proto::v1;

use crate::peer::response::{PeerResponse, Task};
use crate::request::*;
use state::commands::{
    BulkProgress, Claimed, Command, Condition, Delete, Effect, Outcome, Settled, Write, WriteResult,
};
use state::legacy::{LegacyCounters, LegacyTask};
use state::model::{
    ByResource, Caller, Carried, Encoded, Key, Rejection, TaskState, TaskView, Token,
};
use state::query::{QueueCursor, QueueFilter, Record, Selection, TaskPage};
use state::testing::golden::Golden;
use state::testing::{claim_of, id, name};
use storage::types::MemberId;

pub(crate) fn task() -> Task {
    let view = LegacyTask {
        seq: 1,
        namespace: name("ns"),
        queue: name("q"),
        id: id("t1"),
        kind: "mail".into(),
        content_type: "text/plain".into(),
        priority: 2,
        not_before_ms: 3,
        lease_ms: 4,
        attempts_max: 5,
        state: TaskState::Running,
        attempts: 6,
        abandonments: 7,
        created_ms: 8,
        finished_ms: 9,
        token: 10,
        result: Bytes::from_static(b"r"),
        error: "e".into(),
        payload_bytes: 11,
        payload_hash: [12; 16],
        revision: 13,
    };
    (view, Bytes::from_static(b"p"))
}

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

fn responses(golden: &mut Golden) {
    let mut ok = |what: &str, response| golden.line(what, Ok::<PeerResponse, Error>(response));
    ok("answer/outcome", PeerResponse::Outcome(Outcome::Done));
    let claimed = Claimed {
        task: task(),
        token: Token(2),
        lease_ms: 3,
    };
    ok("answer/claimed", PeerResponse::LegacyClaimed(vec![claimed]));
    ok("answer/task", PeerResponse::LegacyTask(Box::new(task())));
    let page = TaskPage {
        tasks: vec![task()],
        next_after_seq: 1,
        revision: 2,
    };
    ok("answer/page", PeerResponse::LegacyPage(page));
    let stats = LegacyCounters([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13]);
    ok("answer/queue_stats", PeerResponse::LegacyStats(stats));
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

/// Requests from feature level 2 on.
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

/// Added at feature level 2.
fn of_level_2(golden: &mut Golden) {
    let ok = Ok::<PeerResponse, Error>;
    let counts = PeerResponse::LegacyCounts(LegacyCounters::default(), 14);
    golden.line("2/answer/queue_counts", ok(counts));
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
        from: position.clone(),
        page_size: 3,
        samples: crate::request::Samples::Recent,
    };
    golden.line("2/request/list_queues", Request::ListQueues(list));
    golden.line("2/request/list_members", Request::ListMembers);
    let queues = vec![("ns".into(), "q".into(), LegacyCounters::default(), 14)];
    let queues = PeerResponse::LegacyQueues(queues, Some(position), vec![vec![[1, 2, 3, 4, 5]]]);
    golden.line("2/answer/queues", ok(queues));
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

/// Added at feature level 3.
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
    let first = Box::new(PeerResponse::LegacyTask(Box::new(task())));
    let more = PeerResponse::LegacyExtended(first, vec![Bytes::from_static(&[1, 2])]);
    golden.line("3/answer/more", ok(more));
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

pub(crate) fn acquired() -> Response {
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
    responses(&mut golden);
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
    golden.check(include_str!("golden.txt"));
}
