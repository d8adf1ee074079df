//! Fault injection: runs reconciles in which one effect fails, such as a Kubernetes write, a member call or a status
//! update.

use crds::TaskStoreCluster;
use operator::actions::Action;
use operator::error::Error;
use operator::status;
use operator::world::Observed;

use super::text;
use super::{Rejected, World};

/// The fault that hits the effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The process dies before it sends the request.
    DiesBefore,
    /// The request succeeds, but the process dies before it gets the response. Of a voter change only the first half is
    /// done, because the second half is requested for a caller that still exists.
    DiesAfter,
    /// The request succeeds as far as possible without a caller, but the response is lost.
    AnswerLost,
    /// The request fails, because of throttling or a server error.
    Unavailable,
    /// The request fails, because the object has changed.
    Conflict,
    /// The request fails for lack of a permission or of quota. For many reconciles, all requests of this kind fail.
    Forbidden,
    /// Another operator takes over and runs until nothing changes. Then the first one continues where it was.
    Overtaken,
    /// The user asks for another size, and another operator takes over for this many reconciles. Then the first one
    /// continues where it was. Once nothing changes, the user restores the old size.
    OvertakenMidway(usize),
    /// Somebody changes the cluster object, but not its spec.
    Touched,
    /// The user pauses the cluster, and resumes it once nothing changes.
    Paused,
    /// The user pauses the cluster, and another operator takes over and reports that in status. Then the first one
    /// continues where it was.
    OvertakenByPause,
    /// The user asks for another size, and restores the old one once nothing changes.
    Resized,
    /// A watch stalls: for some reconciles, the operator sees its objects in their old state.
    Stalled(Watch),
    /// Another operator takes over, and its watches start at an API server that is some reconciles behind.
    SentBack,
    /// The user deletes the cluster and creates it again.
    Recreated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    Cluster,
    Volumes,
    Pods,
    Budget,
    Members,
    Backups,
    /// The watches of all Kubernetes objects, but not the members' reports.
    Objects,
}

/// Number of reconciles for which a watch stalls.
const STALLED_RECONCILES: usize = 6;
/// Number of reconciles until somebody grants the missing permission: enough for everything else to finish.
const FORBIDDEN_RECONCILES: usize = 20;

pub const FAULTS: [Fault; 22] = [
    Fault::DiesBefore,
    Fault::DiesAfter,
    Fault::AnswerLost,
    Fault::Unavailable,
    Fault::Conflict,
    Fault::Forbidden,
    Fault::Overtaken,
    Fault::OvertakenMidway(2),
    Fault::OvertakenMidway(5),
    Fault::OvertakenMidway(9),
    Fault::Touched,
    Fault::Paused,
    Fault::OvertakenByPause,
    Fault::Resized,
    Fault::Stalled(Watch::Cluster),
    Fault::Stalled(Watch::Volumes),
    Fault::Stalled(Watch::Pods),
    Fault::Stalled(Watch::Budget),
    Fault::Stalled(Watch::Members),
    Fault::Stalled(Watch::Backups),
    Fault::SentBack,
    Fault::Recreated,
];

/// Counts effects, and causes the fault at one of them.
pub struct Effects {
    pub done: usize,
    pub at: Option<(usize, Fault)>,
    /// The old view that an API server returns while it is behind.
    pub earlier: Option<Seen>,
    stalled: Option<Stalled>,
    /// The kind of request that is forbidden, and for how many more reconciles.
    forbidden: Option<(Kind, usize)>,
}

/// Kind of an action; none for a write of status.
type Kind = Option<String>;

/// Returns the names of an action and of its variant.
fn kind(action: &Action) -> String {
    let text = format!("{action:?}");
    let words = text.split(|char: char| !char.is_alphabetic());
    words.take(2).collect::<Vec<_>>().join(" ")
}

struct Stalled {
    watch: Watch,
    saw: Seen,
    reconciles_left: usize,
}

impl Effects {
    pub fn without_faults() -> Self {
        Self {
            done: 0,
            at: None,
            earlier: None,
            stalled: None,
            forbidden: None,
        }
    }

    pub fn with(fault: Fault, at: usize) -> Self {
        Self {
            at: Some((at, fault)),
            ..Self::without_faults()
        }
    }

    /// Forbids all actions of this kind forever.
    pub fn forbidding(action: &Action) -> Self {
        Self {
            forbidden: Some((Some(kind(action)), usize::MAX)),
            ..Self::without_faults()
        }
    }

    /// Whether a watch is still stalled, or a permission is still missing.
    pub fn is_stalled(&self) -> bool {
        self.stalled.is_some() || self.forbidden.is_some()
    }

    fn is_forbidden(&self, kind: &Kind) -> bool {
        self.forbidden
            .as_ref()
            .is_some_and(|(known, _)| known == kind)
    }

    /// Returns what the operator sees through its watches.
    fn through_watches(&mut self, mut now: Seen) -> Seen {
        self.forbidden = self
            .forbidden
            .take()
            .and_then(|(kind, left)| Some((kind, left.checked_sub(1)?)));
        let Some(stalled) = &mut self.stalled else {
            return now;
        };
        let (cluster, saw) = &stalled.saw;
        // Without a recorded identity, the operator lists volumes and pods anew.
        let is_known = |cluster: &TaskStoreCluster| {
            cluster
                .status
                .as_ref()
                .is_some_and(|status| status.identity.is_some())
        };
        match stalled.watch {
            Watch::Cluster => now.0 = cluster.clone(),
            Watch::Volumes if is_known(&now.0) => now.1.volumes.clone_from(&saw.volumes),
            Watch::Pods if is_known(&now.0) => now.1.pods.clone_from(&saw.pods),
            Watch::Budget => now.1.budget.clone_from(&saw.budget),
            Watch::Members => now.1.members.clone_from(&saw.members),
            Watch::Backups => now.1.backups.objects.clone_from(&saw.backups.objects),
            Watch::Objects => {
                if is_known(cluster) {
                    now.1.volumes.clone_from(&saw.volumes);
                    now.1.pods.clone_from(&saw.pods);
                }
                now.0 = cluster.clone();
                now.1.budget.clone_from(&saw.budget);
                now.1.backups.objects.clone_from(&saw.backups.objects);
            }
            Watch::Volumes | Watch::Pods => {}
        }
        stalled.reconciles_left -= 1;
        if stalled.reconciles_left == 0 {
            self.stalled = None;
        }
        now
    }

    /// Counts an effect, and returns the fault if it is due now.
    fn next(&mut self) -> Option<Fault> {
        let is_it = self.at.is_some_and(|(at, _)| at == self.done);
        self.done += 1;
        if is_it {
            self.at.take().map(|(_, fault)| fault)
        } else {
            None
        }
    }
}

type Seen = (TaskStoreCluster, Observed);

enum Effect<'a> {
    Act(&'a Action),
    /// A write of status, with the error that ended the reconcile.
    Report(Option<Error>),
}

impl Effect<'_> {
    fn kind(&self) -> Kind {
        match self {
            Self::Act(action) => Some(kind(action)),
            Self::Report(_) => None,
        }
    }
}

/// How the reconcile continues after an effect.
enum Then {
    GoesOn,
    Failed(Error),
    Died,
}

impl World {
    /// Runs a reconcile as the real operator does. If the plan must be recorded first, the reconcile only writes
    /// status. Otherwise it runs the actions up to the first failure, and then writes status.
    pub fn reconcile_with_faults(&mut self, now: Seen, effects: &mut Effects) {
        let seen = &effects.through_watches(now);
        let thought = self.plan_for(seen);
        self.is_new_process = false;
        self.trigger_again(seen, thought.wake_at);
        let mut failure = None;
        if !thought.must_record(&seen.0) {
            for action in &thought.actions {
                match self.faulty(seen, &thought, Effect::Act(action), effects) {
                    Then::GoesOn => {}
                    Then::Failed(error)
                        if action.info(text::NAMES).is_optional && error.is_rejection() =>
                    {
                        failure = Some(error);
                    }
                    Then::Failed(error) => {
                        failure = Some(error);
                        break;
                    }
                    Then::Died => return,
                }
            }
        }
        let wanted = status::next(&seen.0, &seen.1, &thought, failure.as_ref(), self.now);
        let has_failed = failure.is_some();
        let reported = match seen.0.status.as_ref() == Some(&wanted) {
            true => Then::GoesOn,
            false => self.faulty(seen, &thought, Effect::Report(failure), effects),
        };
        match reported {
            Then::Died => {}
            Then::GoesOn if !has_failed => {}
            Then::GoesOn | Then::Failed(_) => self.trigger_again(seen, Some(self.now)),
        }
    }

    fn faulty(
        &mut self,
        seen: &Seen,
        thought: &operator::plan::Plan,
        effect: Effect<'_>,
        effects: &mut Effects,
    ) -> Then {
        let lost = || Error::TimedOut { context: "test" };
        let send = |world: &mut Self| {
            let sent = match &effect {
                Effect::Act(action) => world.effect(seen, action),
                Effect::Report(failure) => world.report(seen, thought, failure.as_ref()),
            };
            match sent {
                Ok(()) => Then::GoesOn,
                Err(Rejected(context)) => Then::Failed(Error::Stale { context }),
            }
        };
        let send_and_go = |world: &mut Self| {
            world.raft.is_caller_gone = true;
            send(world);
            world.raft.is_caller_gone = false;
        };
        if effects.is_forbidden(&effect.kind()) {
            return Then::Failed(forbidden());
        }
        let Some(fault) = effects.next() else {
            return send(self);
        };
        match fault {
            Fault::DiesBefore => {
                self.replace_operator();
                Then::Died
            }
            Fault::DiesAfter => {
                send_and_go(self);
                self.replace_operator();
                Then::Died
            }
            Fault::AnswerLost => {
                let known = self.objects.credentials.clone();
                send_and_go(self);
                // The operator knows Secrets only from the responses to its requests.
                self.objects.credentials = known;
                Then::Failed(lost())
            }
            Fault::Unavailable => Then::Failed(lost()),
            Fault::Conflict => Then::Failed(Error::Stale { context: "test" }),
            Fault::Forbidden => {
                effects.forbidden = Some((effect.kind(), FORBIDDEN_RECONCILES));
                Then::Failed(forbidden())
            }
            Fault::Overtaken => {
                self.replace_operator();
                self.run();
                send(self)
            }
            Fault::OvertakenMidway(reconciles) => {
                self.resize();
                self.replace_operator();
                for _ in 0..reconciles {
                    self.turn();
                    let seen = self.look().expect("there is a cluster");
                    self.reconcile_once(&seen, usize::MAX);
                }
                send(self)
            }
            Fault::Touched => {
                self.edit(|cluster| {
                    let notes = cluster.metadata.annotations.get_or_insert_default();
                    notes.insert("team".into(), "blue".into());
                });
                send(self)
            }
            Fault::Paused => {
                self.edit(|cluster| cluster.spec.paused = true);
                send(self)
            }
            Fault::OvertakenByPause => {
                self.edit(|cluster| cluster.spec.paused = true);
                self.replace_operator();
                self.run();
                send(self)
            }
            Fault::Stalled(watch) => {
                effects.stalled = Some(Stalled {
                    watch,
                    saw: seen.clone(),
                    reconciles_left: STALLED_RECONCILES,
                });
                send(self)
            }
            Fault::Resized => {
                self.resize();
                send(self)
            }
            Fault::SentBack => {
                self.replace_operator();
                effects.stalled = effects.earlier.take().map(|saw| Stalled {
                    watch: Watch::Objects,
                    saw,
                    reconciles_left: STALLED_RECONCILES,
                });
                Then::Died
            }
            Fault::Recreated => {
                self.recreate();
                send(self)
            }
        }
    }

    pub fn recreate(&mut self) {
        let mut cluster = self.cluster.clone().expect("there is a cluster");
        self.delete_cluster();
        cluster.metadata.uid = Some(self.fresh("uid"));
        cluster.metadata.generation = Some(1);
        cluster.metadata.resource_version = Some(self.fresh("v"));
        cluster.status = None;
        self.cluster = Some(cluster);
    }

    fn resize(&mut self) {
        self.edit(|cluster| {
            cluster.spec.replicas = if cluster.spec.replicas == 3 { 5 } else { 3 };
        });
    }
}

fn forbidden() -> Error {
    let status = kube::core::Status::failure("exceeded quota", "Forbidden").with_code(403);
    let source = kube::Error::Api(Box::new(status));
    Error::Kubernetes {
        context: "test",
        source,
    }
}
