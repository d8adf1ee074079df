//! Connects to a destination. Settings that the destination lacks come from the provider's usual variables, in the
//! environment or in the Secret.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum, S3ConditionalPut};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::local::LocalFileSystem;
use object_store::{ClientOptions, ObjectStore, RetryConfig};
use url::{Host, Url};

use crate::bucket::credentials::{AZURE, Credentials, GOOGLE, S3, Variables};
use crate::bucket::destination::{Destination, Location, endpoint, unusable};
use crate::bucket::http::Connector;
use crate::bucket::{Bucket, profile};
use crate::encryption::keys::Keys;
use crate::error::Error;
use limits::BACKUP_RETRIES_MAX;

/// How long one request is retried before the error goes to the caller.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// Endpoint variables, the most specific first.
const S3_ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
const AZURE_ENDPOINTS: [&str; 2] = ["AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT"];

type Store = Arc<dyn ObjectStore>;

impl Destination {
    /// Creates the client without sending a request.
    pub async fn connect(&self, credentials: &Credentials) -> Result<Bucket, Error> {
        let (location, prefix) = self.parse()?;
        if let Some(store) = host::provided::<Store>() {
            return Ok(Bucket::new(store, prefix, &self.url).with_keys(self.keys()));
        }
        let given = self.variables(credentials).await?;
        let store = match &location {
            Location::S3 { bucket } => {
                let given = match credentials {
                    Credentials::Environment => profile::with_defaults(given)?,
                    Credentials::Directory(_) => given,
                };
                self.s3(bucket, &given).await?
            }
            Location::Gcs { bucket } => self.gcs(bucket, &given)?,
            Location::Azure { container } => self.azure(container, &given)?,
            Location::Directory(dir) => {
                let opened = LocalFileSystem::new_with_prefix(dir);
                let opened = opened.map_err(|error| unusable("url", &error))?;
                // Without the cleanup, the empty directories of deleted backups would be listed forever.
                Arc::new(opened.with_fsync(true).with_automatic_cleanup(true))
            }
        };
        let mut bucket = Bucket::new(store, prefix, &self.url).with_keys(self.keys());
        bucket.location = self.location();
        bucket.has_empty_directories = matches!(location, Location::Azure { .. });
        Ok(bucket)
    }

    /// Returns the settings that `connect` would read from the credentials now.
    pub async fn variables(&self, credentials: &Credentials) -> Result<Variables, Error> {
        match self.parse()?.0 {
            Location::S3 { .. } => credentials.variables(&S3).await,
            Location::Gcs { .. } => credentials.variables(&GOOGLE).await,
            Location::Azure { .. } => credentials.variables(&AZURE).await,
            Location::Directory(_) => Ok(Variables::default()),
        }
    }

    /// Names the place of the objects, whatever the credentials and keys.
    pub fn location(&self) -> String {
        let parts = [
            Some(&self.url),
            self.account.as_ref(),
            self.endpoint.as_ref(),
        ];
        Vec::from_iter(
            parts
                .into_iter()
                .flatten()
                .map(|it| it.trim_end_matches('/')),
        )
        .join(" at ")
    }

    pub fn keys(&self) -> Keys {
        self.encryption_keys
            .clone()
            .map_or(Keys::None, Keys::Mounted)
    }

    async fn s3(&self, bucket: &str, given: &Variables) -> Result<Store, Error> {
        // A bucket with default retention accepts only objects with a checksum. A variable may override the algorithm.
        let mut builder = AmazonS3Builder::new().with_checksum_algorithm(Checksum::SHA256);
        for (key, value) in given.options::<AmazonS3ConfigKey>() {
            builder = builder.with_config(key, value);
        }
        if let Some(region) = &self.region {
            builder = builder.with_region(region);
        }
        // AWS_ENDPOINT_URL applies to every service, including STS.
        let of_all = given.get("AWS_ENDPOINT_URL");
        if let Some(address) = of_all.filter(|_| given.get("AWS_ENDPOINT_URL_STS").is_none()) {
            builder = builder.with_config(AmazonS3ConfigKey::StsEndpoint, address);
        }
        let endpoint = self.endpoint_or(given, &S3_ENDPOINTS)?;
        let is_in_path = self.path_style || needs_path_style(bucket, endpoint.as_ref()).await;
        if let Some(mut endpoint) = endpoint {
            if !is_in_path {
                let host = format!("{bucket}.{}", endpoint.host_str().unwrap_or_default());
                let set = endpoint.set_host(Some(&host));
                set.map_err(|error| Error::invalid("endpoint", error.to_string()))?;
            }
            let is_plain = endpoint.scheme() == "http";
            // `with_endpoint` would be overridden by AWS_ENDPOINT_URL_S3.
            builder = builder
                .with_config(AmazonS3ConfigKey::S3Endpoint, address(&endpoint))
                .with_allow_http(is_plain);
        }
        let s3 = builder
            .with_bucket_name(bucket)
            .with_virtual_hosted_style_request(!is_in_path)
            .with_conditional_put(S3ConditionalPut::ETagMatch)
            .with_retry(retry())
            .with_http_connector(self.connector(given)?)
            .build();
        let s3 = s3.map_err(|error| unusable("credentials", &error))?;
        Ok(Arc::new(s3))
    }

    fn gcs(&self, bucket: &str, given: &Variables) -> Result<Store, Error> {
        // Bulk deletes need the JSON API, which a compatible server may lack. All other requests use the XML API.
        let mut builder = GoogleCloudStorageBuilder::new().with_disable_bulk_delete(true);
        for (key, value) in given.options::<GoogleConfigKey>() {
            builder = match key {
                // These variables name a file. A Secret has its content instead.
                GoogleConfigKey::ApplicationCredentials | GoogleConfigKey::ServiceAccount
                    if value.starts_with('{') =>
                {
                    builder.with_service_account_key(value)
                }
                key => builder.with_config(key, value),
            };
        }
        if let Some(endpoint) = self.endpoint_url()? {
            let is_plain = endpoint.scheme() == "http";
            builder = builder
                .with_base_url(address(&endpoint))
                .with_client_options(ClientOptions::new().with_allow_http(is_plain));
        }
        let gcs = builder
            .with_bucket_name(bucket)
            .with_retry(retry())
            .with_http_connector(self.connector(given)?)
            .build();
        let gcs = gcs.map_err(|error| unusable("credentials", &error))?;
        Ok(Arc::new(gcs))
    }

    fn azure(&self, container: &str, given: &Variables) -> Result<Store, Error> {
        let connection = given.get("AZURE_STORAGE_CONNECTION_STRING");
        let connection = connection.map(parse_connection_string).unwrap_or_default();
        let given = given.clone().or(connection);
        let mut builder = MicrosoftAzureBuilder::new();
        for (key, value) in given.options::<AzureConfigKey>() {
            builder = builder.with_config(key, value);
        }
        // The Azure CLI has its own names for these two.
        if let Some(key) = given.get("AZURE_STORAGE_KEY") {
            builder = builder.with_access_key(key);
        }
        let account = self.account.as_deref().or_else(|| {
            let named = given.get("AZURE_STORAGE_ACCOUNT");
            named.or_else(|| given.get("AZURE_STORAGE_ACCOUNT_NAME"))
        });
        let required = "is required for azure:// unless AZURE_STORAGE_ACCOUNT is set";
        let account = account.ok_or_else(|| Error::invalid("account", required))?;
        let endpoint = self.endpoint_or(&given, &AZURE_ENDPOINTS)?;
        if let Some(mut endpoint) = endpoint {
            // With an IP address the account cannot be a subdomain, so it goes into the path.
            let is_address = !matches!(endpoint.host(), Some(Host::Domain(_)));
            if endpoint.path() == "/" && (self.path_style || is_address) {
                endpoint.set_path(account);
            }
            let is_plain = endpoint.scheme() == "http";
            builder = builder
                .with_endpoint(address(&endpoint).to_owned())
                .with_allow_http(is_plain);
        }
        let azure = builder
            .with_account(account)
            .with_container_name(container)
            .with_retry(retry())
            .with_http_connector(self.connector(&given)?)
            .build();
        let azure = azure.map_err(|error| unusable("credentials", &error))?;
        Ok(Arc::new(azure))
    }

    /// The destination's endpoint, or else the first of these variables that is set.
    fn endpoint_or(&self, given: &Variables, names: &[&'static str]) -> Result<Option<Url>, Error> {
        if let Some(endpoint) = self.endpoint_url()? {
            return Ok(Some(endpoint));
        }
        let named = names.iter().find_map(|it| Some((*it, given.get(it)?)));
        named.map(|(name, text)| endpoint(name, text)).transpose()
    }

    fn connector(&self, given: &Variables) -> Result<Connector, Error> {
        let bundle = match given.get("AWS_CA_BUNDLE") {
            Some(file) if self.ca_pem.is_none() && !file.starts_with("-----BEGIN") => {
                let read = std::fs::read_to_string(file);
                let unreadable = |error| format!("{file} cannot be read: {error}");
                Some(read.map_err(|error| Error::invalid("AWS_CA_BUNDLE", unreadable(error)))?)
            }
            // A Secret has the file's content instead.
            content => content.map(str::to_owned),
        };
        Connector::new(self.ca_pem.as_deref().or(bundle.as_deref()))
    }
}

fn address(endpoint: &Url) -> &str {
    endpoint.as_str().trim_end_matches('/')
}

/// Whether the bucket needs path-style addressing because it has no host name of its own.
async fn needs_path_style(bucket: &str, endpoint: Option<&Url>) -> bool {
    if !may_be_host(bucket, endpoint) {
        return true;
    }
    let Some(endpoint) = endpoint else {
        return false;
    };
    let host = endpoint.host_str().unwrap_or_default();
    let port = endpoint.port_or_known_default().unwrap_or_default();
    let is_known = async |host: String| tokio::net::lookup_host((host, port)).await.is_ok();
    // If this machine cannot resolve even the store's own host, a proxy may resolve both names.
    !is_known(format!("{bucket}.{host}")).await && is_known(host.to_owned()).await
}

/// Whether `<bucket>.<endpoint>` can be a host name. An IP address has no subdomains, and a wildcard certificate covers
/// only one label.
fn may_be_host(bucket: &str, endpoint: Option<&Url>) -> bool {
    let is_plain = endpoint.is_some_and(|endpoint| endpoint.scheme() == "http");
    let is_fit = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let has_name = endpoint.is_none_or(|endpoint| matches!(endpoint.host(), Some(Host::Domain(_))));
    has_name && bucket.chars().all(|c| is_fit(c) || c == '.' && is_plain)
}

/// Converts an Azure connection string, such as `AccountName=acme;AccountKey=…;EndpointSuffix=core.windows.net`, to the
/// equivalent variables.
fn parse_connection_string(text: &str) -> Variables {
    let parts = text.split(';').map(str::trim);
    let parts: Variables = parts.filter_map(|part| part.split_once('=')).collect();
    let of = |name: &str| parts.get(name).unwrap_or_default().to_owned();
    let mut endpoint = of("BLOBENDPOINT");
    if let (true, Some(suffix)) = (endpoint.is_empty(), parts.get("ENDPOINTSUFFIX")) {
        let protocol = parts.get("DEFAULTENDPOINTSPROTOCOL").unwrap_or("https");
        endpoint = format!("{protocol}://{}.blob.{suffix}", of("ACCOUNTNAME"));
    }
    Variables::from_iter([
        ("AZURE_STORAGE_ACCOUNT", of("ACCOUNTNAME")),
        ("AZURE_STORAGE_ACCOUNT_KEY", of("ACCOUNTKEY")),
        ("AZURE_STORAGE_SAS_TOKEN", of("SHAREDACCESSSIGNATURE")),
        ("AZURE_STORAGE_ENDPOINT", endpoint),
    ])
}

fn retry() -> RetryConfig {
    RetryConfig {
        max_retries: BACKUP_RETRIES_MAX,
        retry_timeout: RETRY_TIMEOUT,
        ..RetryConfig::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_that_cannot_be_a_subdomain_uses_path_style() {
        let rows = [
            ("bucket", None, true),
            ("team.bucket", None, false),
            ("Old_Bucket", None, false),
            ("bucket", Some("https://store.example"), true),
            ("bucket", Some("http://minio:9000"), true),
            ("team.bucket", Some("http://minio:9000"), true),
            ("team.bucket", Some("https://store.example"), false),
            ("bucket", Some("http://192.0.2.1:9000"), false),
            ("bucket", Some("https://[2001:db8::1]"), false),
        ];
        for (bucket, address, may) in rows {
            let address = address.map(|text| endpoint("endpoint", text).expect("good"));
            let found = may_be_host(bucket, address.as_ref());
            assert_eq!(found, may, "{bucket} {address:?}");
        }
    }

    #[test]
    fn a_connection_string_is_equivalent_to_its_variables() {
        let whole = "DefaultEndpointsProtocol=https;AccountName=acme;AccountKey=a2V5==;\
                     EndpointSuffix=core.chinacloudapi.cn";
        let found = parse_connection_string(whole);
        let rows = [
            ("AZURE_STORAGE_ACCOUNT", Some("acme")),
            ("AZURE_STORAGE_ACCOUNT_KEY", Some("a2V5==")),
            ("AZURE_STORAGE_SAS_TOKEN", None),
            (
                "AZURE_STORAGE_ENDPOINT",
                Some("https://acme.blob.core.chinacloudapi.cn"),
            ),
        ];
        for (name, value) in rows {
            assert_eq!(found.get(name), value, "{name}");
        }
        let emulator =
            parse_connection_string("AccountName=a;BlobEndpoint=http://127.0.0.1:10000/a;");
        let address = emulator.get("AZURE_STORAGE_ENDPOINT");
        assert_eq!(address, Some("http://127.0.0.1:10000/a"));
    }
}
