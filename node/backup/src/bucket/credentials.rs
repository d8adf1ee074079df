//! Credentials for a bucket: files of a Secret, the process's environment, or the pod's own identity. Their values
//! never appear in a log, an error or debug output.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::{fmt, io};

use crate::error::Error;
use limits::{BACKUP_CREDENTIAL_BYTES_MAX, NAME_CHARS_MAX};
use storage::files::if_exists;

/// A provider's standard variables, from the environment or as the files of a Secret.
#[derive(Debug)]
pub struct Provider {
    /// The prefixes of the names. Other variables are never read.
    begins: &'static [&'static str],
    /// The names that error messages suggest.
    usual: &'static [&'static str],
}

pub const S3: Provider = Provider {
    begins: &["AWS_"],
    usual: &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
};
pub const GOOGLE: Provider = Provider {
    begins: &["GOOGLE_", "SERVICE_ACCOUNT"],
    usual: &["GOOGLE_SERVICE_ACCOUNT_KEY"],
};
pub const AZURE: Provider = Provider {
    // Azure apps get their managed identity from IDENTITY_ENDPOINT.
    begins: &["AZURE_", "IDENTITY_ENDPOINT"],
    usual: &[
        "AZURE_STORAGE_ACCOUNT_KEY",
        "AZURE_STORAGE_SAS_TOKEN",
        "AZURE_CLIENT_ID",
    ],
};

#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Credentials {
    /// The environment and the pod's identity, found as the provider's own tools find them.
    Environment,
    /// A directory with one file per key.
    Directory(PathBuf),
}

impl Credentials {
    /// Returns the named credentials. An empty name selects the environment and the pod's identity.
    pub fn referred(dir: Option<&Path>, reference: &str) -> Result<Credentials, Error> {
        let dir = referred(dir, "credentials", reference)?;
        Ok(dir.map_or(Credentials::Environment, Credentials::Directory))
    }

    /// Reads the provider's variables. A Secret must contain at least one.
    pub async fn variables(&self, provider: &Provider) -> Result<Variables, Error> {
        let is_known = |name: &str| provider.begins.iter().any(|begin| name.starts_with(begin));
        let Credentials::Directory(dir) = self else {
            let all = std::env::vars_os();
            let all = all.filter_map(|(name, value)| {
                Some((name.into_string().ok()?, value.into_string().ok()?))
            });
            return Ok(all.filter(|(name, _)| is_known(name)).collect());
        };
        let mut found = Vec::new();
        for name in names(dir).await? {
            if is_known(&name.to_ascii_uppercase())
                && let Some(value) = read_file(&dir.join(&name), &name).await?
            {
                found.push((name, value));
            }
        }
        if found.is_empty() {
            let reason = format!("contains none of the files {}", provider.usual.join(", "));
            return Err(Error::invalid("credentials", reason));
        }
        Ok(found.into_iter().collect())
    }
}

/// Settings by the names that the provider's own tools have for them, like `AWS_REGION`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Variables(BTreeMap<String, String>);

/// Prints only the names, because the values are secret.
impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// An empty value is treated as unset, as in the providers' tools.
impl<N: AsRef<str>, V: Into<String>> FromIterator<(N, V)> for Variables {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(all: I) -> Variables {
        let all = all.into_iter();
        let all = all.map(|(name, value)| (name.as_ref().to_ascii_uppercase(), value.into()));
        Variables(all.filter(|(_, value)| !value.is_empty()).collect())
    }
}

impl Variables {
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Adds the variables of `others` that are not set here.
    pub fn or(self, mut others: Variables) -> Variables {
        others.0.extend(self.0);
        others
    }

    pub fn only(mut self, names: &[&str]) -> Variables {
        self.0.retain(|name, _| names.contains(&name.as_str()));
        self
    }

    /// Returns the variables that the provider's client knows, each with the client's own name for it.
    pub fn options<K: FromStr>(&self) -> impl Iterator<Item = (K, &str)> {
        self.0.iter().filter_map(|(name, value)| {
            let key = name.to_ascii_lowercase().parse().ok()?;
            Some((key, value.as_str()))
        })
    }
}

/// Returns the named subdirectory of the member's credentials directory `dir`, or `None` if the name is empty.
pub fn referred(
    dir: Option<&Path>,
    field: &'static str,
    reference: &str,
) -> Result<Option<PathBuf>, Error> {
    if reference.is_empty() {
        return Ok(None);
    }
    let is_ours = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    if reference.len() > NAME_CHARS_MAX || !reference.bytes().all(is_ours) {
        let reason =
            format!("must be at most {NAME_CHARS_MAX} lower-case letters, digits and hyphens");
        return Err(Error::invalid(field, reason));
    }
    let without = "must be empty: the member was started without backup-credentials-dir";
    let dir = dir.ok_or_else(|| Error::invalid(field, without))?;
    Ok(Some(dir.join(reference)))
}

/// Returns the names of the files in a directory; none if there is no directory.
async fn names(dir: &Path) -> Result<Vec<String>, Error> {
    let unreadable = |error: io::Error| Error::invalid("credentials", error.to_string());
    let Some(mut files) = if_exists(tokio::fs::read_dir(dir).await).map_err(unreadable)? else {
        return Ok(Vec::new());
    };
    let mut names = Vec::new();
    while let Some(file) = files.next_entry().await.map_err(unreadable)? {
        names.extend(file.file_name().into_string());
    }
    Ok(names)
}

/// Returns the content of a file, or `None` if it was just removed.
async fn read_file(path: &Path, name: &str) -> Result<Option<String>, Error> {
    let unreadable =
        |error: io::Error| Error::invalid("credentials", format!("file {name}: {error}"));
    let bytes = match tokio::fs::metadata(path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        metadata => metadata.map_err(unreadable)?.len(),
    };
    if bytes > BACKUP_CREDENTIAL_BYTES_MAX {
        let reason = format!(
            "file {name} must be at most {BACKUP_CREDENTIAL_BYTES_MAX} bytes, and has {bytes}"
        );
        return Err(Error::invalid("credentials", reason));
    }
    let text = tokio::fs::read_to_string(path).await.map_err(unreadable)?;
    Ok(Some(text.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_reference_cannot_escape_its_directory_and_secrets_are_redacted() {
        let dir = tempfile::tempdir().expect("a directory");
        for bad in ["..", "a/b", "/etc", "A"] {
            assert!(
                Credentials::referred(Some(dir.path()), bad).is_err(),
                "{bad}"
            );
        }
        assert!(Credentials::referred(None, "s3").is_err());
        let secret = dir.path().join("s3");
        std::fs::create_dir(&secret).expect("made");
        let credentials = Credentials::referred(Some(dir.path()), "s3").expect("a reference");
        let rejected = credentials
            .variables(&S3)
            .await
            .expect_err("an empty directory");
        assert!(
            rejected.to_string().contains("AWS_ACCESS_KEY_ID"),
            "{rejected}"
        );
        std::fs::write(secret.join("AWS_SECRET_ACCESS_KEY"), "very secret\n").expect("written");
        std::fs::write(secret.join("OTHER"), [0xff]).expect("written");
        let read = credentials.variables(&S3).await.expect("read");
        assert_eq!(read.get("AWS_SECRET_ACCESS_KEY"), Some("very secret"));
        assert!(!format!("{read:?}").contains("very"));
    }

    #[tokio::test]
    async fn only_the_variables_of_the_provider_are_read_from_the_environment() {
        // Cargo sets this variable for its tests.
        let cargo = Provider {
            begins: &["CARGO_PKG_"],
            usual: &[],
        };
        let read = Credentials::Environment
            .variables(&cargo)
            .await
            .expect("read");
        assert_eq!(read.get("CARGO_PKG_NAME"), Some(env!("CARGO_PKG_NAME")));
        assert_eq!(read.get("CARGO_MANIFEST_DIR"), None);
    }
}
