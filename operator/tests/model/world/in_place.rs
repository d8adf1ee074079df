//! Models in-place TaskStoreRestores.

use crds::TaskStoreRestoreStatus;
use crds::destination::Lineage;
use crds::restore::{RestorePhase, TaskStoreRestoreSpec};
use crds::status::Identity;
use operator::world::InPlaceRestore;

use super::effects::{Outcome, guarded};
use super::{Rejected, World, bucket};

impl World {
    fn identity(&self) -> Identity {
        let status = self.cluster.as_ref().and_then(|known| known.status.clone());
        let identity = status.and_then(|status| status.identity);
        identity.expect("it is known who the cluster is")
    }

    /// Creates an in-place restore, whose source is already resolved.
    pub fn restore_in_place(&mut self, name: &str, change: impl FnOnce(&mut InPlaceRestore)) {
        let identity = self.identity();
        let mut request = InPlaceRestore {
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
            request: Some(bucket::order()),
            status: TaskStoreRestoreStatus::default(),
        };
        change(&mut request);
        // The backup that the bucket has.
        request.spec.source.backup = Some("b".into());
        request.spec.upto = request
            .request
            .as_ref()
            .map_or_else(Default::default, |request| request.upto.clone());
        self.restores.push(request);
    }

    /// Deletes the only in-place restore and applies it again, as a GitOps tool may do.
    pub fn apply_restore_again(&mut self) {
        let (uid, version) = (self.fresh("uid"), self.fresh("v"));
        let [request] = &mut self.restores[..] else {
            panic!("there is not one restore");
        };
        (request.uid, request.version, request.created) = (uid, version, self.now);
        request.status = TaskStoreRestoreStatus::default();
    }

    /// Returns the restores that have not ended.
    pub(super) fn in_place_seen(&self) -> Vec<InPlaceRestore> {
        let open = self.restores.iter();
        let open = open.filter(|request| !request.status.phase.is_final());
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
        let mut requests = self.restores.iter_mut();
        let request = requests.find(|request| request.name == name);
        let request = request.ok_or(Rejected("the restore is gone"))?;
        guarded(&request.version, version)?;
        assert!(!request.status.phase.is_final(), "{name} has ended");
        let is_restored = incarnation > request.identity.incarnation;
        match status.phase {
            RestorePhase::Completed => assert!(is_restored && serves, "{name} is not there yet"),
            RestorePhase::Failed => assert!(!is_restored || request.status.started_at.is_none()),
            _ => {}
        }
        (request.status, request.version) = (status, fresh);
        Ok(())
    }

    pub(super) fn summary_of_restores(&self) -> Vec<String> {
        let line = |request: &InPlaceRestore| {
            let message = request.status.message.as_ref();
            let message = message.map_or(String::new(), |message| format!(": {message}"));
            format!(
                "restore {} {:?}{message}",
                request.name, request.status.phase
            )
        };
        self.restores.iter().map(line).collect()
    }
}
