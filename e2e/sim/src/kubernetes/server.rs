//! Serves the operator's Kubernetes client. Requests do not cross the simulated network, but are delayed and can fail.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use crds::names;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use http::{Method, Request, Response, StatusCode};
use http_body::Frame;
use http_body_util::StreamBody;
use serde_json::{Value, json};
use sim_os::{Process, now, sleep};

use super::api::resource::{CLUSTERS, PODS, PVCS};
use super::api::{Api, Key, Rejection, text};
use super::{Growth, Resize};
use crate::bucket::inventory;
use crate::checks::quorum::{self, Member};
use crate::lock;
use crate::run::{fail, history};
use crate::timeline::say;

type Body = StreamBody<BoxStream<'static, Result<Frame<Bytes>, Infallible>>>;

#[derive(Debug, Clone, Copy, Default)]
pub struct Health {
    /// Added to each request and each watch event, which makes the operator's caches stale.
    pub delay: Duration,
    /// Some requests fail, before or after they take effect.
    pub is_flaky: bool,
    /// Kills the operator right after this many more writes.
    pub crash_after_writes: Option<u32>,
}

/// Shows only one site's objects, as if each site were a Kubernetes cluster. An operator with several stores would
/// reconcile them in hash order, which differs between runs.
#[derive(Clone)]
pub struct Server {
    pub site: &'static str,
    pub api: Arc<Api>,
    pub health: Arc<Mutex<Health>>,
    pub growth: Option<Growth>,
}

impl Server {
    pub fn client(&self) -> kube::Client {
        let server = self.clone();
        let service = tower::service_fn(move |request| server.clone().serve(request));
        kube::Client::new(service, "default")
    }

    async fn serve(
        self,
        request: Request<kube::client::Body>,
    ) -> Result<Response<Body>, kube::Error> {
        let (request, body) = request.into_parts();
        let body = serde_json::from_slice(&body.collect_bytes().await?).unwrap_or(Value::Null);
        let query = url::form_urlencoded::parse(request.uri.query().unwrap_or("").as_bytes());
        let query: BTreeMap<String, String> = query.into_owned().collect();
        let (key, is_subresource) = parse_path(request.uri.path());
        self.delay().await;
        if query.contains_key("watch") {
            return Ok(respond(StatusCode::OK, self.watch(key, query)));
        }
        let is_flaky = lock(&self.health).is_flaky;
        let fails = || is_flaky && fastrand::u8(..8) == 0;
        let unavailable = Err(Rejection::ServiceUnavailable);
        let result = match fails() {
            true => unavailable.clone(),
            false => self.handle(&request.method, key, is_subresource, &query, body),
        };
        let (status, body) = match if fails() { unavailable } else { result } {
            Ok(body) => (StatusCode::OK, body),
            Err(rejection) => {
                let (code, reason) = (rejection.status(), format!("{rejection:?}"));
                let status = json!({"kind": "Status", "status": "Failure", "code": code.as_u16(), "reason": reason, "message": reason});
                (code, status)
            }
        };
        self.delay().await;
        Ok(respond(status, stream::iter([body]).boxed()))
    }

    async fn delay(&self) {
        let delay_ms_max = 3 + lock(&self.health).delay.as_millis() as u64;
        sleep(Duration::from_millis(fastrand::u64(1..delay_ms_max))).await
    }

    fn handle(
        &self,
        method: &Method,
        key: Key,
        is_subresource: bool,
        query: &BTreeMap<String, String>,
        mut body: Value,
    ) -> Result<Value, Rejection> {
        let api = &self.api;
        let written = match *method {
            _ if key.resource == "events" => {
                if let Some(note) = body["note"].as_str() {
                    say!("{}: {note}", text(&body, "/regarding/name"));
                }
                return Ok(json!({"metadata": {}}));
            }
            _ if query.contains_key("dryRun") => return Ok(body),
            Method::GET if key.name.is_empty() => {
                let all = api.list(&key.resource);
                let items = Vec::from_iter(all.iter().filter(|it| self.selects(it, query)));
                let version = api.version().to_string();
                return Ok(json!({"metadata": {"resourceVersion": version}, "items": items}));
            }
            Method::GET => return Ok(json!(api.get(&key).ok_or(Rejection::NotFound)?)),
            // Restore tests are not simulated, and a pending one would hold up retention.
            Method::POST if body["metadata"]["name"] == names::drill(self.site) => {
                Err(Rejection::Forbidden)
            }
            Method::POST => {
                let name = text(&body, "/metadata/name").to_owned();
                api.create(&Key { name, ..key }, body)
            }
            Method::PUT if is_subresource => api.update(&key, |object| {
                object["status"] = body["status"].take();
                object["metadata"]["resourceVersion"] = body["metadata"]["resourceVersion"].take();
            }),
            Method::PUT => api.update(&key, |object| {
                let status = object.get_mut("status").map(Value::take);
                *object = body;
                status.into_iter().for_each(|it| object["status"] = it);
            }),
            Method::PATCH if is_subresource => match self.growth.map(|it| it.resize) {
                None | Some(Resize::Unsupported) => Err(Rejection::NotFound),
                Some(_) => api.update(&key, |pod| {
                    let resources = body["spec"]["containers"][0]["resources"].take();
                    pod["spec"]["containers"][0]["resources"] = resources;
                    pod["metadata"]["resourceVersion"] = body["metadata"]["resourceVersion"].take();
                }),
            },
            Method::PATCH
                if key.resource == PVCS
                    && !body["spec"].is_null()
                    && !self.growth.is_some_and(|it| it.can_expand) =>
            {
                Err(Rejection::Forbidden)
            }
            Method::PATCH => api.patch(&key, &body),
            Method::DELETE => {
                let deleted = api.delete(&key, &body["preconditions"]);
                if deleted.is_ok() && key.resource == PODS {
                    self.check_stop(&key.name);
                }
                deleted
            }
            _ => unreachable!("the operator sends no {method} request"),
        };
        if let Ok(object) = &written
            && object["kind"] == "TaskStoreCluster"
        {
            inventory::promised(object);
        }
        let is_last = lock(&self.health).crash_after_writes.take_if(|left| {
            *left -= 1;
            *left == 0
        });
        if is_last.is_some() {
            say!("killed after a write");
            Process::current().kill();
        }
        Ok(json!(written?))
    }

    /// An in-place restore stops all members.
    fn check_stop(&self, pod: &str) {
        let store = self.api.get(&Key::new(CLUSTERS, self.site, self.site));
        if store.is_some_and(|it| it["status"]["operation"]["kind"] != "RestoreInPlace") {
            let checked = quorum::check_stop(&history(), self.site, pod, now());
            checked.unwrap_or_else(|violation| fail(violation));
        }
        quorum::record(&mut history(), pod, Member::Stopped);
    }

    fn watch(&self, key: Key, query: BTreeMap<String, String>) -> BoxStream<'static, Value> {
        let number = |name: &str| query[name].parse::<usize>().expect("a number");
        let timeout = Duration::from_secs(number("timeoutSeconds") as u64);
        let first = (self.clone(), number("resourceVersion"), key, query.clone());
        let events = stream::unfold(first, async |(server, mut next, key, query)| {
            let mut events = server.api.events.subscribe();
            let event = loop {
                let event = events.wait_for(|all| all.len() > next).await.ok()?[next].clone();
                next += 1;
                if event.key.resource == key.resource && server.selects(&event.object, &query) {
                    break json!({"type": event.kind, "object": event.object});
                }
            };
            server.delay().await;
            Some((event, (server, next, key, query)))
        });
        events.take_until(tokio::time::sleep(timeout)).boxed()
    }

    fn selects(&self, object: &Value, query: &BTreeMap<String, String>) -> bool {
        let labels = &object["metadata"]["labels"];
        let meets = |term: &str| match (term.split_once("!="), term.split_once('=')) {
            (Some((name, value)), _) => labels[name] != value,
            (None, Some((name, value))) => labels[name] == value,
            (None, None) => !labels[term].is_null(),
        };
        let has_label = |selector: &String| selector.split(',').all(meets);
        (object["metadata"]["namespace"] == self.site || labels["site"] == self.site)
            && query.get("labelSelector").is_none_or(has_label)
    }
}

/// Also returns whether the path names a subresource: `status`, or a pod's `resize`.
fn parse_path(path: &str) -> (Key, bool) {
    let parts = Vec::from_iter(path.split('/'));
    let (namespace, rest) = match &parts[..] {
        ["", "api", _, rest @ ..] | ["", "apis", _, _, rest @ ..] => match rest {
            ["namespaces", namespace, rest @ ..] => (*namespace, rest),
            rest => ("", rest),
        },
        _ => unreachable!("the operator does not request {path}"),
    };
    let name = rest.get(1).unwrap_or(&"");
    (Key::new(rest[0], namespace, name), rest.len() > 2)
}

fn respond(status: StatusCode, lines: BoxStream<'static, Value>) -> Response<Body> {
    let frames = lines.map(|line| Ok(Frame::data(format!("{line}\n").into())));
    let mut response = Response::new(StreamBody::new(frames.boxed()));
    *response.status_mut() = status;
    response
}
