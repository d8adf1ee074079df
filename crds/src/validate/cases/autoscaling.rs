//! Cases for `spec.autoscaling`, and for lowering `storage.size`.

use serde_json::{Value, json};

use super::Verdict::{Accepted, OutOfSchema};
use super::{Case, change, create, rejected};

pub fn cases() -> Vec<Case> {
    let with = |name, autoscaling: Value, verdict| {
        let resources = json!({"limits": {"memory": "1Gi"}});
        create(
            name,
            json!({"resources": resources, "autoscaling": autoscaling}),
            verdict,
        )
    };
    let memory = |message| rejected("spec.autoscaling.maxMemory", message);
    let storage = |message| rejected("spec.autoscaling.maxStorage", message);
    let lowered = |name, to: &str, verdict| {
        let size = |size| json!({"storage": {"size": size}});
        let mut case = change(name, size("40Gi"), size(to), verdict);
        case.old
            .iter_mut()
            .for_each(|old| old["status"]["volumeSize"] = json!("20Gi"));
        case
    };
    let overridden = json!({
        "resources": {"limits": {"memory": "1Gi"}},
        "autoscaling": {"maxMemory": "2Gi"},
        "env": [{"name": "TASKSTORE_MEMORY_LIMIT", "value": "1GiB"}],
    });
    vec![
        with(
            "the largest maximums",
            json!({"maxMemory": "16Gi", "maxStorage": "103Gi"}),
            Accepted,
        ),
        with(
            "maximums at the minimums",
            json!({"maxMemory": 1 << 30, "maxStorage": "10Gi"}),
            Accepted,
        ),
        create(
            "storage alone",
            json!({"autoscaling": {"maxStorage": "64Gi"}}),
            Accepted,
        ),
        create(
            "maxMemory without a limit",
            json!({"autoscaling": {"maxMemory": "8Gi"}}),
            memory("must be set"),
        ),
        with(
            "maxMemory below the limit",
            json!({"maxMemory": "1G"}),
            memory("at least resources.limits.memory"),
        ),
        with(
            "maxMemory above the largest budget",
            json!({"maxMemory": "17Gi"}),
            memory("at most 16Gi"),
        ),
        with(
            "maxMemory in words",
            json!({"maxMemory": "8 GB"}),
            OutOfSchema("spec.autoscaling.maxMemory"),
        ),
        create(
            "maxMemory with an overridden limit",
            overridden,
            memory("TASKSTORE_MEMORY_LIMIT"),
        ),
        with(
            "maxStorage below the size",
            json!({"maxStorage": "5Gi"}),
            storage("at least storage.size"),
        ),
        with(
            "maxStorage above the largest budget",
            json!({"maxStorage": "1Ti"}),
            storage("103Gi"),
        ),
        with(
            "scaleDownAfter in days",
            json!({"scaleDownAfter": "1d"}),
            rejected("spec.autoscaling.scaleDownAfter", "from 1m to 8760h"),
        ),
        lowered(
            "a size that no volume reached is reverted",
            "20Gi",
            Accepted,
        ),
        lowered(
            "a size below a volume",
            "19Gi",
            rejected("spec.storage.size", "below the largest volume"),
        ),
    ]
}
