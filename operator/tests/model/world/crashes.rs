//! Models a log entry that crashes the members that apply it.

use operator::world::{Crash, Pod, PodProblem, StartMode};
use settings::entry_name::EntryName;

use super::{Disk, World};

/// The image `fixed:1` survives the entry.
pub fn crashes_on<'a>(pod: &Pod, disk: &'a Disk) -> Option<&'a EntryName> {
    let replays = pod.start != StartMode::Inspect && !pod.image.starts_with("fixed");
    let entry = disk.crashes_on.as_ref();
    entry.filter(|_| replays && pod.stop_before.is_none())
}

/// Returns why the member refuses to stop before the entry in its arguments.
pub fn refusal(pod: &Pod, disk: &Disk) -> Option<String> {
    let entry = pod.stop_before.as_ref()?;
    let is_refused = disk.member != Some(pod.member) && entry.index <= disk.checkpoint_index;
    is_refused.then(|| format!("cannot stop before entry {entry}: no checkpoint precedes it"))
}

impl World {
    /// Commits such an entry, and returns its name.
    pub fn commit_crashing_entry(&mut self) -> EntryName {
        let identity = self.status().identity.expect("the store has started");
        let entry = EntryName {
            cluster_id: identity.cluster_id,
            incarnation: identity.incarnation,
            index: 4711,
        };
        for disk in self.disks.values_mut() {
            disk.crashes_on = Some(entry.clone());
        }
        entry
    }

    /// Crashes each container that replays the entry. It then waits for `restart_crashed`.
    pub(super) fn crash_members(&mut self) {
        for pod in self.objects.pods.values_mut().filter(|pod| pod.runs()) {
            let disk = self
                .disks
                .get(&pod.volume_uid)
                .filter(|it| !it.is_entry_slow);
            let entry = disk.and_then(|disk| crashes_on(pod, disk)).cloned();
            if let Some((entry, container)) = entry.zip(pod.container.clone()) {
                pod.crashes = vec![Crash { container, entry }];
                pod.problem = Some(PodProblem::Container("CrashLoopBackOff".into()));
            }
        }
    }

    /// Ends the kubelet's backoff.
    pub fn restart_crashed(&mut self) {
        let pods = self.objects.pods.values_mut();
        pods.filter(|pod| !pod.runs())
            .for_each(|pod| pod.container = None);
    }
}
