//! Runs every scenario with one fault at each of its effects. Each run must end like the fault-free one, and then write
//! nothing.
//!
//! `TASKSTORE_TRIALS=all` covers all combinations instead of a sample. A failed run is reported with its scenario,
//! effect and fault. `ONLY="scale 3 to 5" cargo test -p taskstore-operator --test model crash_plans` runs a single
//! scenario.

use std::collections::BTreeSet;

use operator::world::Lifecycle;

use crate::cases::{CASES, Case, RECONCILES_MAX, chosen, outlast, settle, turn_and_reconcile};
use crate::world::faults::{Effects, FAULTS, Fault, Watch};
use crate::world::{World, runs};

/// How many reconciles an outdated API server is behind.
const RECONCILES_BEHIND: usize = 5;

/// The course of a case without any fault.
struct Baseline {
    /// The world before each reconcile, and the number of effects until then.
    reconciles: Vec<(usize, World)>,
    effects: usize,
    ends: World,
}

impl Baseline {
    fn of(case: &Case) -> Baseline {
        let mut ends = case.begin();
        let mut effects = Effects::without_faults();
        let mut reconciles = Vec::new();
        loop {
            reconciles.push((effects.done, ends.clone()));
            if !turn_and_reconcile(&mut ends, &mut effects) {
                break;
            }
            assert!(
                reconciles.len() < RECONCILES_MAX,
                "{} never settles",
                case.name
            );
        }
        outlast(&mut ends);
        Baseline {
            reconciles,
            effects: effects.done,
            ends,
        }
    }

    /// Repeats the case from the reconcile that contains this effect, and causes the fault there.
    fn with(&self, at: usize, fault: Fault) {
        let ends = &self.ends;
        let size = ends.cluster.as_ref().expect("a cluster").spec.replicas;
        let pass = self.reconciles.partition_point(|(done, _)| *done <= at) - 1;
        let (done, mut world) = self.reconciles[pass].clone();
        let mut effects = Effects::with(fault, at);
        effects.done = done;
        effects.earlier = self.reconciles[pass.saturating_sub(RECONCILES_BEHIND)]
            .1
            .look();
        settle(&mut world, &mut effects);
        assert_eq!(effects.at, None, "the trouble has come");
        match fault {
            Fault::Paused | Fault::OvertakenByPause => {
                world.edit(|cluster| cluster.spec.paused = false);
            }
            Fault::Resized | Fault::OvertakenMidway(_) => {
                world.edit(|cluster| cluster.spec.replicas = size);
            }
            _ => {}
        }
        outlast(&mut world);
        // Members that came and went have used up their numbers, so only the shapes can be compared.
        let (ended, expected) = match fault {
            Fault::Recreated if waits_for_user(&world) => return,
            Fault::Resized | Fault::OvertakenMidway(_) | Fault::Recreated => {
                (world.shape(), ends.shape())
            }
            // The cache may lack the blank volume that searched the bucket, so another one takes its place.
            Fault::Stalled(Watch::Volumes) if last_search(&world).is_some() => {
                (world.shape(), ends.shape())
            }
            _ => (world.summary(), ends.summary()),
        };
        assert_eq!(ended, expected, "{:#?}", world.waits());
        assert_eq!(templates(&world), templates(ends));
        let (before, first_search) = (world.look(), last_search(&world));
        for _ in 0..3 {
            world.tick(600);
            let mut effects = Effects::without_faults();
            let searched_at = last_search(&world);
            turn_and_reconcile(&mut world, &mut effects);
            let searches = usize::from(last_search(&world) != searched_at);
            assert_eq!(effects.done, searches, "it writes at rest");
        }
        match last_search(&world) == first_search {
            true => assert_eq!(world.look(), before, "it is not at rest"),
            false => assert_eq!(world.cluster, before.map(|it| it.0), "a search changes it"),
        }
    }
}

/// A store that restores when it is recreated searches its bucket every few minutes, even at rest.
fn last_search(world: &World) -> Option<jiff::Timestamp> {
    let search = world.objects.backups.requests.search.as_ref();
    search.map(|it| it.sent_at)
}

/// Whether the cluster waits for its user: to say which volumes belong to it, that a node is gone permanently, or that
/// unfinished data may be deleted. The operator must never advise deleting volumes that hold a store.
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
    let present = pods.filter(|pod| pod.lifecycle == Lifecycle::Present);
    present
        .map(|pod| {
            let app = pod.app.as_ref().map(|app| &app.images);
            let images = format!("{app:?}");
            (pod.image.clone(), pod.template_hash.clone(), images)
        })
        .collect()
}

#[test]
#[ignore = "slow"]
fn every_scenario_survives_every_fault_at_every_effect() {
    let cases = chosen();
    let baselines: Vec<Baseline> = cases.iter().map(|case| Baseline::of(case)).collect();
    let possible: Vec<(usize, usize, Fault)> = baselines
        .iter()
        .enumerate()
        .flat_map(|(case, baseline)| {
            (0..baseline.effects).flat_map(move |at| FAULTS.map(|fault| (case, at, fault)))
        })
        .collect();
    let mut rng = fastrand::Rng::with_seed(trials::seed("--test model crash_plans"));
    // A prime, so that a sample has every kind of fault.
    let one_in = if cases.len() < CASES.len() { 1 } else { 127 };
    let plans = trials::some(&mut rng, possible.len(), one_in);
    let plans: Vec<_> = plans.map(|at| possible[at]).collect();
    let failed = runs::failed(&plans, |(case, at, fault)| {
        baselines[*case].with(*at, *fault);
    });
    let effects: usize = baselines.iter().map(|baseline| baseline.effects).sum();
    let run = plans.len();
    runs::report(&format!(
        "crash plans: scenarios={} effects={effects} run={run} possible={} failed={}",
        cases.len(),
        possible.len(),
        failed.len(),
    ));
    let name = |(case, at, fault): &&(usize, usize, Fault)| {
        format!("{}: {fault:?} at effect {at}", cases[*case].name)
    };
    let failed: Vec<String> = failed.iter().map(name).collect();
    assert!(failed.is_empty(), "{failed:#?}");
    let possible = possible.len();
    assert!(
        cases.len() < CASES.len() || possible >= 24_000,
        "only {possible} plans"
    );
}
