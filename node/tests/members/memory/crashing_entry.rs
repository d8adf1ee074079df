//! Tests the recovery from an entry that needs more memory than the members have.

use std::process::Command;

use super::cgroup::Cgroup;
use super::limited::LIMIT_BYTES;
use crate::crashing_entry::recover_from;
use crate::support::FAULTY;

const START: &str = r#"echo $$ > "$1" && shift && exec "$@""#;

async fn recover_from_oom(members: usize) {
    let cgroups = Vec::from_iter((0..members).map(|_| Cgroup::create(LIMIT_BYTES)));
    let command = |index: usize| {
        let mut command = Command::new("sh");
        command.args(["-c", START, "start"]);
        command.arg(cgroups[index].processes_file()).arg(FAULTY);
        command
    };
    let fault = format!("memory-{}", 2 * (LIMIT_BYTES >> 20));
    recover_from(&fault, members, &command).await;
    // The first apply, two replays and the plain recovery.
    assert!(cgroups.iter().map(Cgroup::oom_kills).sum::<u64>() >= 4);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn a_single_member_is_recovered_from_an_entry_that_is_oom_killed() {
    recover_from_oom(1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn three_members_are_recovered_from_an_entry_that_is_oom_killed() {
    recover_from_oom(3).await;
}
