//! The source of a generator's decisions: a seed, or the input of a fuzzer.

use std::cell::{Cell, RefCell};
use std::vec;

use xxhash_rust::xxh3::xxh3_64;

/// Uses one byte of the input for each choice, and then numbers that are the same for a seed on every machine.
pub struct Choices {
    input: RefCell<vec::IntoIter<u8>>,
    seed: Cell<u64>,
}

impl Choices {
    pub fn of_seed(seed: u64) -> Choices {
        Choices {
            input: RefCell::default(),
            // Consecutive seeds must not give the same numbers one choice later.
            seed: Cell::new(xxh3_64(&seed.to_le_bytes())),
        }
    }

    pub fn of_input(input: Vec<u8>) -> Choices {
        Choices {
            input: RefCell::new(input.into_iter()),
            seed: Cell::new(0),
        }
    }

    pub fn has_input(&self) -> bool {
        self.input.borrow().len() > 0
    }

    pub fn byte(&self) -> u8 {
        if let Some(byte) = self.input.borrow_mut().next() {
            return byte;
        }
        self.seed.set(self.seed.get().wrapping_add(1));
        xxh3_64(&self.seed.get().to_le_bytes()) as u8
    }

    pub fn below(&self, end: usize) -> usize {
        let number = match end {
            ..=1 => 0,
            2..=64 => usize::from(self.byte()),
            _ => usize::from(u16::from_le_bytes([self.byte(), self.byte()])),
        };
        number % end.max(1)
    }

    pub fn percent(&self, chance: u32) -> bool {
        u32::from(self.byte()) * 100 < chance * 256
    }

    pub fn coin(&self) -> bool {
        self.percent(50)
    }

    pub fn one_of<T: Clone>(&self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }

    pub fn any<T>(&self, all: impl IntoIterator<Item = T>) -> Option<T> {
        let mut all = Vec::from_iter(all);
        (!all.is_empty()).then(|| all.swap_remove(self.below(all.len())))
    }

    /// From one to `max` values, and more often few.
    pub fn some<T>(&self, max: usize, make: impl FnMut() -> T) -> Vec<T> {
        let count = 1 + self.below(max).min(self.below(max + 1));
        std::iter::repeat_with(make).take(count).collect()
    }

    /// At least one weight must be positive.
    pub fn weighted<T: Copy>(&self, all: &[(usize, T)]) -> T {
        let mut left = self.below(all.iter().map(|(weight, _)| weight).sum());
        let chosen = all
            .iter()
            .find(|(weight, _)| match left.checked_sub(*weight) {
                Some(rest) => {
                    left = rest;
                    false
                }
                None => true,
            });
        chosen.expect("a weight is positive").1
    }
}

/// Builds one of the listed values, chosen by weight. It does not compile unless their patterns cover `$kind`.
macro_rules! any_variant {
    ($choices:expr, $kind:ty { $($pattern:pat, $weight:expr => $value:expr,)* }) => {{
        let makers = $crate::testing::variants::for_each_variant!($kind {
            $($pattern => ($weight, &(|| {
                let value = $value;
                assert!(matches!(value, $pattern));
                value
            }) as &dyn Fn() -> $kind),)*
        });
        $choices.weighted(&makers)()
    }};
}

pub(super) use any_variant;
