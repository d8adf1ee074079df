//! Gets, puts and compare-and-swaps on a few records.

use sim_os::now;
use taskstore_api::CallError;
use taskstore_api::v1::{self, condition, effect};

use super::Client;
use crate::checks::history::Response;
use crate::pick;

const KEYS: [&str; 2] = ["x", "y"];

impl Client {
    /// Without writes, which would fail and move it, a client stays with a member that has lost its quorum.
    pub async fn only_read(self) {
        while !self.finishing.is_cancelled() {
            self.pause().await;
            let _ = self.read(pick(&KEYS)).await;
        }
    }

    pub(super) async fn use_records(&self) {
        for number in 0..i32::MAX {
            self.pause().await;
            let key = pick(&KEYS);
            let Ok(version) = self.read(key).await else {
                continue;
            };
            if fastrand::bool() {
                let value = format!("{}-{number}", self.name);
                let _ = self
                    .write(key, value, fastrand::bool().then_some(version))
                    .await;
            }
        }
    }

    async fn read(&self, key: &'static str) -> Result<u64, CallError> {
        let request = v1::GetRecordsRequest {
            namespace: self.namespace.into(),
            keys: vec![key.into()],
            min_revision: None,
        };
        let sent = now();
        let mut found = self.client.call(request).await?;
        let record = found.records.pop().unwrap_or_default();
        let (value, version) = (
            String::from_utf8_lossy(&record.value).into(),
            record.revision,
        );
        self.record(
            sent,
            found.revision,
            Response::Read {
                key,
                value,
                version,
            },
        );
        Ok(version)
    }

    async fn write(
        &self,
        key: &'static str,
        value: String,
        replaced: Option<u64>,
    ) -> Result<(), CallError> {
        let is = |revision| v1::Condition {
            condition: Some(condition::Condition::Record(v1::RecordIs {
                key: key.into(),
                revision,
            })),
        };
        let put = v1::Put {
            key: key.into(),
            value: value.clone().into(),
            ttl_ms: 0,
        };
        let request = v1::WriteRequest {
            namespace: self.namespace.into(),
            conditions: replaced.map(is).into_iter().collect(),
            effects: vec![v1::Effect {
                effect: Some(effect::Effect::Put(put)),
            }],
            ..Default::default()
        };
        let sent = now();
        let written = self.client.write(request).await?;
        if written.done {
            self.record(
                sent,
                written.revision,
                Response::Wrote {
                    key,
                    value,
                    replaced,
                },
            );
        }
        Ok(())
    }

    /// Reads every record, so that the history shows a lost write.
    pub async fn read_records(&self) -> Result<(), CallError> {
        for key in KEYS {
            self.read(key).await?;
        }
        Ok(())
    }
}
