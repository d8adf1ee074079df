//! Applies a schedule from a file. Like `taskstore schedule set`, it replaces the whole definition.

use prost::Name;
use serde_json::json;
use taskstore_api::v1;

use crate::cli::connection::Session;
use crate::cli::fields::{Values, changes, message, settings, values};
use crate::cli::queue::validate;
use server::protocol;

#[derive(Debug)]
pub struct Schedule(pub Values);

impl Schedule {
    /// Sets the schedule, or only validates it in a dry run. Returns the resulting schedule and the changes.
    pub async fn apply(
        &self,
        store: &Session,
        name: &str,
        dry_run: bool,
    ) -> anyhow::Result<(v1::Schedule, Vec<String>)> {
        let get = v1::GetScheduleRequest {
            namespace: store.namespace.clone(),
            name: name.to_owned(),
        };
        let before = match store.client.get_schedule(get).await {
            Err(error) if error.reason() == "SCHEDULE_NOT_FOUND" => None,
            found => Some(found?),
        };
        let mut desired = self.0.clone();
        desired.insert("namespace".to_owned(), store.namespace.as_str().into());
        desired.insert("name".to_owned(), name.into());
        desired.entry("task").or_insert_with(|| json!({}));
        // Keep a manual pause unless the file sets `paused`.
        let is_paused = before.as_ref().is_some_and(|before| before.paused);
        desired.entry("paused").or_insert(is_paused.into());
        let set: v1::SetScheduleRequest = message(&desired)?;
        let after: v1::Schedule = message(&desired)?;
        let settings = settings(protocol::message(v1::SetScheduleRequest::NAME));
        let changes = match &before {
            Some(before) => changes(settings, &values(before), &values(&after)),
            None => vec!["created".to_owned()],
        };
        match before {
            Some(before) if changes.is_empty() => Ok((before, changes)),
            _ if dry_run => {
                validate(set)?;
                Ok((after, changes))
            }
            _ => Ok((store.client.set_schedule(set).await?, changes)),
        }
    }
}
