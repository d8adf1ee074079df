//! Computes the ZonesSkewed condition.

use crds::names::annotation;
use crds::{Reason, TaskStoreClusterStatus};

use super::degraded::cooldown_note;
use super::view::View;
use crate::plan::ZoneSkew;
use crate::plan::reports::{Condition, yes};

pub fn skewed(view: &View<'_>, status: &TaskStoreClusterStatus) -> Option<Condition> {
    let skew = ZoneSkew::of(view.observed, status).filter(|_| !view.is_hibernated())?;
    let note = if !view.observed.has_zones {
        "to have one moved, set spec.scheduling.spread to Required and give every node a zone label"
            .to_owned()
    } else if skew.movable(view.observed).is_empty() {
        let (voters, key) = (view.names.list(&skew.voters), annotation::REBALANCE_ZONES);
        format!("to have one of {voters} moved, annotate its PVC with {key}=true")
    } else {
        let planned = || "one of them will be replaced by a new member in another zone".to_owned();
        cooldown_note(view).unwrap_or_else(planned)
    };
    let message = format!(
        "zone {} holds {} of {} voters, although zone {} has a free node; {note}",
        skew.zone,
        skew.voters.len(),
        status.replicas,
        skew.better
    );
    Some(yes(Reason::ZoneHoldsQuorum, message))
}
