//! Sums the charges of each namespace.

use crate::model::{Direction, NamespaceId, Part, Resource};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Account {
    /// Indexed by `Part`. Only the first two parts have payloads.
    memory: [u64; Part::COUNT],
    payloads: [u64; 2],
    pub queues: u64,
    pub schedules: u64,
}

impl Account {
    pub const EMPTY: &Account = &Account {
        memory: [0; Part::COUNT],
        payloads: [0; 2],
        queues: 0,
        schedules: 0,
    };

    pub fn part(&self, part: Part, resource: Resource) -> u64 {
        let payloads = self.payloads.get(part as usize);
        let payloads = payloads.filter(|_| resource == Resource::Storage);
        self.memory[part as usize] + payloads.unwrap_or(&0)
    }

    /// The protected bytes.
    pub fn used(&self, resource: Resource) -> u64 {
        let parts = Part::PROTECTED.map(|part| self.part(part, resource));
        parts.iter().sum()
    }

    pub fn history(&self) -> u64 {
        self.memory[Part::History as usize]
    }
}

#[derive(Debug, Default)]
pub(crate) struct Accounts {
    /// Indexed by `NamespaceId`. An account outlives its namespace until the outcomes of its transactions expire.
    pub namespaces: Vec<Account>,
    /// Tombstones, and the outcomes that have no namespace.
    pub shared: Account,
    pub total: Account,
}

impl Accounts {
    /// `None` is the shared account.
    pub fn get(&self, owner: Option<NamespaceId>) -> &Account {
        match owner {
            Some(id) => self.namespaces.get(id.0 as usize).unwrap_or(Account::EMPTY),
            None => &self.shared,
        }
    }

    pub fn charge(
        &mut self,
        direction: Direction,
        owner: Option<NamespaceId>,
        part: Part,
        bytes: u64,
    ) {
        self.count(direction, owner, bytes, |it| &mut it.memory[part as usize]);
    }

    pub fn charge_payload(
        &mut self,
        direction: Direction,
        owner: NamespaceId,
        part: Part,
        bytes: u64,
    ) {
        self.count(direction, Some(owner), bytes, |it| {
            &mut it.payloads[part as usize]
        });
    }

    #[inline]
    pub fn count(
        &mut self,
        direction: Direction,
        owner: Option<NamespaceId>,
        by: u64,
        counter: impl Fn(&mut Account) -> &mut u64,
    ) {
        direction.count(counter(&mut self.total), by);
        let account = match owner.map(|id| id.0 as usize) {
            Some(at) if at < self.namespaces.len() => &mut self.namespaces[at],
            Some(at) => self.grow_to(at),
            None => &mut self.shared,
        };
        direction.count(counter(account), by);
    }

    #[cold]
    fn grow_to(&mut self, at: usize) -> &mut Account {
        self.namespaces.resize_with(at + 1, Account::default);
        &mut self.namespaces[at]
    }
}
