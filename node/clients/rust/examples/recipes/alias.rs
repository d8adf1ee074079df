//! Compare-and-swap: an alias that keeps a history of its targets. Cursors and versioned settings work the same way.

use serde::{Deserialize, Serialize};
use taskstore_api::{CallError, Records};

const HISTORY_MAX: usize = 10;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Alias {
    target: String,
    /// Previous targets, newest first.
    history: Vec<String>,
}

/// Points the alias at a new target. Concurrent updates are never lost.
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

pub async fn demo(records: Records) -> Result<(), CallError> {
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
