//! Reports the hung disks of members in every role, also of a restore or a standby.

use super::draft::Draft;
use super::health::Disk;
use super::waiting::Waiting;

pub fn plan(draft: &mut Draft<'_>) {
    // The pod of a removed member stays Terminating while its disk hangs.
    let members = draft.observed.present_pods().map(|pod| pod.member);
    let hung =
        Vec::from_iter(members.filter(|it| draft.plan.health.member(*it).disk == Disk::Hung));
    if !hung.is_empty() {
        draft.wait(Waiting::DisksHung(hung));
    }
}
