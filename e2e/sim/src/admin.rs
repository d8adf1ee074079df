//! A second client of the admin API, which adds a learner whenever it sees an election.
//!
//! The operator waits until a leader serves, so it never tests how a member guards its membership before that. It
//! removes these learners again, because they belong to none of its operations.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use crds::MemberId;
use crds::names::{self, ADMIN_PORT};
use operator::authorities::Authorities;
use operator::certificates::CertPair;
use taskstore_wire::admin::{self, Client, ClientTls};
use taskstore_wire::v1;
use taskstore_wire::v1::change_membership_request::Change;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::kubernetes::CERTIFICATE_LIFETIME;
use crate::kubernetes::api::resource::SECRETS;
use crate::kubernetes::api::{Key, items, text};
use crate::store::Store;
use crate::timeline::{Milestone, reach, say};

const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// How long a change is retried. A candidate has won or lost by then.
const RETRY_FOR: Duration = Duration::from_secs(1);
/// A learner's number is its term times this, which leaves room for the ids that the operator reserves.
const NUMBERS_PER_TERM: u32 = 100;

/// Follows every member of the store until it is dropped.
pub async fn run(store: Store) {
    let mut followed = BTreeMap::<u64, AbortOnDropHandle<_>>::new();
    loop {
        sleep(RECONNECT_INTERVAL).await;
        followed.retain(|_, task| !task.is_finished());
        let object = store.object();
        let members = items(&object["status"]["members"]).iter();
        for id in members.filter_map(|it| it["id"].as_u64()) {
            let start = || spawn_local(follow(store.clone(), MemberId(id)));
            (followed.entry(id)).or_insert_with(|| AbortOnDropHandle::new(start()));
        }
    }
}

async fn follow(store: Store, member: MemberId) -> Result<()> {
    let cluster_id = text(&store.object(), "/status/identity/clusterId").to_owned();
    let host = names::member_host(store.name, store.name, member);
    let (address, name) = (
        format!("{host}:{ADMIN_PORT}"),
        names::member_tls_name(&cluster_id, member),
    );
    let mut client = admin::connect(&address, &name, tls(&store, &cluster_id)?).await?;
    let statuses = client.watch_status(v1::WatchStatusRequest {}).await?;
    let mut statuses = statuses.into_inner();
    let mut last_term = None;
    while let Some(status) = statuses.message().await? {
        let Some(raft) = status.raft else { continue };
        let is_new = last_term.replace(raft.term) != Some(raft.term);
        if is_new && !raft.leads && [0, member.0].contains(&raft.leader_id) {
            if raft.leader_id == member.0 {
                reach(Milestone::ChangeBeforeFirstCommit);
            }
            let added = add_learner(&mut client, &store, member.incarnation(), &raft);
            let _ = timeout(RETRY_FOR, added).await;
        }
    }
    Ok(())
}

async fn add_learner(client: &mut Client, store: &Store, incarnation: u16, raft: &v1::RaftStatus) {
    let id = MemberId::new(incarnation, raft.term as u32 * NUMBERS_PER_TERM);
    let name = names::member_host(store.name, store.name, id);
    let members = vec![v1::Member { id: id.0, name }];
    let request = v1::ChangeMembershipRequest {
        change: Some(Change::AddLearners(v1::AddLearners { members })),
        expected_membership: raft.membership.as_ref().and_then(|it| it.log_id),
        expected_term: raft.term,
    };
    while client.change_membership(request.clone()).await.is_err() {
        sleep(Duration::from_millis(fastrand::u64(1..20))).await;
    }
    say!(
        "an admin has added learner m{} to {}",
        id.number(),
        store.name
    );
}

fn tls(store: &Store, cluster_id: &str) -> Result<ClientTls> {
    let key = Key::new(SECRETS, store.name, &names::ca_secret(store.name));
    let secret = store.kubernetes.api().get(&key).context("no CA")?;
    let pem = |field| -> Result<String> {
        let bytes = BASE64_STANDARD.decode(text(&secret, field))?;
        Ok(String::from_utf8(bytes)?)
    };
    let signer = CertPair {
        certificate_pem: pem("/data/ca.crt")?,
        key_pem: pem("/data/ca.key")?,
    };
    let now = sim_os::wall_time().try_into()?;
    Ok(Authorities::one(signer, None).operator_tls(cluster_id, now, CERTIFICATE_LIFETIME)?)
}
