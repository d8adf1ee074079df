//! `taskstore backup`: shows and manages the backups in a bucket without a cluster, and orders a new one from a
//! member.

mod args;
mod show;

use std::process::ExitCode;

use anyhow::{Context, anyhow, bail};
use serde_json::json;
use taskstore_api::{admin, v1};

use self::args::{Action, Create, Prune};
pub use self::args::{BucketArgs, BackupArgs};
pub use self::show::restored;
use super::drill::in_scratch;
use super::output::tell;
use backup::bucket::Bucket;
use backup::check::check;
use backup::delete::{delete, prune};
use backup::download::download;
use backup::layout::{Archive, BackupName, lineage};
use backup::list::{archives, backups};
use backup::log::replay::{Upto, replay};
use backup::progress::Noted;
use backup::retention::Keep;
use backup::verify::{read_manifest, verify};
use service::clock::now_ms;

const DAY_MS: u64 = 24 * 3600 * 1000;

/// Runs one action and prints its answer.
pub async fn run(args: BackupArgs) -> anyhow::Result<ExitCode> {
    let (at, is_json) = (args.at, args.json);
    match args.action {
        Action::Create(ordered) => create(&at, &ordered, is_json).await?,
        Action::List => {
            let mut all = Vec::new();
            for archive in among(&open(&at).await?, &at).await? {
                let listed = backups(&archive).await?;
                all.push((archive.lineage, listed));
            }
            show::listed(is_json, &all);
        }
        Action::Inspect { name } => {
            let (archive, name) = meant(&at, &name).await?;
            // A manifest is for programs.
            tell(true, &read_manifest(&archive, &name).await?, || {});
        }
        Action::Verify { name, with_log } => {
            let (archive, name) = meant(&at, &name).await?;
            let manifest = verify(&archive, &name, &Noted::default()).await?;
            let reached = match with_log {
                true => {
                    let after = manifest.log_id;
                    Some(replay(&archive, after, Upto::Latest, |_, _| Ok(())).await?)
                }
                false => None,
            };
            show::verified(is_json, &manifest, reached);
        }
        Action::Drill { scratch_dir } => {
            let archive = only(&at).await?;
            let drilled = in_scratch(&archive, &scratch_dir).await?;
            show::drilled(is_json, &drilled);
        }
        Action::Export { name, file } => {
            let (archive, name) = meant(&at, &name).await?;
            let manifest = download(&archive, &name, &file, &Noted::default()).await?;
            show::verified(is_json, &manifest, None);
        }
        Action::Delete { name } => {
            let (archive, name) = meant(&at, &name).await?;
            delete(&archive, &name).await?;
            print_deleted(is_json, &[name]);
        }
        Action::Prune(asked) => {
            let archive = only(&at).await?;
            let pruned = prune(&archive, &keep(asked)?, now_ms()).await?;
            if pruned.is_put_off {
                bail!("a restore of this store began within the last day, and may still read");
            }
            print_deleted(is_json, &pruned.deleted);
        }
        Action::Check { cluster } => {
            let bucket = open(&at).await?;
            let cluster = at.cluster_id.as_deref().unwrap_or(&cluster);
            let lineage = lineage(cluster, at.incarnation.unwrap_or(1))?;
            let unique = uuid::Uuid::new_v4().simple().to_string();
            check(&Archive { bucket, lineage }, &unique).await?;
            let print = || println!("backups can be written here");
            tell(is_json, &json!({ "fit": true }), print);
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn open(at: &BucketArgs) -> anyhow::Result<Bucket> {
    Ok(at.destination()?.connect(&at.credentials()).await?)
}

fn print_deleted(is_json: bool, names: &[BackupName]) {
    tell(is_json, &json!({ "deleted": names }), || match names {
        [] => eprintln!("nothing to delete"),
        _ => names.iter().for_each(|name| println!("{name} deleted")),
    });
}

async fn create(at: &BucketArgs, create: &Create, is_json: bool) -> anyhow::Result<()> {
    let request = create.request(at.destination()?)?;
    let mut client = admin::connect(&create.admin, &create.server_name, create.tls()?).await?;
    let mut stream = client.backup(request).await.map_err(refused)?.into_inner();
    while let Some(progress) = stream.message().await.map_err(refused)? {
        match &progress.facts {
            Some(facts) if progress.phase() == v1::BackupPhase::Done => {
                show::created(is_json, facts);
                return Ok(());
            }
            _ if is_json => {}
            _ => {
                let phase = match progress.phase() {
                    v1::BackupPhase::Verifying => "verifying",
                    _ => "uploading",
                };
                let (done, total) = (progress.bytes_done, progress.bytes_total);
                println!("{phase}  {done} of {total} bytes");
            }
        }
    }
    bail!("the member ended before the backup was complete")
}

fn refused(status: tonic::Status) -> anyhow::Error {
    anyhow!("{}", status.message())
}

fn keep(asked: Prune) -> anyhow::Result<Keep> {
    if asked.keep_count.is_none() && asked.keep_days.is_none() {
        bail!("keep-count or keep-days is required");
    }
    let in_use = asked.in_use.iter().map(|name| BackupName::parse(name));
    Ok(Keep {
        count: asked.keep_count,
        age_ms: asked.keep_days.map(|days| days.saturating_mul(DAY_MS)),
        in_use: in_use.collect::<Result<_, _>>()?,
    })
}

/// Returns the only archive in the bucket that has something of this name, and the parsed name.
async fn meant(at: &BucketArgs, name: &str) -> anyhow::Result<(Archive, BackupName)> {
    let bucket = open(at).await?;
    let name = BackupName::parse(name)?;
    let mut found = Vec::new();
    for archive in among(&bucket, at).await? {
        if !bucket.objects(&archive.backup(&name)).await?.is_empty() {
            found.push(archive);
        }
    }
    Ok((one(found, &format!("a backup named {name}"))?, name))
}

/// Returns the only archive that the arguments can mean.
pub async fn only(at: &BucketArgs) -> anyhow::Result<Archive> {
    one(among(&open(at).await?, at).await?, "backups")
}

/// Returns all archives that the arguments can mean.
async fn among(bucket: &Bucket, at: &BucketArgs) -> anyhow::Result<Vec<Archive>> {
    let mut found = archives(bucket).await?;
    if let Some(id) = &at.cluster_id {
        found.retain(|archive| archive.lineage.cluster_id == *id);
    }
    if let Some(number) = at.incarnation {
        found.retain(|archive| archive.lineage.incarnation == number);
    }
    Ok(found)
}

fn one(mut found: Vec<Archive>, what: &str) -> anyhow::Result<Archive> {
    if found.len() > 1 {
        let names: Vec<String> = found.iter().map(|one| one.lineage.to_string()).collect();
        let names = names.join(", ");
        bail!("several hold {what}: {names}; choose by --cluster-id and --incarnation");
    }
    let only = found.pop();
    only.with_context(|| format!("the bucket does not hold {what}"))
}
