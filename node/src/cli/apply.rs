//! `taskstore apply`: applies queue settings and schedules from YAML files.

mod encoding;
mod file;
mod prune;
mod scalar;
mod schedule;
mod sqs;

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Args;
use prost::{Message, Name};
use taskstore_api::v1;

use self::file::{Document, Entries};
use self::schedule::Schedule;
use super::connection::{ClientOptions, Session};
use super::queue::QueueSettings;

#[derive(Debug, Clone, Args)]
pub struct ApplyArgs {
    /// YAML file, or `-` for stdin. Repeatable.
    #[arg(long = "file", short, value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Print the changes without applying them.
    #[arg(long)]
    pub dry_run: bool,
    /// Also reset queues and delete schedules that are not in any file. Queues are pruned only if a file has `queues:`,
    /// and schedules only if one has `schedules:`.
    #[arg(long)]
    pub prune: bool,
    /// Reset the settings that a listed queue omits, so that the files are the source of truth. A manual pause stays,
    /// even with --prune.
    #[arg(long)]
    pub replace: bool,
    #[command(flatten)]
    pub common: ClientOptions,
}

pub async fn run(args: ApplyArgs) -> anyhow::Result<ExitCode> {
    let desired = read_all(&args.files)?;
    let apply = async |store: &Session| apply(store, &args, &desired).await;
    args.common.run(apply).await
}

/// The queues and schedules of all files, by name.
#[derive(Default)]
struct Desired {
    /// `None` if no document has this section.
    queues: Option<BTreeMap<String, QueueSettings>>,
    schedules: Option<BTreeMap<String, Schedule>>,
}

/// Starts with a dry run, so that an invalid entry anywhere prevents all changes.
async fn apply(store: &Session, args: &ApplyArgs, desired: &Desired) -> anyhow::Result<()> {
    let unmanaged = prune::find(store, desired, !args.replace).await?;
    for entry in unmanaged.iter().filter(|_| args.prune) {
        entry
            .check(store)
            .await
            .with_context(|| entry.to_string())?;
    }
    let phases: &[bool] = match args.dry_run {
        true => &[true],
        false => &[true, false],
    };
    for dry_run in phases {
        let output = (*dry_run == args.dry_run).then_some(store);
        for (name, settings) in desired.queues.iter().flatten() {
            let applied = apply_queue(store, name, settings, args.replace, *dry_run).await;
            let kept = applied
                .as_ref()
                .map_or(Vec::new(), |(queue, _)| settings.kept(queue));
            report(&format!("queue {name}"), applied, output)?;
            if output.is_some() && !args.replace && !kept.is_empty() {
                eprintln!(
                    "queue {name}: kept {} (use --replace to reset)",
                    kept.join(", ")
                );
            }
        }
        for (name, schedule) in desired.schedules.iter().flatten() {
            let applied = schedule.apply(store, name, *dry_run).await;
            report(&format!("schedule {name}"), applied, output)?;
        }
    }
    for unmanaged in unmanaged {
        if args.prune && !args.dry_run {
            let removed = unmanaged.remove(store).await;
            removed.with_context(|| unmanaged.to_string())?;
        }
        unmanaged.report(args.prune);
    }
    Ok(())
}

async fn apply_queue(
    store: &Session,
    name: &str,
    settings: &QueueSettings,
    replace: bool,
    dry_run: bool,
) -> anyhow::Result<(v1::Queue, Vec<String>)> {
    if !replace {
        return settings.apply(store, name, dry_run).await;
    }
    let keep: &[&str] = match sqs::is_sqs_queue(store, name).await? {
        true => &sqs::SETTINGS,
        false => &[],
    };
    let settings = settings.with_defaults(keep);
    settings.apply(store, name, dry_run).await
}

/// Prints the changes to `name`, or adds `name` to the error.
fn report<M: Message + Name>(
    name: &str,
    applied: anyhow::Result<(M, Vec<String>)>,
    output: Option<&Session>,
) -> anyhow::Result<()> {
    let (after, changes) = applied.with_context(|| name.to_owned())?;
    if let Some(store) = output {
        store.print_changes(name, &after, &changes);
    }
    Ok(())
}

fn read_all(files: &[PathBuf]) -> anyhow::Result<Desired> {
    let mut desired = Desired::default();
    for file in files {
        for document in read(file)? {
            add("queue", document.queues, &mut desired.queues)?;
            add("schedule", document.schedules, &mut desired.schedules)?;
        }
    }
    Ok(desired)
}

fn add<T>(
    what: &str,
    entries: Option<Entries<T>>,
    desired: &mut Option<BTreeMap<String, T>>,
) -> anyhow::Result<()> {
    let Some(entries) = entries else {
        return Ok(());
    };
    let desired = desired.get_or_insert_default();
    for (name, entry) in entries.0 {
        if desired.contains_key(&name) {
            bail!("{what} {name} is defined in more than one document");
        }
        desired.insert(name, entry);
    }
    Ok(())
}

fn read(file: &Path) -> anyhow::Result<Vec<Document>> {
    let name = file.display();
    let bytes = match file.as_os_str() == "-" {
        true => std::io::stdin().lock().bytes().collect(),
        false => std::fs::read(file),
    };
    let text = bytes.and_then(encoding::decode);
    let text = text.with_context(|| format!("cannot read {name}"))?;
    file::read(&text).with_context(|| name.to_string())
}
