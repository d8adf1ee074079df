//! `status.operation`. A CRD schema cannot tie fields to steps, so status stores the fields of all jobs side by side.
//! Only this module and `job` know that format.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::job::{FlatJob, Job, OperationKind, Step};
use crate::names::MemberId;

/// The job in progress. A cluster has at most one.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(into = "StoredOperation")]
pub struct Operation {
    /// Member numbers are reserved under this ID, which makes a retry idempotent.
    pub id: String,
    pub job: Job,
    /// Whether a replacement moves its member to another storage class or to other nodes.
    pub is_migration: bool,
    /// Whether that migration is to a larger member.
    pub is_growth: bool,
    pub started_at: Time,
    /// When the operation becomes overdue.
    pub deadline: Option<Time>,
}

/// The operation in progress. A cluster has at most one.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StoredOperation {
    /// ID of the operation. Member numbers are reserved under it, which makes a retry idempotent.
    #[schemars(length(max = 64))]
    id: String,
    /// Kind of operation: Bootstrap, Adopt, ScaleOut, ScaleIn, Replace, Rollout, Recover, Restore,
    /// RestoreInPlace or RecoverClaims.
    kind: OperationKind,
    /// The current step. The Progressing condition reports what it is waiting for.
    step: Step,
    /// IDs of the members being added or removed. In a Rollout, the member being restarted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    members: Vec<MemberId>,
    /// In a Replace, the member being replaced. In a Recover or RecoverClaims, the member whose volume the new member
    /// takes over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replaces: Option<MemberId>,
    /// In a Replace, true if the member is being migrated to another storage class or to other nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    migration: bool,
    /// In a migration, true if autoscaling replaces the member with a larger one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    growth: bool,
    /// In a RestoreInPlace, the UID of the TaskStoreRestore that requested it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    restore_uid: Option<String>,
    /// When the operation started. An operator restart does not reset it.
    started_at: Time,
    /// When the Progressing condition starts to report the operation as overdue. The operation continues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    deadline: Option<Time>,
}

impl From<Operation> for StoredOperation {
    fn from(operation: Operation) -> Self {
        let fields = operation.job.fields();
        Self {
            id: operation.id,
            kind: fields.kind,
            step: fields.step,
            members: fields.members,
            replaces: fields.replaces,
            migration: operation.is_migration,
            growth: operation.is_growth,
            restore_uid: fields.restore_uid,
            started_at: operation.started_at,
            deadline: operation.deadline,
        }
    }
}

/// Deserializes `status.operation`. An invalid combination of fields reads as `None`: no operator writes one, and an
/// error would break the watch on all clusters.
pub(crate) fn read<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Operation>, D::Error> {
    let stored = Option::<StoredOperation>::deserialize(from)?;
    Ok(stored.and_then(|stored| {
        // Operators that predate `restoreUid` stored the UID in the ID.
        let in_id = stored.id.strip_prefix("restore-").map(str::to_owned);
        let job = Job::read(&FlatJob {
            kind: stored.kind,
            step: stored.step,
            members: stored.members,
            replaces: stored.replaces,
            restore_uid: stored.restore_uid.or(in_id),
        })?;
        Some(Operation {
            id: stored.id,
            job,
            is_migration: stored.migration,
            is_growth: stored.growth,
            started_at: stored.started_at,
            deadline: stored.deadline,
        })
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::TaskStoreClusterStatus;

    /// Returns an operation with these fields before and after a round trip.
    fn round_trip(mut fields: Value) -> (Value, Value) {
        fields["startedAt"] = json!("2026-01-31T12:00:00Z");
        let status = json!({ "operation": fields });
        let status: TaskStoreClusterStatus = serde_json::from_value(status).expect("a status");
        (fields, json!(status)["operation"].take())
    }

    /// Covers every format that a release has written.
    #[test]
    fn stored_operations_round_trip() {
        let (one, two) = (json!({"members": [4]}), json!({"members": [4, 5]}));
        let target = json!({"members": [4], "replaces": 2});
        let ordered = json!({"members": [4], "restoreUid": "uid"});
        let joins = "CreateMembers AddLearners CatchUp Promote HandOver Retire";
        for (kind, steps, data) in [
            ("Bootstrap", "Format Initialize", &two),
            ("Adopt", "Inspect Start", &two),
            ("ScaleOut", "Reserve", &json!({})),
            ("ScaleOut", joins, &two),
            ("ScaleIn", "CloseBudget HandOver Remove Retire", &two),
            ("Replace", "Reserve", &json!({"replaces": 2})),
            ("Replace", joins, &target),
            (
                "Replace",
                "Reserve",
                &json!({"replaces": 2, "migration": true}),
            ),
            ("Rollout", "CloseBudget HandOver Restart Rejoin", &one),
            ("Recover", "StopMembers Rewrite Start", &target),
            ("RecoverClaims", "Rewrite Start", &target),
            ("Restore", "Fill Start", &one),
            ("Restore", "Fill Start", &target),
            ("RestoreInPlace", "Fill StopMembers Retire Start", &ordered),
        ] {
            for step in steps.split(' ') {
                let mut fields = data.clone();
                (fields["kind"], fields["step"]) = (json!(kind), json!(step));
                (fields["id"], fields["deadline"]) =
                    (json!("restore-2"), json!("2026-01-31T12:10:00Z"));
                let (stored, written) = round_trip(fields);
                assert_eq!(written, stored);
            }
        }
    }

    #[test]
    fn reads_legacy_restore_uid_from_the_id() {
        let (mut stored, written) = round_trip(json!({
            "id": "restore-uid-7", "kind": "RestoreInPlace", "step": "Retire", "members": [4],
        }));
        stored["restoreUid"] = json!("uid-7");
        assert_eq!(written, stored);
    }

    #[test]
    fn invalid_operation_reads_as_none() {
        for fields in [
            json!({"id": "a", "kind": "Recover", "step": "Rewrite", "members": [4]}),
            json!({"id": "a", "kind": "Rollout", "step": "Restart"}),
            json!({"id": "a", "kind": "ScaleOut", "step": "CatchUp"}),
            json!({"id": "a", "kind": "ScaleIn", "step": "Fill", "members": [4]}),
        ] {
            assert_eq!(round_trip(fields).1, Value::Null);
        }
    }
}
