//! `taskstore apply`: makes the queues and schedules of a store what a file says.

mod file;
mod others;
mod schedule;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Args;
use prost::{Message, Name};

use self::file::{Document, Entries};
use self::schedule::Schedule;
use super::queue::Wanted;
use super::connection::{ClientOptions, Session};

#[derive(Debug, Clone, Args)]
pub struct ApplyArgs {
    #[command(flatten)]
    pub common: ClientOptions,
    /// File in YAML, or `-` for the standard input. May be given more than once.
    #[arg(long = "file", short, value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Prints what would change, and changes nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Also takes the rules of all queues back that no file names, and deletes all such schedules. A file without
    /// `schedules:` leaves all schedules alone, and one without `queues:` all queues.
    #[arg(long)]
    pub prune: bool,
}

/// Prints what has changed. The exit code is 1 if the store refuses anything.
pub async fn run(args: ApplyArgs) -> anyhow::Result<ExitCode> {
    let wanted = read_all(&args.files)?;
    let apply = async |store: &Session| apply(store, &args, &wanted).await;
    args.common.run(apply).await
}

/// The queues and schedules of all files, by name.
#[derive(Default)]
struct All {
    /// `None` if no document has any.
    queues: Option<BTreeMap<String, Wanted>>,
    schedules: Option<BTreeMap<String, Schedule>>,
}

/// Looks at everything before the first change, so that a mistake anywhere keeps all of it from being applied.
async fn apply(store: &Session, args: &ApplyArgs, all: &All) -> anyhow::Result<()> {
    let passes: &[bool] = match args.dry_run {
        true => &[true],
        false => &[true, false],
    };
    for dry_run in passes {
        let teller = (*dry_run == args.dry_run).then_some(store);
        for (name, wanted) in all.queues.iter().flatten() {
            let applied = wanted.apply(store, name, *dry_run).await;
            tell(&format!("queue {name}"), applied, teller)?;
        }
        for (name, schedule) in all.schedules.iter().flatten() {
            let applied = schedule.apply(store, name, *dry_run).await;
            tell(&format!("schedule {name}"), applied, teller)?;
        }
    }
    for other in others::find(store, all).await? {
        if args.prune && !args.dry_run {
            let removed = other.remove(store).await;
            removed.with_context(|| other.to_string())?;
        }
        other.tell(args.prune);
    }
    Ok(())
}

/// Prints the changes to something, or names it in the error.
fn tell<M: Message + Name>(
    name: &str,
    applied: anyhow::Result<(M, Vec<String>)>,
    teller: Option<&Session>,
) -> anyhow::Result<()> {
    let (after, changes) = applied.with_context(|| name.to_owned())?;
    if let Some(store) = teller {
        store.print_changes(name, &after, &changes);
    }
    Ok(())
}

fn read_all(files: &[PathBuf]) -> anyhow::Result<All> {
    let mut all = All::default();
    for file in files {
        for document in read(file)? {
            add("queue", document.queues, &mut all.queues)?;
            add("schedule", document.schedules, &mut all.schedules)?;
        }
    }
    Ok(all)
}

fn add<T>(
    what: &str,
    entries: Option<Entries<T>>,
    all: &mut Option<BTreeMap<String, T>>,
) -> anyhow::Result<()> {
    let Some(entries) = entries else {
        return Ok(());
    };
    let all = all.get_or_insert_default();
    for (name, entry) in entries.0 {
        if all.contains_key(&name) {
            bail!("{what} {name} is in two documents");
        }
        all.insert(name, entry);
    }
    Ok(())
}

fn read(file: &Path) -> anyhow::Result<Vec<Document>> {
    let name = file.display();
    let text = match file.as_os_str() == "-" {
        true => std::io::read_to_string(std::io::stdin()),
        false => std::fs::read_to_string(file),
    };
    let text = text.with_context(|| format!("cannot read {name}"))?;
    file::read(&text).with_context(|| name.to_string())
}
