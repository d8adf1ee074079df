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
        Product AnyCluster "certificates-and-ca-replaced" => security::ca_rotation::certificates_and_ca;
        Product AnyCluster "rules" => lifecycle::create::rules;
        Product AnyCluster "create" => lifecycle::create::create;
        Product AnyCluster "pod-killed" => failover::pods::pod_killed;
        Product AnyCluster "leader-pod-deleted" => failover::pods::leader_pod_deleted;
        Product AnyCluster "all-pods-killed" => failover::pods::all_killed;
        Product AnyCluster "volume-lost-member-replaced" => failover::replace::volume_lost;
        Product AnyCluster "all-sizes" => lifecycle::scale::all_sizes;
        Product AnyCluster "rolling-change" => lifecycle::rollout::resources;
        Product AnyCluster "restart-on-request" => lifecycle::rollout::on_request;
        Product AnyCluster "bad-image-then-fix" => lifecycle::rollout::bad_image_then_fix;
        Product AnyCluster "hibernate-and-wake" => lifecycle::hibernation::hibernate_and_wake;
        Product AnyCluster "leader-fenced" => failover::fence::leader_fenced;
        Product AnyCluster "accounts-and-rules" => security::rbac::do_what_the_rules_say;
        Product AnyCluster "served-to-clients-outside" => lifecycle::service::to_clients_outside;
        Product AnyCluster "delete-and-create" => lifecycle::recreate::delete_and_create;
        Product AnyCluster "volumes-back-under-new-claims" => recovery::from_claims::under_new_claims;
        Product AnyCluster "volume-of-another-store" => lifecycle::foreign_volume::volume;
        Product AnyCluster "status-lost" => operator::resilience::status_lost;
        Product AnyCluster "page-readme" => docs::readme;
        Product AnyCluster "page-installing" => docs::installing;
        Product AnyCluster "page-operating" => docs::operating;
        Product AnyCluster "page-recovery" => docs::recovery;
        Product AnyCluster "page-access" => docs::access;
        Product AnyCluster "page-python" => docs::python;

        Product LocalCluster "bucket" => backup::destination_check::fit_for_backups;
        Product LocalCluster "leader-killed" => failover::pods::leader_killed;
        Product LocalCluster "volume-damaged-member-replaced" => failover::replace::volume_damaged;
        Product LocalCluster "majority-lost-and-two-survive" => recovery::survivors::two_of_five;
        Product LocalCluster "namespace-lost-and-restored" => backup::restore::namespace_lost;
        Product LocalCluster "store-gone-back-in-place" => backup::in_place::gone_back;
        Product LocalCluster "all-volumes-lost-and-gone-back" => backup::in_place::volumes_lost;
        Product LocalCluster "disk-full" => failover::disk::full_on_one_member;
        Product LocalCluster "volumes-grow" => lifecycle::volume_expansion::volumes_grow;
        Product LocalCluster "rolling-image-change" => lifecycle::rollout::image_of_three;
        Product LocalCluster "rolling-image-change-of-five" => lifecycle::rollout::image_of_five;
        Product LocalCluster "next-version-and-back" => lifecycle::upgrade::next_and_back;
        Product LocalCluster "sidecar-app-crashes-and-changes" => lifecycle::sidecar::app_crashes_and_changes;
        Product LocalCluster "broken-while-paused" => operator::paused::broken;
        Product LocalCluster "page-backups" => docs::backups;
        Product LocalCluster "backed-up" => backup::s3::backed_up;
        Product LocalCluster "backed-up-on-a-volume" => backup::volume::on_a_volume;
        Product LocalCluster "certificate-of-the-user" => security::custom_certificate::of_the_user;

        Product AnyNodes "operator-killed-in-bootstrap" => operator::bootstrap::operator_killed;
        Product AnyNodes "scale-3-5-3-with-drains" => lifecycle::scale::out_and_in;
        Product AnyNodes "all-nodes-drained" => failover::drains::all_nodes;
        Product AnyNodes "all-nodes-drained-in-scale" => failover::drains::in_scale;
        Product AnyNodes "all-nodes-drained-in-rollout" => failover::drains::in_rollout;
        Product AnyNodes "all-nodes-drained-in-replacement" => failover::drains::in_replacement;
        Product AnyNodes "drained-member-replaced" => failover::drains::replaced;
        Product AnyNodes "node-with-two-voters-drained" => failover::drains::two_voters_on_a_node;
        Product AnyNodes "certificates-tidied-up" => security::deleted_secrets::certificates;
        Product AnyNodes "two-operators-at-once" => operator::resilience::two_at_once;
        Product AnyNodes "demo" => demo::short;

        Harness LocalNodes "pods-find-each-other" => harness::pods_find_each_other;
        Harness LocalNodes "node-returns" => harness::node_returns;
        Harness LocalNodes "node-is-cut-off" => harness::node_is_cut_off;
        Harness LocalNodes "cluster-up-twice" => harness::up_twice;
        Product LocalNodes "members-spread-without-zones" => lifecycle::zones::spread_without_zones;
        Product LocalNodes "kubectl-taskstore" => operator::plugin::asked;
        Product LocalNodes "leader-killed-without-dns" => failover::pods::leader_killed_without_dns;
        Product LocalNodes "node-lost-member-replaced" => failover::replace::node_lost;
        Product LocalNodes "leader-cut-off-and-replaced" => failover::liveness::leader_cut_off;
        Product LocalNodes "kubelet-silent-member-stays" => failover::liveness::kubelet_silent;
        Product LocalNodes "majority-lost-and-recovered" => recovery::quorum_loss::majority_lost;
        Product LocalNodes "majority-cut-off-and-given-up" => recovery::partition::majority;
        Product LocalNodes "minority-cut-off-and-store-gone-back" => backup::in_place_partition::minority;
        Product LocalNodes "majority-cut-off-and-store-gone-back" => backup::in_place_partition::majority;
        Product LocalNodes "callers-and-replaced-keys" => security::token_keys::replaced;
        Product LocalNodes "installed-from-a-release" => release::installed;
        Product LocalNodes "operator-upgraded-and-gone" => operator::resilience::upgraded_and_gone;

        Product QuietCluster "nothing-asked-at-rest" => operator::idle::nothing_asked;
        Product QuietCluster "operator-frozen-and-back" => operator::frozen::operator;

        Product WholeMachine "kubernetes-lost-and-restored" => backup::restore::kubernetes_lost;
        // This test leaves a cluster without the product behind, so it runs last.
        Harness WholeMachine "cluster-killed-up-leaves-nothing" => harness::killed_up_leaves_nothing;
    }
}
