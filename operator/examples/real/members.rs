//! Serves the admin port of every simulated member over mutual TLS, with the certificate from the Secret of the member
//! named by SNI.

use operator::actions::{Action, MemberAction};
use operator::world::capacity::{Capacity, Usage};
use operator::world::{Guard, Phase, Raft, Report};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use crds::MemberId;
use crds::names::{self, ADMIN_PORT};
use crds::status::{Health, LogId};
use futures::{Stream, StreamExt, stream};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use operator::clients::calls::DIAL_TIMEOUT;
use operator::resources::secret::{CA_CERTIFICATE, PEER_CERTIFICATE, PEER_KEY, entry};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{Acceptor, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use taskstore_wire::v1::admin_server::{Admin, AdminServer};
use taskstore_wire::v1::change_membership_request::Change;
use taskstore_wire::v1::{self, MemberPhase};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::LazyConfigAcceptor;
use tonic::{Request, Response, Status};

use crate::bucket;
use crate::effects::Effects;
use crate::site::{ADDRESS, Site};
use crate::stage::Stage;
use crate::world::text;
use crate::world::{Rejected, World};

/// Longest time between two status messages, as in real members.
const STATUS_EVERY: Duration = Duration::from_secs(5);

pub async fn sync_streams(stage: Arc<Stage>) -> Result<()> {
    let listener = TcpListener::bind((ADDRESS, ADMIN_PORT)).await;
    let listener = listener.with_context(|| format!("listen on {ADDRESS}:{ADMIN_PORT}"))?;
    tokio::spawn(async move {
        loop {
            let Ok((socket, _)) = listener.accept().await else {
                continue;
            };
            let stage = stage.clone();
            // Errors are ignored, because the operator tries again.
            tokio::spawn(async move { serve(&stage, socket).await });
        }
    });
    Ok(())
}

async fn serve(stage: &Stage, socket: TcpStream) -> Result<()> {
    socket.set_nodelay(true)?;
    let hello = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
    let name = hello.client_hello().server_name().map(str::to_owned);
    let simulated = stage.simulated(&name.context("no server name")?)?;
    let (site, member) = (&simulated.site, simulated.member);
    if site.is_off(member) {
        // A dead node sends nothing, so the operator has to time out.
        tokio::time::sleep(2 * DIAL_TIMEOUT).await;
        return Ok(());
    }
    let certificates = || site.certificates.lock().expect("nothing panics with it");
    let known = certificates().get(&member).cloned();
    let config = match known {
        Some(config) => config,
        None => certificate(&stage.client, site, member).await?,
    };
    if site.group.is_some() {
        certificates().insert(member, config.clone());
    }
    let stream = hello.into_stream(config).await?;
    let router = tonic::service::Routes::new(AdminServer::new(simulated)).into_axum_router();
    Builder::new(TokioExecutor::new())
        .http2_only()
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(router))
        .await
        .map_err(|error| anyhow!(error))
}

async fn certificate(client: &Client, site: &Site, member: MemberId) -> Result<Arc<ServerConfig>> {
    let secrets: Api<Secret> = Api::namespaced(client.clone(), &site.namespace);
    let found = secrets
        .get(&names::member_secret(&site.name, member))
        .await?;
    let entry = |key| entry(&found, key).with_context(|| format!("a Secret without {key}"));
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(
        entry(CA_CERTIFICATE)?.as_bytes(),
    )?)?;
    let chain = CertificateDer::from_pem_slice(entry(PEER_CERTIFICATE)?.as_bytes())?;
    let key = PrivateKeyDer::from_pem_slice(entry(PEER_KEY)?.as_bytes())?;
    let provider = taskstore_wire::tls::crypto_provider();
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(clients.build()?)
        .with_single_cert(vec![chain], key)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

/// One simulated member, as the operator reaches it.
pub struct SimulatedMember {
    pub site: Arc<Site>,
    pub member: MemberId,
    pub effects: Option<Arc<Effects>>,
}

impl SimulatedMember {
    async fn act(&self, action: Action) -> Result<(), Status> {
        let effect = text::describe(&action);
        let done = self.site.act(action).await;
        self.respond(effect, done).await
    }

    async fn respond<T>(
        &self,
        effect: String,
        done: Result<Result<(T, bool), Rejected>>,
    ) -> Result<T, Status> {
        let (response, is_new) = match done {
            Ok(Ok(done)) => done,
            Ok(Err(Rejected(why))) => return Err(Status::aborted(why)),
            Err(error) => return Err(Status::unavailable(format!("{error:#}"))),
        };
        // A repeated call has no effect, so it is not recorded.
        if let Some(effects) = self.effects.as_ref().filter(|_| is_new) {
            effects.done(effect).await;
        }
        Ok(response)
    }
}

type RpcResult<T> = Result<Response<T>, Status>;
type Messages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Admin for SimulatedMember {
    type WatchStatusStream = Messages<v1::MemberStatus>;
    type BackupStream = Messages<v1::BackupProgress>;
    type ShipLogStream = Messages<v1::LogShipped>;

    async fn watch_status(
        &self,
        _: Request<v1::WatchStatusRequest>,
    ) -> RpcResult<Self::WatchStatusStream> {
        let (site, member) = (self.site.clone(), self.member);
        let begin = (site.changes.subscribe(), None);
        let stream = stream::unfold(begin, move |(mut changes, last)| {
            let site = site.clone();
            async move {
                let said_at = tokio::time::Instant::now();
                loop {
                    changes.borrow_and_update();
                    let report = site.report(member)?;
                    if last.as_ref() != Some(&report) || said_at.elapsed() >= STATUS_EVERY {
                        let mut message = status(&report);
                        if let Some(raft) = message.raft.as_mut().filter(|_| site.group.is_some()) {
                            raft.recent_hashes = bucket::recent_hashes();
                        }
                        return Some((Ok(message), (changes, Some(report))));
                    }
                    let next = said_at + STATUS_EVERY;
                    // The loop looks again after a change and after a timeout.
                    let _ = tokio::time::timeout_at(next, changes.changed()).await;
                }
            }
        });
        Ok(Response::new(Box::pin(stream)))
    }

    async fn format(&self, request: Request<v1::FormatRequest>) -> RpcResult<v1::FormatResponse> {
        let identity = request.into_inner().identity.unwrap_or_default();
        let action = Action::Member(MemberAction::Format {
            member: MemberId(identity.member_id),
            volume_uid: identity.volume_uid.clone(),
        });
        self.act(action).await?;
        let identity = Some(identity);
        Ok(Response::new(v1::FormatResponse { identity }))
    }

    async fn initialize(
        &self,
        request: Request<v1::InitializeRequest>,
    ) -> RpcResult<v1::InitializeResponse> {
        let voters = request.into_inner().voters;
        let action = Action::Member(MemberAction::Initialize {
            on: self.member,
            voters: voters.iter().map(|voter| MemberId(voter.id)).collect(),
        });
        self.act(action).await?;
        Ok(Response::new(v1::InitializeResponse {}))
    }

    async fn change_membership(
        &self,
        request: Request<v1::ChangeMembershipRequest>,
    ) -> RpcResult<v1::ChangeMembershipResponse> {
        let request = request.into_inner();
        let expected = request.expected_membership.unwrap_or_default();
        let guard = Guard {
            leader: self.member,
            term: request.expected_term,
            log_id: LogId {
                term: expected.term,
                index: expected.index,
            },
        };
        let ids = |ids: Vec<u64>| ids.into_iter().map(MemberId);
        let action = match request.change {
            Some(Change::AddLearners(add)) => Action::Member(MemberAction::AddLearners(
                guard,
                ids(add.members.iter().map(|member| member.id).collect()).collect(),
            )),
            Some(Change::SetVoters(set)) => {
                Action::Member(MemberAction::SetVoters(guard, ids(set.voters).collect()))
            }
            Some(Change::RemoveLearners(remove)) => Action::Member(MemberAction::RemoveLearners(
                guard,
                ids(remove.members).collect(),
            )),
            None => return Err(Status::invalid_argument("no change")),
        };
        self.act(action).await?;
        Ok(Response::new(v1::ChangeMembershipResponse::default()))
    }

    async fn reserve_members(
        &self,
        request: Request<v1::ReserveMembersRequest>,
    ) -> RpcResult<v1::ReserveMembersResponse> {
        let request = request.into_inner();
        let leader = self.member;
        let action = Action::Member(MemberAction::Reserve {
            leader,
            count: request.count,
        });
        let reserve = |world: &mut World| match world.raft.leader {
            Some(known) if known == leader => {
                Ok(world.raft.reserve(&request.operation_id, request.count))
            }
            _ => Err(Rejected("another one leads")),
        };
        let done = self.site.call(reserve).await;
        let members = self.respond(text::describe(&action), done).await?;
        Ok(Response::new(v1::ReserveMembersResponse {
            member_ids: members.into_iter().map(|member| member.0).collect(),
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> RpcResult<v1::TransferLeaderResponse> {
        let request = request.into_inner();
        let action = Action::Member(MemberAction::TransferLeader(
            Guard {
                leader: self.member,
                term: request.expected_term,
                // The call carries the term alone.
                log_id: LogId::default(),
            },
            MemberId(request.to),
        ));
        self.act(action).await?;
        Ok(Response::new(v1::TransferLeaderResponse {
            leader_id: request.to,
            term: request.expected_term + 1,
        }))
    }

    async fn set_fenced(
        &self,
        request: Request<v1::SetFencedRequest>,
    ) -> RpcResult<v1::SetFencedResponse> {
        let action = Action::Member(MemberAction::SetFenced {
            member: self.member,
            fenced: request.into_inner().fenced,
        });
        self.act(action).await?;
        Ok(Response::new(v1::SetFencedResponse {}))
    }

    async fn set_access(
        &self,
        _: Request<v1::SetAccessRequest>,
    ) -> RpcResult<v1::SetAccessResponse> {
        let action = MemberAction::SetAccess {
            member: self.member,
            rules: None,
        };
        // Each new operator sends the rules again, so this is not recorded as an effect.
        match self.site.act(action.into()).await {
            Ok(Ok(_)) => Ok(Response::new(v1::SetAccessResponse {})),
            Ok(Err(Rejected(why))) => Err(Status::aborted(why)),
            Err(error) => Err(Status::unavailable(format!("{error:#}"))),
        }
    }

    async fn ship_log_at_stop(
        &self,
        _: Request<v1::ShipLogAtStopRequest>,
    ) -> RpcResult<v1::ShipLogAtStopResponse> {
        Ok(Response::new(v1::ShipLogAtStopResponse::default()))
    }

    async fn set_quotas(
        &self,
        _: Request<v1::SetQuotasRequest>,
    ) -> RpcResult<v1::SetQuotasResponse> {
        Err(without_tasks())
    }

    /// Every item is already as declared.
    async fn apply_namespace(
        &self,
        request: Request<v1::ApplyNamespaceRequest>,
    ) -> RpcResult<v1::ApplyNamespaceResponse> {
        let items = vec![v1::AppliedItem::default(); request.get_ref().items.len()];
        Ok(Response::new(v1::ApplyNamespaceResponse { items }))
    }

    async fn set_takeover(
        &self,
        _: Request<v1::SetTakeoverRequest>,
    ) -> RpcResult<v1::SetTakeoverResponse> {
        Err(without_tasks())
    }

    async fn promote(&self, _: Request<v1::PromoteRequest>) -> RpcResult<v1::PromoteResponse> {
        Err(without_tasks())
    }

    async fn raise_feature_level(
        &self,
        request: Request<v1::RaiseFeatureLevelRequest>,
    ) -> RpcResult<v1::RaiseFeatureLevelResponse> {
        let action = Action::Member(MemberAction::RaiseFeatureLevel {
            leader: self.member,
            level: request.into_inner().level.into(),
        });
        self.act(action).await?;
        Ok(Response::new(v1::RaiseFeatureLevelResponse {}))
    }

    async fn snapshot(&self, _: Request<v1::SnapshotRequest>) -> RpcResult<v1::SnapshotResponse> {
        Err(without_tasks())
    }

    async fn backup(&self, request: Request<v1::BackupRequest>) -> RpcResult<Self::BackupStream> {
        let cluster_id = self.site.cluster_id().unwrap_or_default();
        let done = bucket::completed(request.into_inner().name, cluster_id, self.member);
        Ok(Response::new(stream::iter([Ok(done)]).boxed()))
    }

    async fn check_destination(
        &self,
        _: Request<v1::CheckDestinationRequest>,
    ) -> RpcResult<v1::CheckDestinationResponse> {
        Ok(Response::new(v1::CheckDestinationResponse::default()))
    }

    async fn find_predecessors(
        &self,
        _: Request<v1::FindPredecessorsRequest>,
    ) -> RpcResult<v1::FindPredecessorsResponse> {
        Ok(Response::new(v1::FindPredecessorsResponse::default()))
    }

    async fn ship_log(
        &self,
        request: Request<v1::ShipLogRequest>,
    ) -> RpcResult<Self::ShipLogStream> {
        if request.get_ref().destination.is_none() {
            return Ok(Response::new(stream::empty().boxed()));
        }
        let (site, member) = (self.site.clone(), self.member);
        let begin = (site.shippers.clone(), Duration::ZERO);
        let stream = stream::unfold(begin, move |(shipper, pause)| {
            let site = site.clone();
            async move {
                tokio::time::sleep(pause).await;
                let next = (shipper, bucket::SHIP_EVERY);
                (!site.is_off(member)).then(|| (Ok(bucket::shipped()), next))
            }
        });
        Ok(Response::new(stream.boxed()))
    }

    async fn prune_backups(
        &self,
        _: Request<v1::PruneBackupsRequest>,
    ) -> RpcResult<v1::PruneBackupsResponse> {
        Ok(Response::new(v1::PruneBackupsResponse::default()))
    }
}

fn without_tasks() -> Status {
    Status::unimplemented("these members hold no tasks")
}

/// Returns the message from which [`Report::read`] reads this report.
fn status(report: &Report) -> v1::MemberStatus {
    let phase = match report.phase {
        Phase::Unknown => MemberPhase::Unspecified,
        Phase::Blank => MemberPhase::Blank,
        Phase::Empty => MemberPhase::Empty,
        Phase::Starting | Phase::Recovering => MemberPhase::Recovering,
        Phase::Serving => MemberPhase::Serving,
        Phase::Stopping => MemberPhase::Stopping,
        Phase::Damaged => MemberPhase::Damaged,
        Phase::TooOld { .. } => MemberPhase::TooOld,
        Phase::Removed => MemberPhase::Removed,
    };
    let feature_levels = match (report.phase, &report.raft) {
        (Phase::TooOld { known, needed }, _) => (known, needed),
        (_, raft) => (raft.as_ref().map_or(0, |raft| raft.feature_level_max.0), 0),
    };
    v1::MemberStatus {
        identity: Some(v1::Identity {
            // The operator does not read the id, because the handshake has checked it.
            cluster_id: String::new(),
            incarnation: u32::from(report.member.incarnation()),
            member_id: report.member.0,
            volume_uid: report.volume_uid.clone(),
        }),
        phase: phase.into(),
        version: report.version.clone(),
        feature_level_max: feature_levels.0,
        feature_level_needed: feature_levels.1,
        damage: report.damage.clone(),
        initialized: report.initialized,
        raft: report.raft.as_ref().map(raft),
        capacity: report.capacity.as_deref().map(capacity),
        disk_high_water: report.is_disk_high_water,
        disk_stalled: report.is_disk_stalled,
        sync_hung: report.is_sync_hung,
        commit_stalled: report.is_commit_stalled,
        fenced: report.is_fenced,
        unknown_key: report.unknown_key.clone(),
        ..v1::MemberStatus::default()
    }
}

fn capacity(capacity: &Capacity) -> v1::CapacityStatus {
    let budget = |usage: Usage| v1::BudgetStatus {
        budget_bytes: usage.budget_bytes,
        member_id: usage.member.0,
        used_bytes: usage.used_bytes,
    };
    v1::CapacityStatus {
        memory: Some(budget(capacity.memory)),
        storage: Some(budget(capacity.storage)),
        history_bytes: capacity.history_bytes,
        ..v1::CapacityStatus::default()
    }
}

fn raft(raft: &Raft) -> v1::RaftStatus {
    let last = raft
        .position
        .map_or(LogId::default(), |position| position.last);
    v1::RaftStatus {
        term: raft.term,
        leader_id: raft.leader.map_or(0, |leader| leader.0),
        leads: raft.leads,
        membership: Some(membership(raft)),
        last_log_term: last.term,
        last_log_index: last.index,
        committed_index: raft.position.map_or(0, |position| position.committed_index),
        peers: raft
            .peers
            .iter()
            .map(|known| v1::PeerStatus {
                feature_level_max: raft.feature_level_max.0,
                ..peer(known)
            })
            .collect(),
        feature_level: raft.feature_level.0,
        ..v1::RaftStatus::default()
    }
}

fn membership(raft: &Raft) -> v1::Membership {
    let known = &raft.membership;
    let ids = |members: &std::collections::BTreeSet<MemberId>| {
        members.iter().map(|member| member.0).collect()
    };
    v1::Membership {
        log_id: Some(v1::LogId {
            term: known.log_id.term,
            index: known.log_id.index,
        }),
        members: Vec::new(),
        voters: ids(&known.voters),
        voters_outgoing: ids(&known.joint),
        learners: ids(&known.learners),
        committed: raft.is_committed,
    }
}

fn peer((member, health): (&MemberId, &Health)) -> v1::PeerStatus {
    let health = match health {
        Health::CaughtUp => v1::PeerHealth::CaughtUp,
        Health::Lagging => v1::PeerHealth::Lagging,
        Health::Unreachable => v1::PeerHealth::Unreachable,
        _ => v1::PeerHealth::Unspecified,
    };
    v1::PeerStatus {
        member_id: member.0,
        health: health.into(),
        lag_entries: u64::from(health == v1::PeerHealth::Lagging),
        ..v1::PeerStatus::default()
    }
}
