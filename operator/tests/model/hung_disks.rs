//! Tests stores whose disks hang: status says when they take no writes, and nobody is replaced meanwhile.

use crds::ConditionType::{Degraded, Quorate, Ready, Stalled};
use operator::status::Debounce;
use operator::world::RestoreProgress;

use crate::catch_up::after_minutes;
use crate::health::{assert_says, glimpse};
use crate::sick_members::{stall, thaw};
use crate::world::{World, m};

fn hang(world: &mut World, numbers: &[u32]) {
    for number in numbers {
        stall(world, m(*number));
        world.raft.hung.insert(m(*number));
    }
}

/// Returns the columns READY, REASON, MEMBERS and DEGRADED of `kubectl get`.
fn columns(world: &World) -> String {
    let (ready, summary) = (world.condition(Ready), world.status().summary.unwrap());
    let [members, degraded] = [summary.members, summary.degraded].map(Option::unwrap_or_default);
    format!("{} {} {members} {degraded}", ready.status, ready.reason)
}

#[test]
fn kubectl_get_tells_an_outage_from_one_member_down() {
    for (hung, expected) in [
        (&[][..], "True Serving 3/3 "),
        (&[2], "True Serving 2/3 DiskStalled"),
        (&[1, 2], "False CannotCommit 1/3 DiskStalled"),
        (&[2, 3], "False CannotCommit 1/3 DiskStalled"),
        (&[1, 2, 3], "False CannotCommit 0/3 DiskStalled"),
    ] {
        let mut world = World::settled_with(3);
        hang(&mut world, hung);
        world.run();
        assert_eq!(columns(&world), expected);
        assert_says(&world, Quorate, "True", "");
        hung.iter().for_each(|number| thaw(&mut world, m(*number)));
        world.run();
        assert_eq!(columns(&world), "True Serving 3/3 ");
    }
}

/// No entry waits in an idle store, so its leader reports nothing.
#[test]
fn a_hung_disk_beside_an_evicted_member_is_an_outage() {
    let mut world = World::settled_with(3);
    world.cordoned.push("n3".into());
    assert!(world.evict(m(3)));
    hang(&mut world, &[2]);
    after_minutes(&mut world, 20);
    assert_says(&world, Ready, "False CannotCommit", "hung disks: demo-1-2");
    assert_says(&world, Degraded, "True DiskStalled", "demo-1-2");
    assert_eq!(world.raft.given.len(), 3);

    // The timer of the evicted member starts over.
    thaw(&mut world, m(2));
    after_minutes(&mut world, 4);
    assert_eq!(world.raft.given.len(), 3);
    after_minutes(&mut world, 1);
    assert_eq!(world.voters(), [1, 2, 4].map(m));
}

#[test]
fn a_leader_that_commits_nothing_is_not_ready_and_holds_every_replacement() {
    let causes: [fn(&mut World); 2] = [|it| it.kill_node("n3"), |it| it.set_class(Some("fast"))];
    for cause in causes {
        let mut world = World::settled_with(3);
        world.raft.is_commit_stalled = true;
        cause(&mut world);
        let progressing = after_minutes(&mut world, 20);
        assert_says(
            &world,
            Ready,
            "False CannotCommit",
            "demo-1-1 has committed nothing",
        );
        assert!(
            progressing.contains("no member is replaced"),
            "{progressing}"
        );
        assert_eq!(world.raft.given.len(), 3);
    }
}

/// The timer of `TaskStoreNotReady` restarts with each reason.
#[test]
fn the_reason_stays_while_the_leader_comes_and_goes() {
    let outages: [fn(&mut World); 2] = [
        |it| hang(it, &[2, 3]),
        |it| it.raft.is_commit_stalled = true,
    ];
    for outage in outages {
        let mut world = World::settled_with(3);
        outage(&mut world);
        for unheard in [&[][..], &[2, 3], &[2], &[2, 3]] {
            world.raft.unheard = unheard.iter().copied().map(m).collect();
            world.run_after(60);
            assert_says(&world, Ready, "False CannotCommit", "");
        }
    }
}

#[test]
fn an_outage_without_a_hung_disk_keeps_its_reason() {
    let mut world = World::settled_with(3);
    world.raft.unheard = [2, 3].map(m).into();
    world.run();
    world.raft.is_commit_stalled = true;
    world.run_after(30);
    assert_says(&world, Ready, "False NoLeader", "");
}

#[test]
fn ready_outlasts_a_brief_pause_beside_a_hung_disk() {
    let (mut world, debounce) = (World::settled_with(3), &mut Debounce::Ready);
    hang(&mut world, &[2]);
    world.raft.unheard.insert(m(3));
    let end = glimpse(&mut world, debounce, |_| {});
    assert_says(&world, Ready, "True", "");
    world.now = end.expect("a requeue");
    glimpse(&mut world, debounce, |_| {});
    assert_says(&world, Ready, "False CannotCommit", "");
}

#[test]
fn a_restore_on_a_hung_disk_is_degraded_and_then_stalled() {
    let mut world = World::new();
    world.restore_response = Some(RestoreProgress::Reading { percent: 10 });
    world.create_restored(3);
    world.run();
    let first = world.status().members[0].clone();
    world.raft.hung.insert(first.id);
    world.run();
    assert_says(&world, Degraded, "True DiskStalled", &first.pod);
    after_minutes(&mut world, 10);
    assert_says(&world, Stalled, "True OperationOverdue", "hung");
}

#[test]
fn the_plugin_starts_with_the_outage_and_shows_each_disk() {
    let mut world = World::settled_with(3);
    hang(&mut world, &[1, 2]);
    stall(&mut world, m(3));
    world.run();
    let cluster = world.look().unwrap().0;
    let shown = operator::plugin::status::render(&cluster, "demo", &Err(anyhow::anyhow!("any")));
    assert!(
        shown.starts_with("demo is not Ready: the store takes no writes"),
        "{shown}"
    );
    let rows = shown.lines().skip_while(|it| !it.starts_with("MEMBER"));
    let disks = rows.take(4).map(|row| {
        let mut cells = row.split("  ").map(str::trim).filter(|it| !it.is_empty());
        cells.nth(3).unwrap()
    });
    assert_eq!(Vec::from_iter(disks), ["DISK", "hung", "hung", "stalled"]);
}
