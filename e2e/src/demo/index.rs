//! The demo's input: every package in the machine's Debian index, and the totals over all of them.

use crate::host;
use crate::process::{output, program};
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

/// The result of a task: the facts that a worker reads about one package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    pub package: String,
    pub installed_kib: u64,
    pub download_bytes: u64,
    pub dependencies: u64,
}

/// Sums over all packages; the order of the findings does not matter.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Totals {
    pub packages: u64,
    pub installed_kib: u64,
    pub download_bytes: u64,
    pub dependencies: u64,
    /// Sum of hashes over number and name. It changes when two findings are swapped or one is counted twice.
    pub digest: u64,
}

impl Totals {
    pub fn add(&mut self, number: usize, finding: &Finding) {
        self.packages += 1;
        self.installed_kib += finding.installed_kib;
        self.download_bytes += finding.download_bytes;
        self.dependencies += finding.dependencies;
        let hash = blake3::hash(format!("{number} {}", finding.package).as_bytes());
        let head = hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
        self.digest = self.digest.wrapping_add(u64::from_le_bytes(*head));
    }
}

/// Returns all stanzas of the machine's package index, and downloads the index first if there is none.
pub async fn stanzas() -> Result<Vec<String>> {
    let mut stanzas = available().await?;
    if stanzas.is_empty() {
        host::refresh_package_lists().await?;
        stanzas = available().await?;
    }
    ensure!(
        !stanzas.is_empty(),
        "this machine's package index is still empty"
    );
    Ok(stanzas)
}

/// Returns all stanzas of `apt-cache dumpavail`, in its order.
async fn available() -> Result<Vec<String>> {
    let text = output(&mut program("apt-cache", ["dumpavail"]))
        .await
        .context("the demo needs this machine's Debian package index")?;
    Ok(text
        .split("\n\n")
        .filter(|stanza| stanza.contains("Package: "))
        .map(str::to_owned)
        .collect())
}

/// Reads one stanza. A missing field counts as zero.
pub fn read(stanza: &str) -> Finding {
    let field = |name: &str| {
        stanza
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    };
    let number = |name: &str| {
        field(name)
            .and_then(|text| text.trim().parse().ok())
            .unwrap_or(0)
    };
    Finding {
        package: field("Package").unwrap_or_default().to_owned(),
        installed_kib: number("Installed-Size"),
        download_bytes: number("Size"),
        dependencies: field("Depends").map_or(0, |list| list.split(',').count() as u64),
    }
}

#[cfg(test)]
mod tests {
    use super::{Totals, read};

    const STANZA: &str = "Package: sl\nInstalled-Size: 56\nDepends: libc6 (>= 2.34),\
        libncurses6 (>= 6), libtinfo6 (>= 6)\nSize: 13008\nDescription: Correct you\n Size: 1\n";

    #[test]
    fn stanza_parsing_ignores_the_description() {
        let finding = read(STANZA);
        assert_eq!(
            (finding.package.as_str(), finding.installed_kib),
            ("sl", 56)
        );
        assert_eq!((finding.download_bytes, finding.dependencies), (13_008, 3));
    }

    #[test]
    fn totals_detect_swapped_findings() {
        let (one, two) = (read("Package: a"), read("Package: b"));
        let mut right = Totals::default();
        right.add(1, &one);
        right.add(2, &two);
        let mut swapped = Totals::default();
        swapped.add(1, &two);
        swapped.add(2, &one);
        assert_ne!(right, swapped);
    }
}
