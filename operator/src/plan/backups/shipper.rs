//! Picks the member that ships the log: a caught-up follower with access to the bucket. If it fails, the next one takes
//! over. Each gets more time than all before it together, so a bucket outage causes few status writes. The leader is
//! the last resort and gets only a short attempt, but keeps the role for a day if nobody else can ship.

use crds::MemberId;
use crds::status::Health;
use jiff::SignedDuration;

use crate::plan::backups::scope::Scope;
use crate::plan::draft::Draft;
use crate::world::backups::{Order, Shipped};

const PATIENCE_MIN: SignedDuration = SignedDuration::from_mins(1);
const PATIENCE_MAX: SignedDuration = SignedDuration::from_hours(1);
/// Delay before retrying a member that could not ship.
const ASK_AGAIN: SignedDuration = SignedDuration::from_hours(24);

pub fn chosen(draft: &mut Draft<'_>, scope: &Scope<'_>) -> Option<MemberId> {
    let mut able = scope.able(draft);
    let unable = unable(draft, scope);
    let leader = draft.leader?;
    let current = draft.plan.backup().shipper;
    let is_behind = current.is_some_and(|member| is_behind(draft, member));
    let stays = |member: &MemberId| {
        let can_other =
            |other: &MemberId| other != member && *other != leader.id && !unable.contains(other);
        leader.voters().contains(member)
            && leader.is_alive(*member)
            && scope.has_access(draft, *member)
            && (*member != leader.id && !is_behind || !able.iter().any(can_other))
    };
    let current = current.filter(stays);
    if let Some(current) = current {
        let patience_max = match current == leader.id {
            true => PATIENCE_MIN,
            false => PATIENCE_MAX,
        };
        if !has_failed(draft, current, patience_max) {
            return Some(current);
        }
        able.retain(|member| *member != current);
    }
    let next = able.iter().find(|member| !unable.contains(member));
    next.or(able.first()).copied().or(current)
}

/// Returns the members that failed to ship to this destination, oldest first, as far as this process knows.
pub fn unable(draft: &mut Draft<'_>, scope: &Scope<'_>) -> Vec<MemberId> {
    let order = draft.orders().shipping.as_ref();
    let Some(order) = order.filter(|order| order.is_to(&scope.place)) else {
        return Vec::new();
    };
    let mut unable = order.ask.tries.refused.clone();
    if !unable.is_empty() && draft.has_come(order.given + ASK_AGAIN) {
        unable.remove(0);
    }
    if order.news().is_some_and(|news| !news.problem.is_empty()) {
        unable.push(order.ask.member);
    }
    unable
}

fn news<'a>(draft: &Draft<'a>, member: MemberId) -> Option<(&'a Order<Shipped>, &'a Shipped)> {
    let order = draft.orders().shipping.as_ref()?;
    let news = order.news().filter(|_| order.ask.member == member)?;
    Some((order, news))
}

/// Whether the member has been lagging for a while. It cannot ship entries that it does not have. A member that is
/// writing the base backup is allowed to finish.
fn is_behind(draft: &mut Draft<'_>, member: MemberId) -> bool {
    let is_starting = news(draft, member).is_some_and(|(_, news)| news.is_starting);
    let known = draft.known(member);
    let known = known.filter(|known| known.health == Health::Lagging && !is_starting);
    let since = known.and_then(|known| Some(known.since.as_ref()?.0));
    since.is_some_and(|since| draft.has_come(since + PATIENCE_MIN))
}

/// Whether the member cannot ship the log and has used up its time.
fn has_failed(draft: &mut Draft<'_>, member: MemberId, patience_max: SignedDuration) -> bool {
    let since = draft.plan.backup().unshipped_since;
    let (Some((order, news)), Some(since)) = (news(draft, member), since) else {
        return false;
    };
    let before = order.given.duration_since(since.0);
    let turn_ends = order.given.max(since.0) + before.clamp(PATIENCE_MIN, patience_max);
    !news.problem.is_empty() && draft.has_come(turn_ends)
}
