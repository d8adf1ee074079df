//! Verifies JSON Web Tokens. Only the issuer's public keys are used, so a token stays valid until it expires, even if
//! its pod, ServiceAccount or user is deleted.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::jwks::{Algorithm, Key};
use crate::error::{Problem, Reason};
use limits::{TOKEN_CLOCKS_MS_MAX, TOKEN_LIFE_MS_MAX};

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
    NoUsername,
    UnverifiedEmail,
    NoEmailVerified,
}

impl From<TokenError> for Problem {
    fn from(error: TokenError) -> Problem {
        let cause = match error {
            TokenError::Expired => {
                return Problem::new(Reason::TokenExpired, "the token has expired");
            }
            TokenError::Malformed => {
                "it is neither in the Secret nor a JWT signed with RS256, ES256, ES384 or ES512"
            }
            TokenError::UnknownIssuer => {
                "it was issued by another Kubernetes cluster, or by an unknown OIDC provider"
            }
            TokenError::UnknownKey(_) => "its signing key is not in its issuer's JWKS",
            TokenError::BadSignature => "signature verification failed",
            TokenError::WrongAudience => "its audience does not match this store",
            TokenError::NoExpiry => "it never expires; use a projected token with an audience",
            TokenError::LifetimeTooLong => "its lifetime exceeds 24 hours",
            TokenError::NotYetValid => "it is not valid yet",
            TokenError::NotServiceAccount => "its subject is not a ServiceAccount",
            TokenError::NoUsername => {
                "its username claim is missing, or is not a short text; check the requested scopes and oidc.usernameClaim"
            }
            TokenError::UnverifiedEmail => "its email address is not verified",
            TokenError::NoEmailVerified => {
                "it has no email_verified claim; set oidc.usernameClaim to a claim that users cannot change"
            }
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
    aud: Option<Audience>,
    exp: Option<f64>,
    nbf: Option<f64>,
    iat: Option<f64>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Audience {
    One(String),
    Several(Vec<String>),
}

/// A token that is not verified yet.
pub struct Jwt<'a> {
    signed: &'a str,
    signature: Vec<u8>,
    header: Header,
    claims: Claims,
}

pub struct Verified {
    pub claims: Value,
    /// The Unix time in milliseconds at which the token or its signing key expires, whichever is earlier.
    pub expires_ms: u64,
}

impl Jwt<'_> {
    pub fn parse(token: &str) -> Result<Jwt<'_>, TokenError> {
        let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(TokenError::Malformed)?;
        Ok(Jwt {
            signed,
            signature: URL_SAFE_NO_PAD
                .decode(signature)
                .map_err(|_| TokenError::Malformed)?,
            header: decode_segment(header)?,
            claims: decode_segment(claims)?,
        })
    }

    pub fn issuer(&self) -> &str {
        &self.claims.iss
    }

    /// Returns a top-level claim, other than those that `verify` checks.
    pub fn claim(&self, name: &str) -> Option<&Value> {
        self.claims.others.get(name).filter(|it| !it.is_null())
    }

    /// `keys` must be those of the token's issuer, each with the time until which it is valid.
    pub fn verify<'k>(
        self,
        keys: impl Iterator<Item = (&'k Key, u64)>,
        accepted: &[String],
        now_ms: u64,
    ) -> Result<Verified, TokenError> {
        let Jwt {
            signed,
            signature,
            header,
            claims,
        } = self;
        let keys = Vec::from_iter(keys.filter(|(key, _)| key.matches(header.alg, &header.kid)));
        let signer = keys
            .iter()
            .find(|(key, _)| key.verify(signed.as_bytes(), &signature));
        let Some(&(_, until_ms)) = signer else {
            let is_known = keys.iter().any(|(key, _)| key.id() == header.kid);
            return Err(match is_known {
                true => TokenError::BadSignature,
                false => TokenError::UnknownKey(header.kid),
            });
        };

        let audiences = match claims.aud {
            Some(Audience::One(one)) => vec![one],
            Some(Audience::Several(several)) => several,
            None => Vec::new(),
        };
        if !audiences.iter().any(|one| accepted.contains(one)) {
            return Err(TokenError::WrongAudience);
        }
        let ms = |seconds: f64| (seconds * 1_000.0) as u64;
        let expires_ms = claims.exp.map(ms).ok_or(TokenError::NoExpiry)?;
        let not_before_ms = claims.nbf.or(claims.iat).map_or(now_ms, ms);
        let latest_start_ms = now_ms.saturating_add(TOKEN_CLOCKS_MS_MAX);
        if not_before_ms > latest_start_ms {
            return Err(TokenError::NotYetValid);
        }
        // Some providers backdate `nbf`, to allow for clock skew.
        let start_ms = claims
            .iat
            .map_or(0, ms)
            .clamp(not_before_ms, latest_start_ms);
        if expires_ms.saturating_sub(start_ms) > TOKEN_LIFE_MS_MAX {
            return Err(TokenError::LifetimeTooLong);
        }
        check_expiry(expires_ms, now_ms)?;

        Ok(Verified {
            claims: claims.others.into(),
            expires_ms: expires_ms.min(until_ms),
        })
    }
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
