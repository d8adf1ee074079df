//! After a seal, the leader ships the log and publishes the seal's hash, because the successor is waiting for both.
//!
//! This is separate from the operator's shipping job, which may be on another member or on none.

use std::sync::Arc;

use tokio::time::sleep;

use super::POLL_INTERVAL;
use crate::Member;
use crate::running::Running;
use crate::shipping::{Shipping, ShippingSpec};
use backup::error::Error;
use backup::standby::seals;
use state::State;
use state::model::TakeoverRow;

struct Shipper<'a> {
    member: &'a Member,
    running: &'a Arc<Running>,
    shipping: Shipping,
    /// How far this member knows that the bucket has got.
    shipped_index: u64,
    published_index: u64,
}

pub async fn ship(member: &Member, running: &Arc<Running>) {
    let mut takeover = running.state.takeover_summary();
    let mut role = running.consensus.watch_role();
    let mut shipper = Shipper {
        member,
        running,
        shipping: Shipping::default(),
        shipped_index: 0,
        published_index: 0,
    };
    let mut problem = None;
    while takeover.wait_for(|it| it.allows_takeover()).await.is_ok() {
        role.mark_unchanged();
        if let Some(row) = running.takeover() {
            let before = problem.take();
            problem = shipper.step(row).await.err().map(|it| it.to_string());
            if problem.is_some() && problem != before {
                tracing::warn!(problem, "cannot ship the seal");
            }
        }
        tokio::select! {
            () = sleep(POLL_INTERVAL) => {}
            Ok(()) = takeover.changed() => {}
            Ok(()) = role.changed() => {}
        }
        if !takeover.borrow().allows_takeover() {
            shipper.shipping.stop();
        }
    }
}

impl Shipper<'_> {
    /// A sealed store ships for good. After a split, each leader ships until it knows that the bucket has the seal.
    async fn step(&mut self, row: TakeoverRow) -> Result<(), Error> {
        let Shipper {
            member, running, ..
        } = *self;
        if !running.leads() {
            self.shipping.stop();
            return Ok(());
        }
        self.shipped_index = self.shipped_index.max(self.shipping.shipped_index());
        let (last_index, mut seals) = running
            .state
            .read(|state| (last_seal_index(state), Vec::from_iter(state.seals())));
        let target = member.takeover_target(&row.destination.0)?;
        let spec =
            (self.shipped_index < last_index).then(|| ShippingSpec::unthrottled(target.clone()));
        self.shipping
            .configure(running.clone(), &member.backups, spec);
        seals.retain(|seal| seal.index > self.published_index);
        if let Some(last) = seals.last() {
            let archive = target.archive(&member.config.member).await?;
            // The successor of the newest one is the most likely to be waiting.
            for seal in seals.iter().rev() {
                seals::publish(&archive, *seal).await?;
            }
            self.published_index = last.index;
        }
        Ok(())
    }
}

/// The index of the seal of the store's own latest split, 0 if there is none, or the maximum if the store is sealed.
fn last_seal_index(state: &State) -> u64 {
    if state.takeover_summary().is_sealed() {
        return u64::MAX;
    }
    let row = state.ownership().filter(|row| row.last_record > 0);
    let split = row.and_then(|row| row.splits.last());
    split.map_or(0, |split| split.seal_index)
}
