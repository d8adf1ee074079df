//! The list of e2e tests. To add one, write `pub async fn name(test: TestContext) -> Result<()>` and list it here.

use super::*;

macro_rules! stories {
    ($($about:ident $needs:ident $name:literal => $function:path;)*) => {
        vec![$(Entry {
            name: $name,
            needs: Needs::$needs,
            about: About::$about,
            run: |story| Box::pin($function(story)),
        }),*]
    };
}

/// Returns all tests in run order.
pub fn all() -> Vec<Entry> {
    stories! {
        // The longest test mostly waits, so it starts first and the others run alongside it.
        Product AnyCluster "certificates-and-ca-replaced" => rotation::certificates_and_ca;
        Product AnyCluster "rules" => create::rules;
        Product AnyCluster "create" => create::create;
        Product AnyCluster "pod-killed" => pods::pod_killed;
        Product AnyCluster "leader-pod-deleted" => pods::leader_pod_deleted;
        Product AnyCluster "all-pods-killed" => pods::all_killed;
        Product AnyCluster "volume-lost-member-replaced" => replace::volume_lost;
        Product AnyCluster "all-sizes" => scale::all_sizes;
        Product AnyCluster "rolling-change" => rollout::resources;
        Product AnyCluster "restart-on-request" => rollout::on_request;
        Product AnyCluster "bad-image-then-fix" => rollout::bad_image_then_fix;
        Product AnyCluster "hibernate-and-wake" => hibernation::hibernate_and_wake;
        Product AnyCluster "leader-fenced" => fence::leader_fenced;
        Product AnyCluster "accounts-and-rules" => accounts::do_what_the_rules_say;
        Product AnyCluster "served-to-clients-outside" => exposed::to_clients_outside;
        Product AnyCluster "delete-and-create" => recreate::delete_and_create;
        Product AnyCluster "volumes-back-under-new-claims" => came_back::under_new_claims;
        Product AnyCluster "volume-of-another-store" => foreign::volume;
        Product AnyCluster "status-lost" => operators::status_lost;
        Product AnyCluster "page-readme" => docs::readme;
        Product AnyCluster "page-installing" => docs::installing;
        Product AnyCluster "page-operating" => docs::operating;
        Product AnyCluster "page-recovery" => docs::recovery;
        Product AnyCluster "page-access" => docs::access;
        Product AnyCluster "page-python" => docs::python;

        Product LocalCluster "bucket" => bucket::fit_for_backups;
        Product LocalCluster "leader-killed" => pods::leader_killed;
        Product LocalCluster "volume-damaged-member-replaced" => replace::volume_damaged;
        Product LocalCluster "majority-lost-and-two-survive" => survivors::two_of_five;
        Product LocalCluster "namespace-lost-and-restored" => restore::namespace_lost;
        Product LocalCluster "store-gone-back-in-place" => in_place::gone_back;
        Product LocalCluster "all-volumes-lost-and-gone-back" => in_place::volumes_lost;
        Product LocalCluster "disk-full" => disk::full_on_one_member;
        Product LocalCluster "volumes-grow" => grow::volumes_grow;
        Product LocalCluster "rolling-image-change" => rollout::image_of_three;
        Product LocalCluster "rolling-image-change-of-five" => rollout::image_of_five;
        Product LocalCluster "next-version-and-back" => version::next_and_back;
        Product LocalCluster "sidecar-app-crashes-and-changes" => sidecar::app_crashes_and_changes;
        Product LocalCluster "broken-while-paused" => paused::broken;
        Product LocalCluster "page-backups" => docs::backups;
        Product LocalCluster "backed-up" => backup::backed_up;
        Product LocalCluster "backed-up-on-a-volume" => backup_folder::on_a_volume;
        Product LocalCluster "certificate-of-the-user" => certificate::of_the_user;

        Product AnyNodes "operator-killed-in-bootstrap" => bootstrap::operator_killed;
        Product AnyNodes "scale-3-5-3-with-drains" => scale::out_and_in;
        Product AnyNodes "all-nodes-drained" => drains::all_nodes;
        Product AnyNodes "all-nodes-drained-in-scale" => drains::in_scale;
        Product AnyNodes "all-nodes-drained-in-rollout" => drains::in_rollout;
        Product AnyNodes "all-nodes-drained-in-replacement" => drains::in_replacement;
        Product AnyNodes "drained-member-replaced" => drains::replaced;
        Product AnyNodes "node-with-two-voters-drained" => drains::two_voters_on_a_node;
        Product AnyNodes "certificates-tidied-up" => tidied::certificates;
        Product AnyNodes "two-operators-at-once" => operators::two_at_once;
        Product AnyNodes "demo" => demo::short;

        Harness LocalNodes "pods-find-each-other" => harness::pods_find_each_other;
        Harness LocalNodes "node-returns" => harness::node_returns;
        Harness LocalNodes "node-is-cut-off" => harness::node_is_cut_off;
        Harness LocalNodes "cluster-up-twice" => harness::up_twice;
        Product LocalNodes "members-spread-without-zones" => zones::spread_without_zones;
        Product LocalNodes "kubectl-taskstore" => plugin::asked;
        Product LocalNodes "leader-killed-without-dns" => pods::leader_killed_without_dns;
        Product LocalNodes "node-lost-member-replaced" => replace::node_lost;
        Product LocalNodes "leader-cut-off-and-replaced" => liveness::leader_cut_off;
        Product LocalNodes "kubelet-silent-member-stays" => liveness::kubelet_silent;
        Product LocalNodes "majority-lost-and-recovered" => recover::majority_lost;
        Product LocalNodes "majority-cut-off-and-given-up" => cut_off::majority;
        Product LocalNodes "minority-cut-off-and-store-gone-back" => left_behind::minority;
        Product LocalNodes "majority-cut-off-and-store-gone-back" => left_behind::majority;
        Product LocalNodes "callers-and-replaced-keys" => token_keys::replaced;
        Product LocalNodes "installed-from-a-release" => release::installed;
        Product LocalNodes "operator-upgraded-and-gone" => operators::upgraded_and_gone;

        Product QuietCluster "nothing-asked-at-rest" => rest::nothing_asked;
        Product QuietCluster "operator-frozen-and-back" => frozen::operator;

        Product WholeMachine "kubernetes-lost-and-restored" => restore::kubernetes_lost;
        // This test leaves a cluster without the product behind, so it runs last.
        Harness WholeMachine "cluster-killed-up-leaves-nothing" => harness::killed_up_leaves_nothing;
    }
}
