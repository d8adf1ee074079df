//! Reads a libpq connection URL from a file. The URL has a password, so errors never quote it.

use std::error::Error as _;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use tokio_postgres::Config;
use tokio_postgres::config::SslMode;

use super::tls::{Tls, Verify};

const URL_BYTES_MAX: u64 = 16 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long the server may leave data or keepalives unacknowledged.
const TCP_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    #[error("cannot read the file in --database-url-file")]
    Read(#[from] io::Error),
    #[error("invalid database URL: {0}")]
    Invalid(String),
    #[error("cannot use the database URL's {parameter}: {cause}")]
    Certificate {
        parameter: &'static str,
        cause: String,
    },
}

fn invalid(reason: &str) -> UrlError {
    UrlError::Invalid(reason.to_owned())
}

pub fn read(file: &Path) -> Result<(Config, ClientConfig), UrlError> {
    let url = io::read_to_string(File::open(file)?.take(URL_BYTES_MAX + 1))?;
    if url.len() as u64 > URL_BYTES_MAX {
        return Err(invalid(&format!("must be at most {URL_BYTES_MAX} bytes")));
    }
    let (config, tls) = parse(url.trim())?;
    Ok((config, tls.client_config()?))
}

/// Handles the TLS parameters, which the driver lacks, and passes the others on.
fn parse(url: &str) -> Result<(Config, Tls), UrlError> {
    if !url.starts_with("postgresql://") && !url.starts_with("postgres://") {
        return Err(invalid("must start with postgresql://"));
    }
    // Otherwise, part of a password could be taken for a host or parameter, and be quoted in an error.
    if url.matches('@').count() > 1 {
        return Err(invalid("a user name or password must have %40 for @"));
    }
    let host = url.find('@').unwrap_or(0);
    let (base, query) = url.split_at(url[host..].find('?').map_or(url.len(), |at| host + at));
    let (mut tls, mut mode, mut others) = (Tls::default(), "prefer", Vec::new());
    let path = |value| {
        Some(PathBuf::from(
            &*percent_decode_str(value).decode_utf8_lossy(),
        ))
    };
    for parameter in query.trim_start_matches('?').split_terminator('&') {
        match parameter.split_once('=') {
            Some(("sslmode", value)) => mode = value,
            Some(("sslrootcert", value)) => tls.root = path(value),
            Some(("sslcert", value)) => tls.certificate = path(value),
            Some(("sslkey", value)) => tls.key = path(value),
            _ => others.push(parameter),
        }
    }
    let parsed = format!("{base}?{}", others.join("&")).parse();
    let mut config: Config = parsed.map_err(|error: tokio_postgres::Error| {
        UrlError::Invalid(error.source().unwrap_or(&error).to_string())
    })?;
    if config.get_user().is_none() {
        return Err(invalid("must have a user name"));
    }
    let (mode, verify) = security(mode, &tls)?;
    tls.verify = verify;
    config.ssl_mode(mode);
    set_defaults(&mut config);
    Ok((config, tls))
}

/// Follows libpq: any `sslrootcert` enables verification.
fn security(sslmode: &str, tls: &Tls) -> Result<(SslMode, Verify), UrlError> {
    Ok(match (sslmode, tls.root.is_some()) {
        ("disable", _) => (SslMode::Disable, Verify::Nothing),
        ("prefer", false) => (SslMode::Prefer, Verify::Nothing),
        ("require", false) => (SslMode::Require, Verify::Nothing),
        ("prefer", true) if tls.root_file().is_some() => (SslMode::Prefer, Verify::Ca),
        ("require" | "verify-ca", _) if tls.root_file().is_some() => (SslMode::Require, Verify::Ca),
        // Anybody can get a certificate from a public CA, so the name must match too.
        ("prefer" | "require" | "verify-ca" | "verify-full", _) => (SslMode::Require, Verify::Full),
        _ => {
            let reason = "sslmode must be disable, prefer, require, verify-ca or verify-full";
            return Err(invalid(reason));
        }
    })
}

fn set_defaults(config: &mut Config) {
    if config.get_application_name().is_none() {
        config.application_name("taskstore-relay");
    }
    if config.get_connect_timeout().is_none() {
        config.connect_timeout(CONNECT_TIMEOUT);
    }
    if config.get_tcp_user_timeout().is_none() {
        config.tcp_user_timeout(TCP_TIMEOUT);
    }
    if config.get_keepalives_interval().is_none() {
        config.keepalives_interval(KEEPALIVE_INTERVAL);
    }
    if config.get_keepalives_idle() == Config::new().get_keepalives_idle() {
        config.keepalives_idle(KEEPALIVE_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sslmode_and_sslrootcert_select_the_verification() {
        #[rustfmt::skip]
        let cases = [
            ("", SslMode::Prefer, Verify::Nothing),
            ("?sslmode=disable", SslMode::Disable, Verify::Nothing),
            ("?sslmode=require", SslMode::Require, Verify::Nothing),
            ("?sslmode=require&sslrootcert=/ca", SslMode::Require, Verify::Ca),
            ("?sslrootcert=/ca&sslmode=verify-ca", SslMode::Require, Verify::Ca),
            ("?sslmode=verify-ca", SslMode::Require, Verify::Full),
            ("?sslrootcert=system", SslMode::Require, Verify::Full),
            ("?sslmode=verify-full&sslrootcert=/ca", SslMode::Require, Verify::Full),
        ];
        for (query, mode, verify) in cases {
            let (config, tls) = parse(&format!("postgresql://app@db/shop{query}")).unwrap();
            assert_eq!(
                (config.get_ssl_mode(), tls.verify),
                (mode, verify),
                "{query}"
            );
        }
    }

    #[test]
    fn other_parts_reach_the_driver() {
        let url = "postgres://app:a?b%40@one:1,two:2/shop?sslrootcert=%2Fca&application_name=mine";
        let (config, tls) = parse(url).unwrap();
        assert_eq!(config.get_password(), Some(&b"a?b@"[..]));
        assert_eq!(config.get_ports(), [1, 2]);
        assert_eq!(config.get_application_name(), Some("mine"));
        assert_eq!(tls.root, Some("/ca".into()));
    }

    #[test]
    fn errors_name_the_problem_but_not_the_password() {
        for (url, problem) in [
            ("host=db password=hunter2", "postgresql://"),
            ("postgres://app:a@b?hunter2=c@db", "%40"),
            ("postgres://app:hunter2", "port"),
            ("postgres://db/shop?password=hunter2", "user name"),
            ("postgres://app:hunter2@db?sslmode=maybe", "sslmode"),
            ("postgres://app:hunter2@db?schema=public", "schema"),
        ] {
            let error = parse(url).unwrap_err().to_string();
            assert!(error.contains(problem), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
