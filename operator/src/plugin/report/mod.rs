//! Implements `kubectl taskstore report`: writes a support bundle with a store's objects, events and logs.
//!
//! It includes no Secret or ConfigMap, and everything else passes through `redact`. A part that cannot be read is
//! listed in `errors.txt`, because a report is needed most when something is broken.

mod collect;
mod redact;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;

use super::{Session, plan, status};
use redact::Redactor;

const ERRORS: &str = "errors.txt";
const OWNER_ONLY: u32 = 0o600;

pub async fn run(
    session: &Session,
    operator_namespace: &str,
    output: Option<&Path>,
    now: Timestamp,
) -> Result<String> {
    let time = now.strftime("%Y%m%dT%H%M%SZ");
    let name = format!(
        "taskstore-report-{}-{}-{time}",
        session.namespace(),
        session.name()
    );
    let path = output.map_or_else(|| PathBuf::from(format!("{name}.tar.gz")), Path::to_owned);
    let mut options = File::options();
    let file = options
        .write(true)
        .create_new(true)
        .mode(OWNER_ONLY)
        .open(&path);
    let file = file.with_context(|| format!("create {}", path.display()))?;

    let files = files(session, operator_namespace).await;
    if let Err(error) = archive(file, &name, &files, now) {
        let _ = fs::remove_file(&path);
        return Err(error).with_context(|| format!("write {}", path.display()));
    }
    let mut text = format!("Wrote {}. Review it before you share it.\n", path.display());
    if files.contains_key(ERRORS) {
        text += &format!("Some parts could not be read; see {ERRORS} in the archive.\n");
    }
    Ok(text)
}

/// Returns the redacted content of the bundle, by path.
async fn files(session: &Session, operator_namespace: &str) -> BTreeMap<String, String> {
    let mut found = collect::all(session, operator_namespace).await;
    found.add_text("status.txt".into(), status::run(session).await);
    found.add_text("plan.txt".into(), plan::run(session).await);
    let version = format!("kubectl-taskstore {}\n", env!("CARGO_PKG_VERSION"));
    found.texts.insert("version.txt".into(), version);
    if !found.errors.is_empty() {
        found
            .texts
            .insert(ERRORS.into(), found.errors.join("\n") + "\n");
    }

    let redactor = Redactor::of(found.objects.values().flatten());
    let objects = found.objects.into_iter().map(|(path, mut objects)| {
        objects
            .iter_mut()
            .for_each(|object| redactor.object(object));
        (
            path,
            serde_norway::to_string(&objects).expect("JSON is YAML"),
        )
    });
    let texts = found.texts.into_iter();
    let texts = texts.map(|(path, text)| (path, redactor.text(&text)));
    objects.chain(texts).collect()
}

fn archive(
    file: File,
    dir: &str,
    files: &BTreeMap<String, String>,
    now: Timestamp,
) -> std::io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
    for (path, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(OWNER_ONLY);
        header.set_mtime(now.as_second().unsigned_abs());
        archive.append_data(&mut header, format!("{dir}/{path}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish().map(drop)
}
