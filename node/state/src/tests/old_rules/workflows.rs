//! Workflows of feature level 10, at sizes and under pressure that the model does not reach.

use taskstore_proto::v1;

use super::*;
use crate::commands::{Effect, TaskFilter};
use crate::model::{CreateEffect, Creation, Evicted, Part, TaskState};
use crate::query::{ListWorkflows, Selection};
use crate::tests::capacity::{BUDGET, failure_of, plain, quota, result_of, shortage};

fn world() -> World {
    let mut world = World::with_legacy_workflows(Limits::default());
    world.one(budgets(BUDGET, 8 * BUDGET));
    world
}

fn step(id: &str, parent: &str) -> v1::NewTask {
    v1::NewTask {
        id: id.into(),
        parent: parent.into(),
        needs_success: true,
        ..plain()
    }
}

fn act_on_workflow(world: &mut World, step: &str, action: Action) -> Outcome {
    world.one(Command::Act(action_of(Target::Workflow(id(step)), action)))
}

#[test]
fn a_long_chain_stops_and_resumes_as_a_whole() {
    let mut world = World::with_legacy_workflows(Limits::default());
    let parent = |number: u32| {
        number
            .checked_sub(1)
            .map_or_else(String::new, |it| it.to_string())
    };
    let steps = (0..10_000).map(|number| step(&number.to_string(), &parent(number)));
    world.client("ns").create_all(steps.collect()).unwrap();
    world.act("9999", Action::Cancel).unwrap();
    assert_eq!(
        world.message("0").error,
        "the workflow stopped: step 9999 did not complete"
    );
    world.act("9999", Action::Run).unwrap();
    let last = world.message("0");
    assert_eq!((last.state(), &*last.error), (v1::TaskState::Pending, ""));
    let cancelled = act_on_workflow(&mut world, "5000", Action::Cancel);
    assert_eq!(
        cancelled,
        Outcome::ActedOnAll {
            tasks: 10_000,
            next_after_seq: 0
        }
    );
    world.check();
}

#[test]
fn a_stopped_step_keeps_the_results_that_it_will_read() {
    let mut world = world();
    let steps = vec![
        step("ship", ""),
        step("pack", "ship"),
        step("charge", "ship"),
    ];
    world.client("ns").create_all(steps).unwrap();
    let leases = world.client("ns").claim(2);
    world
        .client("ns")
        .settle(&leases[0], result_of(9_000))
        .unwrap();
    world
        .client("ns")
        .settle(&leases[1], failure_of(10, true))
        .unwrap();
    world.pass(3 * 86_400_000);
    for _ in 0..200 {
        world.client("ns").in_queue("flood").run(result_of(10_000));
    }
    assert!(world.evicted(Evicted::Tasks) > 0);
    world.check();
    assert_eq!(world.message("pack").result.len(), 9_000);

    world.act("ship", Action::Delete).unwrap();
    world.tick();
    assert!(world.get("pack").is_none());
}

#[test]
fn a_step_is_never_skipped_for_its_unique_key() {
    let mut world = world();
    let keyed = |task| v1::NewTask {
        unique_key: "order-7".into(),
        ..task
    };
    world.client("ns").create(keyed(plain())).unwrap();
    let effects = [step("ship", ""), keyed(step("charge", "ship"))].map(|task| {
        Effect::CreateTask(CreateEffect {
            queue: name("q"),
            new: Creation::new(task),
        })
    });
    let rejected = world.client("ns").write(effects.into()).unwrap_err();
    assert!(
        matches!(rejected, Rejection::Duplicate { .. }),
        "{rejected}"
    );
}

#[test]
fn a_fan_out_keeps_its_shared_step_and_results_through_evictions() {
    let mut world = world();
    let invoice = v1::NewTask {
        waits_with: "ship".into(),
        ..step("invoice", "notify")
    };
    let steps = [
        step("notify", ""),
        step("track", "notify"),
        step("ship", "track"),
        invoice,
        step("charge", "ship"),
    ];
    let effect = |task: v1::NewTask| {
        Effect::CreateTask(CreateEffect {
            queue: name(&task.id),
            new: Creation::new(task),
        })
    };
    world.client("ns").write(steps.map(effect).into()).unwrap();
    let finish = |world: &mut World, step| {
        let mut client = world.client("ns").in_queue(step);
        let lease = client.claim(1).remove(0);
        client.settle(&lease, result_of(50_000)).unwrap();
    };
    for step in ["charge", "ship", "track"] {
        finish(&mut world, step);
    }
    world.pass(3 * 86_400_000);
    for _ in 0..200 {
        world.client("ns").in_queue("flood").run(result_of(10_000));
    }
    assert!(world.evicted(Evicted::Tasks) > 0);
    world.check();
    assert_eq!(world.message("charge").result.len(), 50_000);
    finish(&mut world, "invoice");
    world.tick();
    assert!(world.get("charge").is_none() && world.get("ship").is_none());
}

/// Chains of ten steps, named by chain and position. The one at position 9 runs first.
fn chains(world: &mut World, count: u32) {
    for chain in 0..count {
        let name = |at: u32| format!("{chain}-{at}");
        let steps =
            (0..10).map(|at| step(&name(at), &at.checked_sub(1).map(name).unwrap_or_default()));
        world.client("ns").create_all(steps.collect()).unwrap();
    }
}

/// Returns how many of five chains one entry cancels.
pub fn bulk_cancel_of_chains(world: impl Fn(Limits) -> World) -> u64 {
    let mut world = world(Limits {
        tick_items_max: 15,
        ..Limits::default()
    });
    chains(&mut world, 5);
    let filter = TaskFilter::new(name("q"), Selection::of_states([TaskState::Available]));
    let outcome = world.one(Command::Act(action_of(
        Target::Filter(filter),
        Action::Cancel,
    )));
    let progress = outcome.bulk_progress().unwrap();
    assert_eq!(progress.next_after_seq > 0, progress.tasks < 5);
    assert_eq!(world.message("1-0").state(), v1::TaskState::Cancelled);
    progress.tasks
}

#[test]
fn an_entry_ends_after_the_workflow_that_exhausts_its_budget() {
    assert_eq!(bulk_cancel_of_chains(World::with), 2);
}

#[test]
fn a_list_reaches_an_old_workflow_in_several_steps() {
    let mut world = World::with_legacy_workflows(Limits::default());
    chains(&mut world, 600);
    world.act("0-9", Action::Cancel).unwrap();
    let mut list = ListWorkflows {
        statuses: Vec::new(),
        step: Default::default(),
        namespace: name("ns"),
        states: vec![TaskState::Cancelled],
        page_size: 9,
        before_seq: Some(u64::MAX),
    };
    let mut page = Vec::new();
    assert_eq!(
        [(); 3].map(|()| list.step(&world.state, None, &mut page)),
        [false, false, true]
    );
    assert_eq!(
        (page.len(), &*page[0].id, list.before_seq),
        (1, "0-0", None)
    );
}

#[test]
fn a_late_complete_with_a_kept_payload_releases_the_results_that_it_read() {
    let mut world = world();
    let settings = v1::QueueSettings {
        keep_payloads: true,
        max_lease_expirations: 1,
        ..Default::default()
    };
    world.one(Command::ConfigureQueue(configure_of("q", settings)));
    let ship = v1::NewTask {
        payload: "parcel".into(),
        ..step("ship", "")
    };
    let steps = vec![ship, step("charge", "ship")];
    world.client("ns").create_all(steps).unwrap();
    let charge = world.client("ns").claim(1).remove(0);
    world.client("ns").settle(&charge, complete()).unwrap();
    let ship = world.client("ns").claim(1).remove(0);
    world.pass(3_600_000);
    assert_eq!(world.message("ship").state(), v1::TaskState::Discarded);
    world.client("ns").settle(&ship, complete()).unwrap();
    world.check();

    world.pass(Limits::default().finished_age_ms_max - 1);
    assert!(world.get("charge").is_none() && world.get("ship").is_some());
}

/// A workflow whose first step is a dead letter, and whose last step is a running cleanup step.
fn cleaning_up() -> (World, Lease) {
    let mut world = world();
    let cleanup = v1::NewTask {
        id: "unlock".into(),
        cleanup: true,
        ..plain()
    };
    let steps = vec![cleanup, step("import", "unlock")];
    world.client("ns").create_all(steps).unwrap();
    let import = world.client("ns").claim(1).remove(0);
    world.client("ns").settle(&import, discard()).unwrap();
    let unlock = world.client("ns").claim(1).remove(0);
    (world, unlock)
}

#[test]
fn a_kept_last_step_must_fit_and_is_not_evicted() {
    let (mut world, unlock) = cleaning_up();
    world.one(quota("ns", 20_000));
    let rejected = world.client("ns").settle(&unlock, result_of(30_000));
    assert_eq!(shortage(rejected.unwrap_err()).parent, None);
    let settled = world.client("ns").settle(&unlock, result_of(9_000));
    settled.unwrap();
    for _ in 0..200 {
        world.client("flood").run(result_of(10_000));
    }
    assert!(world.evicted(Evicted::Tasks) > 0);
    assert_eq!(world.message("unlock").result.len(), 9_000);
    world.check();
}

#[test]
fn a_retry_needs_room_for_the_last_step_that_it_keeps() {
    let (mut world, unlock) = cleaning_up();
    let settled = world.client("ns").settle(&unlock, result_of(30_000));
    settled.unwrap();
    world.act("import", Action::Cancel).unwrap();
    world.one(quota("ns", 20_000));
    shortage(world.act("import", Action::Run).unwrap_err());
    let outcome = act_on_workflow(&mut world, "import", Action::Run);
    assert!(matches!(outcome, Outcome::ActRejected(_)), "{outcome:?}");
    world.one(quota("ns", 40_000));
    world.act("import", Action::Run).unwrap();
    world.check();
}

#[test]
fn an_awaited_result_that_does_not_fit_is_rejected_until_the_parent_finishes() {
    let mut world = world();
    let mut client = world.client("ns");
    let child = |number| v1::NewTask {
        id: format!("c{number}"),
        parent: "parent".into(),
        ..plain()
    };
    let parent = v1::NewTask {
        id: "parent".into(),
        ..plain()
    };
    client
        .create_all([parent].into_iter().chain((0..20).map(child)).collect())
        .unwrap();
    let leases = client.claim(20);
    let mut settled = leases
        .iter()
        .map(|lease| client.settle(lease, result_of(65_536)));
    let full = shortage(
        settled
            .find_map(Result::err)
            .expect("20 results do not fit"),
    );
    assert_eq!(
        (full.parent, full.largest.0),
        (Some(id("parent")), Part::Results)
    );
    assert!(full.used_bytes + 65_536 > full.limit_bytes / 16 * 17);

    client.world.act("parent", Action::Cancel).unwrap();
    assert!(client.listed().history_bytes > BUDGET / 2);
    client.world.one(quota("ns", BUDGET / 2));
    shortage(client.world.act("parent", Action::Run).unwrap_err());
    client.settle(&leases[19], result_of(65_536)).unwrap();
    world.check();
}
