//! Reads a libpq connection URL from a file. The URL has a password, so errors never quote it.

use std::env;
use std::error::Error as _;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use tokio_postgres::Config;
use tokio_postgres::config::SslMode;

use super::tls::{Tls, Verify};
use crate::error::UrlError;

const URL_BYTES_MAX: u64 = 16 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long the server may leave data or keepalives unacknowledged.
const TCP_TIMEOUT: Duration = Duration::from_secs(20);
/// Where Linux distributions and PostgreSQL's own builds put the server's socket.
const SOCKET_DIRECTORIES: &str = "/var/run/postgresql,/tmp";
/// Parameters of libpq, Prisma, Supabase and node-postgres that affect neither the destination nor security.
const IGNORED: &[&str] = &[
    "client_encoding",
    "connection_limit",
    "fallback_application_name",
    "max_connection_lifetime",
    "max_idle_connection_lifetime",
    "pgbouncer",
    "pool_timeout",
    "socket_timeout",
    "sslcompression",
    "statement_cache_size",
    "supa",
    "uselibpqcompat",
    "workaround",
];

#[derive(Debug)]
pub struct Url {
    pub config: Config,
    /// Prisma's name for the default schema.
    pub schema: Option<String>,
    tls: Tls,
}

fn invalid(reason: &str) -> UrlError {
    UrlError::Invalid(reason.to_owned())
}

pub fn read(file: &Path) -> Result<(Url, ClientConfig), UrlError> {
    let url = io::read_to_string(File::open(file)?.take(URL_BYTES_MAX + 1))?;
    if url.len() as u64 > URL_BYTES_MAX {
        return Err(invalid(&format!("must be at most {URL_BYTES_MAX} bytes")));
    }
    let url = parse(url.trim(), |name| env::var(name).ok())?;
    let tls = url.tls.client_config()?;
    Ok((url, tls))
}

/// Handles the parameters that the driver lacks, and passes the others on.
fn parse(url: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Url, UrlError> {
    if !url.starts_with("postgresql://") && !url.starts_with("postgres://") {
        return Err(invalid("must start with postgresql://"));
    }
    // Otherwise, part of a password could be taken for a host or parameter, and be quoted in an error.
    if url.matches('@').count() > 1 {
        return Err(invalid("a user name or password must have %40 for @"));
    }
    let host = url.find('@').unwrap_or(0);
    let (base, query) = url.split_at(url[host..].find('?').map_or(url.len(), |at| host + at));
    let set = |name| variable(name).filter(|it| !it.is_empty());
    let inherited = set("PGSSLMODE");
    let (mut tls, mut schema) = (Tls::default(), None);
    let mut mode = inherited.as_deref().unwrap_or("prefer");
    let (mut is_strict, mut others) = (false, Vec::new());
    let decoded = |value| percent_decode_str(value).decode_utf8_lossy().into_owned();
    for parameter in query.trim_start_matches('?').split_terminator('&') {
        match parameter.split_once('=').unwrap_or_default() {
            ("sslmode", value) => mode = value,
            ("ssl", "true") if mode.starts_with("verify") => {}
            ("ssl", "true") => mode = "require",
            ("sslaccept", "strict") => is_strict = true,
            ("sslrootcert", value) => tls.root = Some(decoded(value).into()),
            ("sslcert", value) => tls.certificate = Some(decoded(value).into()),
            ("sslkey", value) => tls.key = Some(decoded(value).into()),
            ("schema", value) => schema = Some(decoded(value)),
            ("keepalives_count", value) => others.push(format!("keepalives_retries={value}")),
            (name @ "target_session_attrs", "primary") => others.push(format!("{name}=read-write")),
            // The relay does this anyway.
            ("gssencmode", "disable" | "prefer")
            | ("sslaccept", "accept_invalid_certs")
            | ("sslsni", "1")
            | ("ssl_min_protocol_version", "TLSv1" | "TLSv1.1" | "TLSv1.2") => {}
            (name, _) if IGNORED.contains(&name) => {}
            _ => others.push(parameter.to_owned()),
        }
    }
    tls.key = tls.key.or(set("PGSSLKEY").map(Into::into));
    // For Prisma, `sslcert` is the server's CA.
    if tls.key.is_none() && tls.root.is_none() {
        tls.root = tls.certificate.take();
    }
    tls.root = tls.root.or(set("PGSSLROOTCERT").map(Into::into));
    tls.certificate = tls.certificate.or(set("PGSSLCERT").map(Into::into));
    let parsed = format!("{base}?{}", others.join("&")).parse();
    let mut config: Config = parsed.map_err(|error: tokio_postgres::Error| {
        UrlError::Invalid(error.source().unwrap_or(&error).to_string())
    })?;
    let (mode, verify) = security(if is_strict { "verify-full" } else { mode }, &tls)?;
    tls.verify = verify;
    config.ssl_mode(mode);
    set_defaults(&mut config);
    complete(&mut config, variable)?;
    Ok(Url {
        config,
        schema,
        tls,
    })
}

/// Takes a missing user, password, database or host from the environment. The driver's default user is that of the process.
fn complete(
    config: &mut Config,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(), UrlError> {
    if config.get_user().is_none()
        && let Some(user) = variable("PGUSER").or_else(|| variable("USER"))
    {
        config.user(user);
    }
    if config.get_password().is_none()
        && let Some(password) = variable("PGPASSWORD")
    {
        config.password(password);
    }
    if config.get_dbname().is_none()
        && let Some(database) = variable("PGDATABASE").filter(|it| !it.is_empty())
    {
        config.dbname(database);
    }
    if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
        let hosts = variable("PGHOST");
        for host in hosts.as_deref().unwrap_or(SOCKET_DIRECTORIES).split(',') {
            config.host(host);
        }
        if config.get_ports().is_empty()
            && let Some(port) = variable("PGPORT")
        {
            config.port(port.parse().map_err(|_| invalid("PGPORT must be a port"))?);
        }
    }
    Ok(())
}

/// Follows libpq: any `sslrootcert` enables verification.
fn security(sslmode: &str, tls: &Tls) -> Result<(SslMode, Verify), UrlError> {
    let sslmode = match sslmode {
        "allow" => "prefer",
        "no-verify" => "require",
        other => other,
    };
    Ok(match (sslmode, tls.root.is_some()) {
        ("disable", _) => (SslMode::Disable, Verify::Nothing),
        ("prefer", false) => (SslMode::Prefer, Verify::Nothing),
        ("require", false) => (SslMode::Require, Verify::Nothing),
        ("prefer", true) if tls.root_file().is_some() => (SslMode::Prefer, Verify::Ca),
        ("require" | "verify-ca", _) if tls.root_file().is_some() => (SslMode::Require, Verify::Ca),
        // Anybody can get a certificate from a public CA, so the name must match too.
        ("prefer" | "require" | "verify-ca" | "verify-full", _) => (SslMode::Require, Verify::Full),
        _ => {
            let reason = "sslmode or PGSSLMODE must be disable, allow, prefer, require, verify-ca or verify-full";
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

    fn parse(url: &str) -> Result<(Config, Tls), UrlError> {
        super::parse(url, |_| None).map(|url| (url.config, url.tls))
    }

    #[test]
    fn direct_tls_has_its_alpn_protocol() {
        let (_, tls) = parse("postgres://db?sslmode=require&sslnegotiation=direct").unwrap();
        assert_eq!(tls.client_config().unwrap().alpn_protocols, [b"postgresql"]);
    }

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
            ("?ssl=true", SslMode::Require, Verify::Nothing),
            ("?sslmode=verify-full&ssl=true", SslMode::Require, Verify::Full),
            ("?sslaccept=strict&sslmode=require", SslMode::Require, Verify::Full),
            ("?sslmode=require&sslcert=/ca", SslMode::Require, Verify::Ca),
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
    fn the_environment_supplies_what_the_url_omits() {
        let variables = [
            ("PGSSLMODE", "verify-full"),
            ("PGSSLROOTCERT", "/env/ca"),
            ("PGSSLCERT", "/env/crt"),
            ("PGSSLKEY", "/env/key"),
            ("PGDATABASE", "env"),
        ];
        let variable = |name: &str| Some(variables.iter().find(|it| it.0 == name)?.1.to_owned());
        let own = "/url?sslmode=verify-ca&sslrootcert=/url/ca&sslcert=/url/crt&sslkey=/url/key";
        for (rest, source, verify) in [
            ("", "env", Verify::Full),
            ("?ssl=true", "env", Verify::Full),
            (own, "url", Verify::Ca),
        ] {
            let Url { config, tls, .. } =
                super::parse(&format!("postgres://db{rest}"), variable).unwrap();
            assert_eq!(
                (config.get_ssl_mode(), tls.verify),
                (SslMode::Require, verify)
            );
            assert_eq!(config.get_dbname(), Some(source));
            let files = ["ca", "crt", "key"].map(|it| Some(format!("/{source}/{it}").into()));
            assert_eq!([tls.root, tls.certificate, tls.key], files);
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
            (
                "postgres://db/shop?password=hunter2&gssencmode=require",
                "gssencmode",
            ),
            ("postgres://app:hunter2@db?sslmode=maybe", "sslmode"),
            ("postgres://app:hunter2@db?sslmod=require", "sslmod"),
        ] {
            let error = parse(url).unwrap_err().to_string();
            assert!(error.contains(problem), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
