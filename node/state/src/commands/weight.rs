//! What the leader knows of a command's cost before it proposes it.
//!
//! A command costs its own size plus one pass over the rows concerned. Its weight counts the rows of that pass, and the
//! leader closes an entry at `ENTRY_WEIGHT_MAX`, so that no entry repeats a pass for each of its commands. A command that
//! would repeat a pass itself is rejected. Nothing here is replicated, so it can change without a feature level.

use std::collections::{HashMap, HashSet};

use super::{Claim, Command, Effect, EffectTarget, SettingsChange, Target, Write};
use crate::data::State;
use crate::model::{Creation, Feature, Name, TaskId, When};
use limits::{BATCH_ITEMS_MAX, CLEANUP_CHAIN_STEPS_MAX, ENTRY_WEIGHT_MAX, RESPONSE_BYTES_MAX};

/// A pass over a whole queue or workflow, whose size is not worth finding out.
const PASS: usize = ENTRY_WEIGHT_MAX / 8;
/// Hashing this much takes less time than changing a row.
const VALUE_BYTES_PER_ROW: u64 = 1 << 10;
const REHASHED_BYTES_MAX: u64 = 16 << 20;
const REPLACED_CHILDREN_MAX: usize = 4;

/// Each message names the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TooHeavy {
    #[error(
        "{BATCH_ITEMS_MAX} tasks and {RESPONSE_BYTES_MAX} bytes running under one claim_id; give each claim a new id"
    )]
    ClaimId,
    #[error(
        "{REPLACED_CHILDREN_MAX} children of one parent that later tasks of the same batch replace; send only the last task of each unique key"
    )]
    ReplacedChildren,
    #[error(
        "{CLEANUP_CHAIN_STEPS_MAX} cleanup steps that follow another one, until the store's upgrade is finalized"
    )]
    CleanupChain,
    #[error(
        "{REHASHED_BYTES_MAX} bytes of values that a transaction locks, unlocks, extends or adds to, until the store's upgrade is finalized"
    )]
    RehashedValues,
}

impl Command {
    /// Whether the command weighs nothing in any state, as most do.
    pub fn is_light(&self) -> bool {
        match self.content() {
            Command::Tick | Command::Settle(_) | Command::Extend(_) | Command::Report(..) => true,
            Command::CreateTasks(create) => !create.tasks.iter().any(may_move_steps),
            _ => false,
        }
    }
}

impl State {
    pub fn weigh(&self, command: &Command) -> Result<usize, TooHeavy> {
        Ok(match command {
            Command::WithCaller(inner) => self.weigh(&inner.command)?,
            Command::Claim(claim) => self.weigh_claim(claim)?,
            Command::CreateTasks(create) => self.weigh_creates(create.tasks.iter())?,
            Command::Write(write) => {
                let creates = write.effects.iter().filter_map(|effect| match effect {
                    Effect::CreateTask(create) => Some(&create.new),
                    _ => None,
                });
                self.weigh_creates(creates)? + self.weigh_values(write)?
            }
            Command::Act(act) => match &act.target {
                Target::Ids(ids) if ids.iter().all(|id| self.is_alone(&act.namespace, id)) => 0,
                _ => PASS,
            },
            Command::ConfigureQueue(configure) => match configure.change {
                SettingsChange::Paused(_) | SettingsChange::Group(..) => 0,
                SettingsChange::Settings(_)
                | SettingsChange::Update(_)
                | SettingsChange::ResetGroups => PASS,
            },
            Command::Tick
            | Command::Create(_)
            | Command::CreateUnique(_)
            | Command::CreateLinked(_)
            | Command::Settle(_)
            | Command::Extend(_)
            | Command::Report(..)
            | Command::Schedule(_) => 0,
            Command::ReserveMembers(_)
            | Command::SetLevel(_)
            | Command::SetAccess(_)
            | Command::SetTakeover(_)
            | Command::Drain(_)
            | Command::DeleteNamespace(_)
            | Command::Evict(_)
            | Command::SetBudgets(_)
            | Command::SetQuotas(_)
            | Command::LosePayloads(_) => PASS,
        })
    }

    /// A claim looks at all tasks of its id, in any queue, and may return them. No other claim with that id may be in
    /// flight.
    fn weigh_claim(&self, claim: &Claim) -> Result<usize, TooHeavy> {
        let (mut tasks, mut bytes) = (0, 0);
        for row in self.held_by(&claim.namespace, &claim.claim_id) {
            (tasks, bytes) = (tasks + 1, bytes + row.payload_bytes as usize);
            if tasks > BATCH_ITEMS_MAX || bytes > RESPONSE_BYTES_MAX {
                return Err(TooHeavy::ClaimId);
            }
        }
        Ok(tasks + claim.max_tasks as usize)
    }

    /// A parent that loses its last child moves on with all later steps, and moves back when it gets the next.
    fn weigh_creates<'a>(
        &self,
        creates: impl DoubleEndedIterator<Item = &'a Creation>,
    ) -> Result<usize, TooHeavy> {
        let level = self.feature_level();
        let mut weight = 0;
        // For each unique key that a later task replaces: the parent of all these tasks, if that keeps waiting.
        let mut replacing = HashMap::<&str, Option<&TaskId>>::new();
        let mut replaced = HashMap::<&TaskId, usize>::new();
        let (mut cleanup_parents, mut chained) = (HashSet::new(), 0);
        for new in creates.rev() {
            let parent = new.options.links.parent.as_ref();
            if new.options.step.when == When::Cleanup && !level.has(Feature::ShortStopReasons) {
                chained += usize::from(cleanup_parents.contains(&new.task.id));
                cleanup_parents.extend(parent);
                if chained > CLEANUP_CHAIN_STEPS_MAX {
                    return Err(TooHeavy::CleanupChain);
                }
            }
            let Some(unique) = &new.options.unique else {
                continue;
            };
            if let Some((parent, waiting)) = parent.zip(replacing.get(&*unique.key))
                && *waiting != Some(parent)
            {
                let children = replaced.entry(parent).or_default();
                *children += 1;
                weight = PASS;
                if *children > REPLACED_CHILDREN_MAX {
                    return Err(TooHeavy::ReplacedChildren);
                }
            }
            if unique.replace {
                let waiting = parent.filter(|_| level.has(Feature::ReplacedSteps));
                let of_all = replacing.entry(&unique.key).or_insert(waiting);
                of_all.take_if(|it| Some(*it) != waiting);
                if waiting != parent {
                    weight = PASS;
                }
            }
        }
        Ok(weight)
    }

    fn weigh_values(&self, write: &Write) -> Result<usize, TooHeavy> {
        let namespace = self.index.namespace(&write.namespace);
        let Some(namespace) =
            namespace.filter(|_| !self.feature_level().has(Feature::ValueDigests))
        else {
            return Ok(0);
        };
        // A value is replaced or deleted only once.
        let kept =
            (write.effects.iter()).filter(|it| !matches!(it, Effect::Put(_) | Effect::Delete(_)));
        let rows = kept.filter_map(|effect| match effect.rule().target() {
            EffectTarget::Record(key) => self.live_record(namespace, key),
            _ => None,
        });
        match rows.map(|row| row.bytes()).sum() {
            bytes @ ..=REHASHED_BYTES_MAX => Ok((bytes / VALUE_BYTES_PER_ROW) as usize),
            _ => Err(TooHeavy::RehashedValues),
        }
    }

    /// Whether the task has neither a parent nor children. One that does not exist yet may get them.
    fn is_alone(&self, namespace: &Name, id: &TaskId) -> bool {
        self.task(namespace, id)
            .is_some_and(|row| row.extras().link.is_none())
    }
}

fn may_move_steps(new: &Creation) -> bool {
    let options = &new.options;
    options.step.when == When::Cleanup || options.unique.is_some() && options.links.parent.is_some()
}
