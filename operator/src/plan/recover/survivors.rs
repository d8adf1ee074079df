//! Assesses a cluster without a leader: which members respond, where their logs end, and what a recovery would lose.

use std::cmp::Reverse;

use crds::status::{Identity, LogId, RecoveryOffer, Survivor};
use crds::{MemberId, names};
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::plan::draft::Draft;
use crate::plan::loss;
use crate::world::{LogPosition, Observed, Phase, Report, cluster_name, quorum};

/// Delay before offering a recovery, so that restarting members can come back first.
pub const OFFER_AFTER: SignedDuration = SignedDuration::from_secs(30);

pub enum Assessment {
    /// There is a leader, or enough voters respond to elect one.
    Quorate,
    NoReports,
    Lost(RecoveryOffer),
}

/// Uses the newest membership that status or any member knows.
pub fn assess(draft: &Draft<'_>) -> Assessment {
    let (observed, identity) = (draft.observed, draft.identity);
    if draft.leader.is_some() || !identity.initialized {
        return Assessment::Quorate;
    }
    let members = observed.members.keys();
    let members = members.filter(|member| member.incarnation() == identity.incarnation);
    let reported = members.filter_map(|member| observed.report_of(*member)?.raft.as_ref());
    let reported = reported.map(|raft| &raft.membership);
    let recorded = draft.plan.progress.membership.iter();
    let config = recorded.chain(reported).max_by_key(|known| known.log_id);
    let Some(config) = config.filter(|known| !known.voters.is_empty()) else {
        return Assessment::NoReports;
    };
    let is_able = |voter| observed.report_of(voter).is_some_and(is_intact);
    if quorum::is_quorum(config, is_able) {
        return Assessment::Quorate;
    }
    let members = config.members();
    let mut positions: Vec<(MemberId, LogPosition)> = positions(observed, identity).collect();
    positions.retain(|(member, _)| members.contains(member));
    let source = positions.iter();
    let source = source.max_by_key(|(member, position)| (position.last, Reverse(*member)));
    let Some((source, position)) = source.copied() else {
        return Assessment::NoReports;
    };
    let earlier = draft.recorded.recovery.as_ref();
    let since = earlier.map_or(Time(loss::round_up(draft.now)), |known| known.since.clone());
    let mut offer = RecoveryOffer {
        since,
        nonce: None,
        source: None,
        survivors: Vec::new(),
        missing: Vec::new(),
        loss_bound: None,
    };
    if offer.since.0 + OFFER_AFTER > draft.now {
        return Assessment::Lost(offer);
    }
    let survivors = positions.iter().map(|(member, position)| Survivor {
        id: *member,
        last_log: position.last,
    });
    offer.survivors = survivors.collect();
    let responds = |member: &MemberId| positions.iter().any(|(other, _)| other == member);
    offer.missing = members.into_iter().filter(|it| !responds(it)).collect();
    offer.nonce = Some(nonce(identity, &offer));
    offer.source = Some(source);
    let LogId { term, index } = position.last;
    let pod = |member: &MemberId| names::pod(cluster_name(draft.cluster), *member);
    offer.loss_bound = Some(format!(
        "writes acknowledged after entry {} that are missing from the log of {}, which ends at {term}.{index}; only \
         {} can have them",
        position.committed_index,
        pod(&source),
        Vec::from_iter(offer.missing.iter().map(pod)).join(", ")
    ));
    Assessment::Lost(offer)
}

/// Returns the log position of each member of this incarnation that responds and can read its disk.
pub fn positions<'a>(
    observed: &'a Observed,
    identity: &'a Identity,
) -> impl Iterator<Item = (MemberId, LogPosition)> + 'a {
    let members = observed.members.keys().copied();
    members
        .filter(|member| member.incarnation() == identity.incarnation)
        .filter_map(|member| {
            let report = observed
                .report_of(member)
                .filter(|known| is_intact(known))?;
            Some((member, report.raft.as_ref()?.position?))
        })
}

/// Whether a member can vote now, or will once it has replayed its log or got a newer image.
fn is_intact(report: &Report) -> bool {
    matches!(
        report.phase,
        Phase::Recovering | Phase::Serving | Phase::TooOld { .. }
    )
}

/// Identifies exactly these survivors and this quorum loss. A later loss gets a different nonce.
fn nonce(identity: &Identity, offer: &RecoveryOffer) -> String {
    let mut hasher = blake3::Hasher::new();
    hasher.update(identity.cluster_id.as_bytes());
    hasher.update(&identity.incarnation.to_le_bytes());
    hasher.update(&offer.since.0.as_second().to_le_bytes());
    for survivor in &offer.survivors {
        let LogId { term, index } = survivor.last_log;
        for number in [survivor.id.0, term, index] {
            hasher.update(&number.to_le_bytes());
        }
    }
    hasher.finalize().to_hex().as_str()[..16].to_owned()
}
