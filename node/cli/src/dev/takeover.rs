//! Remembers the options of `--allow-takeover`. After a restart without them, the store must still look for a successor,
//! and ship its seal or the withdrawal with the same endpoint and encryption keys.

use std::path::absolute;
use std::{fs, io};

use anyhow::Context;

use super::DevArgs;
use super::write_durably;
use backup::bucket::credentials::Credentials;
use member::config::Config;
use member::target::Target;
use storage::files::if_exists;

/// Names the directories with credentials and keys, and holds no secret itself.
const FILE: &str = "takeover.json";

pub fn configure(config: &mut Config, args: &DevArgs, is_copy: bool) -> anyhow::Result<()> {
    let path = args.data_dir.join(FILE);
    // A copy must not write to the original's bucket unasked.
    if is_copy {
        if_exists(fs::remove_file(&path))?;
    }
    if let Some(json) = if_exists(fs::read(&path))? {
        let former = serde_json::from_slice(&json);
        config.former_takeover = former.with_context(|| path.display().to_string())?;
    }
    if args.allow_takeover {
        let target = with_absolute_paths(Target {
            destination: args.location.destination()?,
            credentials: args.location.credentials(),
        })?;
        target.destination.parse()?;
        write_durably(&path, &serde_json::to_vec_pretty(&target)?)?;
        config.standalone_takeover = Some(target);
    }
    Ok(())
}

fn with_absolute_paths(mut target: Target) -> io::Result<Target> {
    if let Some(dir) = &mut target.destination.encryption_keys {
        *dir = absolute(&dir)?;
    }
    if let Credentials::Directory(dir) = &mut target.credentials {
        *dir = absolute(&dir)?;
    }
    Ok(target)
}
