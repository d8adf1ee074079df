//! Runs Rust tests with cargo-nextest, which overlaps test binaries and fails if no test is selected.

use crate::build::cargo::cargo;
use crate::build::tools;
use crate::process::search_path;
use anyhow::{Context, Result};
use tokio::process::Command;

/// Filtersets for the tests that take longest. A sample has a third of these.
const LONG_TESTS: &[&str] = &[
    "binary(members) & test(/^standby::dev_stores::/)",
    "binary(members) & test(/^standby::failover::/)",
    "binary(members) & test(/^standby::fencing::/)",
    "binary(members) & test(/^standby::(following|kills)::/)",
    "binary(members) & test(/^standby::split::/)",
    "binary(members) & test(/^standby::split_races::/)",
    "binary(members) & test(/^standby::switchover::/)",
    "binary(members) & test(/^histories::takeover::/)",
    "binary(members) & test(/^full_volume::/)",
    "binary(members) & test(/^small_disk::/)",
    "binary(members) & test(/^payload_damage::/)",
    "binary(members) & test(/^backup::/)",
    "binary(model) & test(a_bucket_that_is_down_for_all_causes_few_writes)",
    "binary(model) & test(every_changed_field_ends_as_if)",
    "binary(model) & test(every_wait_is_requeued_in_time)",
    "binary(model) & test(random_faults_and_a_second_operator)",
    "binary(model) & test(/^in_place::/)",
    "binary(model) & test(/every_node_is_drained|quorum_loss_during_any_change|^stale_views::/)",
    "package(taskstore-backup) & test(/^tests::(crashes|damage)::/)",
    "package(taskstore-service) & test(/^tests::(slow_follower|sustained_load)::/)",
    "package(taskstore-state) & test(/^tests::(model::split|capacity::(charges|floods))::/)",
];

macro_rules! suites {
    ($($suite:ident => $filterset:literal,)*) => {
        /// The ignored tests that need more than the `test` check provides. That check runs all others, so no test can
        /// be left out. A suite that no check runs is dead code.
        #[derive(Clone, Copy, Debug)]
        pub enum Suite {
            $($suite),*
        }

        impl Suite {
            const ANY: &str = concat!("none()", $(" | (", $filterset, ")"),*);

            fn filterset(self) -> &'static str {
                match self {
                    $(Self::$suite => $filterset),*
                }
            }
        }
    };
}

suites! {
    Arm64 => "binary(members) & test(arm64)",
    Azure => "binary(members) & test(/^azure::/)",
    Charts => "binary(model) & test(/^gitops::/)",
    Ipv6 => "binary(members) & test(/^ipv6::/)",
    Memory => "binary(members) & test(/^memory::/) & not test(/^memory::(overfull|quotas)::/)",
    Outbox => "binary(postgres)",
    Soak => "binary(planted)",
    Upgrade => "binary(members) & test(/^upgrade::/)",
    Work => "binary(work) & test(/^(apps|nginx)::/)",
}

/// The command for the ignored tests that belong to no suite. A seed selects a sample of the longest ones.
pub async fn slow(seed: Option<&str>) -> Result<Command> {
    let mut left_out = vec![Suite::ANY];
    if let Some(seed) = seed {
        let mut long = LONG_TESTS.to_vec();
        crate::sample::shuffle(&mut long, seed);
        left_out.extend(&long[long.len() / 3..]);
    }
    only_ignored(&format!("not ({})", left_out.join(" | "))).await
}

pub async fn ignored(suite: Suite) -> Result<Command> {
    only_ignored(suite.filterset()).await
}

async fn only_ignored(filterset: &str) -> Result<Command> {
    tests(&["--run-ignored=only", "--filterset", filterset]).await
}

/// The command for the workspace's tests that these arguments select.
pub async fn tests(arguments: &[&str]) -> Result<Command> {
    let nextest = tools::cargo_subcommand("cargo-nextest", "0.9.132").await?;
    let dir = nextest
        .parent()
        .context("a file has a directory")?
        .to_owned();
    let known = search_path();
    let path = std::iter::once(dir).chain(std::env::split_paths(&known));
    let mut command = cargo(&["nextest", "run", "--workspace", "--no-tests=fail"]);
    command
        .args(arguments)
        .env("PATH", std::env::join_paths(path)?);
    Ok(command)
}
