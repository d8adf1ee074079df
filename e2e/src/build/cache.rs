//! A cache of build results outside the source tree, keyed by the hash of their inputs.
//!
//! An entry is a directory that is published by an atomic rename, so a killed build leaves only a temporary directory,
//! which the next build removes.

use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Older entries kept per name, so that switching branches does not rebuild.
const OLDER_KEPT: usize = 3;

/// `$XDG_CACHE_HOME/taskstore`, or `~/.cache/taskstore`.
pub fn root() -> Result<PathBuf> {
    let home = || Some(Path::new(&std::env::var_os("HOME")?).join(".cache"));
    let base = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let base = base
        .or_else(home)
        .context("neither XDG_CACHE_HOME nor HOME is set")?;
    Ok(base.join("taskstore"))
}

#[derive(Default)]
pub struct Key(blake3::Hasher);

impl Key {
    pub fn text(mut self, text: &(impl AsRef<[u8]> + ?Sized)) -> Self {
        let bytes = text.as_ref();
        self.0.update(&(bytes.len() as u64).to_le_bytes());
        self.0.update(bytes);
        self
    }

    pub fn file(self, path: &Path) -> Result<Self> {
        let bytes = fs::read(path).with_context(|| format!("read {}", path.display()))?;
        Ok(self.text(&bytes))
    }

    pub fn short(&self) -> String {
        self.0.finalize().to_hex()[..16].to_owned()
    }
}

/// Returns the entry's directory. On a miss, `build` fills an empty directory first.
pub async fn entry<F: Future<Output = Result<()>>>(
    kind: &str,
    name: &str,
    key: &Key,
    build: impl FnOnce(PathBuf) -> F,
) -> Result<PathBuf> {
    let parent = root()?.join(kind);
    let finished = parent.join(format!("{name}-{}", key.short()));
    if finished.is_dir() {
        return Ok(finished);
    }
    let fresh = parent.join(format!(".{name}.new"));
    fs::create_dir_all(&parent)?;
    // If two processes want the same entry, the second waits and then finds it.
    let _lock = lock(&parent.join(format!(".{name}.lock"))).await?;
    if finished.is_dir() {
        return Ok(finished);
    }
    if fresh.exists() {
        fs::remove_dir_all(&fresh)?;
    }
    fs::create_dir(&fresh)?;
    build(fresh.clone()).await?;
    fs::rename(&fresh, &finished)?;
    evict_old(&parent, name)?;
    Ok(finished)
}

/// Takes an exclusive lock, which is released when the file is closed or the process dies.
pub async fn lock(path: &Path) -> Result<fs::File> {
    let file = fs::OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(path)?;
    tokio::task::spawn_blocking(move || {
        file.lock()?;
        Ok(file)
    })
    .await?
}

fn evict_old(parent: &Path, name: &str) -> Result<()> {
    let prefix = format!("{name}-");
    let mut entries: Vec<(SystemTime, PathBuf)> = Vec::new();
    for entry in fs::read_dir(parent)? {
        let entry = entry?;
        let file = entry.file_name();
        let rest = file.to_str().and_then(|file| file.strip_prefix(&prefix));
        if rest
            .is_some_and(|key| key.len() == 16 && key.bytes().all(|byte| byte.is_ascii_hexdigit()))
        {
            entries.push((entry.metadata()?.modified()?, entry.path()));
        }
    }
    entries.sort();
    entries.reverse();
    for (_, path) in entries.into_iter().skip(1 + OLDER_KEPT) {
        fs::remove_dir_all(path)?;
    }
    Ok(())
}
