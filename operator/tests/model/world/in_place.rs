//! Models in-place TaskStoreRestores.

use crds::TaskStoreRestoreStatus;
use crds::destination::Lineage;
use crds::restore::{RestorePhase, TaskStoreRestoreSpec};
use crds::status::Identity;
use operator::world::InPlace;

use super::effects::{Outcome, guarded};
use super::{Refused, World, bucket};

impl World {
    fn identity(&self) -> Identity {
        let status = self.cluster.as_ref().and_then(|known| known.status.clone());
        let identity = status.and_then(|status| status.identity);
        identity.expect("it is known who the cluster is")
    }

    /// Orders a restore in place, whose source is already resolved.
    pub fn go_back(&mut self, name: &str, change: impl FnOnce(&mut InPlace)) {
        let identity = self.identity();
        let mut order = InPlace {
            name: name.into(),
            uid: self.fresh("uid"),
            version: self.fresh("v"),
            created: self.now,
            generation: Some(1),
            identity: Lineage {
                cluster_id: identity.cluster_id,
                incarnation: identity.incarnation,
            },
            safety_backup: true,
            spec: TaskStoreRestoreSpec::default(),
            order: Some(bucket::order()),
            status: TaskStoreRestoreStatus::default(),
        };
        change(&mut order);
        // The backup that the bucket has.
        order.spec.source.backup = Some("b".into());
        order.spec.upto = order
            .order
            .as_ref()
            .map_or_else(Default::default, |order| order.upto.clone());
        self.restores.push(order);
    }

    /// Deletes the only restore in place and applies it again, as a GitOps tool may do.
    pub fn apply_restore_again(&mut self) {
        let (uid, version) = (self.fresh("uid"), self.fresh("v"));
        let [order] = &mut self.restores[..] else {
            panic!("there is not one restore");
        };
        (order.uid, order.version, order.created) = (uid, version, self.now);
        order.status = TaskStoreRestoreStatus::default();
    }

    /// Returns the restores that have not ended.
    pub(super) fn in_place_seen(&self) -> Vec<InPlace> {
        let open = self.restores.iter();
        let open = open.filter(|order| !order.status.phase.is_final());
        open.cloned().collect()
    }

    pub(super) fn note_restore(
        &mut self,
        name: &str,
        version: &str,
        status: TaskStoreRestoreStatus,
    ) -> Outcome {
        let fresh = self.fresh("v");
        let incarnation = self.identity().incarnation;
        let serves = self.raft.leader.is_some();
        let mut orders = self.restores.iter_mut();
        let order = orders.find(|order| order.name == name);
        let order = order.ok_or(Refused("the restore is gone"))?;
        guarded(&order.version, version)?;
        assert!(!order.status.phase.is_final(), "{name} has ended");
        let has_gone_back = incarnation > order.identity.incarnation;
        match status.phase {
            RestorePhase::Completed => assert!(has_gone_back && serves, "{name} is not there yet"),
            RestorePhase::Failed => assert!(!has_gone_back || order.status.started_at.is_none()),
            _ => {}
        }
        (order.status, order.version) = (status, fresh);
        Ok(())
    }

    pub(super) fn summary_of_restores(&self) -> Vec<String> {
        let line = |order: &InPlace| {
            let message = order.status.message.as_ref();
            let message = message.map_or(String::new(), |message| format!(": {message}"));
            format!("restore {} {:?}{message}", order.name, order.status.phase)
        };
        self.restores.iter().map(line).collect()
    }
}
