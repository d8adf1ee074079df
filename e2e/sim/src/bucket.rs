//! The bucket that all sites share, and one site's connection to it.

pub mod inventory;
pub mod keys;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use sim_os::sleep;

use crate::lock;

/// How long the client of a real object store retries a request.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct Objects {
    content: InMemory,
    /// `InMemory` would use the real clock.
    modified: Mutex<BTreeMap<Path, SystemTime>>,
}

/// What the user and the provider do to the bucket. No fault affects that.
impl Objects {
    /// Returns the objects under this directory, in the order of their names.
    pub async fn under(&self, dir: &str) -> Vec<Path> {
        let listed = self
            .content
            .list(Some(&dir.into()))
            .map_ok(|it| it.location);
        listed.try_collect().await.expect("memory can be listed")
    }

    pub async fn read(&self, path: &str) -> Option<Bytes> {
        self.content
            .get(&path.into())
            .await
            .ok()?
            .bytes()
            .await
            .ok()
    }

    pub async fn remove(&self, path: &Path) {
        inventory::damaged(path);
        let _ = self.content.delete(path).await;
    }

    /// Gives every object a new modification time, as a copy of the bucket does.
    pub async fn copy(&self) {
        for path in self.under("").await {
            sleep(Duration::from_millis(2)).await;
            lock(&self.modified).insert(path, sim_os::wall_time());
        }
    }

    /// Returns the first index of each log segment in this directory of an incarnation, in order.
    pub async fn segments(&self, dir: &str) -> Vec<(u64, Path)> {
        let paths = self.under(&format!("{dir}/log")).await.into_iter();
        paths
            .filter_map(|path| Some((first_index(&path)?, path)))
            .collect()
    }
}

/// `None` unless this is a log segment.
fn first_index(path: &Path) -> Option<u64> {
    path.filename()?.strip_suffix(".segment")?.parse().ok()
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Health {
    /// How many outages are in progress.
    pub outages: u32,
    /// Added to each request.
    pub delay: Duration,
    /// Some responses are lost, and some writes are applied long after they were sent.
    pub is_flaky: bool,
    /// Segments exist but cannot be read, as in a multi-region bucket that has lost a region.
    pub is_log_unreadable: bool,
}

#[derive(Debug, Clone, derive_more::Display)]
#[display("simulated bucket")]
pub struct Connection {
    pub objects: Arc<Objects>,
    pub health: Arc<Mutex<Health>>,
}

impl Connection {
    pub fn new(objects: Arc<Objects>) -> Connection {
        let health = Arc::default();
        Connection { objects, health }
    }

    /// Waits until a request has reached the bucket.
    async fn send(&self) -> Result<()> {
        let started = tokio::time::Instant::now();
        while lock(&self.health).outages > 0 {
            if started.elapsed() >= RETRY_TIMEOUT {
                return Err(failed("the request timed out"));
            }
            sleep(Duration::from_millis(fastrand::u64(100..3_000))).await;
        }
        let delay = lock(&self.health).delay;
        sleep(delay + Duration::from_millis(fastrand::u64(5..40))).await;
        Ok(())
    }

    fn is_unlucky(&self) -> bool {
        lock(&self.health).is_flaky && fastrand::u8(..4) == 0
    }

    async fn put(self, path: Path, payload: PutPayload, how: PutOptions) -> Result<PutResult> {
        let content = Bytes::from(payload.clone());
        let put = self.objects.content.put_opts(&path, payload, how).await?;
        inventory::written(&path, content);
        lock(&self.objects.modified).insert(path, sim_os::wall_time());
        Ok(put)
    }
}

fn failed(reason: &str) -> Error {
    Error::Generic {
        store: "simulated",
        source: reason.into(),
    }
}

#[async_trait]
impl ObjectStore for Connection {
    async fn put_opts(&self, path: &Path, body: PutPayload, how: PutOptions) -> Result<PutResult> {
        self.send().await?;
        let put = || self.clone().put(path.clone(), body.clone(), how.clone());
        if !self.is_unlucky() {
            return put().await;
        }
        if fastrand::bool() {
            // The response is lost, and the client retries.
            let _ = put().await;
            return put().await;
        }
        let (delay, late) = (Duration::from_millis(fastrand::u64(..20_000)), put());
        tokio::spawn(sleep(delay).then(|()| late));
        Err(failed("the connection was reset"))
    }

    async fn get_opts(&self, path: &Path, how: GetOptions) -> Result<GetResult> {
        self.send().await?;
        let found = self.objects.content.get_opts(path, how).await?;
        if lock(&self.health).is_log_unreadable && path.extension() == Some("segment") {
            sleep(RETRY_TIMEOUT).await;
            return Err(failed("503 Service Unavailable"));
        }
        Ok(found)
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let bucket = self.clone();
        let delete = move |path| {
            let bucket = bucket.clone();
            async move {
                bucket.send().await?;
                bucket.objects.content.delete(&path).await?;
                inventory::deleted(&path);
                Ok(path)
            }
        };
        paths.and_then(delete).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let (bucket, prefix) = (self.clone(), prefix.cloned());
        let listed = async move {
            bucket.send().await?;
            let listed = bucket.objects.content.list(prefix.as_ref());
            Ok::<_, Error>(listed.map_ok(move |object| ObjectMeta {
                last_modified: lock(&bucket.objects.modified)[&object.location].into(),
                ..object
            }))
        };
        stream::once(listed).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.send().await?;
        let mut listed = self.objects.content.list_with_delimiter(prefix).await?;
        for object in &mut listed.objects {
            object.last_modified = lock(&self.objects.modified)[&object.location].into();
        }
        Ok(listed)
    }

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        unreachable!("members use no multipart uploads")
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        unreachable!("members copy no objects")
    }
}
