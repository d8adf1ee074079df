//! Issues ServiceAccount tokens like an API server, for tests and benchmarks.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};

pub struct Signer {
    pair: EcdsaKeyPair,
    id: String,
}

impl Signer {
    pub fn new(id: &str) -> Signer {
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let new = EcdsaKeyPair::generate_pkcs8(algorithm, &random);
        let new = new.expect("the system has randomness for a key");
        Signer {
            pair: EcdsaKeyPair::from_pkcs8(algorithm, new.as_ref(), &random)
                .expect("ring made the key"),
            id: id.to_owned(),
        }
    }

    /// Returns the public key as a JSON Web Key Set.
    pub fn keys(&self) -> String {
        let point = self.pair.public_key().as_ref();
        let (x, y) = point[1..].split_at(32);
        let [x, y] = [x, y].map(|number| URL_SAFE_NO_PAD.encode(number));
        let key =
            json!({"kty": "EC", "crv": "P-256", "kid": self.id, "use": "sig", "x": x, "y": y});
        json!({"keys": [key]}).to_string()
    }

    pub fn sign(&self, claims: &Value) -> String {
        let header = json!({"alg": "ES256", "kid": self.id});
        let signed = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let signed = signed.join(".");
        let signature = self.pair.sign(&SystemRandom::new(), signed.as_bytes());
        let signature = signature.expect("the system has randomness for a signature");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}
