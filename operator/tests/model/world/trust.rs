//! Models certificate authorities by name instead of by key: the Secret that stores them, the Secrets that bring
//! them to the members, and which of them each running member trusts.

use std::collections::{BTreeMap, BTreeSet};

use crds::MemberId;
use crds::status::RotationStep;
use jiff::{SignedDuration, Timestamp};
use operator::world::{Authority, Observed, Owner, Pod};

use super::{Rejected, World};

/// The trusted CAs; the first one signs.
type Bundle = Vec<String>;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Trust {
    pub stored: Option<Stored>,
    /// The CAs in each member's Secret. The first one has signed the member's certificate.
    secrets: BTreeMap<MemberId, Bundle>,
    /// By pod UID: the CAs that the member has loaded.
    loaded: BTreeMap<String, Bundle>,
    /// Members whose kubelet does not update mounted files.
    pub stalled: BTreeSet<MemberId>,
    minted: usize,
}

/// The Secret that stores the cluster's CA.
#[derive(Clone, Debug, PartialEq)]
pub struct Stored {
    cluster_id: String,
    bundle: Bundle,
    step: Option<RotationStep>,
    made_for: Option<String>,
    expires: Timestamp,
}

impl Trust {
    fn mint(&mut self) -> String {
        self.minted += 1;
        format!("ca-{}", self.minted)
    }

    /// Lets kubelets update the mounted Secrets, and members load them.
    pub fn turn(&mut self, objects: &Observed, dead: &[String]) -> bool {
        let before = self.loaded.clone();
        let pods = objects.pods.values();
        self.loaded
            .retain(|uid, _| pods.clone().any(|pod| pod.uid == *uid));
        let is_off = |pod: &&Pod| pod.node.as_ref().is_some_and(|node| dead.contains(node));
        for pod in pods.filter(|pod| pod.runs() && !is_off(pod)) {
            let is_first = !self.loaded.contains_key(&pod.uid);
            if let Some(bundle) = self.secrets.get(&pod.member)
                && (is_first || !self.stalled.contains(&pod.member))
            {
                self.loaded.insert(pod.uid.clone(), bundle.clone());
            }
        }
        before != self.loaded
    }

    pub fn of(&self, pod: &Pod) -> Bundle {
        self.loaded.get(&pod.uid).cloned().unwrap_or_default()
    }

    pub fn is_issued(&self, member: MemberId) -> bool {
        self.secrets.contains_key(&member)
    }

    pub fn withdraw(&mut self, member: MemberId) {
        self.secrets.remove(&member);
    }

    /// Describes a rotation of the CA. Empty if the first CA signs alone and the user has never asked for another.
    pub fn summary(&self) -> Vec<String> {
        let Some(stored) = &self.stored else {
            return Vec::new();
        };
        let step = stored.step.map(|step| format!("authority at {step:?}"));
        let word = stored.made_for.as_ref();
        let word = word.map(|word| format!("authority made for {word}"));
        step.into_iter().chain(word).collect()
    }
}

impl World {
    /// Lets an operator read the CA's Secret, and create it if this cluster has none.
    pub fn take_up_authority(&mut self) {
        let (cluster_id, owner) = self.authority_is_of();
        let known = self.trust.stored.clone();
        let known = known.filter(|known| known.cluster_id == cluster_id);
        let spec = &self.cluster.as_ref().expect("there is a cluster").spec;
        let made_for = spec.tls.rotate.clone();
        let stored = known.unwrap_or_else(|| Stored {
            cluster_id: cluster_id.clone(),
            bundle: vec![self.trust.mint()],
            step: None,
            made_for,
            expires: self.now + SignedDuration::from_hours(24 * 3_650),
        });
        self.trust.stored = Some(stored.clone());
        self.objects.published = Some(stored.bundle.clone());
        let status = self.cluster.as_ref().and_then(|known| known.status.clone());
        let facts = &mut self.objects.credentials;
        let before = facts.authority.as_ref().map(|known| &known.bundle);
        if before != Some(&stored.bundle) {
            *facts = Default::default();
        }
        facts.authority = Some(Authority {
            cluster_id,
            owner,
            bundle: stored.bundle,
            step: stored.step,
            made_for: stored.made_for,
            expires: stored.expires,
            own_expires: self.now + self.objects.lifetimes.leaf,
            as_of: status.and_then(|status| status.tls),
        });
    }

    pub fn rotate_authority(&mut self, decided_on: &[String]) -> Result<(), Rejected> {
        let cluster = self.cluster.as_ref().expect("there is a cluster");
        let word = cluster.spec.tls.rotate.clone();
        let mut stored = self.trust.stored.clone().ok_or(Rejected("no authority"))?;
        if stored.bundle == decided_on {
            stored.step = match stored.step {
                None => {
                    stored.bundle.push(self.trust.mint());
                    stored.made_for = word;
                    Some(RotationStep::OldSigns)
                }
                Some(RotationStep::OldSigns) => {
                    stored.bundle.reverse();
                    stored.expires = self.now + SignedDuration::from_hours(24 * 3_650);
                    Some(RotationStep::NewSigns)
                }
                Some(RotationStep::NewSigns) => {
                    stored.bundle.truncate(1);
                    None
                }
            };
            self.trust.stored = Some(stored);
        }
        self.take_up_authority();
        Ok(())
    }

    /// Issues a member's certificate from the stored CA, even if the operator knows an older one.
    pub fn issue(&mut self, member: MemberId) -> Result<(), Rejected> {
        let stored = self.trust.stored.as_ref().ok_or(Rejected("no authority"))?;
        self.trust.secrets.insert(member, stored.bundle.clone());
        Ok(())
    }

    /// Deletes the Secrets of a deleted cluster. Its CA stays if volumes are kept.
    pub fn collect_secrets(&mut self) {
        let mut volumes = self.objects.volumes.values();
        if !volumes.any(|volume| volume.owner == Owner::Nobody) {
            self.trust.stored = None;
        }
        self.trust.secrets.clear();
        self.objects.published = Some(Vec::new());
    }

    /// Checks that every running member trusts the certificates of all others.
    pub fn check_trust(&self) {
        let config = self.raft.config.as_ref();
        let pods = self.objects.pods.values();
        let members: Vec<_> = pods
            .filter(|pod| config.is_some_and(|config| config.contains(pod.member)))
            .filter(|pod| self.serves(pod.member))
            .map(|pod| (pod.member, self.trust.of(pod)))
            .collect();
        for (one, shows) in &members {
            for (other, trusts) in &members {
                assert!(
                    trusts.contains(&shows[0]),
                    "{other} trusts {trusts:?} and meets {one}, whom {} has signed",
                    shows[0]
                );
            }
        }
    }
}
