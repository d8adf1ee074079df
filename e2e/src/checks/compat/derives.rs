//! Compares the traits of the generated Rust messages. prost derives `Copy`, `Eq` and `Hash` only where the fields allow
//! it, so a new field can remove them. `rust` sees that too, but is too slow for every change.

use super::tools::first_of;
use crate::build::cargo::workspace;
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

pub fn compare(old: &Path) -> Result<()> {
    let read = |root| -> Result<BTreeSet<String>> {
        let dir = first_of(root, ["node/proto/src", "node/api/src"])?;
        Ok(derives(&fs::read_to_string(dir.join("v1.rs"))?))
    };
    let (before, now) = (read(old)?, read(workspace())?);
    ensure!(!before.is_empty(), "{old:?} has no messages");
    let lost = Vec::from_iter(before.difference(&now));
    ensure!(lost.is_empty(), "these no longer hold: {lost:?}");
    Ok(())
}

/// Returns bounds such as `Task: Eq` and `effect::Effect: Hash`.
fn derives(code: &str) -> BTreeSet<String> {
    let (mut bounds, mut module, mut traits) = (BTreeSet::new(), String::new(), Vec::new());
    for line in code.lines() {
        match Vec::from_iter(line.split_whitespace())[..] {
            ["pub", "mod", name, "{"] => module = format!("{name}::"),
            ["}"] if line == "}" => module.clear(),
            ["pub", "struct" | "enum", name, ..] => {
                bounds.extend(traits.drain(..).map(|it| format!("{module}{name}: {it}")));
            }
            _ if line.trim_start().starts_with("#[derive(") => {
                let words = line.split(['(', ')', ',', ' ']);
                traits.extend(words.filter(|it| ["Copy", "Eq", "Hash"].contains(it)));
            }
            _ => {}
        }
    }
    bounds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_with_one_name_in_two_modules_are_told_apart() {
        let code = "\
pub mod a {
    #[derive(Clone, Copy, PartialEq, ::prost::Oneof)]
    pub enum Kind {
    }
}
#[derive(Hash)]
#[derive(Clone, PartialEq, ::prost::Message)]
pub struct Kind {}";
        assert_eq!(
            Vec::from_iter(derives(code)),
            ["Kind: Hash", "a::Kind: Copy"]
        );
    }
}
