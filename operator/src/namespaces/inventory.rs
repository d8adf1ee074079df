//! Derives the items to send from the spec and the inventory in status, and updates the inventory.
//!
//! The inventory is written before the store is changed. So whatever was applied can be removed later, even if the
//! operator crashes in between.

use std::collections::BTreeMap;

use crds::TaskStoreNamespace;
use crds::destination::Lineage;
use crds::namespace::{
    Entry, ItemError, ItemKind, REMOVED_MAX, TaskStoreNamespaceSpec as Spec,
    TaskStoreNamespaceStatus as Status,
};
use settings::{PAUSED, Values};
use taskstore_wire::v1;
use taskstore_wire::v1::declared_item::Desired;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Applies the spec to this store.
    Apply(Lineage),
    /// Pauses the schedules, once. After that they are the next owner's.
    Pause,
}

pub fn has_active_schedules(resource: &TaskStoreNamespace) -> bool {
    let status = resource.status.as_ref();
    status.is_some_and(|it| !it.revoked && schedules(it).next().is_some())
}

fn schedules(status: &Status) -> impl Iterator<Item = &Entry> {
    let entries = status.inventory.iter();
    entries.filter(|it| it.kind == ItemKind::Schedule && !it.removed)
}

type Id<'a> = (ItemKind, &'a str);

fn declared(spec: &Spec) -> BTreeMap<Id<'_>, &Values> {
    let all = [
        (ItemKind::Queue, &spec.queues),
        (ItemKind::Schedule, &spec.schedules),
    ];
    let all = all.into_iter().flat_map(|(kind, items)| {
        items
            .iter()
            .map(move |(name, settings)| ((kind, name.as_str()), settings))
    });
    all.collect()
}

fn by_id(status: &Status) -> BTreeMap<Id<'_>, &Entry> {
    status.inventory.iter().map(|it| (id(it), it)).collect()
}

fn id(entry: &Entry) -> Id<'_> {
    (entry.kind, &entry.name)
}

pub fn kind(item: &v1::DeclaredItem) -> ItemKind {
    match item.desired {
        Some(Desired::Queue(_)) => ItemKind::Queue,
        _ => ItemKind::Schedule,
    }
}

pub fn items(spec: &Spec, status: &Status, goal: &Goal) -> Vec<v1::DeclaredItem> {
    let item = |name: &str, desired| v1::DeclaredItem {
        name: name.to_owned(),
        desired: Some(desired),
    };
    let Goal::Apply(lineage) = goal else {
        return schedules(status)
            .map(|it| item(&it.name, Desired::PauseSchedule(true)))
            .collect();
    };
    let (known, none) = (by_id(status), Values::new());
    let mut wanted = BTreeMap::from_iter(declared(spec).into_iter().map(|(id, it)| (id, Some(it))));
    // A restore may have brought back what was removed. Otherwise, an app has created it since.
    let is_restored = status.applied_to.as_ref() != Some(lineage);
    for entry in status
        .inventory
        .iter()
        .filter(|it| !it.removed || is_restored)
    {
        wanted.entry(id(entry)).or_default();
    }
    let items = wanted.into_iter().map(|(id @ (kind, name), settings)| {
        let yaml = || {
            let mut settings = settings.unwrap_or(&none).clone();
            if known.get(&id).is_some_and(|it| it.paused) {
                settings.entry(PAUSED).or_insert(false.into());
            }
            serde_norway::to_string(&settings).expect("JSON is YAML")
        };
        item(
            name,
            match (kind, settings) {
                (ItemKind::Queue, _) => Desired::Queue(yaml()),
                (ItemKind::Schedule, Some(_)) => Desired::Schedule(yaml()),
                (ItemKind::Schedule, None) => Desired::DeleteSchedule(true),
            },
        )
    });
    items.collect()
}

/// Records what is about to be applied. `changing` names the items that differ from the store.
pub fn begin(spec: &Spec, status: &mut Status, goal: &Goal, changing: &[&str]) {
    match goal {
        Goal::Apply(_) => {
            let (mut entries, others) = entries(spec, status);
            let known = by_id(status);
            for entry in &mut entries {
                entry.paused |= known.get(&id(entry)).is_some_and(|it| it.paused);
            }
            (status.inventory, status.revoked) = ([entries, others].concat(), false);
        }
        Goal::Pause => {
            for entry in status
                .inventory
                .iter_mut()
                .filter(|it| it.kind == ItemKind::Schedule)
            {
                entry.paused |= changing.contains(&entry.name.as_str());
            }
        }
    }
}

/// Records that the store matches all items but those that are `waiting`.
pub fn finish(spec: &Spec, status: &mut Status, goal: &Goal, waiting: &[ItemError]) {
    status.revoked = *goal == Goal::Pause && waiting.is_empty();
    if let Goal::Apply(lineage) = goal {
        let waits = |entry: &Entry| waiting.iter().any(|it| (it.kind, &*it.name) == id(entry));
        let ((mut entries, others), known) = (entries(spec, status), by_id(status));
        for entry in entries.iter_mut().filter(|it| waits(it)) {
            entry.paused |= known.get(&id(entry)).is_some_and(|it| it.paused);
        }
        let (kept, removed): (Vec<_>, _) = others.into_iter().partition(waits);
        entries.extend(kept.into_iter().map(|it| Entry {
            removed: false,
            ..it
        }));
        entries.extend(removed.into_iter().take(REMOVED_MAX).map(|it| Entry {
            removed: true,
            paused: false,
            ..it
        }));
        (status.inventory, status.applied_to) = (entries, Some(lineage.clone()));
    }
}

/// Returns entries for the spec, and the other entries of the inventory. The latest removals come first.
fn entries(spec: &Spec, status: &Status) -> (Vec<Entry>, Vec<Entry>) {
    let declared = declared(spec);
    let entries = declared.iter().map(|((kind, name), settings)| Entry {
        kind: *kind,
        name: (*name).to_owned(),
        removed: false,
        paused: settings.get(PAUSED) == Some(&true.into()),
    });
    let others = status
        .inventory
        .iter()
        .filter(|it| !declared.contains_key(&id(it)));
    (entries.collect(), others.cloned().collect())
}
