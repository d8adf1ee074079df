//! Parses an issuer's JSON Web Key Set, and verifies signatures with ring, or with `p521` for the curve that ring
//! lacks.
//!
//! `jsonwebtoken` has no ring backend, so it would add a second crypto library. `biscuit` uses ring, but turns on
//! serde_json's `preserve_order` for the whole workspace.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use p521::ecdsa::signature::Verifier;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, RSA_PKCS1_2048_8192_SHA256,
    RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde::{Deserialize, Deserializer, de};

/// The accepted algorithms. `none` and the HMAC ones fail to deserialize.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Algorithm {
    Rs256,
    Es256,
    Es384,
    Es512,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<serde_json::Value>,
}

#[derive(Deserialize)]
pub struct Key {
    #[serde(default)]
    kid: String,
    #[serde(flatten)]
    params: KeyParams,
}

#[derive(Deserialize)]
#[serde(tag = "kty")]
enum KeyParams {
    #[serde(rename = "RSA")]
    Rsa { n: Base64Url, e: Base64Url },
    #[serde(rename = "EC")]
    Ec {
        crv: Curve,
        x: Base64Url,
        y: Base64Url,
    },
}

#[derive(Deserialize)]
enum Curve {
    #[serde(rename = "P-256")]
    P256,
    #[serde(rename = "P-384")]
    P384,
    #[serde(rename = "P-521")]
    P521,
}

struct Base64Url(Vec<u8>);

impl Base64Url {
    /// ring rejects leading zeros, and Java adds one as a sign.
    fn as_number(&self) -> &[u8] {
        &self.0[self.0.iter().take_while(|byte| **byte == 0).count()..]
    }
}

impl<'de> Deserialize<'de> for Base64Url {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Base64Url, D::Error> {
        let text = String::deserialize(from)?;
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(de::Error::custom)?;
        Ok(Base64Url(bytes))
    }
}

/// Skips keys of unsupported types.
pub fn read(set: &str) -> Vec<Key> {
    let set = serde_json::from_str::<KeySet>(set);
    let keys = set.map(|set| set.keys).unwrap_or_default();
    let keys = keys.into_iter().map(serde_json::from_value);
    keys.filter_map(Result::ok).collect()
}

impl Key {
    /// Empty if the key has none.
    pub fn id(&self) -> &str {
        &self.kid
    }

    /// Ids are optional on both sides, so they count only if the key and the token each have one.
    pub fn matches(&self, algorithm: Algorithm, id: &str) -> bool {
        let own = match &self.params {
            KeyParams::Rsa { .. } => Algorithm::Rs256,
            KeyParams::Ec { crv, .. } => match crv {
                Curve::P256 => Algorithm::Es256,
                Curve::P384 => Algorithm::Es384,
                Curve::P521 => Algorithm::Es512,
            },
        };
        own == algorithm && (self.kid == id || self.kid.is_empty() || id.is_empty())
    }

    pub fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        match &self.params {
            KeyParams::Rsa { n, e } => {
                let key = RsaPublicKeyComponents {
                    n: n.as_number(),
                    e: e.as_number(),
                };
                key.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature)
                    .is_ok()
            }
            KeyParams::Ec { crv, x, y } => {
                let point = [&[4][..], &x.0, &y.0].concat();
                let algorithm = match crv {
                    Curve::P256 => &ECDSA_P256_SHA256_FIXED,
                    Curve::P384 => &ECDSA_P384_SHA384_FIXED,
                    Curve::P521 => return verify_p521(&point, message, signature).is_ok(),
                };
                let key = UnparsedPublicKey::new(algorithm, point);
                key.verify(message, signature).is_ok()
            }
        }
    }
}

fn verify_p521(point: &[u8], message: &[u8], signature: &[u8]) -> Result<(), p521::ecdsa::Error> {
    let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(point)?;
    key.verify(message, &p521::ecdsa::Signature::from_slice(signature)?)
}
