//! Helpers for the rules on backup destinations and schedules.

use crate::backup_policy::BackupPolicy;
use crate::cluster::TaskStoreCluster;
use crate::destination::{Destination, VOLUME_DIR};
use crate::schedule::ScheduleError;

const BUCKETS: [&str; 3] = ["s3://", "gs://", "azure://"];

/// Builds the caller's `Rule` for the URL in `spec.$path.destination`. `$of` returns the object at that path, and any
/// further arguments are fields of the rule.
macro_rules! url_rule {
    ($path:literal, $of:path $(, $field:ident: $value:expr)*) => {
        Rule {
            $($field: $value,)*
            field: concat!("spec.", $path, ".destination.url"),
            cel: concat!(
                "!has(self.", $path, ") || self.", $path,
                ".destination.url.matches('^((s3|gs|azure)://(.|\\n)+|file:///backups(/[0-9A-Za-z_-][0-9A-Za-z._-]*)*)$')",
            ),
            message: concat!(
                $path,
                ".destination.url must be s3://bucket/prefix, gs://bucket/prefix, azure://container/prefix or file:///backups/path",
            ),
            is_valid: |new, _| $of(new).is_none_or(|it| $crate::validate::backup::is_url(&it.destination.url)),
        }
    };
}

/// Like `url_rule`, for the destination's volume.
macro_rules! volume_rule {
    ($path:literal, $of:path $(, $field:ident: $value:expr)*) => {
        Rule {
            $($field: $value,)*
            field: concat!("spec.", $path, ".destination.volumeClaim"),
            cel: concat!(
                "!has(self.", $path, ") || has(self.", $path, ".destination.volumeClaim) == self.", $path,
                ".destination.url.startsWith('file://')",
            ),
            message: concat!($path, ".destination.volumeClaim is required for file:// and not allowed otherwise"),
            is_valid: |new, _| $of(new).is_none_or(|it| $crate::validate::backup::has_valid_volume(&it.destination)),
        }
    };
}

pub(super) use {url_rule, volume_rule};

pub fn of(cluster: &TaskStoreCluster) -> Option<&BackupPolicy> {
    cluster.spec.backup.as_ref()
}

/// Returns the new and the old destination, if takeover is allowed before and after the change.
pub fn takeover_destinations<'a>(
    new: &'a TaskStoreCluster,
    old: Option<&'a TaskStoreCluster>,
) -> Option<(&'a Destination, &'a Destination)> {
    let (new, old) = (of(new)?, of(old?)?);
    (new.allow_takeover && old.allow_takeover).then_some((&new.destination, &old.destination))
}

pub fn schedule_error(cluster: &TaskStoreCluster) -> Option<ScheduleError> {
    of(cluster)?.schedule().err()
}

/// Accepts only plain directory names, so that the path cannot escape the volume.
fn is_plain_path(path: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let is_directory =
        |name: &str| !name.is_empty() && !name.starts_with('.') && name.chars().all(is_plain);
    let names = path.strip_prefix('/');
    names.is_some_and(|names| names.split('/').all(is_directory))
}

/// Only `azure://` takes an account, and requires it unless a Secret can provide it.
pub fn has_valid_account(destination: &Destination) -> bool {
    let has_account = destination.account.is_some();
    match destination.url.starts_with("azure://") {
        true => has_account || destination.credentials.is_some(),
        false => !has_account,
    }
}

pub fn has_valid_volume(destination: &Destination) -> bool {
    destination.volume_claim.is_some() == destination.url.starts_with("file://")
}

pub fn is_url(url: &str) -> bool {
    if let Some(path) = url.strip_prefix("file://") {
        let below = path.strip_prefix(VOLUME_DIR);
        return below.is_some_and(|below| below.is_empty() || is_plain_path(below));
    }
    let rest = BUCKETS.iter().find_map(|scheme| url.strip_prefix(scheme));
    rest.is_some_and(|rest| !rest.is_empty())
}

pub fn has_valid_endpoint(destination: &Destination) -> bool {
    destination.endpoint.as_ref().is_none_or(|endpoint| {
        let schemes = ["http://", "https://"];
        let host = schemes
            .iter()
            .find_map(|scheme| endpoint.strip_prefix(scheme));
        let host = host.map(|host| host.strip_suffix('/').unwrap_or(host));
        host.is_some_and(|host| !host.is_empty() && !host.contains(['/', '?', '#', '@']))
            && !destination.url.starts_with("file://")
    })
}
