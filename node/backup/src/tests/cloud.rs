//! Mock servers for S3, Google Cloud Storage and Azure, written from their documentation. They check no signatures, and
//! reject requests as a test directs, with each service's own errors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::body::to_bytes;
use axum::extract::{Query, Request, State};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{CONTENT_TYPE, ETAG, IF_NONE_MATCH, LAST_MODIFIED};
use http::{HeaderMap, Method, StatusCode};
use percent_encoding::percent_decode_str;
use tokio::net::TcpListener;

use crate::bucket::Bucket;
use crate::bucket::credentials::Credentials;
use crate::bucket::destination::Destination;
use crate::error::Access;
use raft::loopback::own_address;

const OBJECT_BYTES_MAX: usize = 64 << 20;
const LONG_AGO: &str = "Thu, 01 Jan 2026 00:00:00 GMT";
/// A service account's key for a server that does not check it.
pub const ACCOUNT: &str =
    r#"{"client_email": "", "private_key": "", "private_key_id": "", "disable_oauth": true}"#;
/// The region that S3 names when it has the bucket elsewhere.
pub const REGION: &str = "eu-west-1";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    S3,
    Google,
    Azure,
}

pub const SERVICES: [Service; 3] = [Service::S3, Service::Google, Service::Azure];

/// A rejection, with the service's status, code and message.
#[derive(Debug, Clone, Copy)]
pub struct ErrorResponse(pub u16, pub &'static str, pub &'static str);

type Plan = dyn Fn(Access, usize) -> Option<ErrorResponse> + Send + Sync;

pub struct Cloud {
    service: Service,
    /// Gets the kind and the number of each request.
    plan: Box<Plan>,
    objects: Mutex<BTreeMap<String, Bytes>>,
    /// Directories that were made with an object in them, and stay without one. Only Azure has them.
    dirs: Mutex<BTreeSet<String>>,
    requests: AtomicUsize,
    /// The headers of the last request.
    seen: Mutex<HeaderMap>,
}

impl Service {
    /// Returns the path of the bucket.
    fn root(self) -> &'static str {
        match self {
            Service::S3 | Service::Google => "/backups",
            Service::Azure => "/acme/backups",
        }
    }

    pub fn destination(self, endpoint: &str) -> Destination {
        let scheme = match self {
            Service::S3 => "s3",
            Service::Google => "gs",
            Service::Azure => "azure",
        };
        Destination {
            url: format!("{scheme}://backups/team"),
            endpoint: Some(endpoint.into()),
            account: (self == Service::Azure).then(|| "acme".into()),
            ..Destination::default()
        }
    }

    fn secret(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Service::S3 => &[("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "s")],
            Service::Google => &[("GOOGLE_SERVICE_ACCOUNT_KEY", ACCOUNT)],
            Service::Azure => &[("AZURE_STORAGE_ACCOUNT_KEY", "c2VjcmV0")],
        }
    }

    /// The service's response to a missing permission.
    pub fn denied(self) -> ErrorResponse {
        match self {
            Service::S3 => ErrorResponse(403, "AccessDenied", "Access Denied"),
            Service::Google => ErrorResponse(403, "AccessDenied", "Access denied."),
            Service::Azure => ErrorResponse(
                403,
                "AuthorizationPermissionMismatch",
                "This request is not authorized to perform this operation using this permission.",
            ),
        }
    }

    /// The service's response for a missing bucket.
    pub fn no_bucket(self) -> ErrorResponse {
        match self {
            Service::S3 | Service::Google => {
                ErrorResponse(404, "NoSuchBucket", "The specified bucket does not exist")
            }
            Service::Azure => ErrorResponse(
                404,
                "ContainerNotFound",
                "The specified container does not exist.",
            ),
        }
    }
}

/// Connects with these files in the Secret.
pub async fn connect(destination: &Destination, secret: &[(&str, &str)]) -> Bucket {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, value) in secret {
        std::fs::write(dir.path().join(name), value).expect("written");
    }
    let credentials = Credentials::Directory(dir.path().to_owned());
    destination.connect(&credentials).await.expect("connected")
}

impl Cloud {
    /// Starts a server. Returns it with its address.
    pub async fn listen(
        service: Service,
        plan: impl Fn(Access, usize) -> Option<ErrorResponse> + Send + Sync + 'static,
    ) -> (Arc<Cloud>, String) {
        let cloud = Arc::new(Cloud {
            service,
            plan: Box::new(plan),
            objects: Mutex::default(),
            dirs: Mutex::default(),
            requests: AtomicUsize::default(),
            seen: Mutex::default(),
        });
        let listener = TcpListener::bind((own_address(), 0)).await.expect("free");
        let endpoint = format!("http://{}", listener.local_addr().expect("bound"));
        let app = axum::Router::new().fallback(handle);
        let app = app.with_state(cloud.clone());
        tokio::spawn(axum::serve(listener, app).into_future());
        (cloud, endpoint)
    }

    /// Starts a server and connects to it.
    pub async fn start(
        service: Service,
        plan: impl Fn(Access, usize) -> Option<ErrorResponse> + Send + Sync + 'static,
    ) -> (Arc<Cloud>, Bucket) {
        let (cloud, endpoint) = Cloud::listen(service, plan).await;
        let bucket = connect(&service.destination(&endpoint), service.secret()).await;
        (cloud, bucket)
    }

    pub fn keys(&self) -> Vec<String> {
        let objects = self.objects.lock().expect("no panic under it");
        objects.keys().cloned().collect()
    }

    pub fn dirs(&self) -> Vec<String> {
        let dirs = self.dirs.lock().expect("no panic under it");
        dirs.iter().cloned().collect()
    }

    /// Makes the directories that this object lies in.
    fn make_dirs(&self, key: &str) {
        if self.service == Service::Azure {
            let mut dirs = self.dirs.lock().expect("no panic under it");
            let ends = key.match_indices('/').map(|(at, _)| key[..at].to_owned());
            dirs.extend(ends);
        }
    }

    /// Returns a header of the last request.
    pub fn seen(&self, name: &str) -> String {
        let seen = self.seen.lock().expect("no panic under it");
        let value = seen.get(name).and_then(|value| value.to_str().ok());
        value.unwrap_or_default().to_owned()
    }

    /// Handles a request for one object, or for the whole bucket if the key is empty.
    fn respond(&self, method: &Method, key: &str, is_new: bool, content: Bytes) -> Response {
        let mut objects = self.objects.lock().expect("no panic under it");
        let headers = [(ETAG, "\"e\""), (LAST_MODIFIED, LONG_AGO)];
        match *method {
            Method::GET => match objects.get(key) {
                Some(content) => (headers, content.clone()).into_response(),
                None => self.missing().response(self.service),
            },
            Method::PUT if is_new && objects.contains_key(key) => match self.service {
                Service::S3 | Service::Google => {
                    let words = "At least one of the pre-conditions you specified did not hold";
                    ErrorResponse(412, "PreconditionFailed", words).response(self.service)
                }
                Service::Azure => {
                    let words = "The specified blob already exists.";
                    ErrorResponse(409, "BlobAlreadyExists", words).response(self.service)
                }
            },
            Method::PUT => {
                self.make_dirs(key);
                objects.insert(key.into(), content);
                (StatusCode::OK, headers, "").into_response()
            }
            Method::DELETE => match objects.remove(key) {
                Some(_) => StatusCode::NO_CONTENT.into_response(),
                None => self.missing().response(self.service),
            },
            _ => panic!("{method} {key}"),
        }
    }

    fn missing(&self) -> ErrorResponse {
        let unlisted = (self.plan)(Access::List, 0).filter(|rejection| rejection.0 == 403);
        match self.service {
            Service::Azure => {
                ErrorResponse(404, "BlobNotFound", "The specified blob does not exist.")
            }
            // Only a caller that may list learns that an object is missing.
            _ => unlisted.unwrap_or(ErrorResponse(
                404,
                "NoSuchKey",
                "The specified key does not exist.",
            )),
        }
    }

    /// A bulk delete. Denials are reported per object, in a response that is a success as a whole.
    fn delete(&self, order: &Bytes, rejection: Option<ErrorResponse>) -> Response {
        let order = String::from_utf8_lossy(order);
        let delete = |key: &str| {
            if rejection.is_none() {
                let mut objects = self.objects.lock().expect("no panic under it");
                let mut dirs = self.dirs.lock().expect("no panic under it");
                let within = format!("{key}/");
                let names = objects.keys().chain(&*dirs);
                let is_full = names.clone().any(|name| name.starts_with(&within));
                assert!(!is_full, "{key} is not empty");
                objects.remove(key);
                dirs.remove(key);
            }
        };
        let mut response = String::new();
        if self.service == Service::S3 {
            for key in order.split("<Key>").skip(1) {
                let (key, _) = key.split_once("</Key>").expect("it ends");
                delete(key);
                response += &match rejection {
                    None => format!("<Deleted><Key>{key}</Key></Deleted>"),
                    Some(ErrorResponse(_, code, message)) => format!(
                        "<Error><Key>{key}</Key><Code>{code}</Code><Message>{message}</Message></Error>"
                    ),
                };
            }
            return format!("<DeleteResult>{response}</DeleteResult>").into_response();
        }
        for (number, key) in order.split("DELETE /acme/backups/").skip(1).enumerate() {
            let (key, _) = key.split_once(' ').expect("it ends");
            delete(&percent_decode_str(key).decode_utf8_lossy());
            let status = match rejection {
                None => "202 Accepted".to_owned(),
                Some(ErrorResponse(status, code, message)) => {
                    format!("{status} {message}\r\nx-ms-error-code: {code}")
                }
            };
            response += &format!(
                "--batch\r\nContent-Type: application/http\r\nContent-ID: {number}\r\n\r\n\
                 HTTP/1.1 {status}\r\n\r\n"
            );
        }
        let kind = [(CONTENT_TYPE, "multipart/mixed; boundary=batch")];
        (StatusCode::ACCEPTED, kind, response + "--batch--\r\n").into_response()
    }

    fn list(&self, query: &BTreeMap<String, String>) -> String {
        let objects = self.objects.lock().expect("no panic under it");
        let prefix = query.get("prefix").map_or("", String::as_str);
        let (mut found, mut dirs) = (String::new(), BTreeSet::new());
        for dir in self.dirs() {
            let rest = dir.strip_prefix(prefix).filter(|rest| !rest.is_empty());
            if let Some(rest) = rest.filter(|_| query.contains_key("delimiter")) {
                let first = rest.split('/').next().unwrap_or_default();
                dirs.insert(format!("{prefix}{first}/"));
            }
        }
        for (key, content) in &*objects {
            let Some(rest) = key.strip_prefix(prefix) else {
                continue;
            };
            match rest.split_once('/') {
                Some((dir, _)) if query.contains_key("delimiter") => {
                    dirs.insert(format!("{prefix}{dir}/"));
                }
                _ => found += &self.listed(key, content.len()),
            }
        }
        if self.service == Service::Azure {
            let dirs = dirs.iter();
            let dirs = dirs.map(|it| format!("<BlobPrefix><Name>{it}</Name></BlobPrefix>"));
            let dirs: String = dirs.collect();
            return format!(
                "<EnumerationResults><Blobs>{found}{dirs}</Blobs><NextMarker/></EnumerationResults>"
            );
        }
        let dirs = dirs.iter();
        let dirs = dirs.map(|it| format!("<CommonPrefixes><Prefix>{it}</Prefix></CommonPrefixes>"));
        let dirs: String = dirs.collect();
        format!("<ListBucketResult>{found}{dirs}</ListBucketResult>")
    }

    fn listed(&self, key: &str, size: usize) -> String {
        match self.service {
            Service::Azure => format!(
                "<Blob><Name>{key}</Name><Properties><Last-Modified>{LONG_AGO}</Last-Modified>\
                 <Etag>e</Etag><Content-Length>{size}</Content-Length>\
                 <Content-Type>application/octet-stream</Content-Type></Properties></Blob>"
            ),
            _ => format!(
                "<Contents><Key>{key}</Key><Size>{size}</Size><ETag>e</ETag>\
                 <LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents>"
            ),
        }
    }
}

impl ErrorResponse {
    fn response(self, service: Service) -> Response {
        let ErrorResponse(status, code, message) = self;
        let status = StatusCode::from_u16(status).expect("a status");
        let id = match service {
            Service::Azure => "\nRequestId:8fe67858\nTime:2026-01-01T00:00:00.0000000Z",
            Service::S3 | Service::Google => "",
        };
        let body = format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>{code}</Code>\
             <Message>{message}{id}</Message><RequestId>4442587FB7D0A2F9</RequestId></Error>"
        );
        match code {
            "PermanentRedirect" => {
                (status, [("x-amz-bucket-region", REGION)], body).into_response()
            }
            _ => (status, body).into_response(),
        }
    }
}

async fn handle(
    State(cloud): State<Arc<Cloud>>,
    Query(query): Query<BTreeMap<String, String>>,
    request: Request,
) -> Response {
    let (parts, body) = request.into_parts();
    let content = to_bytes(body, OBJECT_BYTES_MAX).await;
    let content = content.expect("it comes whole");
    let path = percent_decode_str(parts.uri.path()).decode_utf8_lossy();
    let key = path.strip_prefix(cloud.service.root());
    let key = key.expect("the bucket's name").trim_start_matches('/');
    let is_new = parts.headers.contains_key(IF_NONE_MATCH)
        || parts.headers.contains_key("x-goog-if-generation-match");
    let access = match parts.method {
        Method::GET if key.is_empty() => Access::List,
        Method::GET => Access::Read,
        Method::PUT if is_new => Access::Create,
        Method::PUT => Access::Write,
        _ => Access::Delete,
    };
    *cloud.seen.lock().expect("no panic under it") = parts.headers;
    let number = cloud.requests.fetch_add(1, Ordering::Relaxed);
    match (cloud.plan)(access, number) {
        // A bulk delete without the permission is denied per object.
        rejection
            if parts.method == Method::POST
                && rejection.is_none_or(|it| it.1 == cloud.service.denied().1) =>
        {
            cloud.delete(&content, rejection)
        }
        Some(rejection) => rejection.response(cloud.service),
        None if access == Access::List => cloud.list(&query).into_response(),
        None => cloud.respond(&parts.method, key, is_new, content),
    }
}
