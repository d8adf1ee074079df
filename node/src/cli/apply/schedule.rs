//! The schedules in the file of `taskstore apply`. Each is written down as a whole, as for `taskstore schedule set`.

use prost::Name;
use serde_json::json;
use taskstore_api::v1;

use crate::cli::queue::check;
use crate::cli::fields::{Values, changes, message, settings, values};
use crate::cli::connection::Session;
use server::protocol;

#[derive(Debug)]
pub struct Schedule(pub Values);

impl Schedule {
    /// Sets the schedule in the store, or with `dry_run` only checks whether the store would take it. Returns it as it
    /// then is, and a description of each change.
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
        let mut wanted = self.0.clone();
        wanted.insert("namespace".to_owned(), store.namespace.as_str().into());
        wanted.insert("name".to_owned(), name.into());
        wanted.entry("task").or_insert_with(|| json!({}));
        // Somebody may have paused the schedule by hand.
        let is_paused = before.as_ref().is_some_and(|before| before.paused);
        wanted.entry("paused").or_insert(is_paused.into());
        let set: v1::SetScheduleRequest = message(&wanted)?;
        let after: v1::Schedule = message(&wanted)?;
        let settings = settings(protocol::message(v1::SetScheduleRequest::NAME));
        let changes = match &before {
            Some(before) => changes(settings, &values(before), &values(&after)),
            None => vec!["created".to_owned()],
        };
        match before {
            Some(before) if changes.is_empty() => Ok((before, changes)),
            _ if dry_run => {
                check(set)?;
                Ok((after, changes))
            }
            _ => Ok((store.client.set_schedule(set).await?, changes)),
        }
    }
}
