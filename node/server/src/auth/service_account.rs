//! The token of a ServiceAccount, which Kubernetes signs and mounts for one audience: a JWT. It is checked against the
//! issuer's public keys alone, so it stays valid until its end, also when its pod or account is gone.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::jwks::{self, Algorithm};
use crate::error::{Case, Problem};
use limits::{TOKEN_CLOCKS_MS_MAX, TOKEN_LIFE_MS_MAX};
use state::access::Caller;
use state::access::row::AccessRow;

/// Why a token is refused. The message repeats nothing from the token.
#[derive(Debug, PartialEq, Eq)]
pub enum Refused {
    Malformed,
    OtherIssuer,
    UnknownKey(String),
    BadSignature,
    OtherAudience,
    NoEnd,
    LongLife,
    NotYet,
    Expired,
    NoAccount,
}

impl From<Refused> for Problem {
    fn from(refused: Refused) -> Problem {
        let why = match refused {
            Refused::Expired => {
                return Problem::new(
                    Case::TokenExpired,
                    "the token has expired; load a fresh one",
                );
            }
            Refused::Malformed => {
                "it is not in the store's Secret and is not a ServiceAccount token"
            }
            Refused::OtherIssuer => "it was issued by another Kubernetes cluster",
            Refused::UnknownKey(_) => "its signing key is not in the API server's JWKS",
            Refused::BadSignature => "signature verification failed",
            Refused::OtherAudience => "its audience does not match this store",
            Refused::NoEnd => {
                "it has no expiration; request a token with an audience and an expiration"
            }
            Refused::LongLife => "its lifetime exceeds 24 hours",
            Refused::NotYet => "it is not valid yet",
            Refused::NoAccount => "its subject is not a ServiceAccount",
        };
        Problem::new(Case::TokenInvalid, format!("invalid token: {why}"))
    }
}

#[derive(Deserialize)]
struct Head {
    alg: Algorithm,
    #[serde(default)]
    kid: String,
}

/// The claims of a token. Times are Unix seconds.
#[derive(Deserialize)]
struct Claims {
    iss: String,
    #[serde(default)]
    sub: String,
    aud: Option<Audience>,
    exp: Option<f64>,
    nbf: Option<f64>,
    iat: Option<f64>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Audience {
    One(String),
    Several(Vec<String>),
}

/// Returns the token's caller, and the Unix time in milliseconds at which the token or its key ends, whichever is
/// first.
pub fn verify(token: &str, rules: &AccessRow, now_ms: u64) -> Result<(Caller, u64), Refused> {
    let (signed, signature) = token.rsplit_once('.').ok_or(Refused::Malformed)?;
    let (head, claims) = signed.split_once('.').ok_or(Refused::Malformed)?;
    let (head, claims): (Head, Claims) = (part(head)?, part(claims)?);
    let signature = URL_SAFE_NO_PAD.decode(signature);
    let signature = signature.map_err(|_| Refused::Malformed)?;

    let issuers = rules.issuers(now_ms);
    let mut issuers = issuers
        .filter(|(issuer, _)| issuer.url == claims.iss)
        .peekable();
    issuers.peek().ok_or(Refused::OtherIssuer)?;
    let known = issuers.flat_map(|(issuer, until_ms)| {
        let keys = jwks::read(&issuer.keys).into_iter();
        keys.map(move |key| (key, until_ms))
    });
    let mut known = known
        .filter(|(key, _)| key.is_for(head.alg, &head.kid))
        .peekable();
    if known.peek().is_none() {
        return Err(Refused::UnknownKey(head.kid));
    }
    let signer = known.find(|(key, _)| key.has_signed(signed.as_bytes(), &signature));
    let (_, until_ms) = signer.ok_or(Refused::BadSignature)?;

    let audiences = match claims.aud {
        Some(Audience::One(one)) => vec![one],
        Some(Audience::Several(several)) => several,
        None => Vec::new(),
    };
    if !audiences.iter().any(|one| rules.audiences.contains(one)) {
        return Err(Refused::OtherAudience);
    }
    let ms = |seconds: f64| (seconds * 1_000.0) as u64;
    let ends_ms = claims.exp.map(ms).ok_or(Refused::NoEnd)?;
    let begins_ms = claims.nbf.or(claims.iat).map_or(now_ms, ms);
    if ends_ms.saturating_sub(begins_ms) > TOKEN_LIFE_MS_MAX {
        return Err(Refused::LongLife);
    }
    if begins_ms > now_ms.saturating_add(TOKEN_CLOCKS_MS_MAX) {
        return Err(Refused::NotYet);
    }
    check_end(ends_ms, now_ms)?;
    let account = claims.sub.strip_prefix("system:serviceaccount:");
    let account = account.and_then(|account| account.split_once(':'));
    let (namespace, name) = account.ok_or(Refused::NoAccount)?;
    let caller = Caller::ServiceAccount {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    };
    Ok((caller, ends_ms.min(until_ms)))
}

pub fn check_end(ends_ms: u64, now_ms: u64) -> Result<(), Refused> {
    match ends_ms.saturating_add(TOKEN_CLOCKS_MS_MAX) > now_ms {
        true => Ok(()),
        false => Err(Refused::Expired),
    }
}

fn part<T: DeserializeOwned>(encoded: &str) -> Result<T, Refused> {
    let json = URL_SAFE_NO_PAD
        .decode(encoded)
        .map_err(|_| Refused::Malformed)?;
    serde_json::from_slice(&json).map_err(|_| Refused::Malformed)
}
