//! Lists and statistics.

use super::*;
use crate::model::TaskState;
use crate::query::{QueueCursor, QueueFilter, QueueScan, Selection};
use limits::RESPONSE_BYTES_MAX;

#[test]
fn pages_walk_a_queue_by_sequence() {
    let mut world = World::new();
    world.create("q", (0..7).map(|n| task(&format!("t{n}"))).collect());
    world.create("p", vec![task("other")]);
    let (mut after, mut seen) = (0, Vec::new());
    loop {
        let page = world.state.list(
            (&name("ns"), &name("q")),
            &Selection::default(),
            after,
            3,
            false,
        );
        seen.extend(page.tasks.iter().map(|shown| shown.task.id.clone()));
        after = page.next_after_seq;
        if after == 0 {
            break;
        }
    }
    assert_eq!(seen, ["t0", "t1", "t2", "t3", "t4", "t5", "t6"]);
}

#[test]
fn a_list_can_be_narrowed_to_states() {
    let mut world = World::new();
    world.create("q", (0..4).map(|n| task(&format!("t{n}"))).collect());
    world.claim(claim_of(&["q"], "c", 2));
    let page = world.state.list(
        (&name("ns"), &name("q")),
        &Selection::of_states([TaskState::Running]),
        0,
        9,
        false,
    );
    assert_eq!(
        page.tasks
            .iter()
            .map(|shown| shown.task.id.clone())
            .collect::<Vec<_>>(),
        ["t0", "t1"]
    );
    assert_eq!(page.next_after_seq, 0);
    assert!(
        world
            .state
            .list(
                (&name("ns"), &name("none")),
                &Selection::default(),
                0,
                9,
                false
            )
            .tasks
            .is_empty()
    );
}

#[test]
fn the_oldest_available_task_is_found_over_all_priorities() {
    let mut world = World::new();
    let with = |text: &str, priority: u8, not_before_ms: u64| NewTask {
        priority,
        not_before_ms,
        ..task(text)
    };
    world.create(
        "q",
        vec![
            with("a", 0, START_MS + 90),
            with("b", 4, START_MS + 10),
            with("c", 9, START_MS + 40),
        ],
    );
    world.pass(100);
    let stats = world
        .state
        .queue_stats(&name("ns"), &name("q"), START_MS + 100)
        .expect("there is a queue");
    assert_eq!(stats.oldest_available_ms, 90);
}

#[test]
fn a_page_respects_the_response_size_limit() {
    let mut world = World::new();
    let payload = Bytes::from(vec![7; 100 << 10]);
    let large = |n| NewTask {
        payload: payload.clone(),
        ..task(&format!("t{n:03}"))
    };
    world.create("q", (0..90).map(large).collect());
    let list = |after, full| {
        world.state.list(
            (&name("ns"), &name("q")),
            &Selection::default(),
            after,
            1_000,
            full,
        )
    };
    assert_eq!(
        list(0, false).tasks.len(),
        90,
        "a basic page has no payloads"
    );
    let (mut after, mut seen) = (0, 0);
    loop {
        let page = list(after, true);
        let bytes: u64 = page.tasks.iter().map(|task| task.task.payload_bytes).sum();
        assert!(bytes <= RESPONSE_BYTES_MAX as u64 && !page.tasks.is_empty());
        seen += page.tasks.len();
        after = page.next_after_seq;
        if after == 0 {
            break;
        }
    }
    assert_eq!(seen, 90, "the next page starts where this one ended");
}

#[test]
fn only_full_pages_have_results() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    let token = world.claim(claim_of(&["q"], "c", 1))[0].token;
    world.settle("a", token, complete()).unwrap();
    let result = |full| {
        let mut page =
            world
                .state
                .list((&name("ns"), &name("q")), &Selection::default(), 0, 9, full);
        page.tasks.remove(0).task.result
    };
    assert_eq!(result(true), "fine");
    assert_eq!(result(false), "");
}

fn filter(namespace: Option<&str>, prefix: &str) -> QueueFilter {
    QueueFilter {
        namespace: namespace.map(name),
        prefix: prefix.into(),
    }
}

/// The names of all queues that match a filter, read in pages of `size`.
fn queues(world: &World, filter: &QueueFilter, size: usize) -> Vec<String> {
    let (mut from, mut seen) = (QueueCursor::default(), Vec::new());
    loop {
        let page = world.state.list_queues(None, filter, &from, size, START_MS);
        assert!(page.queues.len() <= size);
        let names = page.queues.iter();
        seen.extend(names.map(|view| format!("{}/{}", view.namespace, view.queue)));
        match page.next {
            Some(next) => from = next,
            None => return seen,
        }
    }
}

#[test]
fn queues_are_listed_by_name_in_pages_of_any_size() {
    let mut world = World::new();
    for (namespace, queue) in [
        ("shop", "mail"),
        ("bank", "mail-2"),
        ("shop", "bills"),
        ("shop", "mail-2"),
        ("bank", "mail"),
        ("zoo", "zebra"),
    ] {
        let create = CreateTasks {
            namespace: name(namespace),
            queue: name(queue),
            tasks: vec![creation(queue, Default::default())],
        };
        world.create_all(create);
    }
    let all = [
        "bank/mail",
        "bank/mail-2",
        "shop/bills",
        "shop/mail",
        "shop/mail-2",
        "zoo/zebra",
    ];
    for size in 1..=7 {
        assert_eq!(queues(&world, &filter(None, ""), size), all);
        assert_eq!(queues(&world, &filter(Some("shop"), ""), size), all[2..5]);
        let mail = [all[0], all[1], all[3], all[4]];
        assert_eq!(queues(&world, &filter(None, "mail"), size), mail);
        assert_eq!(
            queues(&world, &filter(Some("shop"), "mail-"), size),
            [all[4]]
        );
        assert_eq!(queues(&world, &filter(Some("store"), ""), size).len(), 0);
    }
}

#[test]
fn a_scan_selects_the_longest_and_oldest_queues() {
    let mut world = World::new();
    let tasks = |queue: u64, count: u64| (0..count).map(move |n| task(&format!("t{queue}-{n}")));
    for queue in 0..20 {
        let count = if queue == 17 { 30 } else { 1 };
        world.create(&format!("q{queue:02}"), tasks(queue, count).collect());
        world.wall_time_ms += 1_000;
    }
    // Finished tasks do not count.
    let claimed = world.claim(claim_of(&["q00"], "c", 1));
    world.settle("t0-0", claimed[0].token, complete()).unwrap();
    let now_ms = START_MS + 60_000;
    let mut scan = QueueScan::default();
    assert!(
        !world.state.scan_queues(&mut scan, now_ms),
        "one step is enough"
    );
    assert_eq!(scan.queues(), 20);
    assert_eq!(scan.oldest_available_ms, 59_000, "of q01");
    assert_eq!(scan.tasks[TaskState::Available as usize], 48);
    assert_eq!(scan.tasks[TaskState::Completed as usize], 1);
    let mut names = |max| {
        let chosen = scan.choose(max).into_iter();
        let names = chosen.map(|id| world.state.listed_queue(id, now_ms).unwrap().queue);
        names.collect::<Vec<_>>()
    };
    assert_eq!(names(4), ["q01", "q02", "q17"]);
    assert_eq!(names(20).len(), 20);
}
