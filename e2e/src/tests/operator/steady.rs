//! Ready stays True while a store scales out and transfers its leadership.

use crate::cluster::store::READY_TIMEOUT;
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use crate::tests::support::history::History;
use anyhow::{Result, ensure};
use crds::ConditionType;
use crds::conditions::{get, is_true};

pub async fn always_ready(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 1).await?;
    let history = History::start(&store).await?;
    for change in [
        r#"{"replicas": 3}"#,
        r#"{"restartedAt": "2026-01-01T00:00:00Z"}"#,
    ] {
        store.patch(change).await?;
        store.healed(3, READY_TIMEOUT).await?;
    }
    for (revision, cluster) in history.clusters.all() {
        let conditions = cluster.status.unwrap_or_default().conditions;
        ensure!(
            is_true(&conditions, ConditionType::Ready),
            "at revision {revision}: {:?}",
            get(&conditions, ConditionType::Ready)
        );
    }
    load.finish().await.map(drop)
}
