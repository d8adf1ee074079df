//! The plan's reports on backups, rules of access and the replacement of the CA, for conditions and people.

use crds::conditions::State;
use crds::status::RotationStep;
use crds::{MemberId, Reason};
use jiff::Timestamp;

use crate::rows::rows;
use crate::world::{ClientSecret, clock, list};

/// The state, reason and message of a condition.
pub type Said = (State, Reason, String);

pub fn yes(reason: Reason, message: impl Into<String>) -> Said {
    (State::True, reason, message.into())
}

pub fn no(reason: Reason, message: impl Into<String>) -> Said {
    (State::False, reason, message.into())
}

pub fn unknown(reason: Reason, message: impl Into<String>) -> Said {
    (State::Unknown, reason, message.into())
}

/// Content of the conditions BackupReady and BackupVerified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Readiness {
    /// Message about a rule that `spec.backup` breaks, and about the backups that stop for it. None if all rules are
    /// kept.
    pub invalid: Option<String>,
    pub standing: Standing,
    /// Why the log is not shipped although it should be.
    pub unshipped: Option<String>,
    /// Whether backups stay that need not be kept, because a restore may read them, perhaps in another Kubernetes.
    pub is_pruning_put_off: bool,
    pub verified: Said,
}

/// Whether backups can be written to the destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    Accepted,
    /// No member has reported on the destination.
    Unchecked(String),
    /// Backups stay impossible until somebody changes the destination or the rights.
    Refused {
        words: String,
        at: Timestamp,
    },
    Unavailable(String),
}

/// A CA rotation in flight, and what it waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rotating {
    pub step: RotationStep,
    /// Members that do not report which CAs they trust.
    pub unheard: Vec<MemberId>,
    /// Members that still use an earlier CA bundle. The kubelet updates their files within two minutes.
    pub behind: Vec<MemberId>,
    /// When clients will have had time to read the new bundle. None if they have had it.
    pub clients_until: Option<Timestamp>,
}

impl Rotating {
    pub fn words(&self) -> String {
        let words = match self.step {
            RotationStep::OldSigns => "the next one is trusted, and will sign",
            RotationStep::NewSigns => {
                "the next one signs, and the last one will be trusted no more"
            }
        };
        let mut waits = Vec::new();
        if !self.unheard.is_empty() {
            waits.push(format!("{} can be asked", list(&self.unheard)));
        }
        if !self.behind.is_empty() {
            waits.push(format!("it is loaded by {}", list(&self.behind)));
        }
        if let Some(until) = self.clients_until {
            waits.push(format!("clients had time to read it, at {}", clock(until)));
        }
        let once = if waits.is_empty() { "" } else { " once " };
        format!(
            "the cluster's CA is being replaced: {words}{once}{}",
            waits.join(", and ")
        )
    }
}

rows! {
    /// Whether the rules of access count.
    #[derive(Clone, Debug, PartialEq, Eq)]
    Ruled, told -> (Reason, String) {
        /// The spec has no rules, and neither has the store.
        Open => (Reason::RulesCount, "everybody may do everything".into());

        Counts => (Reason::RulesCount, "the store follows the rules of spec.access".into());

        TooEarly { level: u32, needed: u32 } => (Reason::RulesTooEarly, format!(
            "everybody may still do everything: rules count from feature level {needed} on, and the store runs at \
             {level} until every member has an image that knows more",
        ));

        Refused(words: String) => (Reason::RulesRefused, format!(
            "spec.access: {words}; the last good rules count until that is corrected",
        ));

        /// Containers beside these members get their token with another pod. Until then the store keeps its last rules.
        WaitForPods(members: Vec<MemberId>) => (Reason::RulesWaitForPods, format!(
            "spec.access counts once the containers beside {} have a token, which they get with another pod",
            list(members),
        ));

        /// The Secret with the tokens of callers is missing or wrong.
        Tokens(name: String, state: ClientSecret) => match state {
            ClientSecret::Invalid(what) =>
                (Reason::SecretInvalid, format!("the Secret {name} that spec.access names is wrong: {what}")),
            ClientSecret::Missing | ClientSecret::Good => (Reason::SecretMissing, format!(
                "the Secret {name} that spec.access names is not there, so nobody is let in with one of its tokens",
            )),
        };

        KeysUnread(words: String) => (Reason::KeysUnread, format!(
            "the operator cannot read who signs the tokens of ServiceAccounts, so new ones may be refused, and a key \
             that you revoke may count until it can: {words}",
        ));
    }
}
