//! Tests which stores count as predecessors, and when one counts as lost. The objects are written by hand, in the layout
//! that all versions share.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use object_store::local::LocalFileSystem;
use object_store::memory::InMemory;
use serde_json::json;
use taskstore_proto::v1::Predecessor;
use tokio::time::sleep;

use super::rig::{CLUSTER, bucket_over, ours};
use crate::bucket::Bucket;
use crate::error::{Access, Error};
use crate::layout::lineage;
use crate::manifest::Manifest;
use crate::predecessors::Search;
use crate::restore::reservations::reserve;
use crate::standby::liveness::{Liveness, watch};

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

    fn record(&self, id: &str, name: &str, incarnation: u16) {
        let record = json!({"incarnation": incarnation});
        self.write(&format!("_names/shop/{name}/{id}.json"), record.to_string());
    }

    fn remove(&self, dir: &str) {
        fs::remove_dir_all(self.0.path().join(dir)).unwrap();
    }

    /// Writes every object again, a year later and in the order of their names.
    fn copy(&self, dir: &str) {
        self.1
            .set(self.1.get().max(host::unix_ms() / 1_000 + 365 * 86_400));
        let entries = fs::read_dir(self.0.path().join(dir)).unwrap().flatten();
        for name in BTreeSet::from_iter(entries.map(|it| it.file_name())) {
            let path = format!("{dir}/{}", name.display());
            match fs::read(self.0.path().join(&path)) {
                Ok(content) => self.write(&path, content),
                Err(_) => self.copy(&path),
            }
        }
    }

    fn bucket(&self) -> Bucket {
        let store = Arc::new(LocalFileSystem::new_with_prefix(self.0.path()).unwrap());
        Bucket::new(store, "".into(), "file:///bucket")
    }

    /// Restores a store under the same name, as this version does.
    async fn reserve(&self, from: &str, to: &str, incarnation: u16) {
        let own = lineage(to, incarnation).unwrap();
        assert!(reserve(&self.bucket(), from, &own).await.unwrap());
        self.back_up(to, incarnation, "demo-peers.shop");
    }

    fn elect(&self, from: &str, to: &str, namespaces: &[&str]) {
        let record = json!({"successor": to, "drain_ms": 0, "namespaces": namespaces});
        self.write(&format!("{from}/successors/00001.json"), record.to_string());
    }

    /// Returns the ids. One that cannot be recovered has a question mark.
    async fn search(&self, own: Option<&str>, ignored: &[&str]) -> Result<String, Error> {
        let bucket = self.bucket();
        let ignored = &Vec::from_iter(ignored.iter().map(ToString::to_string));
        let own = own.map(|id| lineage(id, 2).unwrap());
        let found = Search {
            store: "shop/demo",
            own: own.as_ref(),
            ignored,
            strangers: &Default::default(),
        }
        .run(&bucket)
        .await?;
        let describe =
            |it: Predecessor| it.cluster_id + if it.problem.is_empty() { "" } else { "?" };
        Ok(found.into_iter().map(describe).collect())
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
    history.write("a/1/log/00000000000000009999.segment", "");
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
async fn an_unreadable_store_is_a_possible_predecessor_until_it_is_ignored() {
    let history = History::new();
    history.write("a/1/backups/a-0/manifest.json", "damaged");
    assert_eq!(history.found().await, "a");
    history.write("b/1/backups/b-1/manifest.json", "damaged");
    assert_eq!(history.found().await, "ab?");
    assert_eq!(history.search(None, &["b"]).await.unwrap(), "a");
}

#[tokio::test]
async fn a_copy_of_the_bucket_does_not_turn_a_rehearsal_into_the_store() {
    for is_earlier_version in [false, true] {
        let history = History::new();
        if is_earlier_version {
            history.restore("a", "b", 2);
            history.back_up("b", 2, "demo-peers.shop");
        } else {
            history.reserve("a", "b", 2).await;
        }
        history.write("a/1/log/00000000000000009999.segment", "");
        history.copy(".");
        assert_eq!(history.found().await, "ab");
        assert_eq!(history.search(None, &["b"]).await.unwrap(), "a");
    }
}

#[tokio::test]
async fn a_replaced_store_stays_replaced_in_a_copy_and_as_its_objects_expire() {
    for is_earlier_version in [false, true] {
        let history = History::new();
        history.write("a/1/heartbeat", "last");
        if is_earlier_version {
            history.restore("a", "b", 2);
            history.back_up("b", 2, "demo-peers.shop");
        } else {
            history.record("a", "demo", 1);
            history.reserve("a", "b", 2).await;
        }
        assert_eq!(history.search(Some("b"), &[]).await.unwrap(), "");
        history.copy(".");
        for expired in ["a/claims", "a/1/backups", "a"] {
            assert_eq!(history.found().await, "b", "before {expired}");
            history.remove(expired);
        }
        assert_eq!(history.found().await, "b");
    }
}

#[tokio::test]
async fn a_store_renews_its_markers_and_reports_a_later_incarnation_of_itself() {
    let history = History::new();
    history.elect("a", "b", &[]);
    history.reserve("a", "b", 2).await;
    history.write("b/2/primary.json", r#"{"last_record": 0}"#);
    let age = |path| {
        fs::metadata(history.0.path().join(path))
            .unwrap()
            .modified()
            .unwrap()
            .elapsed()
            .unwrap()
    };
    assert_eq!(history.search(Some("b"), &[]).await.unwrap(), "");
    for path in [
        "a/successors/00001.json",
        "b/2/primary.json",
        "_names/shop/demo/b.json",
    ] {
        assert!(age(path) < Duration::from_hours(24), "{path}");
    }
    history.record("b", "demo", 3);
    assert_eq!(history.search(Some("b"), &[]).await.unwrap(), "b?");
}

#[tokio::test]
async fn a_store_is_found_after_its_backups_have_expired() {
    let history = History::new();
    history.record("a", "demo", 1);
    history.remove("a/1/backups");
    assert_eq!(history.found().await, "a?");
    assert_eq!(history.search(None, &["a"]).await.unwrap(), "");

    history.remove("_names");
    history.write("a/1/heartbeat", "");
    assert_eq!(
        history.found().await,
        "a?",
        "an earlier version has no record"
    );
}

#[tokio::test]
async fn an_incarnation_without_a_backup_is_not_recovered_from_the_one_before() {
    let history = History::new();
    history.record("a", "demo", 2);
    assert_eq!(history.found().await, "a?");
}

#[tokio::test]
async fn other_directories_and_stores_with_other_names_are_never_read() {
    let history = History::new();
    history.write("b/1/backups/b-1/manifest.json", "damaged");
    history.record("b", "other", 1);
    // Root may read any directory, but nobody can follow a loop of links.
    fs::create_dir(history.0.path().join("lost+found")).unwrap();
    std::os::unix::fs::symlink(".", history.0.path().join("lost+found/loop")).unwrap();
    assert_eq!(history.found().await, "a");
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
            false => crate::heartbeat::write(&archive, 0).await.unwrap(),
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

#[tokio::test]
async fn a_store_that_has_moved_is_not_recovered_here_unless_it_returns() {
    let history = History::new();
    history.back_up("a", 2, "demo-peers.shop");
    history.record("a", "demo", 2);
    let (bucket, lineage) = (history.bucket(), lineage("a", 2).unwrap());
    let archive = crate::layout::Archive { bucket, lineage };
    for (to, found) in [("file:///bucket", "a"), ("s3://elsewhere", "a?")] {
        crate::names::mark_moved(&archive, to).await.unwrap();
        assert_eq!(history.found().await, found, "{to}");
    }
    assert_eq!(history.search(Some("a"), &[]).await.unwrap(), "");
    assert_eq!(history.found().await, "a");
}
