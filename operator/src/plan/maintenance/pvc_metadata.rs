//! Keeps `spec.storage.labels` and `spec.storage.annotations` on the store's PVCs, retired ones included.

use crate::actions::VolumeAction;
use crate::plan::draft::Draft;
use crate::resources::pvc;
use crate::world::Lifecycle;

pub fn plan(draft: &mut Draft<'_>, cluster_id: &str) {
    let wanted = pvc::from_spec(draft.cluster);
    for volume in draft.observed.volumes.values() {
        let is_ours = volume.cluster_id == cluster_id && volume.lifecycle == Lifecycle::Present;
        if is_ours && volume.from_spec != wanted {
            draft.act(VolumeAction::SetMetadata {
                claim: volume.name.clone(),
                version: volume.version.clone(),
            });
        }
    }
}
