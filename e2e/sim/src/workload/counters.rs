//! Counters that show how often each add was applied: the nth add has the value of the nth octal digit.

use taskstore_api::CallError;
use taskstore_api::v1::{self, effect::Effect};

use super::Client;
use crate::checks::Invariant;
use crate::checks::history::incarnation;
use crate::run::{fail, history};

const DIGITS: u32 = 20;

impl Client {
    pub(super) async fn count(&self, name: &str) -> Result<(), CallError> {
        let (key, mut acknowledged) = (format!("counters/{name}"), Vec::new());
        for digit in 0..DIGITS {
            self.pause().await;
            let add = Effect::Add(v1::Add {
                key: key.clone(),
                by: 1 << (3 * digit),
                ..Default::default()
            });
            let Ok(written) = self.transact([add]).await else {
                continue;
            };
            acknowledged.push((digit, written.revision));
            check(&key, written.added[0], written.revision, &acknowledged);
            let read = v1::GetRecordsRequest {
                namespace: self.namespace.into(),
                keys: vec![key.clone()],
                min_revision: Some(written.revision),
            };
            if let Ok(found) = self.client.call(read).await {
                let value = |it: &v1::Record| serde_json::from_slice(&it.value).expect("a number");
                let sum = found.records.first().map_or(0, value);
                check(&key, sum, found.revision, &acknowledged);
            }
        }
        self.records().delete(&key).await
    }
}

/// `acknowledged` has the digit and the revision of each add that had returned before this sum was requested.
fn check(key: &str, sum: i64, revision: u64, acknowledged: &[(u32, u64)]) {
    let times = |digit: u32| sum >> (3 * digit) & 7;
    let is_lost = |(digit, added): &&(u32, u64)| {
        times(*digit) == 0 && history().includes(incarnation(revision), *added)
    };
    let lost = acknowledged.iter().find(is_lost).map(|(digit, _)| *digit);
    if let Some(digit) = lost.or((0..DIGITS).find(|digit| times(*digit) > 1)) {
        let detail = format!(
            "{key} is {sum:#o}, which has add {digit} {} times",
            times(digit)
        );
        fail(Invariant::Counters.broken(detail));
    }
}
