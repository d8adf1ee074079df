//! Rotates the API server's signing key for ServiceAccount tokens, in the two steps that an administrator takes.

use super::layout::{CONTROL_NAME, pki};
use super::{api_server, cgroups};
use anyhow::{Context, Result};
use rcgen::KeyPair;
use std::fs;

const SIGNS: &str = "tokens.key";
/// Holds the public key of each token that the API server accepts, the newest first.
const VERIFY: &str = "tokens.pub";
const END: &str = "-----END PUBLIC KEY-----";

/// Signs new tokens with a new key. Those of earlier keys stay valid.
pub async fn add_token_key() -> Result<()> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let earlier = fs::read_to_string(pki().join(VERIFY))?;
    fs::write(pki().join(VERIFY), key.public_key_pem() + &earlier)?;
    fs::write(pki().join(SIGNS), key.serialize_pem())?;
    restart().await
}

/// Invalidates all tokens except those of the newest key. Pods that call the API server must be recreated.
pub async fn drop_earlier_token_keys() -> Result<()> {
    let all = fs::read_to_string(pki().join(VERIFY))?;
    let (newest, _) = all.split_once(END).context("a public key has an end")?;
    fs::write(pki().join(VERIFY), format!("{newest}{END}\n"))?;
    restart().await
}

/// Kills the daemons that have read the keys. The machine's own supervisor starts them again.
async fn restart() -> Result<()> {
    for daemon in ["kube-controller-manager", "kube-apiserver"] {
        cgroups::kill(Some(&format!("{CONTROL_NAME}/{daemon}"))).await?;
    }
    api_server().await
}
