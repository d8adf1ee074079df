//! Tests which stores count as predecessors, and when one counts as lost. The objects are written by hand, in the layout
//! that all versions share.

use std::cell::Cell;
use std::fs::{self, File};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use object_store::local::LocalFileSystem;
use object_store::memory::InMemory;
use serde_json::json;
use tokio::time::sleep;

use super::rig::{CLUSTER, bucket_over, ours};
use crate::bucket::Bucket;
use crate::error::{Access, Error};
use crate::layout::lineage;
use crate::manifest::Manifest;
use crate::predecessors::Search;
use crate::standby::liveness::{Liveness, beat, watch};

/// A bucket whose clock advances with each write.
struct History(tempfile::TempDir, Cell<u64>);

impl History {
    /// Starts with the store `a`, named `shop/demo`.
    fn new() -> History {
        let history = History(tempfile::tempdir().unwrap(), Cell::new(1));
        history.back_up("a", 1, "demo-peers.shop");
        history
    }

    fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let path = self.0.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(self.1.replace(self.1.get() + 1));
        File::open(path).unwrap().set_modified(now).unwrap();
    }

    fn back_up(&self, id: &str, incarnation: u16, service: &str) {
        let mut manifest: Manifest = serde_json::from_str(include_str!("manifest.json")).unwrap();
        manifest.lineage = lineage(id, incarnation).unwrap();
        manifest.membership.members[0].name = format!("pod.{service}.svc");
        self.write(
            &format!("{id}/{incarnation}/backups/b-1/manifest.json"),
            manifest.sealed().encode(),
        );
    }

    fn restore(&self, from: &str, to: &str, incarnation: u16) {
        let owner = json!({"cluster_id": to, "incarnation": incarnation});
        self.write(
            &format!("{from}/claims/{incarnation:05}.json"),
            owner.to_string(),
        );
    }

    fn elect(&self, from: &str, to: &str, namespaces: &[&str]) {
        let record = json!({"successor": to, "drain_ms": 0, "namespaces": namespaces});
        self.write(&format!("{from}/successors/00001.json"), record.to_string());
    }

    async fn search(&self, own: Option<&str>, ignored: &[&str]) -> Result<String, Error> {
        let store = Arc::new(LocalFileSystem::new_with_prefix(self.0.path()).unwrap());
        let bucket = Bucket::new(store, "".into(), "file:///bucket");
        let ignored = &Vec::from_iter(ignored.iter().map(ToString::to_string));
        let found = Search {
            store: "shop/demo",
            own,
            ignored,
        }
        .run(&bucket)
        .await?;
        Ok(found.into_iter().map(|it| it.cluster_id).collect())
    }

    async fn found(&self) -> String {
        self.search(None, &[]).await.unwrap()
    }
}

#[tokio::test]
async fn only_the_same_name_and_namespace_match_and_an_empty_store_shadows_nothing() {
    let history = History::new();
    history.back_up("p", 1, "demo-peers.preview");
    history.back_up("q", 1, "other-peers.shop");
    history.write("unrelated/file", "");
    history.restore("a", "a", 2);
    history.back_up("a", 2, "demo-peers.shop");
    assert_eq!(history.found().await, "a");
    history.back_up("b", 1, "demo-peers.shop");
    assert_eq!(history.found().await, "ab");
    assert_eq!(history.search(Some("b"), &[]).await.unwrap(), "a");
}

#[tokio::test]
async fn a_descendant_replaces_its_source_unless_it_was_a_rehearsal() {
    let history = History::new();
    history.restore("a", "b", 2);
    assert_eq!(
        history.found().await,
        "a",
        "the restore may not have finished"
    );
    assert_eq!(history.search(Some("b"), &[]).await.unwrap(), "");
    history.back_up("b", 2, "demo-peers.shop");
    assert_eq!(history.found().await, "b");
    assert_eq!(history.search(None, &["b"]).await.unwrap(), "");
    history.write("a/1/heartbeat", "");
    assert_eq!(history.found().await, "ab");
}

#[tokio::test]
async fn a_failback_replaces_a_fenced_store_that_wrote_late() {
    let history = History::new();
    history.elect("a", "w", &[]);
    history.restore("a", "w", 2);
    history.back_up("w", 2, "west-peers.shop");
    history.restore("w", "b", 3);
    history.back_up("b", 3, "demo-peers.shop");
    history.write("a/1/log/9.segment", "");
    assert_eq!(
        history.found().await,
        "ab",
        "nothing seals a store that does not allow takeover"
    );
    history.write("a/1/primary.json", r#"{"last_record": 0}"#);
    assert_eq!(history.found().await, "b");
}

#[tokio::test]
async fn a_split_does_not_replace_its_source() {
    let history = History::new();
    history.elect("a", "b", &["billing"]);
    history.restore("a", "b", 2);
    history.back_up("b", 2, "demo-peers.shop");
    assert_eq!(history.found().await, "ab");
}

#[tokio::test]
async fn an_unreadable_store_fails_the_search_until_it_is_ignored() {
    let history = History::new();
    history.write("a/1/backups/a-0/manifest.json", "damaged");
    assert_eq!(history.found().await, "a");
    history.write("b/1/backups/b-1/manifest.json", "damaged");
    assert!(matches!(
        history.search(None, &[]).await,
        Err(Error::Damaged { .. })
    ));
    assert_eq!(history.search(None, &["b"]).await.unwrap(), "a");
}

#[tokio::test(start_paused = true)]
async fn silence_needs_two_minutes_of_successful_reads_and_any_write_ends_it() {
    for ships in [true, false] {
        let archive = ours(&bucket_over(Arc::new(InMemory::new())));
        let write = async |index| match ships {
            true => archive
                .bucket
                .put(&archive.segment(index), "".into())
                .await
                .unwrap(),
            false => drop(beat(&archive, &mut Default::default()).await.unwrap()),
        };
        write(1).await;
        let (is_down, liveness) = (Cell::new(false), Cell::new(Liveness::Unknown));
        let connect = async || match is_down.get() {
            true => Err(Error::unavailable(Access::Read, "bucket", "down")),
            false => Ok(archive.bucket.clone()),
        };
        let script = async {
            use Liveness::{Silent, Unknown};
            for (down, seconds, expected) in [
                (false, 101, Unknown),
                (true, 600, Unknown),
                (false, 120, Unknown),
                (false, 5, Silent),
            ] {
                is_down.set(down);
                sleep(Duration::from_secs(seconds)).await;
                assert_eq!(liveness.get(), expected);
            }
            write(2).await;
            sleep(Duration::from_secs(6)).await;
            assert_eq!(liveness.get(), Liveness::Alive);
        };
        tokio::join!(watch(connect, CLUSTER, |now| liveness.set(now)), script);
    }
}
