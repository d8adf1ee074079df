//! Keeps the Services as the API server stores them, so that a changed spec shows as drift, and the repair is the
//! operator's own patch.

use operator::actions::Singleton;
use std::collections::BTreeMap;

use crds::TaskStoreCluster;
use k8s_openapi::api::core::v1::Service;
use operator::observe::{app_pods, objects};
use operator::resources::service;
use operator::world::Observed;
use serde_json::{Value, json};

use super::World;
use super::fields::merge;

/// Services by name, as JSON.
pub type Services = BTreeMap<String, Value>;

fn rendered(singleton: Singleton, cluster: &TaskStoreCluster) -> Option<Service> {
    match singleton {
        Singleton::ServiceAccount => None,
        Singleton::PeerService => Some(service::peers(cluster)),
        Singleton::ClientService => Some(service::clients(cluster)),
    }
}

fn name(service: &Service) -> String {
    service.metadata.name.clone().expect("a Service has a name")
}

fn read(stored: &Value) -> Service {
    serde_json::from_value(stored.clone()).expect("a Service is stored")
}

impl World {
    pub(super) fn create_service(&mut self, singleton: Singleton, cluster: &TaskStoreCluster) {
        if let Some(service) = rendered(singleton, cluster) {
            self.services.insert(name(&service), json!(service));
        }
    }

    pub(super) fn repair_service(&mut self, singleton: Singleton, cluster: &TaskStoreCluster) {
        if let Some(wanted) = rendered(singleton, cluster) {
            let stored = self.services.get_mut(&name(&wanted)).expect("it exists");
            let patch = service::repair(&read(stored).metadata, &wanted);
            merge(stored, patch);
        }
    }

    pub(super) fn publish_unready(&mut self, is_on: bool) {
        let stored = self.services.get_mut("demo").expect("it exists");
        merge(stored, service::publish_unready(is_on));
    }

    /// Compares the stored Services with the spec, as the operator does.
    pub(super) fn compare_services(&self, observed: &mut Observed) {
        let Some(cluster) = &self.cluster else { return };
        if let Some(stored) = self.services.get("demo") {
            observed.unready_published_by = app_pods::unready_published_by(&read(stored));
        }
        for (singleton, object) in [
            (Singleton::PeerService, &mut observed.peer_service),
            (Singleton::ClientService, &mut observed.client_service),
        ] {
            let wanted = rendered(singleton, cluster).expect("it is a Service");
            let stored = self.services.get(&name(&wanted)).map(read);
            if let (Some(object), Some(stored)) = (object, stored) {
                object.drift = objects::singleton(&stored, &wanted, cluster).drift;
            }
        }
    }
}
