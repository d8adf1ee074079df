//! Sums up what the store has reported for each item.

use crds::namespace::ItemError;
use taskstore_wire::v1;

use super::inventory;

#[derive(Default)]
pub struct Results {
    /// The name of each item that differed, and its changes in words.
    pub changed: Vec<(String, String)>,
    /// The rejected items, and then those that have to wait.
    pub errors: Vec<ItemError>,
    pub is_rejected: bool,
    pub paused: Vec<String>,
}

impl Results {
    pub fn of(items: &[v1::DeclaredItem], applied: Vec<v1::AppliedItem>) -> Results {
        let (mut results, mut all) = (
            Results::default(),
            Vec::from_iter(items.iter().zip(applied)),
        );
        all.sort_by_key(|(_, it)| it.waits);
        for (item, applied) in all {
            let (kind, name) = (inventory::kind(item), item.name.clone());
            results.paused.extend(applied.paused.then(|| name.clone()));
            if !applied.error.is_empty() {
                results.is_rejected |= !applied.waits;
                results.errors.push(ItemError {
                    kind,
                    name,
                    message: applied.error,
                });
            } else if !applied.changes.is_empty() {
                let text = format!("{kind} {name}: {}", applied.changes.join(", "));
                results.changed.push((name, text));
            }
        }
        results
    }
}
