//! Tests a member whose volume is a directory of a larger file system.

use crate::support::Cluster;

#[tokio::test(flavor = "multi_thread")]
async fn the_storage_budget_follows_the_size_that_the_member_is_told() {
    let (mut cluster, file) = (
        Cluster::serving(1).await,
        tempfile::NamedTempFile::new().unwrap(),
    );
    let grant = |gib: u64| std::fs::write(&file, (gib << 30).to_string()).unwrap();
    let budget = |mib: u64| format!("taskstore_storage_budget_bytes {}", mib << 20);
    grant(10);
    cluster.kill(0);
    cluster.start_with(
        0,
        &[format!("--volume-size-file={}", file.path().display())],
    );
    cluster.until_metric(0, &budget(4_992)).await;
    grant(20);
    cluster.until_metric(0, &budget(9_984)).await;
}
