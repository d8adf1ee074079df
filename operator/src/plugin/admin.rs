//! Connects to members' admin ports through a port-forward, authenticated as the operator.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use crds::MemberId;
use crds::names::{self, ADMIN_PORT};
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Pod, Secret};
use taskstore_wire::admin::{self, ClientTls};
use taskstore_wire::v1;

use super::Session;
use crate::resources::secret;
use crate::world::identity;

const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// The certificate is discarded after one command.
const CERT_LIFETIME: SignedDuration = SignedDuration::from_hours(1);

pub struct AdminConnector<'a> {
    session: &'a Session,
    cluster_id: String,
    tls: ClientTls,
}

impl<'a> AdminConnector<'a> {
    pub async fn open(session: &'a Session) -> Result<Self> {
        let identity = identity(&session.cluster).context("the cluster has no identity yet")?;
        let cluster_id = identity.cluster_id.clone();
        let name = names::ca_secret(session.name());
        let doing = || format!("get Secret {name}, which is needed to connect to members");
        let found = session.api::<Secret>().get(&name).await;
        let known = secret::authorities(&found.with_context(doing)?);
        let known = known.with_context(|| format!("Secret {name} contains no CA"))?;
        let tls = known.operator_tls(&cluster_id, Timestamp::now(), CERT_LIFETIME)?;
        Ok(Self {
            session,
            cluster_id,
            tls,
        })
    }

    pub async fn member(&self, member: MemberId) -> Result<admin::Client> {
        let pod = names::pod(self.session.name(), member);
        let server_name = names::member_tls_name(&self.cluster_id, member);
        let pods = self.session.api::<Pod>();
        let forwarded = pods.portforward(&pod, &[ADMIN_PORT]).await;
        let doing = || format!("forward port {ADMIN_PORT} of pod {pod}");
        let mut forwarded = forwarded.with_context(doing)?;
        let stream = forwarded.take_stream(ADMIN_PORT).with_context(doing)?;
        Ok(admin::connect_over(stream, &pod, &server_name, self.tls.clone()).await?)
    }

    pub async fn statuses(
        &self,
        members: impl IntoIterator<Item = MemberId>,
    ) -> BTreeMap<MemberId, Result<v1::MemberStatus>> {
        let requests = members.into_iter().map(|member| async move {
            let status = tokio::time::timeout(STATUS_TIMEOUT, self.status(member)).await;
            let timed_out = || anyhow!("timed out after {} s", STATUS_TIMEOUT.as_secs());
            (member, status.unwrap_or_else(|_| Err(timed_out())))
        });
        join_all(requests).await.into_iter().collect()
    }

    async fn status(&self, member: MemberId) -> Result<v1::MemberStatus> {
        let mut client = self.member(member).await?;
        let stream = client.watch_status(v1::WatchStatusRequest {}).await?;
        let first = stream.into_inner().message().await?;
        first.context("the status stream closed without a message")
    }
}

/// Returns the leader: of all members that claim to lead, the one with the highest term.
pub fn leader<'a>(
    status: impl IntoIterator<Item = (&'a MemberId, &'a Result<v1::MemberStatus>)>,
) -> Option<(MemberId, &'a v1::RaftStatus)> {
    let leads = status.into_iter().filter_map(|(member, status)| {
        let raft = status.as_ref().ok()?.raft.as_ref()?;
        raft.leads.then_some((*member, raft))
    });
    leads.max_by_key(|(_, raft)| raft.term)
}
