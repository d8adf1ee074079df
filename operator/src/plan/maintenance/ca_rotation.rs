//! Rotates the cluster's CA in three steps, without restarts.
//!
//! ```text
//!            CA expiring, or       all members trust both,     all members use the new CA,
//!            spec.tls.rotate       overlap elapsed             overlap elapsed
//!  one CA ───────────────▶ OldSigns ────────────────▶ NewSigns ────────────────▶ one CA
//! ```
//!
//! `authorities.rs` explains why each step is safe. The CA Secret is the source of truth for the current step, and
//! status records it with a timestamp before the next one. A member that is down delays the rotation, but a rotation
//! never blocks healing or membership changes.

use crds::TaskStoreClusterStatus;
use crds::status::{Rotation, RotationStep, Tls};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::actions::CertificateAction;
use crate::plan::draft::Draft;
use crate::plan::reports::RotationProgress;
use crate::world::Authority;

/// Whether another operator has recorded a step since we read the Secret.
pub fn is_stale(recorded: &TaskStoreClusterStatus, known: &Authority) -> bool {
    known.as_of != recorded.tls
        && tls_status(recorded, known, Timestamp::UNIX_EPOCH) != recorded.tls
}

pub fn plan(draft: &mut Draft<'_>) {
    let known = draft.observed.credentials.authority.as_ref();
    let Some(known) = known.filter(|known| !is_stale(draft.recorded, known)) else {
        return;
    };
    draft.plan.progress.tls = tls_status(draft.recorded, known, draft.now);
    let rotation = draft.plan.progress.tls.as_ref();
    let to = match rotation.and_then(|tls| tls.rotation.clone()) {
        None if !is_due(draft, known) => return,
        None => Some(RotationStep::OldSigns),
        Some(rotation) => {
            let state = progress(draft, known, &rotation);
            let is_read = state.clients_until.is_none_or(|at| draft.is_due_at(at));
            let is_loaded = state.unreported.is_empty() && state.behind.is_empty();
            draft.plan.rotation = Some(state);
            match rotation.step {
                _ if !is_read || !is_loaded => return,
                RotationStep::OldSigns => Some(RotationStep::NewSigns),
                RotationStep::NewSigns => None,
            }
        }
    };
    draft.act(CertificateAction::RotateAuthority {
        bundle: known.bundle.clone(),
        to,
    });
    // Requeue to renew the certificates, because Secrets are not watched.
    draft.wake_at(draft.now);
}

fn tls_status(recorded: &TaskStoreClusterStatus, known: &Authority, now: Timestamp) -> Option<Tls> {
    let before = recorded.tls.clone().unwrap_or_default();
    let tls = match known.step {
        None => Tls {
            rotated: known.made_for.clone(),
            rotation: None,
        },
        Some(step) => {
            let since = before.rotation.filter(|before| before.step == step);
            let since = since.map_or(Time(now), |before| before.since);
            Tls {
                rotated: before.rotated,
                rotation: Some(Rotation { step, since }),
            }
        }
    };
    (tls != Tls::default()).then_some(tls)
}

/// Whether the user requested a rotation or the CA expires soon.
fn is_due(draft: &Draft<'_>, known: &Authority) -> bool {
    let asked = draft.cluster.spec.tls.rotate.as_ref();
    let near = draft.observed.lifetimes.rotate_ca_at(known.expires);
    asked.is_some_and(|value| known.made_for.as_ref() != Some(value)) || near <= draft.now
}

/// Determines what the next step waits for. Only members on the roster can delay it.
fn progress(draft: &Draft<'_>, known: &Authority, rotation: &Rotation) -> RotationProgress {
    let (mut unreported, mut behind) = (Vec::new(), Vec::new());
    for member in draft.roster().into_keys() {
        match draft.observed.report_of(member) {
            None => unreported.push(member),
            Some(report) if report.bundle != known.bundle => behind.push(member),
            Some(_) => {}
        }
    }
    let until = rotation
        .since
        .0
        .checked_add(draft.observed.lifetimes.overlap);
    RotationProgress {
        step: rotation.step,
        unreported,
        behind,
        clients_until: until.ok().filter(|until| *until > draft.now),
    }
}
