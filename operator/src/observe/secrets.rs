//! Validates the user-provided Secrets in the spec. Secrets are never listed or watched, so each is read by name.

use crds::TaskStoreCluster;
use crds::job::Job;
use k8s_openapi::api::core::v1::Secret;
use limits::TOKEN_CHARS_MIN;
use taskstore_wire::tls::{ConnectError, client_config};

use crate::certificates::{self, CertificateError, PairError};
use crate::clients::objects::Namespace;
use crate::clock;
use crate::resources::secret::{CA_CERTIFICATE, CLIENT_CERTIFICATE, CLIENT_KEY};
use crate::world::{Credentials, SecretState, job, rfc3339};

#[derive(Debug, thiserror::Error)]
enum InvalidSecret {
    #[error("missing key {0}")]
    MissingKey(&'static str),
    #[error("{CLIENT_CERTIFICATE}: {0}")]
    Certificate(#[from] CertificateError),
    #[error("{CLIENT_CERTIFICATE} and {CLIENT_KEY}: {0}")]
    Pair(#[from] PairError),
    #[error("{CLIENT_CERTIFICATE} expired at {0}")]
    Expired(String),
    #[error("{CA_CERTIFICATE}: {0}")]
    CaBundle(#[from] ConnectError),
    #[error("token {0} is shorter than {TOKEN_CHARS_MIN} characters")]
    ShortToken(String),
}

type Check = fn(&Secret) -> Result<(), InvalidSecret>;

/// A valid Secret is re-read only if `is_due`, or during a rolling update, because a restarted member depends on it.
pub async fn validate(
    namespace: Namespace<'_>,
    cluster: &TaskStoreCluster,
    known: &mut Credentials,
    is_due: bool,
) -> Result<(), kube::Error> {
    let is_due = is_due || matches!(job(cluster), Some(Job::Rollout(_)));
    let (tls, access) = (&cluster.spec.tls, cluster.spec.access.as_ref());
    let (port, ca) = (tls.secret_name.as_ref(), tls.client_ca_secret_name.as_ref());
    let callers = access.and_then(|access| access.tokens_secret_name.as_ref());
    for (known, named, check) in [
        (&mut known.client_secret, port, client_certificate as Check),
        (&mut known.clients_ca, ca, clients_ca),
        (&mut known.tokens, callers, tokens),
    ] {
        let Some(name) = named else {
            *known = None;
            continue;
        };
        if is_due || *known != Some((name.clone(), SecretState::Valid)) {
            let found = namespace.api().get_opt(name).await?;
            let state = match found.as_ref().map(check) {
                None => SecretState::Missing,
                Some(Ok(())) => SecretState::Valid,
                Some(Err(error)) => SecretState::Invalid(error.to_string()),
            };
            *known = Some((name.clone(), state));
        }
    }
    Ok(())
}

fn client_certificate(found: &Secret) -> Result<(), InvalidSecret> {
    let (certificate, key) = (entry(found, CLIENT_CERTIFICATE)?, entry(found, CLIENT_KEY)?);
    let expires = certificates::expires(certificate)?;
    certificates::check_pair(certificate, key)?;
    match expires > clock::now() {
        true => Ok(()),
        false => Err(InvalidSecret::Expired(rfc3339(expires))),
    }
}

fn clients_ca(found: &Secret) -> Result<(), InvalidSecret> {
    // The client's parser is as strict as a member's.
    let bundle = String::from_utf8_lossy(entry(found, CA_CERTIFICATE)?);
    client_config(&bundle, None, rustls::ALL_VERSIONS)?;
    Ok(())
}

fn tokens(found: &Secret) -> Result<(), InvalidSecret> {
    for (name, token) in found.data.iter().flatten() {
        if String::from_utf8_lossy(&token.0).trim().chars().count() < TOKEN_CHARS_MIN {
            return Err(InvalidSecret::ShortToken(name.clone()));
        }
    }
    Ok(())
}

fn entry<'a>(found: &'a Secret, key: &'static str) -> Result<&'a [u8], InvalidSecret> {
    let value = found.data.as_ref().and_then(|data| data.get(key));
    Ok(&value.ok_or(InvalidSecret::MissingKey(key))?.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::Timestamp;
    use k8s_openapi::ByteString;

    #[test]
    fn tls_secrets_need_a_valid_certificate_and_its_key() {
        let [pair, other, expired] = [Timestamp::now(), Timestamp::now(), Timestamp::UNIX_EPOCH]
            .map(|issued| certificates::authority("uid", issued).unwrap());
        let torn = format!("{}-----BEGIN CERTIFICATE-----\nMII", pair.certificate_pem);
        let (certificate, key) = (pair.certificate_pem.as_str(), pair.key_pem.as_str());
        let half = format!("{certificate}{}", certificate.replace("MII", "MIX"));
        let (no_key, no_bundle) = (Err("missing key tls.key"), Err("missing key ca.crt"));
        for (check, entries, expected) in [
            (
                client_certificate as Check,
                vec![("tls.crt", certificate), ("tls.key", key)],
                Ok(()),
            ),
            (client_certificate, vec![("tls.crt", certificate)], no_key),
            (
                client_certificate,
                vec![("tls.crt", "none"), ("tls.key", key)],
                Err("tls.crt: "),
            ),
            (
                client_certificate,
                vec![("tls.crt", certificate), ("tls.key", "none")],
                Err("tls.crt and tls.key: the key is not"),
            ),
            (
                client_certificate,
                vec![("tls.crt", certificate), ("tls.key", &other.key_pem)],
                Err("tls.crt and tls.key: the private key does not match"),
            ),
            (
                client_certificate,
                vec![("tls.crt", &torn), ("tls.key", key)],
                Err("tls.crt and tls.key: the certificate chain is not"),
            ),
            (
                client_certificate,
                vec![
                    ("tls.crt", &expired.certificate_pem),
                    ("tls.key", &expired.key_pem),
                ],
                Err("tls.crt expired at 19"),
            ),
            (clients_ca, vec![("ca.crt", certificate)], Ok(())),
            (clients_ca, vec![("tls.crt", certificate)], no_bundle),
            (clients_ca, vec![("ca.crt", "none")], Err("ca.crt: ")),
            (clients_ca, vec![("ca.crt", &half)], Err("ca.crt: ")),
        ] {
            let entries = entries.iter();
            let data = entries.map(|(key, value)| ((*key).to_owned(), ByteString((*value).into())));
            let secret = Secret {
                data: Some(data.collect()),
                ..Default::default()
            };
            match (check(&secret).map_err(|error| error.to_string()), expected) {
                (Ok(()), Ok(())) => {}
                (Err(reported), Err(message)) => {
                    assert!(reported.starts_with(message), "{reported}")
                }
                (reported, _) => panic!("{reported:?} instead of {expected:?}"),
            }
        }
    }
}
