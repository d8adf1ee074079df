//! Verifies projected ServiceAccount tokens (JWTs). Only the issuer's public keys are used, so a token stays valid
//! until it expires, even if its pod or ServiceAccount is deleted.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::jwks::{self, Algorithm};
use crate::error::{Problem, Reason};
use limits::{TOKEN_CLOCKS_MS_MAX, TOKEN_LIFE_MS_MAX};
use state::model::{AccessRow, Caller};

/// The messages never quote the token.
#[derive(Debug, PartialEq, Eq)]
pub enum TokenError {
    Malformed,
    UnknownIssuer,
    UnknownKey(String),
    BadSignature,
    WrongAudience,
    NoExpiry,
    LifetimeTooLong,
    NotYetValid,
    Expired,
    NotServiceAccount,
}

impl From<TokenError> for Problem {
    fn from(error: TokenError) -> Problem {
        let cause = match error {
            TokenError::Expired => {
                return Problem::new(Reason::TokenExpired, "the token has expired");
            }
            TokenError::Malformed => "it is neither in the Secret nor a ServiceAccount token",
            TokenError::UnknownIssuer => "it was issued by another Kubernetes cluster",
            TokenError::UnknownKey(_) => "its signing key is not in the API server's JWKS",
            TokenError::BadSignature => "signature verification failed",
            TokenError::WrongAudience => "its audience does not match this store",
            TokenError::NoExpiry => "it never expires; use a projected token with an audience",
            TokenError::LifetimeTooLong => "its lifetime exceeds 24 hours",
            TokenError::NotYetValid => "it is not valid yet",
            TokenError::NotServiceAccount => "its subject is not a ServiceAccount",
        };
        Problem::new(Reason::TokenInvalid, format!("invalid token: {cause}"))
    }
}

#[derive(Deserialize)]
struct Header {
    alg: Algorithm,
    #[serde(default)]
    kid: String,
}

/// Times are Unix seconds.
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

/// Returns the caller, and the Unix time in milliseconds at which the token or its signing key expires, whichever is
/// earlier.
pub fn verify(token: &str, rules: &AccessRow, now_ms: u64) -> Result<(Caller, u64), TokenError> {
    let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
    let (header, claims) = signed.split_once('.').ok_or(TokenError::Malformed)?;
    let (header, claims): (Header, Claims) = (decode_segment(header)?, decode_segment(claims)?);
    let signature = URL_SAFE_NO_PAD.decode(signature);
    let signature = signature.map_err(|_| TokenError::Malformed)?;

    let issuers = rules.issuers(now_ms);
    let mut issuers = issuers
        .filter(|(issuer, _)| issuer.url == claims.iss)
        .peekable();
    issuers.peek().ok_or(TokenError::UnknownIssuer)?;
    let known = issuers.flat_map(|(issuer, until_ms)| {
        let keys = jwks::read(&issuer.keys).into_iter();
        keys.map(move |key| (key, until_ms))
    });
    let mut known = known
        .filter(|(key, _)| key.matches(header.alg, &header.kid))
        .peekable();
    if known.peek().is_none() {
        return Err(TokenError::UnknownKey(header.kid));
    }
    let signer = known.find(|(key, _)| key.verify(signed.as_bytes(), &signature));
    let (_, until_ms) = signer.ok_or(TokenError::BadSignature)?;

    let audiences = match claims.aud {
        Some(Audience::One(one)) => vec![one],
        Some(Audience::Several(several)) => several,
        None => Vec::new(),
    };
    if !audiences.iter().any(|one| rules.audiences.contains(one)) {
        return Err(TokenError::WrongAudience);
    }
    let ms = |seconds: f64| (seconds * 1_000.0) as u64;
    let expires_ms = claims.exp.map(ms).ok_or(TokenError::NoExpiry)?;
    let not_before_ms = claims.nbf.or(claims.iat).map_or(now_ms, ms);
    if expires_ms.saturating_sub(not_before_ms) > TOKEN_LIFE_MS_MAX {
        return Err(TokenError::LifetimeTooLong);
    }
    if not_before_ms > now_ms.saturating_add(TOKEN_CLOCKS_MS_MAX) {
        return Err(TokenError::NotYetValid);
    }
    check_expiry(expires_ms, now_ms)?;
    let account = claims.sub.strip_prefix("system:serviceaccount:");
    let account = account.and_then(|account| account.split_once(':'));
    let (namespace, name) = account.ok_or(TokenError::NotServiceAccount)?;
    let caller = Caller::ServiceAccount {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    };
    Ok((caller, expires_ms.min(until_ms)))
}

pub fn check_expiry(expires_ms: u64, now_ms: u64) -> Result<(), TokenError> {
    let is_valid = expires_ms.saturating_add(TOKEN_CLOCKS_MS_MAX) > now_ms;
    is_valid.then_some(()).ok_or(TokenError::Expired)
}

fn decode_segment<T: DeserializeOwned>(encoded: &str) -> Result<T, TokenError> {
    let json = URL_SAFE_NO_PAD
        .decode(encoded)
        .map_err(|_| TokenError::Malformed)?;
    serde_json::from_slice(&json).map_err(|_| TokenError::Malformed)
}
