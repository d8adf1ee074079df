//! Parses and validates a backup destination.

use std::path::PathBuf;

use object_store::path::Path;
use url::Url;

use crate::error::Error;
use limits::{BACKUP_CA_BYTES_MAX, BACKUP_URL_CHARS_MAX};

/// A destination as the user gave it, not yet validated.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Destination {
    /// `s3://bucket/prefix`, `gs://bucket/prefix`, `azure://container/prefix` or `file:///directory`.
    pub url: String,
    /// Overrides the provider's default endpoint and any from the environment or the Secret. `http://` disables TLS.
    pub endpoint: Option<String>,
    /// The bucket's region; S3 only.
    pub region: Option<String>,
    /// Puts the bucket (S3) or the account (Azure) in the path instead of the host name. Detected automatically for
    /// endpoints without per-bucket host names.
    pub path_style: bool,
    /// The storage account; Azure only. `None` means that the environment or the Secret names it.
    pub account: Option<String>,
    /// Certificate authorities in PEM, trusted in addition to the public ones.
    pub ca_pem: Option<String>,
    /// A directory with the keys that encrypt backups. `None` means that they are not encrypted.
    pub encryption_keys: Option<PathBuf>,
}

/// The kind of store, with the name of the bucket, container or directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    S3 { bucket: String },
    Gcs { bucket: String },
    Azure { container: String },
    Directory(PathBuf),
}

impl Destination {
    /// Returns the location and the prefix within it. An error names the first invalid field.
    pub fn parse(&self) -> Result<(Location, Path), Error> {
        let invalid = |reason: &str| Error::invalid("url", reason);
        if self.url.len() > BACKUP_URL_CHARS_MAX {
            let reason = format!("must be at most {BACKUP_URL_CHARS_MAX} characters");
            return Err(Error::invalid("url", reason));
        }
        let url = Url::parse(&self.url)
            .map_err(|error| invalid(&format!("is not a valid URL: {error}")))?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(invalid("must not contain credentials"));
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(invalid("must not have a query or fragment"));
        }
        let host = || match url.host_str() {
            Some(host) if !host.is_empty() && url.port().is_none() => Ok(host.to_owned()),
            _ => Err(invalid("must name a bucket")),
        };
        let location = match url.scheme() {
            "s3" => Location::S3 { bucket: host()? },
            "gs" => Location::Gcs { bucket: host()? },
            "azure" => Location::Azure { container: host()? },
            "file" => {
                let dir = url.to_file_path();
                Location::Directory(dir.map_err(|()| invalid("must name a local directory"))?)
            }
            _ => {
                let reason = "must start with s3://, gs://, azure:// or file:///";
                return Err(invalid(reason));
            }
        };
        self.check_options(&location)?;
        let prefix = match location {
            Location::Directory(_) => Path::default(),
            _ => Path::from_url_path(url.path())
                .map_err(|error| invalid(&format!("has an invalid prefix: {error}")))?,
        };
        Ok((location, prefix))
    }

    fn check_options(&self, location: &Location) -> Result<(), Error> {
        let is_s3 = matches!(location, Location::S3 { .. });
        if self.region.is_some() && !is_s3 {
            return Err(Error::invalid("region", "applies only to s3://"));
        }
        if self.path_style && !is_s3 && !matches!(location, Location::Azure { .. }) {
            let reason = "applies only to s3:// and azure://";
            return Err(Error::invalid("path_style", reason));
        }
        if self.account.is_some() && !matches!(location, Location::Azure { .. }) {
            return Err(Error::invalid("account", "applies only to azure://"));
        }
        if self.endpoint.is_some() && matches!(location, Location::Directory(_)) {
            return Err(Error::invalid("endpoint", "does not apply to file:///"));
        }
        if let Some(pem) = &self.ca_pem
            && pem.len() > BACKUP_CA_BYTES_MAX
        {
            let reason = format!("must be at most {BACKUP_CA_BYTES_MAX} bytes");
            return Err(Error::invalid("ca_pem", reason));
        }
        self.endpoint_url().map(drop)
    }

    pub fn endpoint_url(&self) -> Result<Option<Url>, Error> {
        let Some(given) = &self.endpoint else {
            return Ok(None);
        };
        let url = endpoint("endpoint", given)?;
        if !matches!(url.path(), "" | "/") {
            return Err(Error::invalid("endpoint", "must not have a path"));
        }
        Ok(Some(url))
    }

    /// Creates the directory of a `file://` destination. Only for writers: a reader must get an error if it is missing.
    pub async fn create_directory(&self) -> Result<(), Error> {
        let (Location::Directory(dir), _) = self.parse()? else {
            return Ok(());
        };
        let made = tokio::fs::create_dir_all(dir).await;
        made.map_err(|error| unusable("url", &error))
    }
}

/// Parses an endpoint URL. Errors name `field` as its source.
pub fn endpoint(field: &'static str, text: &str) -> Result<Url, Error> {
    let url = Url::parse(text).ok().filter(|url| {
        matches!(url.scheme(), "http" | "https")
            && url.host_str().is_some()
            && url.username().is_empty()
            && url.password().is_none()
            && url.query().is_none()
            && url.fragment().is_none()
    });
    url.ok_or_else(|| Error::invalid(field, "must be http:// or https://, a host and a port"))
}

/// Attributes an error to a field. Uses its cause, which is more specific than the client's own error.
pub fn unusable(field: &'static str, error: &dyn std::error::Error) -> Error {
    let cause = error
        .source()
        .map_or_else(|| error.to_string(), ToString::to_string);
    Error::invalid(field, format!("cannot be used: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(url: &str) -> Destination {
        Destination {
            url: url.into(),
            ..Destination::default()
        }
    }

    #[test]
    fn a_destination_parses_into_a_location_and_a_prefix() {
        let (location, prefix) = at("s3://bucket/team/a/").parse().expect("good");
        let bucket = "bucket".to_owned();
        assert_eq!(
            (location, prefix.as_ref()),
            (Location::S3 { bucket }, "team/a")
        );
        let (location, prefix) = at("file:///mnt/backups").parse().expect("good");
        let dir = PathBuf::from("/mnt/backups");
        assert_eq!((location, prefix.as_ref()), (Location::Directory(dir), ""));
        let azure = Destination {
            account: Some("acme".into()),
            ..at("azure://container")
        };
        assert!(azure.parse().is_ok() && at("gs://bucket").parse().is_ok());
    }

    #[test]
    fn an_invalid_destination_is_rejected_with_the_field_name() {
        let s3 = || at("s3://bucket/a");
        let dir = || at("file:///mnt");
        let text = |text: &str| Some(text.to_owned());
        #[rustfmt::skip]
        let rows = [
            (at(""), "url"),
            (at("bucket"), "url"),
            (at("ftp://bucket"), "url"),
            (at("s3://"), "url"),
            (at("s3://bucket:9000/a"), "url"),
            (at("s3://key:secret@bucket/a"), "url"),
            (at("s3://bucket/a?token=secret"), "url"),
            (at("s3://bucket/a//b"), "url"),
            (at("file://host/mnt"), "url"),
            (at(&format!("s3://bucket/{}", "a".repeat(BACKUP_URL_CHARS_MAX))), "url"),
            (Destination { account: text("acme"), ..s3() }, "account"),
            (Destination { region: text("here"), ..dir() }, "region"),
            (Destination { path_style: true, ..dir() }, "path_style"),
            (Destination { endpoint: text("https://host"), ..dir() }, "endpoint"),
            (Destination { endpoint: text("host:9000"), ..s3() }, "endpoint"),
            (Destination { endpoint: text("https://a:secret@host"), ..s3() }, "endpoint"),
            (Destination { endpoint: text("https://host/path"), ..s3() }, "endpoint"),
            (Destination { ca_pem: Some("x".repeat(BACKUP_CA_BYTES_MAX + 1)), ..s3() }, "ca_pem"),
        ];
        for (destination, field) in rows {
            let invalid = destination.parse().expect_err(&destination.url).to_string();
            assert!(
                invalid.starts_with(&format!("{field} ")),
                "{}: {invalid}",
                destination.url
            );
            assert!(!invalid.contains("secret"), "{invalid}");
        }
    }
}
