//! Checks that the effects of an atomic command fit together.

use std::collections::{BTreeMap, BTreeSet};

use crate::commands::length_limits::Growth;
use crate::commands::{CreatePlan, PlannedEffect, TargetQueue};
use crate::data::{Demand, Footprint, State, Tier};
use crate::model::{Name, Rejection, WritePart, WriteRejection};

impl State {
    pub(crate) fn check_limits_together(
        &self,
        namespace: &Name,
        plans: &[PlannedEffect],
        tier: Tier,
    ) -> Result<(), WriteRejection> {
        self.check_combined_capacity(namespace, plans)?;
        self.check_net_growth(plans)?;
        self.check_net_demand(namespace, plans, tier)
    }

    /// Checks the store's fixed limits. A rejection names the last effect that needs space.
    fn check_combined_capacity(
        &self,
        namespace: &Name,
        plans: &[PlannedEffect],
    ) -> Result<(), WriteRejection> {
        let mut queues = BTreeSet::new();
        let (mut records, mut tasks) = (Vec::new(), Footprint::default());
        let (mut last_record, mut last_task) = (0, 0);
        for (index, planned) in plans.iter().enumerate() {
            match planned {
                PlannedEffect::Record { row, .. } => {
                    records.push(row);
                    if !row.removed {
                        last_record = index;
                    }
                }
                PlannedEffect::Create(plan) => {
                    if let CreatePlan::New { queue, task, .. } = &**plan {
                        tasks.tasks += 1;
                        tasks.payload_bytes += task.payload.len() as u64;
                        if let TargetQueue::New(_, name) = queue {
                            queues.insert(name);
                        }
                        last_task = index;
                    }
                }
                _ => {}
            }
        }
        tasks.queues = queues.len();

        let capacity = self.check_record_capacity(namespace, &records);
        capacity.map_err(|rejection| at_effect(last_record, rejection))?;
        if tasks.tasks > 0 {
            let capacity = self.check_capacity(namespace, &tasks);
            capacity.map_err(|rejection| at_effect(last_task, rejection))?;
        }
        Ok(())
    }

    /// Checks the net effect on each queue against its length limits. A rejection names the queue's last create.
    fn check_net_growth(&self, plans: &[PlannedEffect]) -> Result<(), WriteRejection> {
        let mut queues: BTreeMap<_, (Growth, usize)> = BTreeMap::new();
        for (index, planned) in plans.iter().enumerate() {
            let growth = match planned {
                PlannedEffect::Create(plan) => Growth::of_create(self, plan),
                PlannedEffect::Settle(plan) => Growth::of_settle(self, plan),
                _ => None,
            };
            if let Some((queue, growth)) = growth {
                let (sum, last_create) = queues.entry(queue).or_default();
                *sum += growth;
                if matches!(planned, PlannedEffect::Create(_)) {
                    *last_create = index;
                }
            }
        }
        queues.into_iter().try_for_each(|(queue, (growth, index))| {
            let checked = self.check_queue_limits(queue, growth);
            checked.map_err(|rejection| at_effect(index, rejection))
        })
    }

    /// Checks the net effect against the namespace's limits. A rejection names the last effect that needs space.
    fn check_net_demand(
        &self,
        namespace: &Name,
        plans: &[PlannedEffect],
        tier: Tier,
    ) -> Result<(), WriteRejection> {
        let (mut sum, mut last) = (Demand::default(), 0);
        for (index, planned) in plans.iter().enumerate() {
            let demand = self.demand_of_effect(planned);
            sum = sum + demand;
            if demand.memory > 0 || demand.payloads > 0 {
                last = index;
            }
        }
        let checked = self.check_space(namespace, sum, tier);
        checked.map_err(|rejection| at_effect(last, rejection))
    }
}

fn at_effect(index: usize, rejection: Rejection) -> WriteRejection {
    let at = Some(WritePart::Effect(index as u32));
    WriteRejection { at, rejection }
}
