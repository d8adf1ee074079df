//! Publishes a Kubernetes Event for each notable action and status change.

use std::sync::{Mutex, PoisonError};

use crds::status::{BackupStatus, DrillOutcome};
use crds::{TaskStoreCluster, TaskStoreClusterStatus, TaskStoreNamespace};
use kube::Resource;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use tracing::debug;

use crate::actions::ActionInfo;
use crate::status::{gaps, transitions};
use crate::world::{Names, cluster_name, recorded};

/// The API server rejects Events with longer fields.
const ACTION_BYTES_MAX: usize = 128;
const NOTE_BYTES_MAX: usize = 1_024;

/// A recorder keeps every Event for minutes, to count repeats, and scans them all for each new one. So it is replaced
/// after this many.
const EVENTS_PER_RECORDER: usize = 400;

pub struct Events {
    client: kube::Client,
    reporter: Reporter,
    /// With the number of Events that it has published.
    recorder: Mutex<(Recorder, usize)>,
}

impl Events {
    pub fn new(client: kube::Client, instance: String) -> Self {
        let reporter = Reporter {
            controller: "taskstore-operator".into(),
            instance: Some(instance),
        };
        let recorder = Mutex::new((Recorder::new(client.clone(), reporter.clone()), 0));
        Self {
            client,
            reporter,
            recorder,
        }
    }

    fn recorder(&self) -> Recorder {
        let mut current = self.recorder.lock().unwrap_or_else(PoisonError::into_inner);
        if current.1 == EVENTS_PER_RECORDER {
            *current = (Recorder::new(self.client.clone(), self.reporter.clone()), 0);
        }
        current.1 += 1;
        current.0.clone()
    }

    pub fn done(&self, to: &impl Resource<DynamicType = ()>, action: ActionInfo) {
        self.publish(to, event(action));
    }

    /// Publishes Events for changes in the status. Call it after the status was written.
    pub fn written(&self, cluster: &TaskStoreCluster, status: &TaskStoreClusterStatus) {
        for it in transitions::between(recorded(cluster), status, Names(cluster_name(cluster))) {
            self.publish(cluster, build(it.warns, &it.reason, it.message));
        }
        for event in status_events(recorded(cluster).backup.as_ref(), status) {
            self.publish(cluster, event);
        }
    }

    pub fn applied(&self, to: &TaskStoreNamespace, changes: String) {
        self.publish(to, build(false, "Applied", changes));
    }

    pub fn warn(&self, to: &impl Resource<DynamicType = ()>, reason: &str, message: String) {
        self.publish(to, build(true, reason, message));
    }

    /// Runs in the background, so that it never delays a reconcile.
    fn publish(&self, to: &impl Resource<DynamicType = ()>, event: Event) {
        let (recorder, reference) = (self.recorder(), to.object_ref(&()));
        tokio::spawn(async move {
            if let Err(error) = recorder.publish(&event, &reference).await {
                debug!(%error, "failed to publish event");
            }
        });
    }
}

fn event(info: ActionInfo) -> Event {
    build(info.warns, info.kind, info.note.unwrap_or(info.message))
}

/// Events that differ only in their note are deduplicated and keep the first note, so the message is the `action` too.
fn build(warns: bool, reason: &str, message: String) -> Event {
    Event {
        type_: match warns {
            true => EventType::Warning,
            false => EventType::Normal,
        },
        reason: reason.into(),
        action: truncate(message.clone(), ACTION_BYTES_MAX),
        note: Some(truncate(message, NOTE_BYTES_MAX)),
        secondary: None,
    }
}

/// Returns Events for changes that no action causes: a failed restore test, and a new gap in the shipped log.
fn status_events(before: Option<&BackupStatus>, status: &TaskStoreClusterStatus) -> Vec<Event> {
    let Some(backup) = &status.backup else {
        return Vec::new();
    };
    let warning = |reason: &str, message: String| build(true, reason, message);
    let result = backup.last_drill.as_ref().filter(|result| {
        let last = before.and_then(|before| before.last_drill.as_ref());
        result.outcome == DrillOutcome::Failed && last != Some(*result)
    });
    let result = result.map(|result| {
        let problem = result.message.as_deref().unwrap_or_default();
        let message = format!("restore test failed: {problem}");
        warning("FailDrill", message)
    });
    let is_new = |gap: &&_| before.is_none_or(|before| !before.gaps.contains(gap));
    let gaps = backup.gaps.iter().filter(is_new).map(|gap| {
        let message = format!(
            "point-in-time restore is unavailable {}",
            gaps::describe(gap)
        );
        warning("BreakLog", message)
    });
    result.into_iter().chain(gaps).collect()
}

fn truncate(mut message: String, bytes_max: usize) -> String {
    message.truncate(message.floor_char_boundary(bytes_max));
    message
}

#[cfg(test)]
mod tests {
    use crds::backup::{BackupPhase, TaskStoreBackupStatus};
    use serde_json::json;

    use super::*;
    use crate::actions::{Action, BackupAction, CertificateAction};

    #[test]
    fn events_are_distinct_per_object_and_truncated() {
        let retired =
            |number| Action::from(CertificateAction::Delete(crds::MemberId::new(1, number)));
        let event = |action: &Action| event(action.info(Names("demo")));
        assert_eq!(
            event(&retired(1)).note.unwrap(),
            "delete certificate of demo-1-1"
        );
        assert_ne!(event(&retired(1)).action, event(&retired(2)).action);
        let long = event(&Action::from(BackupAction::UpdateStatus {
            name: "b".repeat(253),
            version: "7".into(),
            status: Box::new(TaskStoreBackupStatus {
                message: Some("ä".repeat(1_000)),
                ..TaskStoreBackupStatus::default()
            }),
        }));
        let note = long.note.expect("it has words");
        assert_eq!((long.action.len(), note.len()), (128, 1_023));
    }

    #[test]
    fn a_failed_restore_test_and_a_log_gap_produce_one_event_each() {
        let backup = |outcome: &str, gaps: &[&str]| -> BackupStatus {
            let gap = |minute| json!({"from": "2026-11-18T11:00:00Z", "to": format!("2026-11-18T11:{minute}:00Z")});
            let gaps: Vec<_> = gaps.iter().map(gap).collect();
            let result = json!({"endedAt": "2026-11-18T12:00:00Z", "about": "b", "outcome": outcome,
                "message": "a part is torn"});
            serde_json::from_value(json!({"lastDrill": result, "gaps": gaps})).expect("a status")
        };
        let result = "FailDrill: restore test failed: a part is torn";
        let gap = "BreakLog: point-in-time restore is unavailable between 2026-11-18T11:00:00Z and \
            2026-11-18T11:30:00Z";
        let (good, bad) = (backup("Passed", &["10"]), backup("Failed", &["10", "30"]));
        for (before, now, expected) in [
            (None, &bad, 3),
            (Some(&good), &bad, 2),
            (Some(&bad), &bad, 0),
            (Some(&bad), &good, 0),
        ] {
            let status = TaskStoreClusterStatus {
                backup: Some(now.clone()),
                ..TaskStoreClusterStatus::default()
            };
            let events = status_events(before, &status);
            let message = |event: &Event| {
                let note = event.note.as_deref().unwrap_or_default();
                format!("{}: {note}", event.reason)
            };
            let events: Vec<String> = events.iter().map(message).collect();
            assert_eq!(events.len(), expected, "{events:?}");
            if expected > 0 {
                assert!(
                    events[0] == result && events.last().is_some_and(|last| last == gap),
                    "{events:?}"
                );
            }
        }
    }

    #[test]
    fn only_finished_backups_produce_events() {
        let emits_event = |phase| {
            let status = TaskStoreBackupStatus {
                phase,
                ..TaskStoreBackupStatus::default()
            };
            let (name, version) = ("b-1".into(), "7".into());
            BackupAction::UpdateStatus {
                name,
                version,
                status: Box::new(status),
            }
            .info(Names("demo"))
            .emits_event
        };
        assert!(!emits_event(BackupPhase::Running));
        assert!(emits_event(BackupPhase::Completed) && emits_event(BackupPhase::Failed));
        assert!(
            !CertificateAction::EnsureClient
                .info(Names("demo"))
                .emits_event
        );
    }
}
