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
use settings::file::{self, Document, Entry};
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
    queues: Option<BTreeMap<String, Declared>>,
    schedules: Option<BTreeMap<String, Declared>>,
}

struct Declared {
    file: PathBuf,
    entry: Entry,
}

impl Declared {
    /// Names the file and the line, and spells the key as the file does.
    fn explain(&self, item: &Item, error: anyhow::Error) -> anyhow::Error {
        let Entry { line, given, .. } = &self.entry;
        let (key_line, error) = match error.downcast::<CallError>() {
            Ok(mut rejection) => {
                let line = given.line_of(&rejection.message);
                rejection.message = given.reword(&rejection.message);
                (line, rejection.into())
            }
            Err(invalid) => {
                let text = format!("{invalid:#}");
                (given.line_of(&text), anyhow!(given.reword(&text)))
            }
        };
        let (file, line) = (self.file.display(), key_line.unwrap_or(*line));
        error.context(format!("{file}: line {line}: {item}"))
    }
}

/// Checks everything first, so that an invalid entry anywhere prevents all changes.
async fn apply(store: &Session, args: &ApplyArgs, desired: &Files) -> anyhow::Result<()> {
    let unmanaged = prune::find(store, desired, !args.replace).await?;
    for item in unmanaged.iter().filter(|_| args.prune) {
        item.check(store).await.with_context(|| item.to_string())?;
    }
    let items = items(desired, args.replace);
    for (item, declared) in items.iter().filter(|_| !args.dry_run) {
        item.check(store)
            .await
            .map_err(|error| declared.explain(item, error))?;
    }
    for (item, declared) in &items {
        let plan = match args.dry_run {
            true => item.check(store).await,
            false => item.apply(store).await,
        };
        let plan = plan.map_err(|error| declared.explain(item, error))?;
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

fn items(files: &Files, replace: bool) -> Vec<(Item, &Declared)> {
    let omitted = match replace {
        true => Omitted::Reset,
        false => Omitted::Kept,
    };
    let values = |it: &Declared| it.entry.given.values.clone();
    let queues = files.queues.iter().flat_map(BTreeMap::values);
    let queues = queues.map(|it| (Desired::Queue(values(it), omitted), it));
    let schedules = files.schedules.iter().flat_map(BTreeMap::values);
    let schedules = schedules.map(|it| (Desired::Schedule(values(it)), it));
    let items = queues.chain(schedules).map(|(desired, declared)| {
        let name = declared.entry.name.clone();
        (Item { name, desired }, declared)
    });
    items.collect()
}

/// Describes the settings of a queue that are not given and differ from their defaults.
fn kept(given: &Values, queue: &v1::Queue) -> Vec<String> {
    let [current, defaults] =
        [queue.settings, None].map(|settings| values(&settings.unwrap_or_default()));
    let others = queue_settings().filter(|it| !given.contains_key(it.field.name));
    let kept = others.filter(|it| it.value(&current) != it.value(&defaults));
    kept.map(|it| format!("{} {}", it.name(), it.format(it.value(&current))))
        .collect()
}

fn read_all(files: &[PathBuf]) -> anyhow::Result<Files> {
    let mut desired = Files::default();
    for file in files {
        for document in read(file).with_context(|| file.display().to_string())? {
            add("queue", file, document.queues, &mut desired.queues)?;
            add("schedule", file, document.schedules, &mut desired.schedules)?;
        }
    }
    Ok(desired)
}

fn add(
    what: &str,
    file: &Path,
    entries: Option<Vec<Entry>>,
    desired: &mut Option<BTreeMap<String, Declared>>,
) -> anyhow::Result<()> {
    let Some(entries) = entries else {
        return Ok(());
    };
    let desired = desired.get_or_insert_default();
    for entry in entries {
        let Entry { name, line, .. } = &entry;
        if desired.contains_key(name) {
            let file = file.display();
            bail!("{file}: line {line}: {what} {name} is defined in more than one document");
        }
        let file = file.to_owned();
        desired.insert(name.clone(), Declared { file, entry });
    }
    Ok(())
}

fn read(file: &Path) -> anyhow::Result<Vec<Document>> {
    let bytes = match file.as_os_str() == "-" {
        true => std::io::stdin().lock().bytes().collect(),
        false => std::fs::read(file),
    };
    Ok(file::read(&bytes.context("cannot read it")?)?)
}
