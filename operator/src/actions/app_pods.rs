//! Actions on the Deployment of the app pods.

use super::info::ActionInfo;
use crate::described_enum::described_enum;

const CONDITIONAL: &str =
    "app pods hold no data, and the write is conditional on the resourceVersion";

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    AppPodsAction, info(names) -> ActionInfo {
        Create => ActionInfo::new("CreateAppPods", "create the Deployment of the app pods",
            "creating an existing object has no effect");

        /// The autoscaler and the Deployment have their own Events.
        Scale { count: i32, version: String } =>
            ActionInfo::new("ScaleAppPods", format!("scale to {count} app pods"), CONDITIONAL).log_only();

        /// Writes the whole Deployment.
        Update { adds_token: bool, version: String } =>
            ActionInfo::new("UpdateAppPods", "update the app pods", CONDITIONAL);

        Adopt { version: String } =>
            ActionInfo::new("AdoptAppPods", "own the Deployment of the app pods", CONDITIONAL).log_only();

        Delete { uid: String } => ActionInfo::new("DeleteAppPods", "delete the app pods",
            "app pods hold no data; deleted by UID");
    }
}
