//! The jobs that take several passes. Each is an enum of steps, and each step holds what it needs.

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
    /// Applies a changed image or pod setting to running members, one at a time.
    Rollout(RolloutStep),
    /// Continues from one survivor of a lost majority, as the only voter of a new incarnation.
    Recover(RecoverStep),
    /// Continues from a volume that came back under another claim.
    RecoverClaims(ClaimsStep),
    /// Starts from the contents of a bucket, with the only voter of a new incarnation.
    Restore(RestoreStep),
    /// Takes a store back to the contents of a bucket. The store serves until its new voter is ready.
    RestoreInPlace(InPlaceStep),
}

/// Defines enums of steps, and stores each step under the `Step` of the same name.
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
            fn read(fields: &Fields) -> Option<Self> {
                match fields.step {
                    $(Step::$step => Some(Self::$step $((<$data>::read(fields)?))?),)+
                    _ => None,
                }
            }

            fn fields(&self, kind: OperationKind) -> Fields {
                match self {
                    $(Self::$step $(($name))? => Fields::of(kind, Step::$step) $(.with($name))?,)+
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
    /// The steps of new members, which have no ids until these are reserved.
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
    /// The steps of the member whose turn it is.
    RolloutStep {
        CloseBudget(member: MemberId),
        HandOver(member: MemberId),
        Restart(member: MemberId),
        Rejoin(member: MemberId),
    }
    RecoverStep {
        StopMembers(heir: Heir),
        Rewrite(heir: Heir),
        Start(heir: Heir),
    }
    ClaimsStep {
        Rewrite(heir: Heir),
        Start(heir: Heir),
    }
    RestoreStep {
        Fill(first: First),
        Start(first: First),
    }
    InPlaceStep {
        Fill(ordered: Ordered),
        StopMembers(ordered: Ordered),
        Retire(ordered: Ordered),
        Start(ordered: Ordered),
    }
}

/// The only voter of a new incarnation, and the member whose volume it takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heir {
    pub new: MemberId,
    pub source: MemberId,
}

/// The member that fills its volume from a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct First {
    pub new: MemberId,
    /// The member that has tried before, and whose blank volume is handed on. The bucket knew its incarnation.
    pub before: Option<MemberId>,
}

/// The member that fills its volume beside the store, and the TaskStoreRestore that has ordered it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ordered {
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
    pub fn ordered(&self) -> &Ordered {
        let (Self::Fill(it) | Self::StopMembers(it) | Self::Retire(it) | Self::Start(it)) = self;
        it
    }
}

impl Job {
    /// Returns the step of a job that brings in new members.
    pub fn joining(&mut self) -> Option<&mut JoinStep> {
        match self {
            Self::ScaleOut(step) | Self::Replace(_, step) => Some(step),
            _ => None,
        }
    }

    pub fn kind(&self) -> OperationKind {
        self.fields().kind
    }

    pub fn fields(&self) -> Fields {
        match self {
            Self::Bootstrap(step) => step.fields(OperationKind::Bootstrap),
            Self::Adopt(step) => step.fields(OperationKind::Adopt),
            Self::ScaleOut(step) => step.fields(OperationKind::ScaleOut),
            Self::ScaleIn(step) => step.fields(OperationKind::ScaleIn),
            Self::Replace(old, step) => Fields {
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

    /// Returns none if the step is of another job, or lacks its data.
    pub(crate) fn read(fields: &Fields) -> Option<Self> {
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

/// A job as status stores it, and as people read it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fields {
    pub kind: OperationKind,
    pub step: Step,
    pub members: Vec<MemberId>,
    pub replaces: Option<MemberId>,
    pub restore_uid: Option<String>,
}

impl Fields {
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

/// The data of a step, and the fields that store it.
trait Data: Sized {
    fn read(fields: &Fields) -> Option<Self>;
    fn write(&self, fields: &mut Fields);
}

impl Data for Vec<MemberId> {
    fn read(fields: &Fields) -> Option<Self> {
        Some(fields.members.clone()).filter(|members| !members.is_empty())
    }

    fn write(&self, fields: &mut Fields) {
        fields.members.clone_from(self);
    }
}

impl Data for MemberId {
    fn read(fields: &Fields) -> Option<Self> {
        fields.members.first().copied()
    }

    fn write(&self, fields: &mut Fields) {
        fields.members = vec![*self];
    }
}

impl Data for Heir {
    fn read(fields: &Fields) -> Option<Self> {
        let (new, source) = (MemberId::read(fields)?, fields.replaces?);
        Some(Self { new, source })
    }

    fn write(&self, fields: &mut Fields) {
        (fields.members, fields.replaces) = (vec![self.new], Some(self.source));
    }
}

impl Data for First {
    fn read(fields: &Fields) -> Option<Self> {
        let (new, before) = (MemberId::read(fields)?, fields.replaces);
        Some(Self { new, before })
    }

    fn write(&self, fields: &mut Fields) {
        (fields.members, fields.replaces) = (vec![self.new], self.before);
    }
}

impl Data for Ordered {
    /// An API server with an older CRD drops the UID. The restore then counts as deleted, and is undone or completed.
    fn read(fields: &Fields) -> Option<Self> {
        Some(Self {
            new: MemberId::read(fields)?,
            restore_uid: fields.restore_uid.clone().unwrap_or_default(),
        })
    }

    fn write(&self, fields: &mut Fields) {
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

/// The names of the steps of all jobs.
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
