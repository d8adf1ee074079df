//! Runs whole reconciles against a mock API server, with unreachable members.

mod app_pods;
mod environment;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crds::conditions::get;
use crds::names::{annotation, label};
use crds::{ConditionType, TaskStoreCluster};
use k8s_openapi::api::apps::v1::Deployment;
use operator::context::Context;
use operator::observe::{Cache, Caches, ClusterObject};
use operator::reconcile::reconcile;
use operator::resources::{self, pod};
use operator::world::{StartMode, key};
use operator::{certificates, orphans};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::world::World;
use crate::world::fields::merge;
use crate::world::server::{CLUSTER, Server, failed, list};

const CORE: &str = "/api/v1/namespaces/shop";
const READ_SECRETS: &str = "GET /api/v1/namespaces/shop/secrets";
/// A loopback address where nothing listens on a member's port.
const UNREACHABLE: &str = "127.74.9.9";
/// A priority class that does not exist.
const WRONG_CLASS: &str = "hihg";
/// An image that an admission policy forbids.
const WRONG_IMAGE: &str = "elsewhere.example/taskstore:2";

/// Returns how many Gi of memory a pod requests.
fn memory(pod: &Value) -> u64 {
    let containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    let asked = containers.filter_map(|it| it["resources"]["requests"]["memory"].as_str());
    let asked = asked.filter_map(|amount| amount.strip_suffix("Gi")?.parse::<u64>().ok());
    asked.sum()
}

impl Server {
    /// Begins with a settled store of three members, of which only the cluster, the volumes and the pods exist.
    fn with_store() -> Self {
        let server = Self::default();
        let cluster = World::settled_with(3).cluster.unwrap();
        let status = cluster.status.clone().unwrap();
        let cluster_id = status.identity.unwrap().cluster_id;
        for member in &status.members {
            let uid = member.pvc_uid.as_deref().unwrap();
            let mut claim = json!(resources::pvc::build(&cluster, &cluster_id, member.id));
            claim["metadata"]["uid"] = json!(uid);
            claim["metadata"]["labels"][label::FORMATTED] = json!("true");
            let path = format!("{CORE}/persistentvolumeclaims/{}", member.pod);
            server.put(&path, claim);
            let identity = pod::Identity {
                cluster_id: &cluster_id,
                member: member.id,
                volume: &member.pod,
                volume_uid: uid,
                ..pod::Identity::PLACEHOLDER
            };
            let mut pod = json!(pod::build(
                &cluster,
                &identity,
                "taskstore:1",
                StartMode::Serve,
                true
            ));
            pod["status"] = json!({
                "phase": "Running", "podIP": UNREACHABLE, "conditions": [{"type": "Ready", "status": "True"}],
            });
            server.put(&format!("{CORE}/pods/{}", member.pod), pod);
        }
        server.put(CLUSTER, json!(cluster));
        server
    }

    /// Rejects the pods that contain `text`, as an admission policy would.
    fn forbid_pods_with(&self, text: &'static str, message: String) {
        self.intercept(move |request, _| {
            let is_forbidden =
                request.line.contains("/pods") && request.body["spec"].to_string().contains(text);
            is_forbidden.then(|| failed(403, "Forbidden", &message))
        });
    }

    /// Limits the Gi of memory that all pods together may request.
    fn set_quota(&self, quota: u64) {
        self.intercept(move |request, objects| {
            let asked = memory(&request.body);
            let used: u64 = list(objects, "pods").iter().map(memory).sum();
            let message = format!(
                "pods \"demo-0-0\" is forbidden: exceeded quota: team, requested: requests.memory={asked}Gi, \
                 used: requests.memory={used}Gi, limited: requests.memory={quota}Gi"
            );
            let is_new_pod = request.line.starts_with(&format!("POST {CORE}/pods"));
            (is_new_pod && used + asked > quota).then(|| failed(403, "Forbidden", &message))
        });
    }

    fn cached<K: DeserializeOwned + ClusterObject, P: Clone + From<K>>(
        &self,
        kind: &str,
    ) -> Cache<P> {
        let found = list(&self.objects(), kind).into_iter();
        let found = found.map(|object| serde_json::from_value::<K>(object).unwrap());
        Cache::filled(found.collect::<Vec<_>>())
    }

    fn caches(&self) -> Caches {
        use k8s_openapi::api::core::v1::{
            ConfigMap, PersistentVolumeClaim, Pod, Service, ServiceAccount,
        };
        use k8s_openapi::api::policy::v1::PodDisruptionBudget;
        Caches {
            pods: self.cached::<Pod, _>("pods"),
            claims: self.cached::<PersistentVolumeClaim, _>("persistentvolumeclaims"),
            services: self.cached::<Service, _>("services"),
            accounts: self.cached::<ServiceAccount, _>("serviceaccounts"),
            config_maps: self.cached::<ConfigMap, _>("configmaps"),
            budgets: self.cached::<PodDisruptionBudget, _>("poddisruptionbudgets"),
            deployments: self.cached::<Deployment, _>("deployments"),
            ..Caches::default()
        }
    }

    fn cluster(&self) -> TaskStoreCluster {
        serde_json::from_value(self.get(CLUSTER)).unwrap()
    }

    /// Returns the paths of all objects but events.
    fn names(&self) -> BTreeSet<String> {
        let objects = self.objects();
        let lasting = objects.keys().filter(|path| !path.contains("/events/"));
        lasting.cloned().collect()
    }

    fn delete(&self, is_lost: impl Fn(&str) -> bool) {
        self.objects().retain(|path, _| !is_lost(path));
    }

    /// Sets a field of the spec, which makes it the next generation.
    fn set(&self, field: &str, value: Value) {
        self.edit(CLUSTER, |cluster| {
            cluster["spec"][field] = value;
            let generation = &mut cluster["metadata"]["generation"];
            *generation = json!(generation.as_i64().unwrap() + 1);
        });
    }

    /// Returns why the spec is rejected, if it is.
    fn rejection(&self) -> Option<String> {
        let conditions = self.cluster().status.unwrap().conditions;
        let reported = get(&conditions, ConditionType::Progressing).unwrap();
        (reported.reason == "InvalidSpec").then(|| reported.message.clone())
    }

    /// Runs reconciles until they change nothing more.
    async fn settle(&self, operator: &Arc<Context>) {
        for _ in 0..50 {
            let before = self.objects().clone();
            let cluster = Arc::new(self.cluster());
            let done = reconcile(cluster.clone(), operator.clone(), self.caches()).await;
            let is_opening = || operator.members.is_opening(&key(&cluster));
            let was_opening = is_opening();
            while is_opening() {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
            if !was_opening && done.is_ok() && *self.objects() == before {
                return;
            }
        }
        panic!("it never settles: {:#?}", self.cluster().status);
    }
}

fn certificates_in(pem: &Value) -> usize {
    let text: k8s_openapi::ByteString = serde_json::from_value(pem.clone()).unwrap();
    let text = String::from_utf8(text.0).unwrap();
    operator::authorities::fingerprints(&text).len()
}

#[tokio::test]
async fn deleted_objects_are_recreated_and_an_idle_store_reads_no_secret() {
    let server = Server::with_store();
    let operator = server.operator().await;
    server.settle(&operator).await;
    let (all, ca) = (
        server.names(),
        server.get(&format!("{CORE}/configmaps/demo-ca")),
    );
    server.forget_requests();
    server.settle(&operator).await;
    assert_eq!(server.requests(READ_SECRETS), []);

    server.delete(|path| path.contains("/secrets/") || path.contains("/configmaps/"));
    server.settle(&operator).await;
    assert_eq!(server.names(), all);
    assert_eq!(
        server.get(&format!("{CORE}/configmaps/demo-ca"))["data"],
        ca["data"]
    );

    // The Secrets go one after the other, while the operator looks at them.
    let mut are_lost = false;
    server.intercept(move |request, objects| {
        if !are_lost && request.line.starts_with(&format!("POST {CORE}/configmaps")) {
            objects.retain(|path, _| !path.contains("/secrets/"));
            are_lost = true;
        }
        None
    });
    server.delete(|path| path.contains("/configmaps/"));
    server.settle(&operator).await;
    assert_eq!(server.names(), all);

    server.delete(|path| path.contains("/secrets/"));
    server.edit(CLUSTER, |cluster| {
        cluster["metadata"]["annotations"] = json!({"look": "again"})
    });
    server.settle(&operator).await;
    assert_eq!(server.names(), all);
}

#[tokio::test]
async fn conditions_name_members_by_their_pods() {
    let server = Server::with_store();
    server.settle(&server.operator().await).await;
    let conditions = server.cluster().status.unwrap().conditions;
    let ready = &get(&conditions, ConditionType::Ready).unwrap().message;
    assert!(ready.contains("demo-1-1, demo-1-2, demo-1-3"), "{ready}");
}

#[tokio::test]
async fn after_a_lost_ca_key_certificates_stay_until_all_trust_the_new_ca() {
    let server = Server::with_store();
    server.settle(&server.operator().await).await;
    let (all, own) = (server.names(), format!("{CORE}/secrets/demo-1-1-tls"));
    let (clients, public) = (
        format!("{CORE}/secrets/demo-client-tls"),
        format!("{CORE}/configmaps/demo-ca"),
    );
    let before = [&own, &clients].map(|path| server.get(path));
    server.delete(|path| path.ends_with("/secrets/demo-ca") || path.ends_with("/pods/demo-1-2"));
    server.settle(&server.operator().await).await;
    assert_eq!(
        server.names(),
        all,
        "the pod that was lost meanwhile is back, too"
    );
    let after = [&own, &clients].map(|path| server.get(path));
    for (entry, is_kept) in [("peer.crt", true), ("peer.key", true), ("ca.crt", false)] {
        let [one, other] = [&before[0], &after[0]].map(|secret| secret["data"][entry].clone());
        assert_eq!(one == other, is_kept, "{entry}");
    }
    assert_eq!(before[1]["data"]["tls.crt"], after[1]["data"]["tls.crt"]);
    assert_eq!(certificates_in(&after[0]["data"]["ca.crt"]), 2);
    let public = server.get(&public)["data"]["ca.crt"]
        .as_str()
        .unwrap()
        .to_owned();
    assert_eq!(operator::authorities::fingerprints(&public).len(), 2);
    assert!(certificates::expires(public.as_bytes()).is_ok());
    let rotation = server.cluster().status.unwrap().tls.unwrap().rotation;
    assert!(
        rotation.is_some(),
        "the next steps are those of any rotation"
    );
}

#[tokio::test]
async fn when_all_secrets_are_lost_the_published_ca_stays_trusted_while_members_use_it() {
    for (do_members_run, trusted) in [(true, 2), (false, 1)] {
        let server = Server::with_store();
        server.settle(&server.operator().await).await;
        let published = || {
            let found = server.get(&format!("{CORE}/configmaps/demo-ca"));
            operator::authorities::fingerprints(found["data"]["ca.crt"].as_str().unwrap())
        };
        let before = published();
        server.delete(|path| {
            path.contains("/secrets/") || !do_members_run && path.contains("/pods/")
        });
        server.settle(&server.operator().await).await;
        assert_eq!(published().len(), trusted);
        assert_eq!(published().contains(&before[0]), do_members_run);
        let own = server.get(&format!("{CORE}/secrets/demo-1-1-tls"));
        assert_eq!(certificates_in(&own["data"]["ca.crt"]), trusted);
    }
}

#[tokio::test]
async fn a_lost_pod_is_recreated_from_the_accepted_spec() {
    let server = Server::with_store();
    server.settle(&server.operator().await).await;
    let before = server.get(&format!("{CORE}/pods/demo-1-1"));
    let message = format!(
        "pods \"demo-0-0\" is forbidden: no PriorityClass with name {WRONG_CLASS} was found"
    );
    server.forbid_pods_with(WRONG_CLASS, message);
    server.edit(CLUSTER, |cluster| {
        cluster["spec"]["scheduling"]["priorityClassName"] = json!(WRONG_CLASS);
        cluster["metadata"]["generation"] = json!(2);
    });
    server.delete(|path| path.ends_with("/pods/demo-1-2"));
    server.settle(&server.operator().await).await;
    let again = server.get(&format!("{CORE}/pods/demo-1-2"));
    assert_eq!(again["spec"]["priorityClassName"], Value::Null);
    assert_eq!(again["spec"]["hostname"], "demo-1-2");
    assert_eq!(server.get(&format!("{CORE}/pods/demo-1-1")), before);
    let conditions = server.cluster().status.unwrap().conditions;
    let reported = get(&conditions, ConditionType::Progressing).unwrap();
    let words = "spec.scheduling.priorityClassName: no PriorityClass with name hihg was found; the last valid";
    assert!(reported.message.starts_with(words), "{}", reported.message);
    let spec = &server.cluster().spec;
    assert_eq!(
        spec.scheduling.priority_class_name.as_deref(),
        Some(WRONG_CLASS)
    );
}

#[tokio::test]
async fn a_forbidden_image_is_reported_and_a_lost_pod_keeps_the_previous_one() {
    let app = |image| json!({"spec": {"containers": [{"name": "app", "image": image}]}});
    for (field, good, wrong) in [
        ("image", Value::Null, json!(WRONG_IMAGE)),
        ("template", app("app:1"), app(WRONG_IMAGE)),
    ] {
        let server = Server::with_store();
        let operator = server.operator().await;
        server.forbid_pods_with(WRONG_IMAGE, "a policy allows only our own registry".into());
        server.set(field, good);
        // The pods are made again, so that they are those of the good spec.
        server.delete(|path| path.contains("/pods/"));
        server.settle(&operator).await;
        let all = server.names();
        server.set(field, wrong);
        server.delete(|path| path.ends_with("/pods/demo-1-2"));
        server.settle(&operator).await;
        assert_eq!(server.names(), all, "{field}");
        let reported = server.rejection().expect(field);
        let words = format!("spec.{field}: a policy allows only our own registry; the last valid");
        assert!(reported.starts_with(&words), "{reported}");
    }
}

#[tokio::test]
async fn resources_are_accepted_only_if_the_quota_fits_all_members() {
    let asking = |memory: u64| json!({"requests": {"memory": format!("{memory}Gi")}});
    // With 5Gi, two members would get their new pods and the third would not.
    for (quota, raised, fits) in [(4, 3, false), (5, 2, false), (6, 2, true)] {
        let server = Server::with_store();
        let operator = server.operator().await;
        server.set("resources", asking(1));
        server.delete(|path| path.contains("/pods/"));
        server.settle(&operator).await;
        server.set_quota(quota);
        server.set("resources", asking(raised));
        server.settle(&operator).await;
        let reported = server.rejection();
        assert_eq!(reported.is_none(), fits, "{quota}: {reported:?}");
        assert!(
            reported.is_none_or(|reported| reported.starts_with("spec.resources: ")
                && reported.contains("quota: team"))
        );

        let lost = format!("{CORE}/pods/demo-1-2");
        server.delete(|path| path == lost);
        server.settle(&operator).await;
        let expected = if fits { raised } else { 1 };
        assert_eq!(memory(&server.get(&lost)), expected, "{quota}");

        server.set_quota(3 * raised);
        server.settle(&operator).await;
        assert_eq!(server.rejection(), None, "the quota was raised");
    }
}

#[tokio::test]
async fn pause_applies_even_in_an_invalid_spec() {
    let server = Server::with_store();
    let operator = server.operator().await;
    server.settle(&operator).await;
    server.set("replicas", json!(4));
    server.set("paused", json!(true));
    let lost = format!("{CORE}/pods/demo-1-2");
    server.delete(|path| path == lost);
    server.settle(&operator).await;
    assert_eq!(server.get(&lost), Value::Null);
}

#[tokio::test]
async fn user_metadata_on_the_ca_and_secrets_is_kept_without_extra_reads() {
    let server = Server::with_store();
    let operator = server.operator().await;
    server.settle(&operator).await;
    let paths = ["configmaps/demo-ca", "secrets/demo-client-tls"].map(|it| format!("{CORE}/{it}"));
    let noted =
        json!({"metadata": {"labels": {"team": "shop"}, "annotations": {"copy-to": "app"}}});
    for path in &paths {
        merge(server.objects().get_mut(path).unwrap(), noted.clone());
    }
    server.forget_requests();
    server.settle(&operator).await;
    assert_eq!(server.requests(READ_SECRETS), []);

    let before = paths.each_ref().map(|path| server.get(path));
    server.set("tls", json!({"rotate": "now"}));
    server.settle(&operator).await;
    for (path, before) in paths.iter().zip(before) {
        let after = server.get(path);
        assert_ne!(after["data"], before["data"], "{path}");
        assert!(resources::covers(&after, &noted), "{}", after["metadata"]);
    }
}

#[tokio::test]
async fn the_published_ca_is_deleted_with_its_cluster_but_copies_are_kept() {
    let server = Server::with_store();
    let operator = server.operator().await;
    server.settle(&operator).await;
    let path = format!("{CORE}/configmaps/demo-ca");
    let mut copy = server.get(&path);
    assert_eq!(copy["metadata"]["ownerReferences"], Value::Null);
    assert_eq!(
        copy["metadata"]["annotations"][annotation::CA_OF],
        "shop/demo"
    );
    copy["metadata"]["namespace"] = json!("app");
    let elsewhere = "/api/v1/namespaces/app/configmaps/demo-ca";
    server.put(elsewhere, copy.clone());
    // After `kubectl delete --cascade=orphan`, the pods remain, or only the Services of a hibernated cluster.
    for remaining in ["/pods/", "/services/"] {
        let gone = ("shop".to_owned(), "demo".to_owned());
        let deleted = orphans::delete_ca(&operator.client, &server.caches(), &gone).await;
        deleted.unwrap();
        assert_ne!(server.get(&path), Value::Null, "{remaining} remain");
        server.delete(|path| path.contains(remaining));
    }
    for namespace in ["app", "shop"] {
        let gone = (namespace.to_owned(), "demo".to_owned());
        let deleted = orphans::delete_ca(&operator.client, &server.caches(), &gone).await;
        deleted.unwrap();
    }
    assert_eq!(
        (server.get(&path), server.get(elsewhere)),
        (Value::Null, copy)
    );
}
