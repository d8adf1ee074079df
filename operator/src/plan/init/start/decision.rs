//! Decides how a store starts, from what its volumes hold and what its bucket has. Labels are only hints, because
//! backup tools restore them without the data. If the facts allow two histories, the user chooses.

use crds::predecessor::Predecessor;

use crate::plan::waiting::Waiting;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Volumes {
    /// There are none, or none was formatted.
    New,
    /// They were formatted, but never initialized. If some are missing, those may have been.
    Unused { is_complete: bool },
    /// They are labelled as formatted, but hold nothing.
    Blank,
    /// They hold the store's log up to this entry.
    Used { incarnation: u16, last_index: u64 },
}

#[derive(Clone, Copy, Debug)]
pub enum Bucket<'a> {
    /// The spec has no backups, or says to start empty.
    Ignored,
    Unsearched,
    Found(&'a [Predecessor]),
}

#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The cluster's UID, which is the ID of a store that it starts.
    pub uid: &'a str,
    /// The ID on the PVCs, or else the UID.
    pub cluster_id: &'a str,
    pub claims: &'a [String],
    pub volumes: Volumes,
    pub bucket: Bucket<'a>,
    /// Whether the spec allows a recovery. Otherwise the user chooses.
    pub may_recover: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    Adopt,
    Empty,
    /// With the predecessor's ID.
    Recover(String),
    /// Sets the volumes aside, and then decides again under the cluster's own ID.
    Discard,
    Search,
    Wait(Waiting),
}

pub fn decide(facts: Facts<'_>) -> Start {
    let Facts {
        uid,
        cluster_id,
        volumes,
        ..
    } = facts;
    let claims = facts.claims.to_vec();
    let found = match facts.bucket {
        Bucket::Ignored => &[],
        // That ID may have served on the volumes that these stand for.
        _ if volumes == Volumes::New && cluster_id != uid => return Start::Discard,
        Bucket::Unsearched => return Start::Search,
        Bucket::Found(found) => found,
    };
    // In a shared bucket, any store that has yet to write its first backup may have this name. Only a store that
    // promises to recover waits for those.
    let has_data = |it: &&Predecessor| it.problem.is_none() || it.last_index > 0;
    let found = found.iter().filter(|it| facts.may_recover || has_data(it));
    let found = &Vec::from_iter(found.cloned())[..];
    // A bootstrap writes its record before it initializes the volumes.
    let is_own_record = |it: &Predecessor| it.cluster_id == cluster_id && it.last_index == 0;
    match (volumes, found) {
        (
            Volumes::Used {
                incarnation,
                last_index,
            },
            _,
        ) => {
            let mut newer = found.to_vec();
            newer.retain(|it| {
                it.cluster_id != cluster_id
                    || (it.incarnation, it.last_index) > (incarnation, last_index)
            });
            match newer.is_empty() {
                true => Start::Adopt,
                false => Start::Wait(Waiting::VolumesBehindBucket { claims, newer }),
            }
        }
        (Volumes::Unused { is_complete }, _) if found.iter().all(is_own_record) => {
            match is_complete {
                true => Start::Empty,
                false => Start::Wait(Waiting::NothingToAdopt),
            }
        }
        (Volumes::New, []) => Start::Empty,
        (Volumes::Blank, []) => Start::Wait(Waiting::BlankVolumes {
            claims,
            is_own: cluster_id == uid,
        }),
        _ if found.iter().any(|it| it.cluster_id == uid) => {
            Start::Wait(Waiting::OwnPredecessor(claims))
        }
        (Volumes::Blank | Volumes::Unused { .. }, _) => Start::Discard,
        (Volumes::New, _) if !facts.may_recover => {
            Start::Wait(Waiting::PredecessorFound(found.to_vec()))
        }
        (Volumes::New, [only]) => match only.problem {
            None => Start::Recover(only.cluster_id.clone()),
            Some(_) => Start::Wait(Waiting::UnusablePredecessor(only.clone())),
        },
        (Volumes::New, several) => Start::Wait(Waiting::Predecessors(several.to_vec())),
    }
}

#[cfg(test)]
mod tests {
    use crds::Reason::{self, AdoptionBlocked, PredecessorAmbiguous, PredecessorUnusable};
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    /// Each store is an ID and its last index. At index 0 it has no backup.
    fn start(cluster_id: &str, volumes: Volumes, stores: &[(&str, u64)]) -> Result<Start, Reason> {
        start_with(true, cluster_id, volumes, stores)
    }

    fn start_with(
        may_recover: bool,
        cluster_id: &str,
        volumes: Volumes,
        stores: &[(&str, u64)],
    ) -> Result<Start, Reason> {
        let found = Vec::from_iter(stores.iter().map(|&(id, last_index)| Predecessor {
            cluster_id: id.into(),
            last_write: Time(Default::default()),
            incarnation: 2,
            last_index,
            problem: (last_index == 0).then(|| "it has no backup".into()),
        }));
        let bucket = Bucket::Found(&found);
        match decide(Facts {
            uid: "new",
            cluster_id,
            claims: &[],
            volumes,
            bucket,
            may_recover,
        }) {
            Start::Wait(waiting) => Err(waiting.reason()),
            start => Ok(start),
        }
    }

    #[test]
    fn by_default_only_a_predecessor_with_data_stops_a_new_store() {
        let start = |stores| start_with(false, "new", Volumes::New, stores);
        assert_eq!(start(&[("other", 0)]), Ok(Start::Empty));
        assert_eq!(
            start(&[("other", 0), ("old", 9)]),
            Err(Reason::PredecessorFound)
        );
    }

    #[test]
    fn a_store_starts_only_from_the_newest_data_and_under_one_history() {
        use Volumes::{Blank, New};
        let used = |incarnation, last_index| Volumes::Used {
            incarnation,
            last_index,
        };
        let unused = Volumes::Unused { is_complete: true };
        #[rustfmt::skip]
        let rows: [(_, _, &[_], _); 17] = [
            ("new", New, &[], Ok(Start::Empty)),
            ("new", New, &[("old", 9)], Ok(Start::Recover("old".into()))),
            ("new", New, &[("old", 0)], Err(PredecessorUnusable)),
            ("new", New, &[("old", 9), ("other", 0)], Err(PredecessorAmbiguous)),
            ("new", New, &[("new", 9)], Err(AdoptionBlocked)),
            ("old", New, &[], Ok(Start::Discard)),
            ("old", Blank, &[("old", 9)], Ok(Start::Discard)),
            ("old", Blank, &[], Err(AdoptionBlocked)),
            ("new", Blank, &[("new", 9)], Err(AdoptionBlocked)),
            ("old", unused, &[("old", 0)], Ok(Start::Empty)),
            ("old", unused, &[("old", 9)], Ok(Start::Discard)),
            ("old", Volumes::Unused { is_complete: false }, &[], Err(AdoptionBlocked)),
            ("old", used(2, 9), &[("old", 9)], Ok(Start::Adopt)),
            ("old", used(2, 9), &[("old", 0)], Ok(Start::Adopt)),
            ("old", used(2, 8), &[("old", 9)], Err(AdoptionBlocked)),
            ("old", used(1, 99), &[("old", 9)], Err(AdoptionBlocked)),
            ("old", used(2, 99), &[("later", 9)], Err(AdoptionBlocked)),
        ];
        for (cluster_id, volumes, stores, expected) in rows {
            assert_eq!(
                start(cluster_id, volumes, stores),
                expected,
                "{cluster_id} on {volumes:?} with {stores:?}"
            );
        }
    }
}
