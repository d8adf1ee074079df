//! Changes `status.autoscaling`, which is absent while there is nothing to remember.

use crds::autoscaling::{AutoscalingStatus, ScaledSize};
use crds::quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::plan::draft::Draft;
use crate::plan::loss::round_up;
use crate::world::sizes::Resource;

impl Draft<'_> {
    pub(super) fn record_autoscaling(&mut self, change: impl FnOnce(&mut AutoscalingStatus)) {
        let mut status = self.plan.progress.autoscaling.take().unwrap_or_default();
        change(&mut status);
        self.plan.progress.autoscaling =
            Some(status).filter(|it| *it != AutoscalingStatus::default());
    }

    pub(super) fn record_size(&mut self, resource: Resource, change: impl FnOnce(&mut ScaledSize)) {
        self.record_autoscaling(|status| {
            let size = resource.pick(&mut status.memory, &mut status.storage);
            change(size.get_or_insert_default());
            size.take_if(|it| *it == ScaledSize::default());
        });
    }

    /// Sizes are in bytes. Changing one ends the step before, and forgets its failure.
    pub(super) fn set_size(&mut self, resource: Resource, current: u64, target: Option<u64>) {
        let (min, now) = (self.size(resource).min, round_up(self.now));
        // Without a limit in the spec, memory does not scale.
        let current = (min > 0 && current > min).then(|| quantity::of_bytes(current));
        let target = target.filter(|_| min > 0).map(quantity::of_bytes);
        self.record_size(resource, |size| {
            if (&size.current, &size.target) != (&current, &target) {
                let since = (target.is_some() || current.is_some()).then_some(Time(now));
                *size = ScaledSize {
                    current,
                    target,
                    since,
                    failure: None,
                };
            }
        });
    }
}
