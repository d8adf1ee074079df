//! The list of e2e tests. To add one, write `pub async fn name(test: TestContext) -> Result<()>` and list it here.

use super::*;

macro_rules! tests {
    ($($subject:ident $needs:ident $name:literal => $function:path;)*) => {
        vec![$(TestCase {
            name: $name,
            needs: Needs::$needs,
            subject: Subject::$subject,
            run: |test| Box::pin($function(test)),
        }),*]
    };
}

/// Returns all tests in run order.
pub fn all() -> Vec<TestCase> {
    tests! {
        // The longest tests mostly wait, so they start first and the others run alongside them.
        Product LocalCluster "same-manifest-recovers" => backup::gitops::same_manifest_recovers;
        Product LocalCluster "same-manifest-second-site" => backup::gitops::second_site;
        Product LocalCluster "divergence-reported" => recovery::divergence::planted;
        Product LocalCluster "namespace-of-a-team" => namespaces::team::cluster_wide;
        Product AnyCluster "ca-rotation" => security::ca_rotation::rotate_under_load;
        Product LocalCluster "namespace-lost-and-restored" => backup::restore::namespace_lost;
        Product LocalCluster "sidecar-app-crashes-and-changes" => lifecycle::sidecar::app_crashes_and_changes;
        Product LocalCluster "app-pods-scaled" => lifecycle::app_pods::scaled;
        Product LocalCluster "app-pods-authorized" => lifecycle::app_pods::authorized;
        Product LocalCluster "app-pods-all-unready" => lifecycle::app_pods::all_unready;
        Product LocalCluster "app-stops-before-its-store" => lifecycle::releases::stopped;
        Product LocalCluster "custom-certificate" => security::custom_certificate::under_load;
        Product AnyCluster "crd-validation" => lifecycle::create::validation;
        Product AnyCluster "namespace-validation" => namespaces::validation::schema;
        Product AnyCluster "create" => lifecycle::create::create;
        Product AnyCluster "pod-killed" => failover::pods::pod_killed;
        Product AnyCluster "leader-pod-deleted" => failover::pods::leader_pod_deleted;
        Product AnyCluster "all-pods-killed" => failover::pods::all_killed;
        Product AnyCluster "volume-lost-member-replaced" => failover::replace::volume_lost;
        Product AnyCluster "scale-all-sizes" => lifecycle::scale::all_sizes;
        Product AnyCluster "rolling-update" => lifecycle::rollout::resources;
        Product AnyCluster "rolling-restart" => lifecycle::rollout::restart;
        Product AnyCluster "bad-image-then-fix" => lifecycle::rollout::bad_image_then_fix;
        Product AnyCluster "hibernate-and-wake" => lifecycle::hibernation::hibernate_and_wake;
        Product AnyCluster "leader-fenced" => failover::fence::leader_fenced;
        Product AnyCluster "rbac" => security::rbac::service_accounts;
        Product AnyCluster "plugin-connects" => security::mounted_secret::through_the_plugin;
        Product AnyCluster "foreign-credentials" => security::default_access::foreign_secret;
        Product AnyCluster "external-clients" => lifecycle::service::external_clients;
        Product AnyCluster "delete-and-create" => lifecycle::recreate::delete_and_create;
        Product AnyCluster "recover-from-claims" => recovery::from_claims::rebound_volumes;
        Product AnyCluster "restored-with-pods" => recovery::velero::with_pods;
        Product AnyCluster "delete-orphan" => lifecycle::orphan::nothing_deleted;
        Product AnyCluster "always-ready" => operator::steady::always_ready;
        Product AnyCluster "foreign-volume" => lifecycle::foreign_volume::volume;
        Product AnyCluster "status-lost" => operator::resilience::status_lost;
        Product AnyCluster "docs-readme" => docs::readme;
        Product AnyCluster "docs-installing" => docs::installing;
        Product AnyCluster "docs-operating" => docs::operating;
        Product AnyCluster "docs-recovery" => docs::recovery;
        Product AnyCluster "docs-access" => docs::access;
        Product AnyCluster "docs-python" => docs::python;

        Product LocalCluster "standby-switchover-and-failover" => backup::standby::switchover_and_failover;
        Product LocalCluster "upgrade-held-and-reverted" => backup::standby::held_upgrade;
        Product LocalCluster "closed-by-default" => security::default_access::created;
        Product LocalCluster "restored-and-adopted-closed" => security::default_access::restored_and_adopted;
        Product LocalCluster "restored-then-synced" => backup::gitops::restored_then_synced;
        Product LocalCluster "recreated-store-waits" => backup::defaults::recreated_store_waits;
        Product LocalCluster "restore-keeps-encryption" => backup::defaults::restore_keeps_encryption;
        Product LocalCluster "lost-again-at-once" => backup::gitops::lost_again_at_once;
        Product LocalCluster "docs-gitops" => docs::gitops;
        Product LocalCluster "docs-standby" => docs::standby;
        Product LocalCluster "split-under-load" => backup::split::under_load;
        Product LocalCluster "docs-scaling-out" => docs::scaling_out;
        Product LocalCluster "backup-destination-check" => backup::destination_check::against_s3;
        Product LocalCluster "leader-killed" => failover::pods::leader_killed;
        Product LocalCluster "volume-damaged-member-replaced" => failover::replace::volume_damaged;
        Product LocalCluster "quorum-loss-two-survivors" => recovery::survivors::two_of_five;
        Product LocalCluster "replay-crashes-and-stop-before" => recovery::replay_crashes::stop_before;
        Product LocalCluster "replay-crashes-and-more-memory" => recovery::replay_crashes::more_memory;
        Product LocalCluster "slow-entry-and-stop-before" => recovery::replay_crashes::slow_entry;
        Product LocalCluster "in-place-restore" => backup::in_place::point_in_time;
        Product LocalCluster "in-place-restore-after-volume-loss" => backup::in_place::volumes_lost;
        Product LocalCluster "disk-full" => failover::disk::full_on_one_member;
        Product LocalCluster "leader-disk-stalled" => failover::stalled_disk::of_the_leader;
        Product LocalCluster "volume-expansion" => lifecycle::volume_expansion::online;
        Product LocalCluster "autoscaling-by-expansion" => lifecycle::volume_expansion::automatic;
        Product LocalCluster "resized-and-reverted" => backup::autoscaling::manual_changes;
        Product LocalCluster "migration" => lifecycle::migration::of_three;
        Product LocalCluster "migration-of-one" => lifecycle::migration::of_one;
        Product LocalCluster "rolling-image-update" => lifecycle::rollout::image_of_three;
        Product LocalCluster "rolling-image-update-of-five" => lifecycle::rollout::image_of_five;
        Product LocalCluster "next-version-and-back" => lifecycle::upgrade::next_and_back;
        Product LocalCluster "broken-while-paused" => operator::paused::broken_while_paused;
        Product LocalCluster "docs-tutorial" => docs::tutorial;
        Product LocalCluster "docs-backups" => docs::backups;
        Product LocalCluster "backup-to-s3" => backup::s3::under_load;
        Product LocalCluster "labels-and-proxy" => operator::environment::labels_and_proxy;
        Product LocalCluster "backup-to-volume" => backup::volume::on_a_volume;

        Ecosystem LocalCluster "ecosystem-argo-cd" => ecosystem::gitops::argo_cd_runs_a_store;
        Ecosystem LocalCluster "ecosystem-flux" => ecosystem::gitops::flux_runs_a_store;
        Ecosystem LocalCluster "ecosystem-keda" => ecosystem::keda::scales_workers;
        Ecosystem LocalCluster "ecosystem-app-pods-on-cpu" => ecosystem::hpa::follows_cpu;
        Ecosystem LocalCluster "ecosystem-cert-manager" => ecosystem::cert_manager::renews;
        Ecosystem LocalCluster "ecosystem-prometheus-operator" => ecosystem::prometheus::monitors;
        Ecosystem LocalCluster "ecosystem-helm-adopts" => ecosystem::helm::adopts;

        Product AnyNodes "operator-killed-in-bootstrap" => operator::bootstrap::operator_killed;
        Product AnyNodes "scale-3-5-3-with-drains" => lifecycle::scale::out_and_in;
        Product AnyNodes "all-nodes-drained" => failover::drains::all_nodes;
        Product AnyNodes "all-nodes-drained-in-scale" => failover::drains::in_scale;
        Product AnyNodes "all-nodes-drained-in-rollout" => failover::drains::in_rollout;
        Product AnyNodes "all-nodes-drained-in-replacement" => failover::drains::in_replacement;
        Product AnyNodes "node-pool-upgraded" => failover::drains::replaced_in_turn;
        Product AnyNodes "node-with-two-voters-drained" => failover::drains::two_voters_on_a_node;
        Product AnyNodes "secrets-deleted" => security::deleted_secrets::recreated;
        Product AnyNodes "two-operators-at-once" => operator::resilience::two_at_once;
        Product AnyNodes "demo" => demo::short;

        Harness LocalNodes "harness-volumes" => harness::volumes;
        Harness LocalNodes "harness-node-restart" => harness::node_restart;
        Harness LocalNodes "harness-partition" => harness::partition;
        Harness LocalNodes "harness-up-twice" => harness::up_twice;
        Product LocalNodes "members-spread-without-zones" => lifecycle::zones::spread_without_zones;
        Product LocalNodes "app-released-under-pressure" => lifecycle::releases::under_pressure;
        Product LocalNodes "kubectl-taskstore" => operator::plugin::commands;
        Product LocalNodes "leader-killed-without-dns" => failover::pods::leader_killed_without_dns;
        Product LocalNodes "large-store" => failover::large_store::heals_and_grows;
        Product LocalNodes "node-lost-member-replaced" => failover::replace::node_lost;
        Product LocalNodes "leader-partitioned-and-replaced" => failover::liveness::leader_partitioned;
        Product LocalNodes "kubelet-frozen-member-stays" => failover::liveness::kubelet_frozen;
        Product LocalNodes "quorum-loss-recovery" => recovery::quorum_loss::recovered;
        Product LocalNodes "quorum-partitioned-recovery" => recovery::partition::majority;
        Product LocalNodes "in-place-restore-minority-partitioned" => backup::in_place_partition::minority;
        Product LocalNodes "in-place-restore-quorum-partitioned" => backup::in_place_partition::majority;
        Product LocalNodes "token-key-rotation" => security::token_keys::rotation;
        Product LocalNodes "namespace-with-roles-only" => namespaces::team::with_roles_only;
        Product LocalNodes "namespace-crd-missing" => namespaces::operator::crd_missing;
        Product LocalNodes "installed-from-a-release" => release::installed;
        Product LocalNodes "installed-from-a-clone" => release::installed_from_clone;
        Product LocalNodes "operator-upgraded-and-removed" => operator::resilience::upgraded_and_removed;

        Product Endurance "autoscaling" => backup::autoscaling::grows_recovers_and_shrinks;
        Product Endurance "upgrade-raises-no-divergence" => recovery::divergence::none_in_an_upgrade;
        Product Endurance "operator-upgrade-moves-no-member" => operator::upgrade::moves_no_member;
        Product Endurance "clients-need-only-the-secret" => security::mounted_secret::in_each_client;
        Product Endurance "assigned-user-ids" => security::assigned_ids::operator_and_store;

        Product QuietCluster "idle-api-load" => operator::idle::api_load;
        Product QuietCluster "thousand-namespaces" => namespaces::operator::a_thousand_idle;
        Product QuietCluster "operator-frozen" => operator::frozen::operator;
        Ecosystem QuietCluster "ecosystem-install-by-argo-cd" => ecosystem::gitops::argo_cd_installs;
        Ecosystem QuietCluster "ecosystem-install-by-flux" => ecosystem::gitops::flux_installs;
        Ecosystem QuietCluster "ecosystem-network-policy" => ecosystem::network_policy::is_enforced;
        // A cluster has room for only one KEDA.
        Ecosystem QuietCluster "ecosystem-app-pods-on-backlog" => ecosystem::app_pods::deployed_by_argo_cd;
        Ecosystem QuietCluster "monitoring"                => monitoring::alerts_and_dashboards;
        // If another test adds a CRD during Velero's API discovery, backups fail for five minutes.
        Ecosystem QuietCluster "ecosystem-velero" => ecosystem::velero::with_and_without_pods;

        Product WholeMachine "kubernetes-lost-and-restored" => backup::restore::kubernetes_lost;
        // This test leaves a cluster without the product behind, so it runs last.
        Harness WholeMachine "harness-interrupted-up" => harness::interrupted_up;
    }
}
