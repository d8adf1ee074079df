//! Alias with history: a name for something that changes, and what it meant before. A cursor, or a version of
//! settings, works in the same way.

use serde::{Deserialize, Serialize};
use taskstore_api::{CallError, Records};

const HISTORY_MAX: usize = 10;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Alias {
    target: String,
    /// Earlier targets, the newest first.
    history: Vec<String>,
}

/// Points the alias to another target. No flip is lost when several processes do this at the same moment.
async fn flip(records: &Records, alias: &str, target: &str) -> Result<(), CallError> {
    let flipped = records.update(alias, |before: Option<Alias>| {
        let earlier = before.into_iter().flat_map(|alias| {
            let last = std::iter::once(alias.target);
            last.chain(alias.history)
        });
        Alias {
            target: target.to_owned(),
            history: earlier.take(HISTORY_MAX).collect(),
        }
    });
    flipped.await.map(drop)
}

pub async fn show(records: Records) -> Result<(), CallError> {
    let targets: Vec<String> = (0..5).map(|number| format!("products-v{number}")).collect();
    let flips = targets.iter().map(|to| flip(&records, "products", to));
    futures::future::try_join_all(flips).await?;
    let alias = records.get::<Alias>("products").await?;
    let mut seen = alias.map(|record| record.value).unwrap_or_default();
    seen.history.push(seen.target);
    seen.history.sort();
    assert_eq!(seen.history, targets);
    Ok(())
}
