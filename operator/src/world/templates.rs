//! The app's earlier templates, which a halted release and `kubectl taskstore rollout undo` fall back on.

use crds::template::PodTemplate;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Templates {
    /// The last one that became Ready in all pods.
    pub working: Option<PodTemplate>,
    /// The one that worked before it.
    pub previous: Option<PodTemplate>,
}

impl Templates {
    /// Returns the history once `template` has worked.
    pub fn after(&self, template: Option<&PodTemplate>) -> Self {
        Self {
            working: template.cloned(),
            previous: self.working.clone(),
        }
    }

    /// Returns the last working template that is not this one.
    pub fn before(&self, template: &PodTemplate) -> Option<&PodTemplate> {
        let mut known = self.working.iter().chain(&self.previous);
        known.find(|it| *it != template)
    }
}
