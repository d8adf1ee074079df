//! Returns what an operator sees when each of its watches lags by a different time.

use crds::TaskStoreCluster;
use operator::world::Observed;

pub type View = (TaskStoreCluster, Observed);

/// Number of watched kinds: clusters, volumes, pods, budgets, members' reports, services, accounts, backups and
/// Deployments.
pub const KINDS: usize = 9;

/// Returns the last of `views`, but takes every kind of object from a view of its own.
pub fn seen(views: &[View], at: [usize; KINDS]) -> View {
    let [
        cluster,
        volumes,
        pods,
        budget,
        members,
        services,
        accounts,
        backups,
        deployments,
    ] = at.map(|at| &views[at]);
    let mut seen = views.last().expect("there was a look").1.clone();
    let status = cluster.0.status.as_ref();
    // Without a recorded identity, the operator lists volumes and pods anew.
    if status.is_some_and(|status| status.identity.is_some()) {
        seen.volumes.clone_from(&volumes.1.volumes);
        seen.pods.clone_from(&pods.1.pods);
        seen.on_excluded_nodes.clone_from(&pods.1.on_excluded_nodes);
        seen.restore_test.clone_from(&pods.1.restore_test);
    }
    seen.budget.clone_from(&budget.1.budget);
    seen.members.clone_from(&members.1.members);
    seen.client_service.clone_from(&services.1.client_service);
    seen.unready_published_by = services.1.unready_published_by;
    seen.app_pods.clone_from(&deployments.1.app_pods);
    seen.peer_service.clone_from(&services.1.peer_service);
    seen.account.clone_from(&accounts.1.account);
    seen.backups.objects.clone_from(&backups.1.backups.objects);
    (cluster.0.clone(), seen)
}
