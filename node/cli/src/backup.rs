//! `taskstore backup`: manages the backups in a bucket. Only `create` needs a running member.

mod args;
mod show;

use std::process::ExitCode;

use anyhow::{Context, anyhow, bail};
use serde_json::json;
use taskstore_api::{admin, v1};

use self::args::{Action, Create, Prune};
pub use self::args::{BackupArgs, BucketArgs, LocationArgs};
pub use self::show::restored;
use super::output::print_json_or;
use super::test_restore::in_scratch;
use backup::bucket::Bucket;
use backup::check::check;
use backup::delete::{delete, prune};
use backup::download::download;
use backup::layout::{Archive, BackupName, lineage};
use backup::list::{archives, backups};
use backup::log::replay::{RecoveryTarget, replay};
use backup::progress::ProgressReporter;
use backup::retention::RetentionPolicy;
use backup::verify::{read_manifest, verify};
use service::clock::now_ms;

const DAY_MS: u64 = 24 * 3600 * 1000;

pub async fn run(args: BackupArgs) -> anyhow::Result<ExitCode> {
    let (bucket_args, is_json) = (args.bucket_args, args.json);
    match args.action {
        Action::Create(args) => create(&bucket_args, &args, is_json).await?,
        Action::List => {
            let mut all = Vec::new();
            for archive in matching_archives(&bucket_args).await? {
                let listed = backups(&archive).await?;
                all.push((archive.lineage, listed));
            }
            show::listed(is_json, &all);
        }
        Action::Inspect { name } => {
            let (archive, name) = find_backup(&bucket_args, &name).await?;
            // A manifest has no text form.
            print_json_or(true, &read_manifest(&archive, &name).await?, || {});
        }
        Action::Verify { name, with_log } => {
            let (archive, name) = find_backup(&bucket_args, &name).await?;
            let manifest = verify(&archive, &name, &ProgressReporter::default()).await?;
            let reached = match with_log {
                true => {
                    let after = manifest.log_id;
                    Some(replay(&archive, after, RecoveryTarget::Latest, |_, _| Ok(())).await?)
                }
                false => None,
            };
            show::verified(is_json, &manifest, reached);
        }
        Action::TestRestore { scratch_dir } => {
            let archive = single_archive(&bucket_args).await?;
            let tested = in_scratch(&archive, &scratch_dir).await?;
            show::restore_tested(is_json, &tested);
        }
        Action::Export { name, file } => {
            let (archive, name) = find_backup(&bucket_args, &name).await?;
            let manifest = download(&archive, &name, &file, &ProgressReporter::default()).await?;
            show::verified(is_json, &manifest, None);
        }
        Action::Delete { name } => {
            let (archive, name) = find_backup(&bucket_args, &name).await?;
            delete(&archive, &name).await?;
            print_deleted(is_json, &[name]);
        }
        Action::Prune(args) => {
            let archive = single_archive(&bucket_args).await?;
            let pruned = prune(&archive, &keep(args)?, now_ms()).await?;
            if pruned.is_put_off {
                bail!(
                    "cannot prune: a restore started within the last day and may still be reading the backups"
                );
            }
            print_deleted(is_json, &pruned.deleted);
        }
        Action::Check { cluster } => {
            let bucket = open(&bucket_args).await?;
            let cluster = bucket_args.cluster_id.as_deref().unwrap_or(&cluster);
            let lineage = lineage(cluster, bucket_args.incarnation.unwrap_or(1))?;
            let unique = uuid::Uuid::new_v4().simple().to_string();
            check(&Archive { bucket, lineage }, &unique).await?;
            let print = || println!("the destination is writable");
            print_json_or(is_json, &json!({ "fit": true }), print);
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn open(bucket_args: &BucketArgs) -> anyhow::Result<Bucket> {
    let destination = bucket_args.location.destination()?;
    Ok(destination
        .connect(&bucket_args.location.credentials())
        .await?)
}

fn print_deleted(is_json: bool, names: &[BackupName]) {
    print_json_or(is_json, &json!({ "deleted": names }), || match names {
        [] => eprintln!("nothing to delete"),
        _ => names.iter().for_each(|name| println!("{name} deleted")),
    });
}

async fn create(bucket_args: &BucketArgs, create: &Create, is_json: bool) -> anyhow::Result<()> {
    let request = create.request(bucket_args.location.destination()?)?;
    let mut client = admin::connect(&create.admin, &create.server_name, create.tls()?).await?;
    let status_error = |status: tonic::Status| anyhow!("{}", status.message());
    let response = client.backup(request).await.map_err(status_error)?;
    let mut stream = response.into_inner();
    while let Some(progress) = stream.message().await.map_err(status_error)? {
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
    bail!("the member closed the stream before the backup completed")
}

fn keep(args: Prune) -> anyhow::Result<RetentionPolicy> {
    if args.keep_count.is_none() && args.keep_days.is_none() {
        bail!("--keep-count or --keep-days is required");
    }
    let in_use = args.in_use.iter().map(|name| BackupName::parse(name));
    Ok(RetentionPolicy {
        count: args.keep_count,
        age_ms: args.keep_days.map(|days| days.saturating_mul(DAY_MS)),
        in_use: in_use.collect::<Result<_, _>>()?,
    })
}

/// Finds the one archive that has a backup with this name.
async fn find_backup(
    bucket_args: &BucketArgs,
    name: &str,
) -> anyhow::Result<(Archive, BackupName)> {
    let name = BackupName::parse(name)?;
    let mut found = Vec::new();
    for archive in matching_archives(bucket_args).await? {
        let objects = archive.bucket.objects(&archive.backup(&name)).await?;
        if !objects.is_empty() {
            found.push(archive);
        }
    }
    Ok((exactly_one(found, &format!("a backup named {name}"))?, name))
}

pub async fn single_archive(bucket_args: &BucketArgs) -> anyhow::Result<Archive> {
    exactly_one(matching_archives(bucket_args).await?, "backups")
}

/// Filters the bucket's archives by `--cluster-id` and `--incarnation`.
pub async fn matching_archives(bucket_args: &BucketArgs) -> anyhow::Result<Vec<Archive>> {
    let mut found = archives(&open(bucket_args).await?).await?;
    if let Some(id) = &bucket_args.cluster_id {
        found.retain(|archive| archive.lineage.cluster_id == *id);
    }
    if let Some(number) = bucket_args.incarnation {
        found.retain(|archive| archive.lineage.incarnation == number);
    }
    Ok(found)
}

fn exactly_one(mut found: Vec<Archive>, what: &str) -> anyhow::Result<Archive> {
    if found.len() > 1 {
        let names: Vec<String> = found.iter().map(|it| it.lineage.to_string()).collect();
        let names = names.join(", ");
        bail!(
            "several stores have {what}: {names}; select one with --cluster-id and --incarnation"
        );
    }
    found
        .pop()
        .with_context(|| format!("the bucket does not contain {what}"))
}
