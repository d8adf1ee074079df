//! Finds out who calls: by a token of the Secret, by a signature with one, by the token of a ServiceAccount, or by a
//! client's certificate. Nobody else is asked, and no token leaves this module.
//!
//! A store without rules looks at none of this.

mod jwks;
pub mod origin_check;
pub mod service_account;
pub mod signer;
pub mod sigv4;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

use http::HeaderMap;
use http::header::AUTHORIZATION;
use http::request::Parts;
use tokio::sync::watch;

use crate::error::{Case, Problem};
use limits::{TOKEN_CHARS_MIN, TOKENS_KNOWN_MAX};
use service::clock::now_ms;
use state::access::Caller;
use state::access::row::AccessRow;

/// The proofs of identity that come with a request.
#[derive(Clone, Default)]
pub struct Shown {
    pub token: Option<Token>,
    /// The common name in the certificate of the connection.
    pub certificate: Option<String>,
}

/// A token with its hash, by which members know it again.
#[derive(Clone)]
pub struct Token {
    text: Arc<str>,
    hash: blake3::Hash,
}

impl Token {
    pub fn new(text: &str) -> Token {
        let text = text.trim();
        Token {
            text: text.into(),
            hash: blake3::hash(text.as_bytes()),
        }
    }

    /// Returns the token in a header. Schemes other than `Bearer` are ignored.
    pub fn of(headers: &HeaderMap) -> Option<Token> {
        let (way, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        way.eq_ignore_ascii_case("Bearer")
            .then(|| Token::new(token))
    }
}

/// A caller, and the Unix time in milliseconds at which its token ends.
#[derive(Clone)]
struct Known {
    caller: Caller,
    ends_ms: u64,
}

/// The tokens of ServiceAccounts that were verified, by their hashes.
#[derive(Default)]
struct Verified {
    /// The rules against which the tokens were verified. Other rules may have other keys.
    rules: Option<Arc<AccessRow>>,
    tokens: HashMap<[u8; 32], Known>,
}

impl Verified {
    /// Returns the tokens that were verified against these rules.
    fn against(&mut self, rules: &Arc<AccessRow>) -> &mut HashMap<[u8; 32], Known> {
        if !self
            .rules
            .as_ref()
            .is_some_and(|known| Arc::ptr_eq(known, rules))
        {
            self.rules = Some(rules.clone());
            self.tokens.clear();
        }
        &mut self.tokens
    }
}

pub struct Callers {
    /// The folder with a file for each token of the Secret.
    tokens_dir: Option<PathBuf>,
    /// The tokens of the folder with their names.
    of_secret: RwLock<Vec<(Token, String)>>,
    verified: Mutex<Verified>,
    /// The id of the last key that no issuer has shown.
    unknown_key: watch::Sender<String>,
}

impl Default for Callers {
    fn default() -> Callers {
        Callers::new(None, watch::Sender::default())
    }
}

impl Callers {
    pub fn new(tokens_dir: Option<&Path>, unknown_key: watch::Sender<String>) -> Callers {
        let callers = Callers {
            tokens_dir: tokens_dir.map(Path::to_path_buf),
            of_secret: RwLock::default(),
            verified: Mutex::default(),
            unknown_key,
        };
        callers.reload();
        callers
    }

    /// Reads the tokens of the Secret again. Without the Secret there are none.
    pub fn reload(&self) {
        let Some(dir) = &self.tokens_dir else {
            return;
        };
        let files = fs::read_dir(dir).into_iter().flatten().flatten();
        let tokens = files.filter_map(|file| {
            let name = file.file_name().into_string().ok()?;
            // The kubelet keeps the files of a Secret in folders whose names begin with two dots.
            let text = fs::read_to_string(file.path()).ok();
            let text = text.filter(|_| !name.starts_with("..")).unwrap_or_default();
            match text.trim().chars().count() {
                0 => None,
                TOKEN_CHARS_MIN.. => Some((Token::new(&text), name)),
                _ => {
                    tracing::warn!(
                        name,
                        "ignoring a token shorter than {TOKEN_CHARS_MIN} characters"
                    );
                    None
                }
            }
        });
        let tokens = tokens.collect();
        *self
            .of_secret
            .write()
            .unwrap_or_else(PoisonError::into_inner) = tokens;
    }

    /// Returns who calls a store with these rules.
    pub fn identify(&self, rules: &Arc<AccessRow>, shown: &Shown) -> Result<Caller, Problem> {
        match (&shown.token, &shown.certificate) {
            (Some(token), _) => self.of_token(rules, token),
            (None, Some(name)) => Ok(Caller::Certificate(name.clone())),
            (None, None) => Err(Problem::new(
                Case::TokenMissing,
                "authentication required: send a token in the header `Authorization: Bearer TOKEN`",
            )),
        }
    }

    /// Returns the token with which a request is signed, as Amazon's services want it.
    pub fn signer(
        &self,
        signature: &sigv4::Signature,
        head: &Parts,
        body: &[u8],
    ) -> Result<Token, Problem> {
        let of_secret = self.of_secret();
        let named = of_secret.iter().find(|(_, name)| name == signature.name);
        let token = named.map(|(token, _)| token.clone());
        signature.check(
            token.as_ref().map(|token| &*token.text),
            head,
            body,
            now_ms(),
        )?;
        token.ok_or_else(sigv4::refused)
    }

    fn of_token(&self, rules: &Arc<AccessRow>, token: &Token) -> Result<Caller, Problem> {
        let of_secret = self.of_secret();
        // Hashes of BLAKE3 are compared in constant time.
        if let Some((_, name)) = of_secret.iter().find(|(known, _)| known.hash == token.hash) {
            return Ok(Caller::Token(name.clone()));
        }
        drop(of_secret);
        let now_ms = now_ms();
        let found = self
            .verified()
            .against(rules)
            .get(token.hash.as_bytes())
            .cloned();
        if let Some(known) = found {
            service_account::check_end(known.ends_ms, now_ms)?;
            return Ok(known.caller);
        }
        let read = service_account::verify(&token.text, rules, now_ms);
        let (caller, ends_ms) = read.map_err(|refused| {
            if let service_account::Refused::UnknownKey(id) = &refused {
                self.unknown_key.send_replace(id.clone());
            }
            Problem::from(refused)
        })?;
        let mut verified = self.verified();
        let verified = verified.against(rules);
        if verified.len() >= TOKENS_KNOWN_MAX {
            verified.retain(|_, known| known.ends_ms > now_ms);
        }
        if verified.len() < TOKENS_KNOWN_MAX {
            let caller = caller.clone();
            verified.insert(*token.hash.as_bytes(), Known { caller, ends_ms });
        }
        Ok(caller)
    }

    fn of_secret(&self) -> RwLockReadGuard<'_, Vec<(Token, String)>> {
        self.of_secret
            .read()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn verified(&self) -> MutexGuard<'_, Verified> {
        self.verified.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
