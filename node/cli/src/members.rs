//! `taskstore members`: lists the members of the store.

use taskstore_api::v1;

use super::connection::Session;
use super::output::table::{Line, print_table};

const COLUMNS: [&str; 6] = ["name", "id", "role", "status", "version", "applied_index"];

pub async fn list(store: &Session) -> anyhow::Result<()> {
    let print = |it: &v1::ListMembersResponse| print_table(it.members.iter().map(row), &COLUMNS);
    Ok(store.call(v1::ListMembersRequest {}, print).await?)
}

fn row(member: &v1::ListedMember) -> Vec<Line> {
    let role = match (member.leads, member.votes) {
        (true, _) => "leader",
        (_, true) => "voter",
        _ => "learner",
    };
    let status = match (member.answers, member.ready, member.disk_high_water) {
        (false, ..) => "unreachable",
        (_, false, _) => "not-ready",
        (.., true) => "disk-nearly-full",
        _ => "ready",
    };
    let applied = member.answers.then(|| member.applied_index.to_string());
    let cells = [
        member.name.clone(),
        member.id.to_string(),
        role.to_owned(),
        status.to_owned(),
        member.version.clone(),
        applied.unwrap_or_default(),
    ];
    COLUMNS.map(str::to_owned).into_iter().zip(cells).collect()
}
