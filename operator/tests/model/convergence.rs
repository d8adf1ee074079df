//! Checks that every run ends in the same state as a run without faults, and then writes nothing.
//!
//! There are three kinds of fault: an operator that is killed after every single effect of a case; random edits,
//! crashes, evictions, lost volumes and dead nodes; and two operators at once, whose caches all lag independently.
//!
//! The world fails a run that deletes a voter's volume, loses a quorum, takes a voter down while another one is down,
//! changes voters while the PDB is open, or opens the PDB during an operation. To repeat a failed seed and print what
//! was done, run `SEED=n cargo test -p taskstore-operator --test model convergence -- --nocapture`; `SEEDS=n` tries
//! more seeds.

use crate::world::nodes::MISSING_CLASS;
use crate::world::watches::{self, View};
use crate::world::{self, World};
use crds::cluster::VolumePolicy;
use crds::{MemberId, TaskStoreCluster};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::resources::{pod, sidecar, spec_hash};
use operator::world::{Lifecycle, PodPhase, VolumeState};

/// Makes the random choices of a run, from its seed.
struct Random(fastrand::Rng);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0.usize(..bound)
    }

    fn one_in(&mut self, bound: usize) -> bool {
        self.below(bound) == 0
    }
}

fn started(size: i32) -> World {
    let mut world = World::new();
    world.create(size, VolumePolicy::Retain, VolumePolicy::Retain);
    world
}

/// Runs the case, and kills the operator once, after `effects` effects of reconcile `pass`. Returns the final state,
/// and whether the operator was killed.
fn killed_at(case: fn(&mut World), pass: usize, effects: usize) -> (Vec<String>, bool) {
    let mut world = started(3);
    world.run();
    case(&mut world);
    let mut is_hit = false;
    for number in 0..60 {
        world.turn();
        let Some(seen) = world.look() else { continue };
        let max = if number == pass { effects } else { usize::MAX };
        let done = world.reconcile_once(&seen, max);
        is_hit |= number == pass && done.len() == effects;
        if number == pass {
            world.replace_operator();
        }
    }
    world.run();
    // A new operator measures from zero how long a member has been lost.
    world.run_after(300);
    (world.summary(), is_hit)
}

fn survives_every_kill(case: fn(&mut World)) {
    let (expected, _) = killed_at(case, usize::MAX, 0);
    let mut rng = fastrand::Rng::with_seed(trials::seed("--test model convergence"));
    let mut kills = 0;
    for pass in trials::some(&mut rng, 30, 6) {
        for effects in 0..12 {
            let (ended, is_hit) = killed_at(case, pass, effects);
            assert_eq!(
                ended, expected,
                "killed after {effects} effects of pass {pass}"
            );
            kills += usize::from(is_hit);
            if !is_hit {
                break;
            }
        }
    }
    assert!(
        kills > trials::count(1, 10),
        "the case has effects to be killed at: {kills}"
    );
}

#[test]
fn a_bootstrap_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        let mut fresh = started(3);
        std::mem::swap(world, &mut fresh);
    });
}

#[test]
fn a_scale_out_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| world.edit(|cluster| cluster.spec.replicas = 5));
}

#[test]
fn a_scale_in_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        world.edit(|cluster| cluster.spec.replicas = 5);
        world.run();
        world.edit(|cluster| cluster.spec.replicas = 3);
    });
}

#[test]
fn a_replacement_of_a_lost_volume_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        world.lose_volume(MemberId::new(1, 2));
        world.run();
        world.tick(300);
    });
}

#[test]
fn a_replacement_of_a_leader_on_a_dead_node_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        world.kill_node("n1");
        world.run();
        world.tick(300);
    });
}

#[test]
fn a_replacement_of_a_leader_that_still_votes_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        world.label_volume(MemberId::new(1, 1), VolumeState::Retired);
        world.run();
        world.tick(300);
    });
}

/// Kills the operator after every effect of a replacement, and then lets the lost member come back. It either keeps its
/// place or has lost it permanently. In both cases there are three voters with one volume each.
#[test]
#[ignore = "slow"]
fn a_member_that_returns_at_any_point_of_its_replacement_leaves_three_voters() {
    let mut kept = 0;
    let mut given = 0;
    for pass in 0..16 {
        for effects in 0..6 {
            let mut world = started(3);
            world.run();
            world.kill_node("n2");
            world.run();
            world.tick(300);
            for number in 0..=pass {
                world.turn();
                let seen = world.look().expect("there is a cluster");
                world.reconcile_once(&seen, if number == pass { effects } else { usize::MAX });
            }
            world.replace_operator();
            world.revive_node("n2");
            world.run();
            let voters = &world.raft.config.as_ref().expect("it is there").voters;
            assert_eq!(voters.len(), 3);
            let is_kept = voters.contains(&MemberId::new(1, 2));
            kept += usize::from(is_kept);
            given += usize::from(!is_kept);
            let in_use = world.objects.volumes.values();
            let in_use = in_use.filter(|volume| volume.state != VolumeState::Retired);
            assert_eq!(in_use.count(), 3, "killed after {effects} of {pass}");
            assert_eq!(world.objects.pods.len(), 3);
            assert_eq!(world.waits(), Vec::<String>::new());
        }
    }
    assert!(kept > 10 && given > 10, "kept {kept}, given {given}");
}

#[test]
fn an_adoption_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        world.delete_cluster();
        world.run();
        world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    });
}

#[test]
#[ignore = "slow"]
fn a_recovery_from_pvcs_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        let claims = world.come_back(false);
        world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
        world.edit(|cluster| cluster.spec.recovery.from_claims = claims);
    });
}

#[test]
fn a_changed_image_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| world.edit(|cluster| cluster.spec.image = image(2)));
}

#[test]
fn changed_resources_killed_at_every_effect_end_the_same() {
    survives_every_kill(|world| world.edit(|cluster| set_cpu(cluster, "2")));
}

#[test]
#[ignore = "slow"]
fn a_template_given_and_then_changed_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        world.set_template("app:1", "work");
        world.run();
        world.set_template("app:2", "work");
        world.edit(|cluster| cluster.spec.image = image(2));
    });
}

#[test]
#[ignore = "slow"]
fn a_scale_out_in_the_middle_of_a_rollout_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        world.edit(|cluster| set_cpu(cluster, "2"));
        for _ in 0..5 {
            world.step();
        }
        world.edit(|cluster| cluster.spec.replicas = 5);
    });
}

/// The bad image reaches the first member, and the corrected one reaches the others.
#[test]
fn a_corrected_image_killed_at_every_effect_ends_the_same() {
    survives_every_kill(|world| {
        world.edit(|cluster| cluster.spec.image = Some("bad:1".into()));
        world.run();
        world.edit(|cluster| cluster.spec.image = image(2));
    });
}

fn image(version: usize) -> Option<String> {
    Some(format!("taskstore:{version}"))
}

fn set_cpu(cluster: &mut TaskStoreCluster, cpus: &str) {
    let cpu = Quantity(cpus.to_owned());
    cluster.spec.resources.requests.insert("cpu".into(), cpu);
}

/// Kills the operator after every effect of a bootstrap, and then deletes a founder's volume. The world fails the
/// run if that volume is created or formatted again for a member that has joined the configuration.
#[test]
#[ignore = "slow"]
fn a_founder_that_loses_its_volume_never_votes_on_a_new_one() {
    let founder = MemberId::new(1, 2);
    let mut lost = 0;
    for pass in 0..16 {
        for effects in 0..12 {
            let mut world = started(3);
            for number in 0..=pass {
                world.turn();
                let seen = world.look().expect("there is a cluster");
                world.reconcile_once(&seen, if number == pass { effects } else { usize::MAX });
            }
            world.replace_operator();
            world.lose_volume(founder);
            world.run();
            let is_missed = world
                .waits()
                .iter()
                .any(|wait| wait.contains("m2 is missing"));
            assert!(
                is_missed || world.raft.config.is_some(),
                "killed after {effects} effects of pass {pass}: {:#?}",
                world.waits()
            );
            lost += usize::from(is_missed);
        }
    }
    assert!(lost > 10, "it was lost when it counted: {lost}");
}

fn random_fault(world: &mut World, random: &mut Random) {
    let members: Vec<MemberId> = world.objects.pods.values().map(|pod| pod.member).collect();
    let voters: Vec<MemberId> = world
        .raft
        .config
        .iter()
        .flat_map(|config| config.voters.clone())
        .collect();
    let pick = |random: &mut Random, from: &[MemberId]| {
        (!from.is_empty()).then(|| from[random.below(from.len())])
    };
    match random.below(20) {
        0 => {
            let size = [1, 3, 5, 7][random.below(4)];
            if world.cluster.is_some() {
                world.edit(|cluster| cluster.spec.replicas = size);
            }
        }
        1 => {
            if let Some(member) = pick(random, &members) {
                world.pod_mut(member).lifecycle = Lifecycle::Deleting;
            }
        }
        2 => {
            if let Some(member) = pick(random, &members) {
                world.pod_mut(member).phase = PodPhase::Ended;
            }
        }
        3 | 4 => {
            if let Some(member) = pick(random, &members) {
                evict_fairly(world, member);
            }
        }
        5 => {
            if let Some(member) = pick(random, &members) {
                world.raft.slow.insert(member);
            }
        }
        6 => world.raft.slow.clear(),
        7 => world.tick(7),
        8 => world.tick(61),
        9 | 10 => {
            if let Some(member) = pick(random, &voters) {
                lose_fairly(world, member);
            }
        }
        11 => {
            if world.dead.is_empty() {
                kill_fairly(world, world::NODES[random.below(world::NODES.len())].0);
            } else {
                let node = world.dead[0].clone();
                world.revive_node(&node);
            }
        }
        12 => {
            let wanted = match random.below(4) {
                0 => None,
                3 => Some("bad:1".into()),
                version => image(version),
            };
            if world.cluster.is_some() {
                world.edit(|cluster| cluster.spec.image = wanted);
            }
        }
        13 => {
            // The last value is more than any node has.
            let cpus = ["100m", "1", "1000"][random.below(3)];
            if world.cluster.is_some() {
                world.edit(|cluster| set_cpu(cluster, cpus));
            }
        }
        14 => lose_quorum(world, random),
        15 => acknowledge(world),
        16 => {
            // Apps whose image is missing or that keep crashing, changes that need new pods, and no app at all.
            let image = ["app:1", "app:2", "bad:1", "crashing:1"][random.below(4)];
            let command = ["work", "more"][random.below(2)];
            match random.below(4) {
                _ if world.cluster.is_none() => {}
                0 => world.edit(|cluster| cluster.spec.template = None),
                _ => world.set_template(image, command),
            }
        }
        17 => world
            .set_class([None, Some("fast"), Some("slow"), Some(MISSING_CLASS)][random.below(4)]),
        18 => world.set_pool([None, Some("blue"), Some("green"), Some("typo")][random.below(4)]),
        _ => {
            world.replace_operator();
        }
    }
}

/// Deletes the volumes of a random majority of the voters.
fn lose_quorum(world: &mut World, random: &mut Random) {
    if !all_are_up(world) {
        return;
    }
    let config = world.raft.config.as_ref().expect("all of them are up");
    let mut voters: Vec<MemberId> = config.voters.iter().copied().collect();
    let lost = voters.len() / 2 + 1;
    for _ in 0..lost {
        let member = voters.swap_remove(random.below(voters.len()));
        world.lose_volume(member);
    }
}

/// Acts like a hasty user, who acknowledges every recovery at once and accepts all unconfirmed members.
fn acknowledge(world: &mut World) {
    let status = world
        .cluster
        .as_ref()
        .and_then(|known| known.status.clone());
    let offer = status.and_then(|status| status.recovery);
    if offer.is_some_and(|offer| offer.nonce.is_some()) {
        let all = world.objects.pods.values().map(|pod| pod.member).collect();
        world.edit(|cluster| cluster.spec.recovery.accept_unconfirmed = all);
        world.acknowledge();
    }
}

/// Deletes a member's volume, but only while the other voters are a quorum, because the operator cannot restore a
/// lost quorum. A single voter is therefore never lost.
fn lose_fairly(world: &mut World, member: MemberId) {
    let is_on_dead_node = world
        .objects
        .pod_of(member)
        .and_then(|pod| pod.node.as_ref())
        .is_some_and(|node| world.dead.contains(node));
    if all_are_up(world) && !is_on_dead_node {
        world.lose_volume(member);
    }
}

/// Cuts the power of a node, but only while the remaining voters are a quorum. A node with two voters is spared,
/// because both would be lost at once.
fn kill_fairly(world: &mut World, node: &str) {
    let Some(config) = &world.raft.config else {
        return;
    };
    let is_there = |member: &&MemberId| {
        let volume = world.objects.volume_of(**member);
        let disk = volume.and_then(|volume| world.disks.get(&volume.uid));
        disk.is_some_and(|disk| disk.node.as_deref() == Some(node))
    };
    let voters = config.voters.iter().filter(is_there).count();
    if all_are_up(world) && voters <= 1 {
        world.kill_node(node);
    }
}

/// Evicts a member, but only while all voters are up: the world's checks on evictions assume that. A single replica has
/// no PDB.
fn evict_fairly(world: &mut World, member: MemberId) {
    if all_are_up(world) {
        world.evict(member);
    }
}

fn all_are_up(world: &World) -> bool {
    world.raft.config.as_ref().is_some_and(|config| {
        config.voters.len() > 2
            && config.voters.iter().all(|voter| {
                world.objects.pod_of(*voter).is_some_and(|pod| {
                    pod.lifecycle == Lifecycle::Present
                        && pod.phase == PodPhase::Running
                        && pod.ready
                }) && world.serves(*voter)
            })
    })
}

fn all_voters_serve(world: &World) -> bool {
    let config = world.raft.config.as_ref().expect("it was initialized");
    config.voters.iter().all(|voter| world.serves(*voter))
}

/// The caches of one operator, one per kind of object. Each watch sometimes stalls for a while, independently of
/// the others, and never goes back in time.
#[derive(Clone, Copy, Default)]
struct Caches {
    kinds: [Watch; watches::KINDS],
}

#[derive(Clone, Copy, Default)]
struct Watch {
    seen: usize,
    is_stalled: bool,
}

impl Caches {
    /// Returns what the operator sees when the world is at the last of `views`.
    fn look(&mut self, views: &[View], random: &mut Random) -> View {
        let newest = views.len() - 1;
        for watch in &mut self.kinds {
            watch.is_stalled = if watch.is_stalled {
                !random.one_in(8)
            } else {
                random.one_in(16)
            };
            if !watch.is_stalled {
                watch.seen = newest;
            }
        }
        watches::seen(views, self.kinds.map(|watch| watch.seen))
    }
}

/// Runs one seed. Returns how many replacements began, and how many incarnations there were.
fn random_run(seed: u64) -> (usize, usize) {
    let mut random = Random(fastrand::Rng::with_seed(seed));
    let mut world = started(3);
    world.edit(|cluster| {
        cluster.spec.replacement.after = "10s".into();
        cluster.spec.replacement.max_per_hour = 10;
    });
    let mut views = Vec::new();
    let mut operators = [Caches::default(); 2];
    let mut earlier = None;
    let is_alone = std::env::var_os("SEED").is_some();
    for _ in 0..120 {
        if random.one_in(6) {
            random_fault(&mut world, &mut random);
        }
        if !random.one_in(4) {
            world.turn();
        }
        let Some(now) = world.look() else { continue };
        views.push(now);
        let operator = usize::from(random.one_in(4));
        let mut seen = operators[operator].look(&views, &mut random);
        if random.one_in(8) {
            // The operator acts on an old view, because it took long to decide.
            seen = earlier.clone().unwrap_or(seen);
        } else {
            earlier = Some(seen.clone());
        }
        let effects_max = if random.one_in(5) {
            random.below(4)
        } else {
            usize::MAX
        };
        let done = world.reconcile_once(&seen, effects_max);
        if is_alone {
            println!(
                "operator {operator}: {done:?}; raft {:?}",
                world.raft.config
            );
        }
    }
    world.raft.slow.clear();
    if random.one_in(2) {
        // In the other half of the runs, the dead nodes stay dead permanently.
        for node in world.dead.clone() {
            world.revive_node(&node);
        }
    }
    // The user corrects settings that cannot work.
    world.edit(|cluster| {
        let wanted = cluster.spec.image.clone();
        cluster.spec.image = wanted.filter(|wanted| !wanted.starts_with("bad"));
        set_cpu(cluster, "1");
        let spec = &mut cluster.spec;
        spec.storage
            .class_name
            .take_if(|class| class == MISSING_CLASS);
        spec.scheduling
            .node_selector
            .retain(|_, pool| pool != "typo");
    });
    world.run_after(60);
    world.run_after(60);
    // The hourly limit delays some of the replacements.
    for _ in 0..10 {
        world.run_after(660);
        // Members that cannot return to their volumes have no leader to copy from, so the user reverts the selector.
        let mut pods = world.objects.pods.values();
        let is_stranded = pods.any(|pod| pod.node.is_none() && world.is_misplaced(pod.member));
        if is_stranded && world.raft.leader.is_none() {
            world.set_pool(None);
            world.run();
        }
        if world
            .waits()
            .iter()
            .any(|it| it.contains("fix or revert spec.template"))
        {
            world.set_template("app:3", "work");
        }
        acknowledge(&mut world);
    }
    world.run();
    let wanted = world
        .cluster
        .as_ref()
        .map_or(0, |cluster| cluster.spec.replicas as usize);
    let words = format!("{:#?} {:#?}", world.summary(), world.waits());
    let Some(config) = world.raft.config.clone() else {
        panic!("seed {seed}: never initialized: {words}");
    };
    assert_eq!(config.voters.len(), wanted, "seed {seed}: {words}");
    assert!(
        config.learners.is_empty() && config.joint.is_empty(),
        "seed {seed}: {config:?} {words}"
    );
    let present = |pod: &&operator::world::Pod| pod.lifecycle == Lifecycle::Present;
    assert_eq!(
        world.objects.pods.values().filter(present).count(),
        wanted,
        "seed {seed}: pods of voters and no others: {words}"
    );
    let is_alone = config.voters.len() == 1;
    assert!(
        all_voters_serve(&world) || (is_alone && !world.dead.is_empty()),
        "seed {seed}: every voter is healthy: {words}"
    );
    let seen = world.look().expect("there is a cluster");
    for pod in seen.1.pods.values().filter(present) {
        assert_eq!(
            pod.template_hash,
            spec_hash::hash(&seen.0.spec),
            "seed {seed}: {words}"
        );
        assert!(!world.is_misplaced(pod.member), "seed {seed}: {words}");
        assert_eq!(pod.named_image, seen.0.spec.image, "seed {seed}: {words}");
        let app = sidecar::App::of(&seen.0).map(|app| app.images());
        let named = pod.app.as_ref().map(|app| app.images.clone());
        assert_eq!(named, app, "seed {seed}: {words}");
        let image = pod::image(&seen.0, &seen.1.default_image);
        assert_eq!(pod.image, image, "seed {seed}: {words}");
    }
    let before = seen.0.metadata.resource_version.clone();
    assert_eq!(
        world.reconcile_once(&seen, usize::MAX),
        Vec::<String>::new(),
        "seed {seed}: at rest"
    );
    assert_eq!(
        world.look().expect("still").0.metadata.resource_version,
        before,
        "seed {seed}: at rest"
    );
    let incarnation = config.voters.first().map_or(1, |voter| voter.incarnation());
    (world.replacements.len(), usize::from(incarnation))
}

#[test]
#[ignore = "slow"]
fn random_faults_and_a_second_operator_converge_to_the_desired_size() {
    if let Ok(seed) = std::env::var("SEED") {
        random_run(seed.parse().expect("SEED is a number"));
        return;
    }
    let more = std::env::var("SEEDS").ok();
    let more = more.and_then(|count| count.parse().ok());
    let mut rng = fastrand::Rng::with_seed(trials::seed("--test model convergence"));
    let seeds: Vec<usize> = match more {
        Some(count) => (0..count).collect(),
        None => trials::some(&mut rng, 200, 5).collect(),
    };
    let (mut replaced, mut recovered) = (0, 0);
    for seed in &seeds {
        let outcome = std::panic::catch_unwind(|| random_run(*seed as u64));
        let (replacements, incarnations) = outcome.unwrap_or_else(|panic| {
            eprintln!(
                "SEED={seed} cargo test -p taskstore-operator --test model convergence -- --nocapture"
            );
            std::panic::resume_unwind(panic)
        });
        replaced += replacements;
        recovered += incarnations - 1;
    }
    eprintln!("{replaced} were replaced, {recovered} majorities lost");
    let count = seeds.len();
    assert!(replaced > count / 8, "only {replaced} were replaced");
    assert!(recovered > count / 16, "only {recovered} recoveries");
}
