//! Actions on the Deployment of the app pods, and on the history of their template.

use jiff::Timestamp;

use super::info::ActionInfo;
use crate::described_enum::described_enum;

const CONDITIONAL: &str =
    "app pods hold no data, and the write is conditional on the resourceVersion";

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    AppPodsAction, info(names) -> ActionInfo {
        Create => ActionInfo::new("CreateAppPods", "create the Deployment of the app pods",
            "creating an existing object has no effect");

        /// Also sets the limits of a rolling update, which depend on the size. The autoscaler and the Deployment have
        /// their own Events.
        Scale { count: i32, version: String } =>
            ActionInfo::new("ScaleAppPods", format!("scale to {count} app pods"), CONDITIONAL).log_only();

        /// Writes the whole Deployment.
        Update { adds_token: bool, version: String } =>
            ActionInfo::new("UpdateAppPods", "update the app pods", CONDITIONAL);

        /// Kubernetes copies the annotation to the ReplicaSet, which then tries again at once.
        Retry { at: Timestamp, version: String } =>
            ActionInfo::new("RetryAppPods", "retry the app pods that were rejected", CONDITIONAL).log_only();

        Adopt { version: String } =>
            ActionInfo::new("AdoptAppPods", "own the Deployment of the app pods", CONDITIONAL).log_only();

        /// The Deployment stays until its pods have terminated.
        Delete { uid: String } => ActionInfo::new("DeleteAppPods", "delete the app pods",
            "app pods hold no data; deleted by UID");

        /// Ends that deletion, although some pod has not confirmed its end.
        Abandon { uid: String } => ActionInfo::new("AbandonAppPods", "stop waiting for the app pods to terminate",
            "their grace period has passed; deleted by UID");

        KeepTemplate => ActionInfo::new("KeepTemplate", "record the template as working",
            "the app is Ready in every pod that has it").log_only();
    }
}
