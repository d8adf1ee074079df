//! Finds schedules by their due time and by their queue.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::{DelayTime, Name, NamespaceId, Pattern};

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ScheduleIndex {
    /// Schedules that have a next tick, by (due_ms, namespace, name).
    pub due: BTreeSet<(DelayTime, NamespaceId, Name)>,
    /// Schedule names by namespace and queue.
    pub by_queue: BTreeMap<(NamespaceId, Name), BTreeSet<Name>>,
}

impl ScheduleIndex {
    /// The first schedule names at or after `from` that target these queues.
    pub(crate) fn names(
        &self,
        namespace: NamespaceId,
        queues: &[Pattern],
        from: &str,
        count_max: usize,
    ) -> Vec<&Name> {
        let from = Name::unchecked(from);
        let of_queues = queues.iter().flat_map(|queue| {
            let first = (namespace, Name::unchecked(queue.text()));
            let found = self.by_queue.range(first..);
            found.take_while(|((of, name), _)| *of == namespace && queue.covers(name.as_str()))
        });
        let names = of_queues.flat_map(|(_, names)| names.range(&from..).take(count_max));
        let mut names: Vec<_> = names.collect();
        names.sort_unstable();
        names.truncate(count_max);
        names
    }
}
