//! Reads the progress of a volume expansion from a PVC's status.

use crds::quantity;
use k8s_openapi::api::core::v1::PersistentVolumeClaimStatus;

use crate::world::ExpansionStatus;

/// The most telling first.
const CONDITIONS: [&str; 4] = [
    "ControllerResizeError",
    "NodeResizeError",
    "FileSystemResizePending",
    "Resizing",
];

pub fn read(status: &PersistentVolumeClaimStatus, requested_bytes: u64) -> ExpansionStatus {
    let find = |kind| {
        status
            .conditions
            .iter()
            .flatten()
            .find(|it| it.type_ == kind && it.status == "True")
    };
    let conditions = Vec::from_iter(CONDITIONS.into_iter().filter_map(find));
    let state = status
        .allocated_resource_statuses
        .as_ref()
        .and_then(|it| it.get("storage"));
    let attempted = status
        .allocated_resources
        .as_ref()
        .and_then(|it| quantity::units(it.get("storage")?));
    let message = conditions.first().map(|it| match &it.message {
        Some(message) => format!("{}: {message}", it.type_),
        None => it.type_.clone(),
    });
    ExpansionStatus {
        since: conditions
            .iter()
            .filter_map(|it| Some(it.last_transition_time.as_ref()?.0))
            .min(),
        message: message.or(state.cloned()),
        // The verdict may be about an earlier request.
        is_infeasible: state.is_some_and(|it| it.ends_with("Infeasible"))
            && attempted.is_none_or(|it| it == requested_bytes),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_drivers_error_is_quoted_and_applies_to_its_own_size() {
        let status = serde_json::from_value(json!({
            "conditions": [
                {"type": "Resizing", "status": "True", "lastTransitionTime": "1970-01-01T00:00:00Z"},
                {"type": "ControllerResizeError", "status": "True", "message": "too large"},
            ],
            "allocatedResourceStatuses": {"storage": "ControllerResizeInfeasible"},
            "allocatedResources": {"storage": "20Gi"},
        })).unwrap();
        let expected = ExpansionStatus {
            since: Some(jiff::Timestamp::UNIX_EPOCH),
            message: Some("ControllerResizeError: too large".into()),
            is_infeasible: true,
        };
        assert_eq!(read(&status, 20 << 30), expected);
        assert!(!read(&status, 15 << 30).is_infeasible);
    }
}
