//! A cache of build results outside the source tree, keyed by the hash of their inputs.
//!
//! An entry is a directory that is published by an atomic rename, so a killed build leaves only a temporary directory,
//! which the next build removes.

use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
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

/// Returns the entry's directory, which stays until this process exits. On a miss, `build` fills an empty one first.
pub async fn entry<F: Future<Output = Result<()>>>(
    kind: &str,
    name: &str,
    key: &Key,
    build: impl FnOnce(PathBuf) -> F,
) -> Result<PathBuf> {
    entry_in(&root()?.join(kind), name, key, build).await
}

async fn entry_in<F: Future<Output = Result<()>>>(
    parent: &Path,
    name: &str,
    key: &Key,
    build: impl FnOnce(PathBuf) -> F,
) -> Result<PathBuf> {
    let finished = parent.join(format!("{name}-{}", key.short()));
    if pin(&finished)? {
        return Ok(finished);
    }
    let fresh = parent.join(format!(".{name}.new"));
    fs::create_dir_all(parent)?;
    // If two processes want the same entry, the second waits and then finds it.
    let _lock = lock(&parent.join(format!(".{name}.lock"))).await?;
    if pin(&finished)? {
        return Ok(finished);
    }
    if fresh.exists() {
        fs::remove_dir_all(&fresh)?;
    }
    fs::create_dir(&fresh)?;
    build(fresh.clone()).await?;
    fs::rename(&fresh, &finished)?;
    pin(&finished)?;
    evict_old(parent, name)?;
    Ok(finished)
}

/// Keeps every process from evicting the entry until this one exits. Returns whether the entry exists.
fn pin(entry: &Path) -> Result<bool> {
    static PINNED: Mutex<BTreeMap<PathBuf, fs::File>> = Mutex::new(BTreeMap::new());
    let dir = match fs::File::open(entry) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        dir => dir?,
    };
    dir.lock_shared()?;
    let mut pinned = PINNED.lock().expect("no holder panics");
    pinned.insert(entry.to_owned(), dir);
    // The lock may have waited for an eviction.
    Ok(entry.is_dir())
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
        let dir = fs::File::open(&path)?;
        if dir.try_lock().is_ok() {
            fs::remove_dir_all(path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn old_entries_are_evicted_unless_they_are_in_use() {
        let cache = tempfile::tempdir().unwrap();
        let get = async |key: &str| {
            let key = Key::default().text(key);
            let dir = entry_in(cache.path(), "image", &key, async |_| Ok(())).await;
            dir.unwrap()
        };
        let from_earlier_run = |key: &str| {
            let name = format!("image-{}", Key::default().text(key).short());
            let dir = cache.path().join(name);
            fs::create_dir(&dir).unwrap();
            dir
        };
        let (unused, found) = (from_earlier_run("unused"), from_earlier_run("found"));
        assert_eq!(get("found").await, found);
        let built = get("built").await;
        for dir in [&unused, &found, &built] {
            let dir = fs::File::open(dir).unwrap();
            dir.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }

        for newer in 0..=OLDER_KEPT {
            get(&newer.to_string()).await;
        }
        assert_eq!(
            [unused, found, built].map(|it| it.exists()),
            [false, true, true]
        );
    }
}
