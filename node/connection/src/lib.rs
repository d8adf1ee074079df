//! The flags with which the CLI and the outbox relay connect to a store.

use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::anyhow;
use clap::Args;
use taskstore_api::{Endpoints, Identity, Pem, TaskStoreClient, Trust};

const DEFAULT_PORT: u16 = 7400;
/// Long enough for a leader election, short enough for interactive use.
const DEADLINE: Duration = Duration::from_secs(10);
/// Long enough for a store that is just starting.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);

#[derive(Debug, Clone, Args)]
pub struct Connection {
    /// Client address of a member. Repeat the flag or separate addresses with commas. Default: that in the mounted
    /// Secret, or 127.0.0.1:7400.
    #[arg(
        long = "endpoint",
        value_name = "HOST:PORT",
        global = true,
        value_delimiter = ',',
        env = "TASKSTORE_ENDPOINTS"
    )]
    pub endpoints: Vec<String>,
    /// PEM file with the CA that signed the store's certificate. Enables TLS.
    #[arg(long, value_name = "FILE", global = true, env = "TASKSTORE_CA_FILE")]
    pub ca_file: Option<PathBuf>,
    /// Server name to verify in the store's certificate, if it differs from the endpoint's host.
    #[arg(
        long,
        value_name = "NAME",
        global = true,
        env = "TASKSTORE_SERVER_NAME"
    )]
    pub server_name: Option<String>,
    /// PEM file with the client certificate, for mutual TLS.
    #[arg(
        long,
        value_name = "FILE",
        global = true,
        env = "TASKSTORE_CERTIFICATE_FILE"
    )]
    pub certificate_file: Option<PathBuf>,
    /// PEM file with the private key of the client certificate.
    #[arg(long, value_name = "FILE", global = true, env = "TASKSTORE_KEY_FILE")]
    pub key_file: Option<PathBuf>,
    /// File with a bearer token. The token is sent only over TLS or to a loopback address.
    #[arg(long, value_name = "FILE", global = true, env = "TASKSTORE_TOKEN_FILE")]
    pub token_file: Option<PathBuf>,
}

impl Connection {
    pub async fn client(&self) -> anyhow::Result<TaskStoreClient> {
        let endpoints = self.reachable_endpoints().await?;
        let mut client = TaskStoreClient::connect(&endpoints)?.with_deadline(DEADLINE);
        if let Some(file) = &self.token_file {
            client = client.with_token_file(file);
        }
        Ok(client)
    }

    /// Fails with a hint if no member accepts a connection.
    pub async fn reachable_endpoints(&self) -> anyhow::Result<Endpoints> {
        let endpoints = self.endpoints()?;
        let reached = endpoints.reach(CONNECT_TIMEOUT).await;
        reached.map_err(|error| {
            anyhow!(
                "{error}\nStart a store with `taskstore dev`, or set --endpoint. A store with TLS also \
                 needs --ca-file."
            )
        })?;
        Ok(endpoints)
    }

    pub fn endpoints(&self) -> anyhow::Result<Endpoints> {
        let identity = match (&self.certificate_file, &self.key_file) {
            (None, None) => None,
            (Some(certificate), Some(key)) => Some(Identity {
                certificate: Pem::File(certificate.clone()),
                key: Pem::File(key.clone()),
            }),
            _ => anyhow::bail!("--certificate-file and --key-file must be used together"),
        };
        let is_plain = self.endpoints.iter().any(|it| it.starts_with("http://"));
        let (mounted, mounted_ca) = match Endpoints::mounted() {
            Some(Endpoints {
                addresses,
                trust: Trust::Tls { ca, .. },
            }) if !is_plain => (addresses, Some(ca)),
            _ => (vec![format!("127.0.0.1:{DEFAULT_PORT}")], None),
        };
        let trust = match self.ca_file.clone().map(Pem::File).or(mounted_ca) {
            None if identity.is_some() => {
                anyhow::bail!("--certificate-file requires --ca-file, which enables TLS")
            }
            None => Trust::Plain,
            Some(ca) => Trust::Tls {
                ca,
                server_name: self.server_name.clone(),
                identity,
            },
        };
        let is_plain = matches!(trust, Trust::Plain);
        let addresses = match self.endpoints.is_empty() {
            true => &mounted,
            false => &self.endpoints,
        };
        let addresses = addresses.iter().map(|endpoint| address(endpoint, is_plain));
        Ok(Endpoints {
            addresses: addresses.collect::<anyhow::Result<_>>()?,
            trust,
        })
    }
}

/// Normalizes an endpoint to `host:port`. Accepts a URL, or a host without a port.
fn address(endpoint: &str, is_plain: bool) -> anyhow::Result<String> {
    let (scheme, host) = endpoint.split_once("://").unwrap_or(("", endpoint));
    let host = host.trim_end_matches('/');
    match (scheme, is_plain) {
        ("", _) | ("http", true) | ("https", false) => {}
        ("https", true) => anyhow::bail!("{endpoint} uses TLS and requires --ca-file"),
        ("http", false) => anyhow::bail!("{endpoint} does not use TLS, but --ca-file is set"),
        _ => anyhow::bail!("the endpoint {endpoint} must be host:port"),
    }
    if host.parse::<Ipv6Addr>().is_ok() {
        return Ok(format!("[{host}]:{DEFAULT_PORT}"));
    }
    let (name, port) = match host.rsplit_once(':') {
        Some((name, port)) if !host.ends_with(']') => (name, port.parse().ok()),
        _ => (host, Some(DEFAULT_PORT)),
    };
    match port {
        Some(port) if !name.is_empty() && !name.contains('/') => Ok(format!("{name}:{port}")),
        _ => anyhow::bail!("the endpoint {endpoint} must be host:port"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_may_be_a_url_or_omit_the_port() {
        for (endpoint, expected) in [
            ("127.0.0.1:7400", "127.0.0.1:7400"),
            ("localhost", "localhost:7400"),
            ("http://localhost:7500/", "localhost:7500"),
            ("::1", "[::1]:7400"),
            ("[::1]", "[::1]:7400"),
            ("[::1]:7500", "[::1]:7500"),
        ] {
            assert_eq!(address(endpoint, true).unwrap(), expected);
        }
        assert_eq!(
            address("https://store.shop.svc", false).unwrap(),
            "store.shop.svc:7400"
        );
        for (endpoint, is_plain, expected) in [
            ("", true, "must be host:port"),
            (":7400", true, "must be host:port"),
            ("host:seven", true, "must be host:port"),
            ("host/path", true, "must be host:port"),
            ("ftp://host", true, "must be host:port"),
            ("https://host", true, "--ca-file"),
            ("http://host", false, "does not use TLS"),
        ] {
            let error = address(endpoint, is_plain).unwrap_err().to_string();
            assert!(error.contains(expected), "{endpoint}: {error}");
        }
    }
}
