//! Publishes a Kubernetes Event for each action that changes something.

use crds::status::{BackupStatus, DrillOutcome};
use crds::{TaskStoreCluster, TaskStoreClusterStatus};
use kube::Resource;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use tracing::debug;

use crate::actions::Action;
use crate::world::{clock, recorded};

/// The API server rejects Events with longer fields.
const ACTION_BYTES_MAX: usize = 128;
const NOTE_BYTES_MAX: usize = 1_024;

pub struct Events(Recorder);

impl Events {
    pub fn new(client: kube::Client, instance: String) -> Self {
        let reporter = Reporter {
            controller: "taskstore-operator".into(),
            instance: Some(instance),
        };
        Self(Recorder::new(client, reporter))
    }

    pub fn done(&self, to: &impl Resource<DynamicType = ()>, action: &Action) {
        self.tell(to, event(action));
    }

    /// Publishes Events for changes in the status. Call it after the status was written.
    pub fn written(&self, cluster: &TaskStoreCluster, status: &TaskStoreClusterStatus) {
        for event in news(recorded(cluster).backup.as_ref(), status) {
            self.tell(cluster, event);
        }
    }

    /// Runs in the background, so that it never delays a reconcile.
    fn tell(&self, to: &impl Resource<DynamicType = ()>, event: Event) {
        let (recorder, reference) = (self.0.clone(), to.object_ref(&()));
        tokio::spawn(async move {
            if let Err(error) = recorder.publish(&event, &reference).await {
                debug!(%error, "failed to publish event");
            }
        });
    }
}

/// Events that differ only in their note are deduplicated and keep the first note, so the details go into `action` too.
fn event(action: &Action) -> Event {
    let row = action.row();
    let note = format!("{}: {}", row.words, row.is_safe_because);
    let type_ = match row.warns {
        true => EventType::Warning,
        false => EventType::Normal,
    };
    built(type_, row.kind, row.words, note)
}

fn built(type_: EventType, reason: &str, action: String, note: String) -> Event {
    Event {
        type_,
        reason: reason.into(),
        action: cut(action, ACTION_BYTES_MAX),
        note: Some(cut(note, NOTE_BYTES_MAX)),
        secondary: None,
    }
}

/// Returns Events for changes that no action causes: a failed restore test, and a new gap in the shipped log.
fn news(before: Option<&BackupStatus>, status: &TaskStoreClusterStatus) -> Vec<Event> {
    let Some(backup) = &status.backup else {
        return Vec::new();
    };
    let warning =
        |reason: &str, words: String| built(EventType::Warning, reason, words.clone(), words);
    let drill = backup.last_drill.as_ref().filter(|drill| {
        let last = before.and_then(|before| before.last_drill.as_ref());
        drill.outcome == DrillOutcome::Failed && last != Some(*drill)
    });
    let drill = drill.map(|drill| {
        let problem = drill.message.as_deref().unwrap_or_default();
        let words = format!("restore test failed: {problem}");
        warning("FailDrill", words)
    });
    let is_new = |gap: &&_| before.is_none_or(|before| !before.gaps.contains(gap));
    let gaps = backup.gaps.iter().filter(is_new).map(|gap| {
        let (from, to) = (clock(gap.from.0), clock(gap.to.0));
        let words = format!("point-in-time restore is unavailable between {from} and {to}");
        warning("BreakLog", words)
    });
    drill.into_iter().chain(gaps).collect()
}

fn cut(mut words: String, bytes_max: usize) -> String {
    words.truncate(words.floor_char_boundary(bytes_max));
    words
}

#[cfg(test)]
mod tests {
    use crds::backup::{BackupPhase, TaskStoreBackupStatus};
    use serde_json::json;

    use super::*;
    use crate::actions::{BackupAction, CertificateAction};

    #[test]
    fn events_are_distinct_per_object_and_truncated() {
        let retired =
            |number| Action::from(CertificateAction::Delete(crds::MemberId::new(1, number)));
        assert_ne!(event(&retired(1)).action, event(&retired(2)).action);
        let long = event(&Action::from(BackupAction::Note {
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
            let drill = json!({"endedAt": "2026-11-18T12:00:00Z", "about": "b", "outcome": outcome,
                "message": "a part is torn"});
            serde_json::from_value(json!({"lastDrill": drill, "gaps": gaps})).expect("a status")
        };
        let drill = "FailDrill: restore test failed: a part is torn";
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
            let told = news(before, &status);
            let words = |event: &Event| {
                let note = event.note.as_deref().unwrap_or_default();
                format!("{}: {note}", event.reason)
            };
            let told: Vec<String> = told.iter().map(words).collect();
            assert_eq!(told.len(), expected, "{told:?}");
            if expected > 0 {
                assert!(
                    told[0] == drill && told.last().is_some_and(|last| last == gap),
                    "{told:?}"
                );
            }
        }
    }

    #[test]
    fn only_finished_backups_produce_events() {
        let is_news = |phase| {
            let status = TaskStoreBackupStatus {
                phase,
                ..TaskStoreBackupStatus::default()
            };
            let (name, version) = ("b-1".into(), "7".into());
            BackupAction::Note {
                name,
                version,
                status: Box::new(status),
            }
            .row()
            .is_news
        };
        assert!(!is_news(BackupPhase::Running));
        assert!(is_news(BackupPhase::Completed) && is_news(BackupPhase::Failed));
        assert!(!CertificateAction::EnsureClient.row().is_news);
    }
}
