//! Tests workflows and rate limits per group at sizes, and under pressure, that the model does not reach.

use super::*;
use crate::commands::Target;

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
    let mut world = World::at_level(Feature::Workflows.level(), Limits::default());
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
    let mut world = latest_world();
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
    let mut world = latest_world();
    let keyed = |task| v1::NewTask {
        unique_key: "order-7".into(),
        ..task
    };
    world.client("ns").create(keyed(plain())).unwrap();
    let effects = [step("ship", ""), keyed(step("charge", "ship"))].map(|task| {
        Effect::CreateTask(crate::model::CreateEffect {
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
fn an_idle_group_costs_no_memory() {
    let mut world = latest_world();
    let settings = v1::QueueRules {
        group_starts_max: 2,
        keep_ms: 60_000,
        ..Default::default()
    };
    world.one(Command::ConfigureQueue(configure_of("q", settings)));
    let idle_bytes = world.state.total_bytes(Resource::Memory);
    for group in 0..200 {
        let mut client = world.client("ns");
        client
            .create(v1::NewTask {
                group: group.to_string(),
                ..plain()
            })
            .unwrap();
        let lease = client.claim(1).remove(0);
        client.settle(&lease, complete()).unwrap();
    }
    assert_eq!(world.state.tables().group_windows.len(), 200);
    world.check();
    world.pass(60_000);
    assert_eq!(world.state.total_bytes(Resource::Memory), idle_bytes);
}
