//! Tests the memory that the rate limits and settings of groups take, and many groups.

use super::*;
use crate::commands::GroupChange;
use crate::model::Part;
use crate::query::{GroupQuery, GroupScan, GroupSelection};

fn in_group(group: impl ToString) -> v1::NewTask {
    v1::NewTask {
        group: group.to_string(),
        ..plain()
    }
}

fn pause(world: &mut World, group: &str) -> Result<(), Rejection> {
    let pause = group_change_of(
        "q",
        group,
        GroupChange::Pause {
            duration_ms: 60_000,
        },
    );
    match world.one(Command::ConfigureQueue(pause)) {
        Outcome::Group(result) => result.map(drop),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_idle_group_costs_no_memory() {
    let mut world = world();
    let settings = v1::QueueSettings {
        group_rate_limit: 2,
        retention_ms: 60_000,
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

#[test]
fn pauses_count_against_the_quota_until_they_end() {
    let mut world = world();
    world.one(quota("ns", 50_000));
    world.client("ns").create(in_group("busy")).unwrap();
    let idle_bytes = world.state.total_bytes(Resource::Memory);
    let rejected = (0..200).find_map(|group| pause(&mut world, &group.to_string()).err());
    assert_eq!(shortage(rejected.unwrap()).largest.0, Part::GroupOverrides);
    pause(&mut world, "busy").unwrap();
    // A claim walks only the rotation.
    assert_eq!(world.state.index.queues[0].groups.rotation().count(), 0);
    world.check();
    world.pass(60_000);
    assert_eq!(world.state.total_bytes(Resource::Memory), idle_bytes);
    assert_eq!(world.client("ns").claim(1).len(), 1);
}

pub fn largest_part_with_many_rate_windows(mut world: World) -> Part {
    let settings = v1::QueueSettings {
        group_rate_limit: 1,
        group_rate_period_ms: 86_400_000,
        ..Default::default()
    };
    world.apply(vec![
        quota("ns", 50_000),
        Command::ConfigureQueue(configure_of("q", settings)),
    ]);
    let mut client = world.client("ns");
    let filled = (0..200).try_for_each(|group| {
        client.create(in_group(group))?;
        let lease = client.claim(1).remove(0);
        client.settle(&lease, complete()).map(drop)
    });
    shortage(filled.unwrap_err()).largest.0
}

#[test]
fn a_namespace_that_is_full_of_rate_windows_says_so() {
    assert_eq!(
        largest_part_with_many_rate_windows(world()),
        Part::GroupWindows
    );
}

#[test]
fn the_largest_of_many_groups_are_found_in_steps() {
    let mut world = World::new();
    let tasks = (0..6_000)
        .chain([999, 999, 1])
        .zip(0..)
        .map(|(group, id)| v1::NewTask {
            id: format!("t{id}"),
            ..in_group(group)
        });
    world.client("ns").create_all(tasks.collect()).unwrap();
    let query = GroupQuery {
        namespace: name("ns"),
        queue: name("q"),
        selection: GroupSelection::Largest,
        page_size: 2,
    };
    let mut scan = GroupScan::default();
    assert_eq!(world.state.list_groups(&query, &mut scan), None);
    let listed = world.state.list_groups(&query, &mut scan).unwrap();
    let sizes = Vec::from_iter(listed.groups.iter().map(|it| (&*it.group, it.unfinished)));
    assert_eq!(
        (sizes, listed.active_groups),
        (vec![("999", 3), ("1", 2)], 6_000)
    );
}
