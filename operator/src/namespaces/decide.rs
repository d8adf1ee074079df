//! Decides what a resource may do to its store now.

use crds::destination::Lineage;
use crds::namespace::Grant;
use crds::{MemberId, Reason, TaskStoreCluster, TaskStoreNamespace};
use kube::ResourceExt;

use super::inventory::{Goal, has_active_schedules};
use super::status::State;
use crate::world::{Key, identity, recorded};

/// What resources depend on in a cluster. A change of it triggers their reconciles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    grants: Vec<Grant>,
    store: Store,
    pub ca: Option<Ca>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Store {
    Starting,
    /// It takes no changes, and that is intended. With the reason in words.
    Closed(Reason, &'static str),
    Running(Lineage, Option<MemberId>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ca {
    Pem(String),
    InSecret(String),
}

impl Cluster {
    /// `published` is the CA that the operator has issued.
    pub fn of(cluster: &TaskStoreCluster, published: Option<String>) -> Cluster {
        let (spec, status) = (&cluster.spec, recorded(cluster));
        let store = match identity(cluster).filter(|it| it.initialized) {
            _ if spec.paused => Store::Closed(Reason::PausedBySpec, "is paused"),
            _ if spec.hibernated => Store::Closed(Reason::Hibernated, "is hibernated"),
            _ if status.successor.is_some() => Store::Closed(Reason::Sealed, "is sealed"),
            // A recovery is a standby that promotes itself.
            _ if status.standby.is_some() && status.predecessor.is_none() => {
                Store::Closed(Reason::Standby, "is a standby")
            }
            None => Store::Starting,
            Some(identity) => {
                let mut members = status.members.iter();
                let leader = members.find(|it| Some(&it.pod) == status.leader.as_ref());
                let leader = leader.filter(|it| it.id.incarnation() == identity.incarnation);
                Store::Running(identity.lineage(), leader.map(|it| it.id))
            }
        };
        let secret = spec.tls.secret_name.clone();
        Cluster {
            grants: spec.grants.clone(),
            store,
            ca: secret.map(Ca::InSecret).or(published.map(Ca::Pem)),
        }
    }

    /// A store namespace belongs to the Kubernetes namespace that it is granted to, or else to the cluster's.
    pub fn is_owned_by(&self, resource: &TaskStoreNamespace) -> bool {
        let name = resource.name_any();
        let grant = self.grants.iter().find(|it| it.namespace == name);
        let owner = grant.map_or_else(|| cluster_of(resource).0, |it| it.to.clone());
        resource.namespace() == Some(owner)
    }
}

pub fn cluster_of(resource: &TaskStoreNamespace) -> Key {
    let cluster = &resource.spec.cluster;
    let namespace = cluster.namespace.clone().or_else(|| resource.namespace());
    (namespace.unwrap_or_default(), cluster.name.clone())
}

#[derive(Debug, PartialEq, Eq)]
pub enum Decision {
    Report(State),
    /// To the leader, if there is one.
    Send(Goal, Option<MemberId>),
}

pub fn decide(resource: &TaskStoreNamespace, cluster: Option<&Cluster>) -> Decision {
    let (namespace, name) = cluster_of(resource);
    let store = format!("TaskStoreCluster {namespace}/{name}");
    let Some(cluster) = cluster else {
        let message =
            format!("{store} does not exist, or the operator does not watch its namespace");
        return Decision::Report(State::Waiting(Reason::ClusterNotFound, message));
    };
    match (&cluster.store, cluster.is_owned_by(resource)) {
        (Store::Running(_, leader), false) if has_active_schedules(resource) => {
            Decision::Send(Goal::Pause, *leader)
        }
        (_, false) => Decision::Report(not_granted(resource)),
        (Store::Running(lineage, leader), true) => {
            Decision::Send(Goal::Apply(lineage.clone()), *leader)
        }
        (Store::Closed(reason, why), true) => Decision::Report(State::Suspended(
            *reason,
            format!("not applied while {store} {why}"),
        )),
        (Store::Starting, true) => Decision::Report(State::Waiting(
            Reason::NotInitialized,
            format!("waiting for {store} to start"),
        )),
    }
}

/// What remains to do for a deleted resource. `None` if none of its schedules can run.
pub fn decide_deleted(
    resource: &TaskStoreNamespace,
    cluster: Option<&Cluster>,
) -> Option<Decision> {
    let waiting = |reason, why| {
        let (namespace, name) = cluster_of(resource);
        let message =
            format!("cannot pause the schedules while TaskStoreCluster {namespace}/{name} {why}");
        Some(Decision::Report(State::Waiting(reason, message)))
    };
    match cluster.filter(|_| has_active_schedules(resource))?.store {
        Store::Running(_, leader) => Some(Decision::Send(Goal::Pause, leader)),
        Store::Closed(Reason::Sealed | Reason::Standby, _) => None,
        Store::Closed(reason, why) => waiting(reason, why),
        Store::Starting => waiting(Reason::NotInitialized, "is starting"),
    }
}

pub fn not_granted(resource: &TaskStoreNamespace) -> State {
    let (name, own) = (
        resource.name_any(),
        resource.namespace().unwrap_or_default(),
    );
    let (namespace, cluster) = cluster_of(resource);
    let store = format!("TaskStoreCluster {namespace}/{cluster}");
    let message = match namespace == own {
        true => format!("spec.grants of {store} gives {name} to another Kubernetes namespace"),
        false => format!("{store} does not have {{namespace: {name}, to: {own}}} in spec.grants"),
    };
    State::Waiting(Reason::NotGranted, message)
}
