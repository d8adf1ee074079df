//! Decides what the names in a small history become when it is amplified. Copying a task's id makes a workflow wide or
//! deep, copying a queue's name makes many queues, and merging all unique keys makes one hot key.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::choices::Choices;

#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Namespace,
    Queue,
    Task,
    Group,
    UniqueKey,
    Record,
    ClaimId,
    Worker,
    Schedule,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Kept,
    /// All names of its kind become one.
    Merged,
    Copied,
    /// A task is copied, and each copy is the child of the previous one.
    Chained,
}

/// For each kind of name, the fates that one is chosen from.
#[derive(Debug, Clone)]
pub(super) struct Names {
    seed: u64,
    fates: [&'static [Fate]; Kind::Schedule as usize + 1],
}

impl Names {
    pub fn random(choices: &Choices) -> Names {
        use Fate::*;
        let other = || {
            choices.weighted::<&[Fate]>(&[
                (4, &[Kept]),
                (2, &[Merged]),
                (2, &[Kept, Copied]),
                (2, &[Copied]),
            ])
        };
        let tasks: [&[Fate]; 4] = [
            &[Copied],
            &[Kept, Copied],
            &[Copied, Copied, Chained],
            &[Kept, Copied, Copied, Chained],
        ];
        let mut fates = std::array::from_fn(|_| other());
        fates[Kind::Namespace as usize] = choices.weighted(&[(9, &[Kept]), (1, &[Copied])]);
        fates[Kind::Task as usize] = choices.one_of(&tasks);
        Names {
            seed: choices.byte().into(),
            fates,
        }
    }

    pub fn fate(&self, kind: Kind, name: &str) -> Fate {
        let fates = self.fates[kind as usize];
        fates[xxh3_64_with_seed(name.as_bytes(), self.seed) as usize % fates.len()]
    }
}
