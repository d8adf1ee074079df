//! An in-memory object store with fault injection.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult,
    Result,
};

use crate::bucket::Bucket;
use crate::error::Access;

/// Delay before each object of a slow listing.
pub const SLOW: Duration = Duration::from_millis(20);
/// Timeout for an object store that never responds. Real responses come from memory immediately.
pub const TIMEOUT: Duration = Duration::from_millis(50);

impl Bucket {
    pub fn with_timeout(mut self, timeout: Duration) -> Bucket {
        self.timeout = timeout;
        self
    }
}

pub fn bucket_over(store: Arc<dyn ObjectStore>) -> Bucket {
    Bucket::new(store, Path::from("team/a"), "s3://bucket/team/a").with_timeout(TIMEOUT)
}

/// Returns a function that picks the fault for each request. On average one in `one_in` fails.
pub fn random_faults(seed: u64, one_in: u8) -> impl FnMut(Access) -> Fault + Send {
    let mut rng = fastrand::Rng::with_seed(seed);
    move |access| {
        if rng.u8(..one_in) != 0 {
            return Fault::Fine;
        }
        let random_faults: &[Fault] = match access {
            Access::Read => &[
                Fault::Refused,
                Fault::Silent,
                Fault::Truncated,
                Fault::Stuck,
            ],
            Access::List => &[Fault::Refused, Fault::Silent, Fault::Stale],
            Access::Write | Access::Create | Access::Delete => {
                &[Fault::Refused, Fault::Silent, Fault::ResponseLost]
            }
        };
        random_faults[rng.usize(..random_faults.len())]
    }
}

/// The fault injected into one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Fine,
    /// The server rejects the request without acting, because it is busy or has an error.
    Refused,
    /// The request succeeds, but its response is lost.
    ResponseLost,
    /// Nothing happens, and no response ever arrives.
    Silent,
    /// A read's body ends early.
    Truncated,
    /// A read's body stops half-way, and the connection stays open.
    Stuck,
    /// An outdated listing shows nothing of what was written.
    Stale,
    /// Each object of a listing comes with a delay.
    Slow,
    /// The bucket does not exist.
    NoBucket,
    /// The caller lacks the permission.
    Forbidden,
    /// The bucket rejects overwrites and deletes.
    Immutable,
    /// The server ignores the condition of a write.
    Unconditional,
}

type Plan = dyn Fn(Access, &Path) -> Fault + Send + Sync;

/// An in-memory object store that injects the planned fault into each request.
pub struct FaultyStore {
    pub inner: Arc<InMemory>,
    plan: Box<Plan>,
    /// How many objects the listings with an offset have returned.
    pub listed: Arc<AtomicUsize>,
}

impl FaultyStore {
    pub fn new(
        inner: Arc<InMemory>,
        plan: impl Fn(Access, &Path) -> Fault + Send + Sync + 'static,
    ) -> Arc<FaultyStore> {
        Arc::new(FaultyStore {
            inner,
            plan: Box::new(plan),
            listed: Arc::default(),
        })
    }

    /// Runs the request, or fails it as planned.
    async fn meet<T>(
        &self,
        access: Access,
        path: &Path,
        request: impl Future<Output = Result<T>> + Send,
    ) -> Result<T> {
        let fate = (self.plan)(access, path);
        match fate {
            Fault::Refused | Fault::Forbidden | Fault::Immutable | Fault::NoBucket => {
                Err(rejected(fate, access, path))
            }
            Fault::ResponseLost => {
                let _ = request.await;
                Err(failed("the connection was reset"))
            }
            Fault::Silent => std::future::pending().await,
            Fault::Fine
            | Fault::Truncated
            | Fault::Stuck
            | Fault::Stale
            | Fault::Slow
            | Fault::Unconditional => request.await,
        }
    }
}

pub fn failed(reason: &str) -> object_store::Error {
    object_store::Error::Generic {
        store: "test",
        source: reason.into(),
    }
}

/// The error that the S3 client reports for a denial. It has its own kind only for single-object requests.
fn rejected(fate: Fault, access: Access, path: &Path) -> object_store::Error {
    let (status, code) = match fate {
        Fault::Forbidden => ("403 Forbidden", "AccessDenied"),
        Fault::Immutable => ("409 Conflict", "BlobImmutableDueToPolicy"),
        Fault::NoBucket => ("404 Not Found", "NoSuchBucket"),
        _ => ("503 Service Unavailable", "SlowDown"),
    };
    let path = path.to_string();
    if let (Access::Delete, Fault::Forbidden) = (access, fate) {
        let key = format!("DeleteObjects request failed for key {path}");
        return failed(&format!("{key}: Access Denied (code: {code})"));
    }
    let response = format!("Server returned non-2xx status code: {status}");
    let response = format!("{response}: <Error><Code>{code}</Code><Message>No.</Message></Error>");
    let source = response.as_str().into();
    match (access, fate) {
        (Access::List, _) | (_, Fault::Refused) => failed(&response),
        (_, Fault::Forbidden) => object_store::Error::PermissionDenied { path, source },
        (_, Fault::Immutable) => object_store::Error::AlreadyExists { path, source },
        _ => object_store::Error::NotFound { path, source },
    }
}

impl fmt::Debug for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Fated")
    }
}

impl fmt::Display for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Fated")
    }
}

#[async_trait]
impl ObjectStore for FaultyStore {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        mut options: PutOptions,
    ) -> Result<PutResult> {
        let access = match options.mode {
            PutMode::Create => Access::Create,
            _ => Access::Write,
        };
        if (self.plan)(access, location) == Fault::Unconditional {
            options.mode = PutMode::Overwrite;
        }
        let put = self.inner.put_opts(location, payload, options);
        self.meet(access, location, put).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let fate = (self.plan)(Access::Read, location);
        if matches!(fate, Fault::Truncated | Fault::Stuck) {
            let mut got = self.inner.get_opts(location, options).await?;
            let kept = got.meta.size / 2;
            let bytes = Bytes::from(vec![0; kept as usize]);
            let half = futures::stream::once(async move { Ok(bytes) });
            got.payload = GetResultPayload::Stream(match fate {
                Fault::Stuck => half.chain(futures::stream::pending()).boxed(),
                _ => half.boxed(),
            });
            return Ok(got);
        }
        let get = self.inner.get_opts(location, options);
        self.meet(Access::Read, location, get).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        // Each delete has its own fault. They are all drawn now, because the stream outlives this borrow.
        let inner = self.inner.clone();
        let mut locations = locations;
        let mut random_faults = Vec::new();
        while let Some(Some(Ok(location))) = futures::FutureExt::now_or_never(locations.next()) {
            random_faults.push(((self.plan)(Access::Delete, &location), location));
        }
        futures::stream::iter(random_faults)
            .then(move |(fate, location)| {
                let inner = inner.clone();
                async move {
                    match fate {
                        Fault::Refused | Fault::Forbidden | Fault::NoBucket | Fault::Immutable => {
                            Err(rejected(fate, Access::Delete, &location))
                        }
                        Fault::Silent => std::future::pending().await,
                        fate => {
                            inner.delete(&location).await?;
                            match fate {
                                Fault::ResponseLost => Err(failed("the connection was reset")),
                                _ => Ok(location),
                            }
                        }
                    }
                }
            })
            .boxed()
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        let (offset, listed) = (offset.clone(), self.listed.clone());
        let is_listed = move |found: &Result<ObjectMeta>| {
            let is_listed = !found.as_ref().is_ok_and(|it| it.location <= offset);
            listed.fetch_add(is_listed.into(), Ordering::Relaxed);
            std::future::ready(is_listed)
        };
        self.list(prefix).filter(is_listed).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let path = prefix.cloned().unwrap_or_default();
        match (self.plan)(Access::List, &path) {
            Fault::Stale => futures::stream::empty().boxed(),
            fate @ (Fault::Refused | Fault::ResponseLost | Fault::NoBucket | Fault::Forbidden) => {
                let rejected = rejected(fate, Access::List, &path);
                futures::stream::once(async { Err(rejected) }).boxed()
            }
            Fault::Silent => futures::stream::pending().boxed(),
            Fault::Slow => {
                let late = |found| async {
                    tokio::time::sleep(SLOW).await;
                    found
                };
                self.inner.list(prefix).then(late).boxed()
            }
            _ => self.inner.list(prefix),
        }
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let path = prefix.cloned().unwrap_or_default();
        if (self.plan)(Access::List, &path) == Fault::Stale {
            return Ok(ListResult {
                common_prefixes: Vec::new(),
                objects: Vec::new(),
                extensions: Default::default(),
            });
        }
        let list = self.inner.list_with_delimiter(prefix);
        self.meet(Access::List, &path, list).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}
