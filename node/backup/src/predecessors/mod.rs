//! Finds the predecessors of a store: the stores in a bucket that have its Kubernetes name and namespace, and that no
//! other such store has replaced.
//!
//! A store replaces the one that it was restored from, unless that has written since and is not fenced. Either may then
//! be production, so both remain. The newest backup never decides, because a store that was recreated empty would shadow
//! the real one.

mod namesakes;

use std::collections::{BTreeMap, BTreeSet};

use taskstore_proto::v1::Predecessor;

pub use self::namesakes::Strangers;
use self::namesakes::{Namesake, Namesakes};
use crate::bucket::Bucket;
use crate::error::Error;
use crate::layout::Archive;
use crate::log::ship::each_segment;
use crate::names::{self, Record, SOURCES_MAX};
use crate::restore::reservations::{Reservation, reservations};
use crate::standby::markers::{self, Successors, list_successors, marker};
use crate::tip::{self, Tip};
use storage::identity::Lineage;

const RENEW_AFTER_MS: u64 = 3_600_000;
/// S3 rejects a request from a clock that is further off.
const CLOCK_SKEW_MS_MAX: u64 = 15 * 60_000;

pub struct Search<'a> {
    /// `NAMESPACE/NAME`
    pub store: &'a str,
    /// The searching store, once it has its data or is about to start empty. The search then writes its record.
    pub own: Option<&'a Lineage>,
    /// These are left out last, so that ignoring a store never revives its source.
    pub ignored: &'a [String],
    pub strangers: &'a Strangers,
}

/// A namesake, and what the bucket shows of its history.
struct Source<'a> {
    namesake: &'a Namesake,
    /// Of its latest incarnation.
    archive: Archive,
    tips: Vec<Tip>,
    successors: Successors,
}

impl Search<'_> {
    pub async fn run(&self, bucket: &Bucket) -> Result<Vec<Predecessor>, Error> {
        let namesakes = self.namesakes(bucket).await?;
        let (mut found, mut from) = (Vec::new(), BTreeMap::new());
        for (id, namesake) in namesakes.iter().filter(|(id, _)| !self.is_own(id)) {
            let examined = async {
                let source = Source::read(bucket, id, namesake).await?;
                let mut heirs = self.heirs(&source, &namesakes).await?;
                let is_replaced = source.is_replaced(&heirs).await?;
                let own = self.own.and_then(|own| heirs.remove(&own.cluster_id));
                from.extend(own.map(|tips| (id.clone(), tips)));
                match is_replaced {
                    true => Ok(None),
                    false => source.describe().await.map(Some),
                }
            };
            found.extend(match examined.await {
                Err(error) if Error::is_final_or_forbidden(&error) => Some(Predecessor {
                    cluster_id: id.clone(),
                    problem: namesake.problem().unwrap_or(error.to_string()),
                    ..Predecessor::default()
                }),
                examined => examined?,
            });
        }
        found.retain(|it| !self.ignored.contains(&it.cluster_id));
        if let Some(own) = self.own {
            let known = &namesakes[&own.cluster_id];
            match known.incarnation() {
                later if later > own.incarnation => found.push(Predecessor {
                    problem: format!(
                        "this store is at incarnation {}, but the bucket has {later}",
                        own.incarnation
                    ),
                    ..Source::read(bucket, &own.cluster_id, known)
                        .await?
                        .describe()
                        .await?
                }),
                _ => self.write_record(bucket, own, known, from).await?,
            }
        }
        Ok(found)
    }

    fn is_own(&self, cluster_id: &str) -> bool {
        self.own.is_some_and(|own| own.cluster_id == cluster_id)
    }

    /// Returns the nearest namesakes that descend from the source, with its tips when each restore began.
    async fn heirs(
        &self,
        source: &Source<'_>,
        namesakes: &Namesakes,
    ) -> Result<BTreeMap<String, Vec<Tip>>, Error> {
        let (bucket, id) = (&source.archive.bucket, &source.archive.lineage.cluster_id);
        let recorded = |(heir, it): (&String, &Namesake)| {
            Some((heir.clone(), it.record()?.from.get(id)?.clone()))
        };
        let mut heirs = BTreeMap::from_iter(namesakes.iter().filter_map(recorded));
        let splits = source
            .successors
            .values()
            .filter(|it| !it.namespaces.is_all());
        // Neither a split nor an in-place restore replaces the store.
        let mut visited =
            BTreeSet::from_iter(splits.map(|it| it.successor.clone()).chain([id.clone()]));
        for restore in reservations(bucket, id).await?.iter().rev() {
            let mut descendants = Vec::from_iter(restore.owner.clone());
            while let Some(next) = descendants.pop() {
                if !visited.insert(next.clone()) {
                    continue;
                }
                let heir = namesakes
                    .get(&next)
                    .filter(|it| it.is_identified() || self.is_own(&next));
                let Some(heir) = heir else {
                    let later = reservations(bucket, &next).await?;
                    descendants.extend(later.into_iter().filter_map(|it| it.owner));
                    continue;
                };
                match restore.tips(bucket, id).await? {
                    Some(tips) => _ = heirs.insert(next, tips),
                    None if heirs.contains_key(&next) => {}
                    None => _ = heirs.insert(next, source.tips_by_time(restore, heir).await?),
                }
            }
        }
        Ok(heirs)
    }

    async fn write_record(
        &self,
        bucket: &Bucket,
        own: &Lineage,
        known: &Namesake,
        from: BTreeMap<String, Vec<Tip>>,
    ) -> Result<(), Error> {
        // A source that has expired stays in the record, so that its successor record is renewed.
        let mut sources = known.record().map(|it| it.from.clone()).unwrap_or_default();
        sources.extend(from);
        let record = Record {
            incarnation: own.incarnation,
            from: sources.into_iter().take(SOURCES_MAX).collect(),
            moved_to: None,
        };
        let is_due =
            |(_, at_ms): &(Record, u64)| host::unix_ms().abs_diff(*at_ms) >= RENEW_AFTER_MS;
        let is_due = known.record.as_ref().is_none_or(is_due);
        if is_due {
            let (bucket, lineage) = (bucket.clone(), own.clone());
            markers::renew(&Archive { bucket, lineage }, record.from.keys()).await?;
        }
        if is_due || known.record() != Some(&record) {
            names::write(bucket, self.store, &own.cluster_id, &record).await?;
        }
        Ok(())
    }
}

impl<'a> Source<'a> {
    async fn read(bucket: &Bucket, id: &str, namesake: &'a Namesake) -> Result<Source<'a>, Error> {
        let (tips, mut successors) = (tip::read(bucket, id, &[]).await?, Successors::new());
        list_successors(bucket, id, &mut successors).await?;
        let lineage = Lineage {
            cluster_id: id.into(),
            incarnation: match namesake.incarnation() {
                0 => tips.first().map_or(0, |it| it.incarnation),
                known => known,
            },
        };
        let bucket = bucket.clone();
        Ok(Source {
            namesake,
            archive: Archive { bucket, lineage },
            tips,
            successors,
        })
    }

    async fn is_replaced(&self, heirs: &BTreeMap<String, Vec<Tip>>) -> Result<bool, Error> {
        let is_taken_over = self.successors.values().any(|it| it.namespaces.is_all());
        Ok(heirs.values().any(|then| !tip::has_moved(then, &self.tips))
            || !heirs.is_empty() && is_taken_over && marker(&self.archive).await?.is_some())
    }

    /// For a restore by an earlier version, which recorded no tips: returns today's, unless the source may have written
    /// since. Only modification times tell, and those of a copied bucket are later than the heir's backups.
    async fn tips_by_time(
        &self,
        restore: &Reservation,
        heir: &Namesake,
    ) -> Result<Vec<Tip>, Error> {
        let is_copied = heir
            .backup()
            .is_some_and(|it| restore.modified_ms > it.created_at_ms + CLOCK_SKEW_MS_MAX);
        let may_have_moved = is_copied
            || self.namesake.record.is_some()
            || self.last_write_ms().await? > restore.modified_ms;
        Ok(if may_have_moved {
            Vec::new()
        } else {
            self.tips.clone()
        })
    }

    fn last_index(&self) -> u64 {
        let mut tips = self.tips.iter();
        tips.find(|it| it.incarnation == self.archive.lineage.incarnation)
            .map_or(0, |it| it.index)
    }

    /// Skips tombstones, which the CLI writes too.
    async fn last_write_ms(&self) -> Result<u64, Error> {
        let (archive, bucket) = (&self.archive, &self.archive.bucket);
        let mut written = bucket.files(&archive.dir()).await?;
        written.retain(|it| it.path == archive.heartbeat());
        written.extend(bucket.objects(&archive.backups()).await?);
        each_segment(archive, self.last_index(), |_, segment| {
            written.push(segment)
        })
        .await?;
        let recorded_ms = self.namesake.record.as_ref().map_or(0, |(_, at_ms)| *at_ms);
        Ok(written
            .iter()
            .map(|it| it.modified_ms)
            .fold(recorded_ms, u64::max))
    }

    async fn describe(&self) -> Result<Predecessor, Error> {
        Ok(Predecessor {
            cluster_id: self.archive.lineage.cluster_id.clone(),
            last_write_ms: self.last_write_ms().await?,
            incarnation: self.archive.lineage.incarnation.into(),
            last_index: self.last_index(),
            problem: self.namesake.problem().unwrap_or_default(),
        })
    }
}
