//! Lists queues with their counters, and finds those that a person should look at.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use crate::State;
use crate::access::{Caller, Of, Right};
use crate::command::TaskState;
use crate::id::Name;
use crate::numbers::{NamespaceId, QueueId};
use limits::{LIST_SCAN_ROWS_MAX, PAGE_SIZE_MAX};

/// Which queues a list has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueFilter {
    /// `None` means every namespace.
    pub namespace: Option<Name>,
    /// The beginning of the queues' names.
    pub prefix: String,
}

/// Where a page begins. Neither text needs to be a name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuePlace {
    pub namespace: String,
    pub queue: String,
}

#[derive(Debug, Clone, PartialEq)]
pub struct QueuePage {
    pub queues: Vec<v1::ListedQueue>,
    /// Where the next page begins. `None` at the end. A page may be short, even empty, before the end.
    pub next: Option<QueuePlace>,
}

/// Sums over all queues. It is made in steps, because nothing is applied while a step reads the state.
#[derive(Debug, Default)]
pub struct Survey {
    /// The number of tasks by state, in the order of the states.
    pub tasks: [u64; TaskState::COUNT],
    pub oldest_available_ms: u64,
    ranks: Vec<Rank>,
    looked_at: usize,
}

#[derive(Debug)]
struct Rank {
    id: QueueId,
    unfinished: u64,
    oldest_available_ms: u64,
}

/// Queues that one step of a survey looks at.
const STEP_QUEUES: usize = 2_000;

impl Survey {
    pub fn queues(&self) -> u64 {
        self.ranks.len() as u64
    }

    /// Chooses the queues that a person should look at, if there are more than `max`: those with the most
    /// unfinished tasks, and those whose oldest available task has waited longest, half of each.
    pub fn choose(&mut self, max: usize) -> BTreeSet<QueueId> {
        if self.ranks.len() <= max {
            return self.ranks.iter().map(|rank| rank.id).collect();
        }
        let mut chosen = self.highest(max / 2, |rank| rank.unfinished);
        chosen.extend(self.highest(max / 2, |rank| rank.oldest_available_ms));
        chosen
    }

    /// Returns the first queues by a number. Among equals the oldest queues come first, so that idle ones do not
    /// take turns.
    fn highest(&mut self, count: usize, by: impl Fn(&Rank) -> u64) -> BTreeSet<QueueId> {
        let order = |rank: &Rank| (Reverse(by(rank)), rank.id);
        self.ranks.select_nth_unstable_by_key(count, order);
        self.ranks[..count].iter().map(|rank| rank.id).collect()
    }
}

impl State {
    /// Returns queues in the order of their namespaces' and their own names, as far as a caller may read them. `now_ms`
    /// turns the oldest available task into an age.
    pub fn list_queues(
        &self,
        caller: Option<&Caller>,
        filter: &QueueFilter,
        from: &QueuePlace,
        size: usize,
        now_ms: u64,
    ) -> QueuePage {
        let size = size.clamp(1, PAGE_SIZE_MAX);
        let only = filter.namespace.as_ref();
        let first = only.map_or("", Name::as_str).max(&from.namespace);
        let namespaces = self.namespaces_for(caller, first);
        let namespaces = namespaces.take_while(|(name, _)| only.is_none_or(|only| only == *name));
        let mut queues = Vec::new();
        for (looked_at, (namespace, id)) in namespaces.enumerate() {
            let place = |queue: &str| QueuePlace {
                namespace: namespace.as_str().to_owned(),
                queue: queue.to_owned(),
            };
            if looked_at == LIST_SCAN_ROWS_MAX {
                let next = Some(place(""));
                return QueuePage { queues, next };
            }
            let first = match namespace.as_str() == from.namespace {
                true => &*from.queue,
                false => "",
            };
            for pattern in self.readable(caller, namespace, Of::Queues, &filter.prefix) {
                let of_namespace = self.index.queues_from(id, first.max(pattern.text()));
                let covered = |(name, _): &(&Name, QueueId)| pattern.covers(name.as_str());
                for (queue, id) in of_namespace.take_while(covered) {
                    if queues.len() == size {
                        let next = Some(place(queue.as_str()));
                        return QueuePage { queues, next };
                    }
                    queues.extend(self.listed_queue(id, now_ms));
                }
            }
        }
        QueuePage { queues, next: None }
    }

    /// The namespaces in which a caller may read something, from a place in the order of names on.
    fn namespaces_for<'a>(
        &'a self,
        caller: Option<&'a Caller>,
        first: &'a str,
    ) -> Box<dyn Iterator<Item = (&'a Name, NamespaceId)> + 'a> {
        let Some((row, caller)) = self.access().zip(caller) else {
            return Box::new(self.index.namespaces_from(first));
        };
        let rules = row.access.granting(caller, Right::Read);
        let named = rules.flat_map(|rule| &rule.namespaces);
        let named: BTreeSet<&Name> = named.filter(|name| name.as_str() >= first).collect();
        let known = named
            .into_iter()
            .filter_map(|name| Some((name, self.index.namespace(name)?)));
        Box::new(known)
    }

    /// Takes the next step of a survey. Returns whether more steps follow.
    pub fn survey(&self, survey: &mut Survey, now_ms: u64) -> bool {
        let from = survey.looked_at;
        // Queues can have gone since the last step.
        let queues = self.index.queues.get(from..).unwrap_or_default();
        survey.looked_at += STEP_QUEUES;
        for (at, queue) in queues.iter().take(STEP_QUEUES).enumerate() {
            if queue.is_none() {
                continue;
            }
            let oldest_available_ms = queue.oldest_available_ms(&self.tables.tasks, now_ms);
            survey.ranks.push(Rank {
                id: QueueId((from + at) as u32),
                unfinished: queue.unfinished(),
                oldest_available_ms,
            });
            survey.oldest_available_ms = survey.oldest_available_ms.max(oldest_available_ms);
            let counts = survey.tasks.iter_mut().zip(queue.counts);
            counts.for_each(|(sum, count)| *sum += count);
        }
        queues.len() > STEP_QUEUES
    }
}
