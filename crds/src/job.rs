//! Operations that span several reconciles. Each is an enum of steps, and each step carries its data.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::MemberId;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    Bootstrap(BootstrapStep),
    /// Adopts the volumes of a cluster that was deleted, or whose status was lost.
    Adopt(AdoptStep),
    ScaleOut(JoinStep),
    ScaleIn(LeaveStep),
    /// Replaces this voter, which is lost or shares its node with another one.
    Replace(MemberId, JoinStep),
    /// A rolling update.
    Rollout(RolloutStep),
    /// Recovers from quorum loss: one survivor becomes the only voter of a new incarnation.
    Recover(RecoverStep),
    /// Recovers from a volume in `spec.recovery.fromClaims`.
    RecoverClaims(ClaimsStep),
    /// Restores a backup into the only voter of a new incarnation.
    Restore(RestoreStep),
    /// Restores a backup into a running store, which keeps serving until the new voter is ready.
    RestoreInPlace(InPlaceStep),
}

/// Defines step enums. Each variant is stored as the [`Step`] of the same name.
macro_rules! steps {
    ($(
        $(#[$about:meta])*
        $job:ident { $($step:ident $(($name:ident: $data:ty))?,)+ }
    )+) => {$(
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $job {
            $($step $(($data))?,)+
        }

        impl $job {
            fn read(fields: &FlatJob) -> Option<Self> {
                match fields.step {
                    $(Step::$step => Some(Self::$step $((<$data>::read(fields)?))?),)+
                    _ => None,
                }
            }

            fn fields(&self, kind: OperationKind) -> FlatJob {
                match self {
                    $(Self::$step $(($name))? => FlatJob::of(kind, Step::$step) $(.with($name))?,)+
                }
            }
        }
    )+};
}

steps! {
    BootstrapStep {
        Format(founders: Vec<MemberId>),
        Initialize(founders: Vec<MemberId>),
    }
    AdoptStep {
        Inspect(found: Vec<MemberId>),
        Start(chosen: Vec<MemberId>),
    }
    /// New members have no IDs until `Reserve` completes.
    JoinStep {
        Reserve,
        CreateMembers(new: Vec<MemberId>),
        AddLearners(new: Vec<MemberId>),
        CatchUp(new: Vec<MemberId>),
        Promote(new: Vec<MemberId>),
        HandOver(new: Vec<MemberId>),
        Retire(new: Vec<MemberId>),
    }
    LeaveStep {
        CloseBudget(old: Vec<MemberId>),
        HandOver(old: Vec<MemberId>),
        Remove(old: Vec<MemberId>),
        Retire(old: Vec<MemberId>),
    }
    /// The steps repeat for each member.
    RolloutStep {
        CloseBudget(member: MemberId),
        HandOver(member: MemberId),
        Restart(member: MemberId),
        Rejoin(member: MemberId),
    }
    RecoverStep {
        StopMembers(target: RecoveryTarget),
        Rewrite(target: RecoveryTarget),
        Start(target: RecoveryTarget),
    }
    ClaimsStep {
        Rewrite(target: RecoveryTarget),
        Start(target: RecoveryTarget),
    }
    RestoreStep {
        Fill(target: RestoreTarget),
        Start(target: RestoreTarget),
    }
    InPlaceStep {
        Fill(target: InPlaceTarget),
        StopMembers(target: InPlaceTarget),
        Retire(target: InPlaceTarget),
        Start(target: InPlaceTarget),
    }
}

/// The only voter of a new incarnation, and the member whose volume it takes over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecoveryTarget {
    pub new: MemberId,
    pub source: MemberId,
}

/// The member that restores a backup onto its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreTarget {
    pub new: MemberId,
    /// A previous attempt, whose incarnation was already taken in the bucket. Its blank volume is reused.
    pub before: Option<MemberId>,
}

/// The member that restores a backup next to the running store, and the TaskStoreRestore that requested it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InPlaceTarget {
    pub new: MemberId,
    pub restore_uid: String,
}

impl JoinStep {
    pub fn members(&self) -> &[MemberId] {
        match self {
            Self::Reserve => &[],
            Self::CreateMembers(new)
            | Self::AddLearners(new)
            | Self::CatchUp(new)
            | Self::Promote(new)
            | Self::HandOver(new)
            | Self::Retire(new) => new,
        }
    }
}

impl LeaveStep {
    pub fn members(&self) -> &[MemberId] {
        let (Self::CloseBudget(old) | Self::HandOver(old) | Self::Remove(old) | Self::Retire(old)) =
            self;
        old
    }
}

impl RolloutStep {
    pub fn member(&self) -> MemberId {
        let (Self::CloseBudget(it) | Self::HandOver(it) | Self::Restart(it) | Self::Rejoin(it)) =
            self;
        *it
    }
}

impl InPlaceStep {
    pub fn target(&self) -> &InPlaceTarget {
        let (Self::Fill(it) | Self::StopMembers(it) | Self::Retire(it) | Self::Start(it)) = self;
        it
    }
}

impl Job {
    /// Returns the step of a job that adds members.
    pub fn joining(&mut self) -> Option<&mut JoinStep> {
        match self {
            Self::ScaleOut(step) | Self::Replace(_, step) => Some(step),
            _ => None,
        }
    }

    pub fn kind(&self) -> OperationKind {
        self.fields().kind
    }

    pub fn fields(&self) -> FlatJob {
        match self {
            Self::Bootstrap(step) => step.fields(OperationKind::Bootstrap),
            Self::Adopt(step) => step.fields(OperationKind::Adopt),
            Self::ScaleOut(step) => step.fields(OperationKind::ScaleOut),
            Self::ScaleIn(step) => step.fields(OperationKind::ScaleIn),
            Self::Replace(old, step) => FlatJob {
                replaces: Some(*old),
                ..step.fields(OperationKind::Replace)
            },
            Self::Rollout(step) => step.fields(OperationKind::Rollout),
            Self::Recover(step) => step.fields(OperationKind::Recover),
            Self::RecoverClaims(step) => step.fields(OperationKind::RecoverClaims),
            Self::Restore(step) => step.fields(OperationKind::Restore),
            Self::RestoreInPlace(step) => step.fields(OperationKind::RestoreInPlace),
        }
    }

    /// Returns `None` if the step belongs to another kind of job, or its data is missing.
    pub(crate) fn read(fields: &FlatJob) -> Option<Self> {
        Some(match fields.kind {
            OperationKind::Bootstrap => Self::Bootstrap(BootstrapStep::read(fields)?),
            OperationKind::Adopt => Self::Adopt(AdoptStep::read(fields)?),
            OperationKind::ScaleOut => Self::ScaleOut(JoinStep::read(fields)?),
            OperationKind::ScaleIn => Self::ScaleIn(LeaveStep::read(fields)?),
            OperationKind::Replace => Self::Replace(fields.replaces?, JoinStep::read(fields)?),
            OperationKind::Rollout => Self::Rollout(RolloutStep::read(fields)?),
            OperationKind::Recover => Self::Recover(RecoverStep::read(fields)?),
            OperationKind::RecoverClaims => Self::RecoverClaims(ClaimsStep::read(fields)?),
            OperationKind::Restore => Self::Restore(RestoreStep::read(fields)?),
            OperationKind::RestoreInPlace => Self::RestoreInPlace(InPlaceStep::read(fields)?),
        })
    }
}

/// A job flattened into the fields of `status.operation`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlatJob {
    pub kind: OperationKind,
    pub step: Step,
    pub members: Vec<MemberId>,
    pub replaces: Option<MemberId>,
    pub restore_uid: Option<String>,
}

impl FlatJob {
    fn of(kind: OperationKind, step: Step) -> Self {
        Self {
            kind,
            step,
            members: Vec::new(),
            replaces: None,
            restore_uid: None,
        }
    }

    fn with(mut self, data: &impl Data) -> Self {
        data.write(&mut self);
        self
    }
}

/// Converts the data of a step to and from its status fields.
trait Data: Sized {
    fn read(fields: &FlatJob) -> Option<Self>;
    fn write(&self, fields: &mut FlatJob);
}

impl Data for Vec<MemberId> {
    fn read(fields: &FlatJob) -> Option<Self> {
        Some(fields.members.clone()).filter(|members| !members.is_empty())
    }

    fn write(&self, fields: &mut FlatJob) {
        fields.members.clone_from(self);
    }
}

impl Data for MemberId {
    fn read(fields: &FlatJob) -> Option<Self> {
        fields.members.first().copied()
    }

    fn write(&self, fields: &mut FlatJob) {
        fields.members = vec![*self];
    }
}

impl Data for RecoveryTarget {
    fn read(fields: &FlatJob) -> Option<Self> {
        let (new, source) = (MemberId::read(fields)?, fields.replaces?);
        Some(Self { new, source })
    }

    fn write(&self, fields: &mut FlatJob) {
        (fields.members, fields.replaces) = (vec![self.new], Some(self.source));
    }
}

impl Data for RestoreTarget {
    fn read(fields: &FlatJob) -> Option<Self> {
        let (new, before) = (MemberId::read(fields)?, fields.replaces);
        Some(Self { new, before })
    }

    fn write(&self, fields: &mut FlatJob) {
        (fields.members, fields.replaces) = (vec![self.new], self.before);
    }
}

impl Data for InPlaceTarget {
    /// An older CRD prunes the UID. The restore is then treated as deleted, and is rolled back or completed.
    fn read(fields: &FlatJob) -> Option<Self> {
        Some(Self {
            new: MemberId::read(fields)?,
            restore_uid: fields.restore_uid.clone().unwrap_or_default(),
        })
    }

    fn write(&self, fields: &mut FlatJob) {
        fields.members = vec![self.new];
        fields.restore_uid = Some(self.restore_uid.clone());
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OperationKind {
    Bootstrap,
    Adopt,
    ScaleOut,
    ScaleIn,
    Replace,
    Rollout,
    Recover,
    Restore,
    RestoreInPlace,
    RecoverClaims,
}

/// The steps of all jobs, by their names in status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Step {
    Format,
    Initialize,
    Inspect,
    Start,
    Reserve,
    CreateMembers,
    AddLearners,
    CatchUp,
    CloseBudget,
    Promote,
    HandOver,
    Remove,
    Retire,
    Restart,
    Rejoin,
    StopMembers,
    Rewrite,
    Fill,
}
