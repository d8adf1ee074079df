//! Computes `status.capacity` and the CapacityAvailable condition from the leader's report.

use crds::Reason;
use crds::capacity::{BudgetStatus, CapacityStatus};
use crds::quantity::units;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::view::View;
use crate::plan::reports::{Condition, no, yes};
use crate::world::capacity::{FullNamespaces, MIB, Usage};
use crate::world::{Volume, recorded};

/// Keeps the last values while there is no leader.
pub fn next(view: &View<'_>) -> Option<CapacityStatus> {
    let Some(leader) = view.leader else {
        return recorded(view.cluster).capacity.clone();
    };
    let capacity = view.observed.capacity(leader.id)?;
    Some(CapacityStatus {
        memory: budget(capacity.memory),
        storage: budget(capacity.storage),
        history: quantity(capacity.history_bytes),
    })
}

/// The use of the fuller budget, in percent.
pub fn used(view: &View<'_>) -> Option<String> {
    let CapacityStatus {
        memory, storage, ..
    } = next(view)?;
    let percent = |it: BudgetStatus| (units(&it.used)? * 100).checked_div(units(&it.budget)?);
    Some(format!("{}%", percent(memory).max(percent(storage))?))
}

/// A volume that has not reached its request counts with the size that it has.
pub fn largest_volume(view: &View<'_>) -> Option<Quantity> {
    let volumes = view.observed.volumes.values().filter(|it| it.is_in_use());
    volumes
        .filter_map(Volume::reached_bytes)
        .max()
        .map(crds::quantity::of_bytes)
}

fn budget(usage: Usage) -> BudgetStatus {
    BudgetStatus {
        budget: quantity(usage.budget_bytes),
        used: quantity(usage.used_bytes),
        member: usage.member,
    }
}

fn quantity(bytes: u64) -> Quantity {
    Quantity(format!("{}Mi", bytes / MIB))
}

/// Returns `None` while no leader reports budgets.
pub fn available(view: &View<'_>) -> Option<Condition> {
    let capacity = view.observed.capacity(view.leader?.id)?;
    Some(match &capacity.full {
        None => yes(Reason::WithinLimits, "no namespace is full"),
        Some(FullNamespaces { count: 1, message }) => no(Reason::NamespaceFull, message),
        Some(FullNamespaces { count, message }) => no(
            Reason::NamespaceFull,
            format!("{count} namespaces are full; {message}"),
        ),
    })
}
