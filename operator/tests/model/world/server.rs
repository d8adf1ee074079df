//! A mock Kubernetes API server, for the tests that run the operator's real client. It stores objects by path, checks
//! resource versions and records requests. A test adds what it needs besides with `intercept`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use axum::body::Bytes;
use axum::http::{Method, StatusCode, Uri};
use axum::{Json, Router};
use operator::context::Context;
use operator::leadership::Role;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::fields::merge;

pub const CLUSTER: &str = "/apis/taskstore.dev/v1alpha1/namespaces/shop/taskstoreclusters/demo";

pub type Objects = BTreeMap<String, Value>;
pub type Response = (StatusCode, Json<Value>);
type Interceptor = Box<dyn FnMut(&mut Request, &mut Objects) -> Option<Response> + Send>;

#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The method, and the path with its query.
    pub line: String,
    pub body: Value,
}

#[derive(Clone, Default)]
pub struct Server {
    objects: Arc<Mutex<Objects>>,
    requests: watch::Sender<Vec<Request>>,
    interceptor: Arc<Mutex<Option<Interceptor>>>,
}

impl Server {
    /// Returns the context of a new operator that leads and is connected to no member.
    pub async fn operator(&self) -> Arc<Context> {
        let server = self.clone();
        let respond = async move |method, uri, body| server.respond(method, uri, body);
        context(Router::new().fallback(respond)).await
    }

    pub fn objects(&self) -> MutexGuard<'_, Objects> {
        self.objects.lock().unwrap()
    }

    /// Returns `Null` if there is no such object.
    pub fn get(&self, path: &str) -> Value {
        self.objects().get(path).cloned().unwrap_or_default()
    }

    /// Stores the object as it is, apart from adding a missing UID or resource version.
    pub fn put(&self, path: &str, object: Value) {
        put(&mut self.objects(), path, object);
    }

    /// Changes an object as another client would.
    pub fn edit(&self, path: &str, change: impl FnOnce(&mut Value)) {
        let mut objects = self.objects();
        let object = objects.get_mut(path).unwrap();
        change(object);
        increment_version(object);
    }

    /// Runs `intercept` before each request, in place of an earlier one. If it returns a response, the request ends.
    pub fn intercept(
        &self,
        intercept: impl FnMut(&mut Request, &mut Objects) -> Option<Response> + Send + 'static,
    ) {
        *self.interceptor.lock().unwrap() = Some(Box::new(intercept));
    }

    /// Returns the requests whose line begins with `start`.
    pub fn requests(&self, start: &str) -> Vec<Request> {
        let mut requests = self.requests.borrow().clone();
        requests.retain(|it| it.line.starts_with(start));
        requests
    }

    /// Waits for the first of these requests.
    pub async fn first_request(&self, start: &str) -> Request {
        let mut all = self.requests.subscribe();
        while self.requests(start).is_empty() {
            all.changed().await.unwrap();
        }
        self.requests(start).remove(0)
    }

    /// Returns the lines of all requests but reads.
    pub fn writes(&self) -> Vec<String> {
        let lines = self.requests("").into_iter().map(|it| it.line);
        lines.filter(|line| !line.starts_with("GET")).collect()
    }

    pub fn forget_requests(&self) {
        self.requests.send_modify(Vec::clear);
    }

    pub fn respond(&self, method: Method, uri: Uri, body: Bytes) -> Response {
        let mut request = Request {
            line: format!("{method} {uri}"),
            body: serde_json::from_slice(&body).unwrap_or_default(),
        };
        self.requests.send_modify(|all| all.push(request.clone()));
        let (mut objects, mut interceptor) = (self.objects(), self.interceptor.lock().unwrap());
        let intercepted = (interceptor.as_mut()).and_then(|it| it(&mut request, &mut objects));
        intercepted.unwrap_or_else(|| handle(&mut objects, method, &uri, request.body))
    }
}

fn handle(objects: &mut Objects, method: Method, uri: &Uri, mut sent: Value) -> Response {
    let (path, is_status) = match uri.path().strip_suffix("/status") {
        Some(path) => (path, true),
        None => (uri.path(), false),
    };
    let object = match (method, objects.get(path).cloned()) {
        (Method::GET, Some(object)) => object,
        (Method::GET, None) if is_collection(path) => {
            let items = list(objects, path.rsplit('/').next().unwrap());
            json!({"metadata": {"resourceVersion": "1"}, "items": items})
        }
        (Method::POST, _) => {
            let path = format!("{path}/{}", sent["metadata"]["name"].as_str().unwrap());
            if objects.contains_key(&path) {
                return failed(409, "AlreadyExists", "it exists");
            }
            match uri.query().is_some_and(|query| query.contains("dryRun")) {
                true => sent,
                false => put(objects, &path, sent),
            }
        }
        (_, None) => return failed(404, "NotFound", "not found"),
        (Method::DELETE, Some(_)) => objects.remove(path).unwrap(),
        (method, Some(mut object)) => {
            let version = &sent["metadata"]["resourceVersion"];
            if !version.is_null() && *version != object["metadata"]["resourceVersion"] {
                return failed(409, "Conflict", "it has changed");
            }
            match method {
                _ if is_status => object["status"] = sent["status"].take(),
                Method::PATCH => merge(&mut object, sent),
                _ => {
                    sent["metadata"]["uid"] = object["metadata"]["uid"].take();
                    object = sent;
                }
            }
            increment_version(&mut object);
            put(objects, path, object)
        }
    };
    (StatusCode::OK, Json(object))
}

/// After the API version, the segments alternate between resources and names.
fn is_collection(path: &str) -> bool {
    let rest = path.split('/').skip_while(|it| !it.starts_with("v1"));
    rest.skip(1).count() % 2 == 1
}

/// Returns the objects of a resource, such as `pods`, from all namespaces.
pub fn list(objects: &Objects, resource: &str) -> Vec<Value> {
    let is_listed = |(path, _): &(&String, _)| path.rsplit('/').nth(1) == Some(resource);
    let listed = objects.iter().filter(is_listed);
    listed.map(|(_, object)| object.clone()).collect()
}

fn put(objects: &mut Objects, path: &str, mut object: Value) -> Value {
    if object["metadata"]["resourceVersion"].is_null() {
        increment_version(&mut object);
    }
    if object["metadata"]["uid"].is_null() {
        object["metadata"]["uid"] = json!(format!("{path}-{}", fastrand::u64(..)));
        object["metadata"]["creationTimestamp"] = json!("2026-11-25T12:00:00Z");
    }
    objects.insert(path.into(), object.clone());
    object
}

fn increment_version(object: &mut Value) {
    let version = &mut object["metadata"]["resourceVersion"];
    let number = version.as_str().and_then(|it| it.parse().ok());
    *version = json!((number.unwrap_or(0_u64) + 1).to_string());
}

pub fn failed(code: u16, reason: &str, message: &str) -> Response {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "reason": reason, "code": code, "message": message,
    });
    (StatusCode::from_u16(code).unwrap(), Json(status))
}

/// Serves a test's own routes, and returns how to connect to them.
pub async fn config(router: Router) -> kube::Config {
    taskstore_wire::tls::install_crypto_provider();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    kube::Config::new(format!("http://{address}").parse().unwrap())
}

/// Like `Server::operator`, for a test's own routes.
pub async fn context(router: Router) -> Arc<Context> {
    let client = kube::Client::try_from(config(router).await).unwrap();
    let (wake, _) = tokio::sync::mpsc::channel(1);
    let (_, role) = watch::channel(Role::Leading);
    let (name, image) = ("test".into(), "taskstore:1".into());
    let context = Context::new(client, name, role, wake, image, Default::default());
    Arc::new(context)
}
