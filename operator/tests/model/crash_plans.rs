//! Runs every scenario with one fault at each of its effects. Each run must end like the fault-free one, and then write
//! nothing.
//!
//! `TASKSTORE_TRIALS=all` covers all combinations instead of a sample. A failed run is reported with its scenario,
//! effect and fault. `ONLY="scale 3 to 5" cargo test -p taskstore-operator --test model crash_plans` runs a single
//! scenario.

use std::collections::BTreeSet;

use operator::world::Life;

use crate::cases::{PASSES_MAX, STORIES, Story, chosen, outlast, settle, turn_and_pass};
use crate::world::faults::{Effects, TROUBLES, Trouble};
use crate::world::{World, runs};

/// How many passes an outdated API server is behind.
const PASSES_BEHIND: usize = 5;

/// The course of a story without any trouble.
struct Told {
    /// The world before each pass, and the number of effects until then.
    passes: Vec<(usize, World)>,
    effects: usize,
    ends: World,
}

impl Told {
    fn of(story: &Story) -> Told {
        let mut ends = story.begin();
        let mut effects = Effects::without_trouble();
        let mut passes = Vec::new();
        loop {
            passes.push((effects.done, ends.clone()));
            if !turn_and_pass(&mut ends, &mut effects) {
                break;
            }
            assert!(passes.len() < PASSES_MAX, "{} never settles", story.name);
        }
        outlast(&mut ends);
        Told {
            passes,
            effects: effects.done,
            ends,
        }
    }

    /// Repeats the story from the pass that contains this effect, and causes the trouble there.
    fn with(&self, at: usize, trouble: Trouble) {
        let ends = &self.ends;
        let size = ends.cluster.as_ref().expect("a cluster").spec.replicas;
        let pass = self.passes.partition_point(|(done, _)| *done <= at) - 1;
        let (done, mut world) = self.passes[pass].clone();
        let mut effects = Effects::with(trouble, at);
        effects.done = done;
        effects.earlier = self.passes[pass.saturating_sub(PASSES_BEHIND)].1.look();
        settle(&mut world, &mut effects);
        assert_eq!(effects.at, None, "the trouble has come");
        match trouble {
            Trouble::Paused | Trouble::OvertakenByPause => {
                world.edit(|cluster| cluster.spec.paused = false);
            }
            Trouble::Resized | Trouble::OvertakenMidway(_) => {
                world.edit(|cluster| cluster.spec.replicas = size);
            }
            _ => {}
        }
        outlast(&mut world);
        // Members that came and went have used up their numbers, so only the shapes can be compared.
        let (ended, expected) = match trouble {
            Trouble::Recreated if waits_for_user(&world) => return,
            Trouble::Resized | Trouble::OvertakenMidway(_) | Trouble::Recreated => {
                (world.shape(), ends.shape())
            }
            _ => (world.summary(), ends.summary()),
        };
        assert_eq!(ended, expected, "{:#?}", world.waits());
        assert_eq!(templates(&world), templates(ends));
        let before = world.look();
        for _ in 0..3 {
            world.tick(600);
            let mut effects = Effects::without_trouble();
            turn_and_pass(&mut world, &mut effects);
            assert_eq!(effects.done, 0, "it writes at rest");
        }
        assert_eq!(world.look(), before, "the world is at rest");
    }
}

/// Whether the cluster waits for its user: to say which volumes belong to it, that a node is gone for good, or
/// that unfinished data may be deleted. The operator must never advise deleting volumes that hold a store.
fn waits_for_user(world: &World) -> bool {
    let waits = world.waits();
    let holds_store = world.disks.values().any(|disk| disk.known.is_some());
    let advises_deletion = waits
        .iter()
        .any(|words| words.contains("delete their PVCs to start over"));
    assert!(!holds_store || !advises_deletion, "{waits:#?}");
    !waits.is_empty()
}

/// Returns the distinct images and templates of the pods: one of each, once a change has reached all pods.
fn templates(world: &World) -> BTreeSet<(String, String, String)> {
    let pods = world.objects.pods.values();
    let present = pods.filter(|pod| pod.life == Life::Present);
    present
        .map(|pod| {
            let app = pod.app.as_ref().map(|app| &app.images);
            let images = format!("{app:?}");
            (pod.image.clone(), pod.template_hash.clone(), images)
        })
        .collect()
}

#[test]
fn every_scenario_survives_every_fault_at_every_effect() {
    let stories = chosen();
    let told: Vec<Told> = stories.iter().map(|story| Told::of(story)).collect();
    let possible: Vec<(usize, usize, Trouble)> = told
        .iter()
        .enumerate()
        .flat_map(|(story, told)| {
            (0..told.effects).flat_map(move |at| TROUBLES.map(|trouble| (story, at, trouble)))
        })
        .collect();
    let mut rng = fastrand::Rng::with_seed(trials::seed("--test model crash_plans"));
    let one_in = if stories.len() < STORIES.len() { 1 } else { 12 };
    let plans = trials::some(&mut rng, possible.len(), one_in);
    let plans: Vec<_> = plans.map(|at| possible[at]).collect();
    let failed = runs::failed(&plans, |(story, at, trouble)| {
        told[*story].with(*at, *trouble);
    });
    let effects: usize = told.iter().map(|told| told.effects).sum();
    let run = plans.len();
    runs::report(&format!(
        "crash plans: scenarios={} effects={effects} run={run} possible={} failed={}",
        stories.len(),
        possible.len(),
        failed.len(),
    ));
    let name = |(story, at, trouble): &&(usize, usize, Trouble)| {
        format!("{}: {trouble:?} at effect {at}", stories[*story].name)
    };
    let failed: Vec<String> = failed.iter().map(name).collect();
    assert!(failed.is_empty(), "{failed:#?}");
    assert!(
        stories.len() < STORIES.len() || run >= 2_000,
        "only {run} runs"
    );
}
