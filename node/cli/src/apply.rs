//! `taskstore apply`: applies queue settings and schedules from YAML files.

mod prune;

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail};
use clap::Args;
use taskstore_api::{CallError, v1};

use super::connection::{ClientOptions, Session};
use super::declared::print_changes;
use server::apply::{Desired, Item, Object, Omitted};
use server::json::values;
use settings::file::{self, Entries, Queue, Schedule};
use settings::rejection::in_file_terms;
use settings::{Values, queue_settings};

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
struct Files {
    /// `None` if no document has this section.
    queues: Option<BTreeMap<String, Queue>>,
    schedules: Option<BTreeMap<String, Schedule>>,
    /// All files, for the spelling of their keys.
    text: String,
}

impl Files {
    /// Names the item, and the key as the files do.
    fn explain(&self, item: &Item, error: anyhow::Error) -> anyhow::Error {
        let error = match error.downcast::<CallError>() {
            Ok(mut rejection) => {
                rejection.message = in_file_terms(&rejection.message, &self.text);
                rejection.into()
            }
            Err(invalid) => anyhow!(in_file_terms(&format!("{invalid:#}"), &self.text)),
        };
        error.context(item.to_string())
    }
}

/// Checks everything first, so that an invalid entry anywhere prevents all changes.
async fn apply(store: &Session, args: &ApplyArgs, desired: &Files) -> anyhow::Result<()> {
    let unmanaged = prune::find(store, desired, !args.replace).await?;
    for item in unmanaged.iter().filter(|_| args.prune) {
        item.check(store).await.with_context(|| item.to_string())?;
    }
    let items = items(desired, args.replace);
    for item in items.iter().filter(|_| !args.dry_run) {
        item.check(store)
            .await
            .map_err(|error| desired.explain(item, error))?;
    }
    for item in &items {
        let plan = match args.dry_run {
            true => item.check(store).await,
            false => item.apply(store).await,
        };
        let plan = plan.map_err(|error| desired.explain(item, error))?;
        print_changes(store, item, &plan);
        if let (Desired::Queue(given, Omitted::Kept), Object::Queue(queue)) =
            (&item.desired, &plan.object)
            && let kept @ [_, ..] = &kept(given, queue)[..]
        {
            eprintln!("{item}: kept {} (use --replace to reset)", kept.join(", "));
        }
    }
    for item in unmanaged {
        if args.prune && !args.dry_run {
            item.apply(store).await.with_context(|| item.to_string())?;
        }
        prune::report(&item, args.prune);
    }
    Ok(())
}

fn items(files: &Files, replace: bool) -> Vec<Item> {
    let omitted = match replace {
        true => Omitted::Reset,
        false => Omitted::Kept,
    };
    let queues = files.queues.iter().flatten();
    let queues = queues.map(|(name, it)| (name, Desired::Queue(it.0.clone(), omitted)));
    let schedules = files.schedules.iter().flatten();
    let schedules = schedules.map(|(name, it)| (name, Desired::Schedule(it.0.clone())));
    let item = |(name, desired): (&String, Desired)| Item {
        name: name.clone(),
        desired,
    };
    queues.chain(schedules).map(item).collect()
}

/// Describes the settings of a queue that are not given and differ from their defaults.
fn kept(given: &Values, queue: &v1::Queue) -> Vec<String> {
    let [current, defaults] = [queue.rules, None].map(|rules| values(&rules.unwrap_or_default()));
    let others = queue_settings().filter(|it| !given.contains_key(it.field.name));
    let kept = others.filter(|it| it.value(&current) != it.value(&defaults));
    kept.map(|it| format!("{} {}", it.name(), it.format(it.value(&current))))
        .collect()
}

fn read_all(files: &[PathBuf]) -> anyhow::Result<Files> {
    let mut desired = Files::default();
    for file in files {
        let text = read(file)?;
        for document in file::read(&text).with_context(|| file.display().to_string())? {
            add("queue", document.queues, &mut desired.queues)?;
            add("schedule", document.schedules, &mut desired.schedules)?;
        }
        desired.text += &(text + "\n");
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

fn read(file: &Path) -> anyhow::Result<String> {
    let name = file.display();
    let bytes = match file.as_os_str() == "-" {
        true => std::io::stdin().lock().bytes().collect(),
        false => std::fs::read(file),
    };
    let text = bytes.and_then(super::encoding::decode);
    text.with_context(|| format!("cannot read {name}"))
}
