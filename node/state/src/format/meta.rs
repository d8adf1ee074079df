//! The stored form of `Meta`. Later feature levels append their fields.

use std::borrow::Cow;
use std::fmt;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::model::{DelayTime, Feature, LeaseTime, Level, Meta, Reservation, WallTime};

/// The fields of `Meta` at feature level 1, and those that each later level has added.
type StoredMeta<'a> = (
    LeaseTime,
    WallTime,
    Level,
    u64,
    u64,
    u64,
    Cow<'a, [Reservation]>,
);

type StoredMetaSince2 = (DelayTime,);

type StoredMetaSince5 = (u64,);

impl Serialize for Meta {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let first: StoredMeta = (
            self.lease_time_ms,
            self.wall_time_ms,
            self.feature_level,
            self.revision,
            self.last_seq,
            self.members_reserved_to,
            Cow::Borrowed(&self.reservations),
        );
        let since_2: StoredMetaSince2 = (self.delay_time_ms,);
        let since_5: StoredMetaSince5 = (self.namespace_removed_at,);
        if self.feature_level.has(Feature::RemoveEmptyQueues) {
            (first, since_2, since_5).serialize(serializer)
        } else if self.feature_level.has(Feature::DelayClock) {
            (first, since_2).serialize(serializer)
        } else {
            first.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Meta {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Meta, D::Error> {
        struct MetaVisitor;
        impl<'de> Visitor<'de> for MetaVisitor {
            type Value = Meta;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("state metadata")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Meta, A::Error> {
                let missing = || de::Error::custom("missing field");
                let first: StoredMeta = parts.next_element()?.ok_or_else(missing)?;
                let since_2: StoredMetaSince2 = match first.2.has(Feature::DelayClock) {
                    false => Default::default(),
                    true => parts.next_element()?.ok_or_else(missing)?,
                };
                let since_5: StoredMetaSince5 = match first.2.has(Feature::RemoveEmptyQueues) {
                    false => Default::default(),
                    true => parts.next_element()?.ok_or_else(missing)?,
                };
                Ok(Meta {
                    lease_time_ms: first.0,
                    wall_time_ms: first.1,
                    feature_level: first.2,
                    revision: first.3,
                    last_seq: first.4,
                    members_reserved_to: first.5,
                    reservations: first.6.into_owned(),
                    delay_time_ms: since_2.0,
                    namespace_removed_at: since_5.0,
                })
            }
        }
        deserializer.deserialize_tuple(3, MetaVisitor)
    }
}
