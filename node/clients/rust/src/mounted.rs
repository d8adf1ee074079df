//! The Secret with a store's address, CA and token, which the operator generates and a pod mounts.

use std::path::PathBuf;
use std::{env, fs};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::endpoints::{Endpoints, Pem, Trust};

const DIRECTORY: &str = "/var/run/secrets/taskstore";

fn path(name: &str) -> PathBuf {
    let dir = env::var_os("TASKSTORE_CREDENTIALS_DIR").filter(|dir| !dir.is_empty());
    PathBuf::from(dir.unwrap_or_else(|| DIRECTORY.into())).join(name)
}

impl Endpoints {
    /// Returns the store whose Secret is mounted at `/var/run/secrets/taskstore`, or in `TASKSTORE_CREDENTIALS_DIR`.
    /// `None` if there is no such Secret, or if it has no CA.
    pub fn mounted() -> Option<Endpoints> {
        let ca = Some(path("ca.crt")).filter(|file| file.exists())?;
        let text = fs::read_to_string(path("endpoints")).ok()?;
        let urls = text
            .trim_start_matches('\u{feff}')
            .split(',')
            .map(str::trim);
        Some(Endpoints {
            addresses: urls
                .map(|url| url.trim_start_matches("https://").to_owned())
                .collect(),
            trust: Trust::Tls {
                ca: Pem::File(ca),
                server_name: None,
                identity: None,
            },
        })
    }
}

/// Returns the mounted token's file. The Secret's token never expires, so it goes only to a server that the Secret's own
/// CA vouches for.
pub(crate) fn token_for(trust: &Trust) -> Option<PathBuf> {
    let may_send = Endpoints::mounted().is_none_or(|own| {
        // Two copies of a bundle differ during a CA rotation.
        let own = certificates(&own.trust);
        certificates(trust).iter().any(|one| own.contains(one))
    });
    may_send.then(|| path("token"))
}

fn certificates(trust: &Trust) -> Vec<CertificateDer<'static>> {
    let Trust::Tls { ca, .. } = trust else {
        return Vec::new();
    };
    let pem = ca.read().unwrap_or_default();
    CertificateDer::pem_slice_iter(pem.as_bytes())
        .flatten()
        .collect()
}
