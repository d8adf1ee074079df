//! Random commands that concern the whole store: levels, budgets, access rules and takeovers.

use taskstore_proto::v1;

use super::commands::Draw;
use super::topics::Topic::{Shortages, Splits};
use crate::commands::{Command, Drain, Evict, ReserveMembers};
use crate::model::{
    AccessPolicy, AccessRow, AccessRule, Budget, ByResource, Caller, Encoded, Feature, Level,
    Namespaces, OidcProvider, Pattern, Permission, Quotas,
};

impl Draw<'_> {
    pub fn raise_level(&self) -> Command {
        let next = self.state.feature_level().next();
        Command::SetLevel(self.one_of(&[next, next, Level::LATEST]))
    }

    pub fn reserve_members(&self) -> Command {
        Command::ReserveMembers(ReserveMembers {
            operation_id: format!("o{}", self.below(90)),
            count: self.below(70) as u32,
            above: self.below(500) as u64,
        })
    }

    pub fn budgets(&self) -> Command {
        Command::SetBudgets(ByResource::from_fn(|resource| Budget {
            bytes: match self.option(Shortages, &[0, 90, 105, 120, 150, 300]) {
                0 => 1 << 30,
                percent => self.state.total_bytes(resource).max(8_000) * percent / 100,
            },
            member_id: 1,
        }))
    }

    pub fn quotas(&self) -> Command {
        let quotas = [self.namespace.as_str(), "x*", "*"].map(|pattern| v1::Quota {
            namespaces: vec![pattern.into()],
            memory_bytes: self.one_of(&[0, 0, 0, 8_000]),
            storage_bytes: self.one_of(&[0, 0, 0, 9_000]),
        });
        Command::SetQuotas(Quotas::parse(&quotas[self.below(4)..]).expect("valid quotas"))
    }

    pub fn evict(&self) -> Command {
        Command::Evict(Evict {
            finished_until_ms: self.world.wall_time_ms - self.one_of(&[0, 5_000, 30_000]),
            tombstone_bytes_max: self.one_of(&[0, 500, 3_000]),
        })
    }

    pub fn caller(&self) -> Caller {
        match self.is_at(Feature::ExtendedAccess) && self.coin() {
            true => Caller::User {
                name: self.one_of(&["admin", "other"]).into(),
                groups: Vec::from_iter(self.coin().then(|| "on-call".into())),
            },
            false => Caller::Token(self.one_of(&["web", "other"]).into()),
        }
    }

    pub fn access(&self) -> Option<Box<AccessRow>> {
        let is_extended = self.is_at(Feature::ExtendedAccess) && self.coin();
        let is_known = |it: &&Permission| is_extended || **it != Permission::Monitor;
        let rule = || AccessRule {
            to: vec![match is_extended {
                true => self.one_of(&[Caller::Group("on-call".into()), self.caller()]),
                false => Caller::Token("web".into()),
            }],
            may: Vec::from_iter(
                Permission::ALL
                    .iter()
                    .filter(is_known)
                    .filter(|_| self.coin())
                    .copied(),
            ),
            queues: Pattern::parse(self.one_of(&["p", "*"])).map(|pattern| vec![pattern]),
            keys: Pattern::parse(self.one_of(&["1*", "*"])).map(|pattern| vec![pattern]),
            namespaces: vec![match is_extended {
                true => Pattern::prefix(self.one_of(&["", "x"])),
                false => Pattern::exact(self.namespace.as_str()),
            }],
        };
        let row = AccessRow {
            access: AccessPolicy {
                rules: self.some(3, rule),
            },
            audiences: Vec::new(),
            issuer: None,
            replaced: Vec::new(),
            revoked: String::new(),
            oidc: is_extended.then(|| OidcProvider {
                issuer: "https://id.test".into(),
                audience: "taskstore".into(),
                extra_audiences: match self.is_at(Feature::ExtraAudiences) && self.coin() {
                    true => vec!["cli".into()],
                    false => Vec::new(),
                },
                ca_bundle: None,
                username_claim: "email".into(),
                groups_claim: "groups".into(),
            }),
        };
        self.percent(80).then(|| Box::new(row))
    }

    pub fn set_takeover(&self) -> Command {
        let destination = v1::BackupDestination {
            url: format!("s3://{}", self.option(Splits, &[0, 0, 1])),
            ..Default::default()
        };
        Command::SetTakeover(self.percent(75).then(|| Box::new(Encoded(destination))))
    }

    pub fn drain(&self) -> Command {
        let moved = [
            Some("x1"),
            Some("x2"),
            Some("x*"),
            Some(self.namespace.as_str()),
            None,
        ];
        let record = self.state.last_successor_record() + 1;
        Command::Drain(Drain {
            successor: format!("s{}", self.unique),
            drain_ms: self.one_of(&[0, 1_000, 5_000, 60_000]),
            record: record.saturating_add_signed(self.option(Splits, &[0, 0, -1, 1])),
            namespaces: match self.option(Splits, &moved) {
                Some(pattern) => Namespaces::parse(&[pattern]).expect("a pattern"),
                None => Namespaces::default(),
            },
        })
    }
}
