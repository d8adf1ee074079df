//! Decides whether the cost of a load's entries grows as a product of their size and the state's.
//!
//! A load runs at several sizes. At four times the size its cost may grow fourfold, and a product grows sixteenfold.
//! Fixed costs hide a product at a small size, and a threshold can feign one, so it must show at every size.

use std::collections::HashSet;
use std::fmt;

use crate::commands::{Command, Entry};
use crate::format::count_work;
use crate::model::{Level, Limits, LogPosition};
use crate::testing::{World, budgets};
use limits::{ENTRY_COMMANDS_MAX, ENTRY_WEIGHT_MAX};

/// Each size with the growth, in percent, that keeps a cost under suspicion. The last is the limit of a batch.
pub const SIZES: [(usize, u64); 5] = [(8, 0), (32, 450), (128, 500), (500, 700), (1_000, 280)];
const UNITS: [&str; 4] = [
    "row visits",
    "bytes hashed or parsed",
    "bytes allocated",
    "bytes of temporary memory",
];

/// In each of the `UNITS`.
type Cost = [u64; UNITS.len()];

/// Runs its argument, and returns the bytes that it has allocated, and the most that it held only temporarily. It needs
/// a counting allocator, which this crate must not bring into others.
pub type MeasureHeap = fn(&mut dyn FnMut()) -> (u64, u64);

/// A store whose commands are admitted and batched as a leader does it.
pub struct MeteredStore {
    pub world: World,
    measure_heap: MeasureHeap,
    /// For each phase, the highest cost of one entry.
    costs: Vec<Cost>,
    /// Later phases are under no suspicion, and are skipped.
    phases_max: usize,
}

#[derive(Debug)]
pub struct Product {
    pub phase: usize,
    unit: usize,
    by_size: Vec<u64>,
}

#[derive(Debug, Clone, Copy)]
pub struct CostCheck {
    pub level: Level,
    pub limits: Limits,
    pub measure_heap: MeasureHeap,
}

impl CostCheck {
    /// `load` gets a new store, and a size.
    pub fn run(
        self,
        sizes: &[(usize, u64)],
        load: impl Fn(&mut MeteredStore, usize),
    ) -> Result<(), Product> {
        let costs_at = |size, phases_max| {
            let mut world = World::at_level(self.level, self.limits);
            world.one(budgets(1 << 40, 1 << 40));
            let mut store = MeteredStore {
                world,
                measure_heap: self.measure_heap,
                costs: Vec::new(),
                phases_max,
            };
            load(&mut store, size);
            store.costs
        };
        let mut suspects = Vec::new();
        for (phase, cost) in costs_at(sizes[0].0, usize::MAX).into_iter().enumerate() {
            suspects.extend((0..UNITS.len()).map(|unit| Product {
                phase,
                unit,
                by_size: vec![cost[unit]],
            }));
        }
        for &(size, percent) in &sizes[1..] {
            let Some(last) = suspects.last() else { break };
            let costs = costs_at(size, last.phase + 1);
            suspects.retain_mut(|it| {
                let (before, now) = (it.by_size[it.by_size.len() - 1], costs[it.phase][it.unit]);
                it.by_size.push(now);
                now * 100 > before * percent
            });
        }
        // Even a scan of half the rows for half the items costs this much.
        let least = sizes[sizes.len() - 1].0.pow(2) as u64 / 4;
        let mut products = suspects.into_iter();
        let product = products.find(|it| it.by_size.last() >= Some(&least));
        product.map_or(Ok(()), Err)
    }
}

impl MeteredStore {
    /// The entries of a phase are compared with those of the same phase at other sizes.
    pub fn phase(&mut self, work: impl FnOnce(&mut MeteredStore)) {
        if self.costs.len() < self.phases_max {
            self.costs.push(Cost::default());
            work(self);
        }
    }

    /// Applies commands that arrive together, in as few entries as the leader may use.
    pub fn submit(&mut self, commands: impl IntoIterator<Item = Command>) {
        let (mut batch, mut weight, mut claim_ids) = (Vec::new(), 0, HashSet::new());
        for command in commands {
            // The leader has one entry per claim id in flight.
            let claim_id = match command.content() {
                Command::Claim(claim) => Some((claim.namespace.clone(), claim.claim_id.clone())),
                _ => None,
            };
            if claim_id.as_ref().is_some_and(|it| claim_ids.contains(it)) {
                self.apply(std::mem::take(&mut batch));
                (weight, claim_ids) = Default::default();
            }
            let Ok(own) = self.world.state.weigh(&command) else {
                continue;
            };
            if weight + own > ENTRY_WEIGHT_MAX || batch.len() == ENTRY_COMMANDS_MAX {
                self.apply(std::mem::take(&mut batch));
                (weight, claim_ids) = Default::default();
            }
            weight += own;
            claim_ids.extend(claim_id);
            batch.push(command);
        }
        self.apply(batch);
    }

    fn apply(&mut self, commands: Vec<Command>) {
        let world = &mut self.world;
        world.index += 1;
        let at = LogPosition::new(world.incarnation, world.index);
        let mut entry: Option<Entry> = Some(world.entry(commands));
        let mut work = (0, 0);
        let heap = (self.measure_heap)(&mut || {
            let (state, entry) = (&mut world.state, entry.take().expect("it runs once"));
            work = count_work(|| {
                state
                    .apply(at, entry, &mut Vec::new())
                    .expect("a known level");
                drop((state.take_finished(), state.take_changed_records()));
            });
        });
        let highest = self.costs.last_mut().expect("a phase has begun");
        for (highest, cost) in highest.iter_mut().zip([work.0, work.1, heap.0, heap.1]) {
            *highest = cost.max(*highest);
        }
    }
}

impl fmt::Display for Product {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (phase, costs, unit) = (self.phase, &self.by_size, UNITS[self.unit]);
        write!(f, "an entry of phase {phase} takes {costs:?} {unit}")
    }
}
