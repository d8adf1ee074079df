//! Picks the member that ships the log: a caught-up follower with access to the bucket. If it fails, the next one takes
//! over. Each gets more time than all before it together, so a bucket outage causes few status writes. The leader is
//! the last resort and gets only a short attempt, but keeps the role for a day if nobody else can ship.

use crds::MemberId;
use crds::status::Health;
use jiff::SignedDuration;

use super::scope::BackupScope;
use crate::plan::draft::Draft;
use crate::world::backups::{Request, Shipping};

const ATTEMPT_MIN: SignedDuration = SignedDuration::from_mins(1);
const ATTEMPT_MAX: SignedDuration = SignedDuration::from_hours(1);
/// Shipping reads the log, which can keep a slow disk stalled. The stall must end before the member is replaced for it.
const STALLED_MAX: SignedDuration = SignedDuration::from_secs(15);
/// Delay before retrying a member that could not ship.
const RETRY_AFTER: SignedDuration = SignedDuration::from_hours(24);

pub fn chosen(draft: &mut Draft<'_>, scope: &BackupScope<'_>) -> Option<MemberId> {
    let mut eligible = scope.eligible(draft);
    let failed = failed_members(draft, scope);
    let leader = draft.leader?;
    let current = draft.plan.backup().shipper;
    let is_behind = current.is_some_and(|member| is_behind(draft, member));
    let stays = |member: &MemberId| {
        let can_other =
            |other: &MemberId| other != member && *other != leader.id && !failed.contains(other);
        leader.voters().contains(member)
            && leader.is_alive(*member)
            && scope.has_access(draft, *member)
            && (*member != leader.id && !is_behind || !eligible.iter().any(can_other))
    };
    let current = current.filter(stays);
    if let Some(current) = current {
        let attempt_max = match current == leader.id {
            true => ATTEMPT_MIN,
            false => ATTEMPT_MAX,
        };
        if !has_failed(draft, current, attempt_max) {
            return Some(current);
        }
        eligible.retain(|member| *member != current);
    }
    let next = eligible.iter().find(|member| !failed.contains(member));
    next.or(eligible.first()).copied().or(current)
}

/// Returns the members that failed to ship to this destination, oldest first, as far as this process knows.
pub fn failed_members(draft: &mut Draft<'_>, scope: &BackupScope<'_>) -> Vec<MemberId> {
    let request = draft.requests().shipping.as_ref();
    let Some(request) = request.filter(|request| request.is_to(&scope.location)) else {
        return Vec::new();
    };
    let mut failed = request.call.attempts.rejected.clone();
    if !failed.is_empty() && draft.is_due_at(request.sent_at + RETRY_AFTER) {
        failed.remove(0);
    }
    if request
        .reported()
        .is_some_and(|report| !report.problem.is_empty())
    {
        failed.push(request.call.member);
    }
    failed
}

fn shipping_report<'a>(
    draft: &Draft<'a>,
    member: MemberId,
) -> Option<(&'a Request<Shipping>, &'a Shipping)> {
    let request = draft.requests().shipping.as_ref()?;
    let report = request
        .reported()
        .filter(|_| request.call.member == member)?;
    Some((request, report))
}

/// Whether the member has been lagging for a while. It cannot ship entries that it does not have. A member that is
/// writing the base backup is allowed to finish.
fn is_behind(draft: &mut Draft<'_>, member: MemberId) -> bool {
    let is_starting = shipping_report(draft, member).is_some_and(|(_, report)| report.is_starting);
    let known = draft.known(member);
    let known = known.filter(|known| known.health == Health::Lagging && !is_starting);
    let due = known.and_then(|known| {
        let wait = match known.disk_stalled {
            true => STALLED_MAX,
            false => ATTEMPT_MIN,
        };
        Some(known.since.as_ref()?.0 + wait)
    });
    due.is_some_and(|due| draft.is_due_at(due))
}

/// Whether the member cannot ship the log and has used up its time.
fn has_failed(draft: &mut Draft<'_>, member: MemberId, attempt_max: SignedDuration) -> bool {
    let since = draft.plan.backup().unshipped_since;
    let (Some((request, report)), Some(since)) = (shipping_report(draft, member), since) else {
        return false;
    };
    let before = request.sent_at.duration_since(since.0);
    let turn_ends = request.sent_at.max(since.0) + before.clamp(ATTEMPT_MIN, attempt_max);
    !report.problem.is_empty() && draft.is_due_at(turn_ends)
}
