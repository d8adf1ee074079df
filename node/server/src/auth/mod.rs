//! Authentication. A client presents a static token from the Secret, an AWS signature made with one, a ServiceAccount
//! token, an OIDC ID token or a client certificate. All are verified locally, and no token leaves this module.
//!
//! A store without access rules ignores credentials. Authorization is in `handlers::dispatch`.

pub mod jwks;
pub mod jwt;
pub mod oidc;
pub mod origin_check;
mod service_account;
pub mod signer;
pub mod sigv4;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, Weak};

use http::HeaderMap;
use http::header::AUTHORIZATION;
use http::request::Parts;
use taskstore_proto::DEFAULT_TOKEN_NAME;
use tokio::sync::watch;

use self::jwt::{Jwt, TokenError};
use crate::audit::DenialLog;
use crate::error::{ApiResult, Problem, Reason};
use limits::{TOKEN_CHARS_MIN, TOKENS_KNOWN_MAX};
use service::clock::now_ms;
use state::model::{AccessRow, Caller};

#[derive(Clone, Default)]
pub struct Credentials {
    pub token: Option<Token>,
    /// The common name of the client certificate.
    pub certificate: Option<String>,
}

impl Credentials {
    /// Returns a hint for a denial, if these credentials may have been denied because they name no groups.
    pub fn denial_hint(&self, rules: &AccessRow) -> Option<String> {
        let token = Jwt::parse(&self.token.as_ref()?.text).ok()?;
        oidc::missing_groups(&token, rules)
    }
}

/// A bearer token. Members compare and cache it by its hash.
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

    /// Reads the `Authorization` header. Other schemes than `Bearer` are ignored.
    pub fn bearer(headers: &HeaderMap) -> Option<Token> {
        let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        scheme
            .eq_ignore_ascii_case("Bearer")
            .then(|| Token::new(token))
    }
}

#[derive(Clone)]
struct CachedToken {
    caller: Caller,
    expires_ms: u64,
    /// An ID token is verified again once these keys have been replaced.
    provider_keys: Option<Weak<[jwks::Key]>>,
}

/// Verified JWTs, by hash.
#[derive(Default)]
struct TokenCache {
    /// The access configuration that verified them. A new one may have other keys.
    rules: Option<Arc<AccessRow>>,
    tokens: HashMap<[u8; 32], CachedToken>,
}

impl TokenCache {
    /// Empties the cache first if the rules have changed.
    fn for_rules(&mut self, rules: &Arc<AccessRow>) -> &mut HashMap<[u8; 32], CachedToken> {
        let known = self.rules.as_ref();
        if !known.is_some_and(|known| Arc::ptr_eq(known, rules)) {
            self.rules = Some(rules.clone());
            self.tokens.clear();
        }
        &mut self.tokens
    }
}

#[derive(Default)]
pub struct Authenticator {
    /// The mounted Secret, with one file per token.
    tokens_dir: Option<PathBuf>,
    /// Says where to get the default token.
    default_token_hint: Option<String>,
    /// Those tokens and their names.
    static_tokens: RwLock<Vec<(Token, String)>>,
    cache: Mutex<TokenCache>,
    /// Reports the last unknown key id, so that the operator refreshes the JWKS.
    unknown_key: watch::Sender<String>,
    pub provider_keys: oidc::ProviderKeys,
    pub(crate) denials: DenialLog,
}

impl Authenticator {
    pub fn new(tokens_dir: Option<&Path>, unknown_key: watch::Sender<String>) -> Authenticator {
        let authenticator = Authenticator {
            tokens_dir: tokens_dir.map(Path::to_path_buf),
            unknown_key,
            ..Authenticator::default()
        };
        authenticator.reload();
        authenticator
    }

    /// Names the Kubernetes Secret with the default token, as `NAMESPACE/NAME`.
    pub fn with_token_secret(self, secret: Option<&str>) -> Authenticator {
        let hint = |(namespace, name): (&str, &str)| {
            format!(
                "the Secret {name} has one: mount it at /var/run/secrets/taskstore, or print it with `kubectl get secret \
                 {name} --namespace {namespace} -o go-template='{{{{.data.token | base64decode}}}}'`"
            )
        };
        Authenticator {
            default_token_hint: secret.and_then(|it| it.split_once('/')).map(hint),
            ..self
        }
    }

    /// Reloads the static tokens. A missing directory means there are none.
    pub fn reload(&self) {
        let Some(dir) = &self.tokens_dir else {
            return;
        };
        let files = fs::read_dir(dir).into_iter().flatten().flatten();
        let tokens = files.filter_map(|file| {
            let name = file.file_name().into_string().ok()?;
            // Entries that start with ".." are the kubelet's own.
            let text = fs::read_to_string(file.path()).ok();
            let text = text.filter(|_| !name.starts_with("..")).unwrap_or_default();
            let text = text.trim_start_matches('\u{feff}');
            match text.trim().chars().count() {
                0 => None,
                TOKEN_CHARS_MIN.. => Some((Token::new(text), name)),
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
            .static_tokens
            .write()
            .unwrap_or_else(PoisonError::into_inner) = tokens;
    }

    /// A token takes precedence over a certificate.
    pub fn identify(&self, rules: &Arc<AccessRow>, credentials: &Credentials) -> ApiResult<Caller> {
        match (&credentials.token, &credentials.certificate) {
            (Some(token), _) => self.identify_token(rules, token),
            (None, Some(name)) => Ok(Caller::Certificate(name.clone())),
            (None, None) => Err(self.token_missing(rules)),
        }
    }

    fn token_missing(&self, rules: &AccessRow) -> Problem {
        let problem = Problem::new(
            Reason::TokenMissing,
            "authentication required: send a token in the header `Authorization: Bearer TOKEN`",
        );
        let is_default =
            |it: &Caller| matches!(it, Caller::Token(name) if name == DEFAULT_TOKEN_NAME);
        match &self.default_token_hint {
            Some(hint) if rules.access.subjects().any(is_default) => problem.with_hint(hint),
            _ => problem,
        }
    }

    /// Returns the static token with which the request was signed.
    pub fn verify_signature(
        &self,
        signature: &sigv4::Signature,
        head: &Parts,
        body: &[u8],
    ) -> ApiResult<Token> {
        let static_tokens = self.static_tokens();
        let named = static_tokens
            .iter()
            .find(|(_, name)| name == signature.name);
        let token = named.map(|(token, _)| token.clone());
        let secret = token.as_ref().map(|token| &*token.text);
        signature.check(secret, head, body, now_ms())?;
        token.ok_or_else(sigv4::rejected)
    }

    fn identify_token(&self, rules: &Arc<AccessRow>, token: &Token) -> ApiResult<Caller> {
        // `blake3::Hash` compares in constant time.
        let is_same = |(known, _): &&(Token, String)| known.hash == token.hash;
        if let Some((_, name)) = self.static_tokens().iter().find(is_same) {
            return Ok(Caller::Token(name.clone()));
        }
        let now_ms = now_ms();
        let hash = *token.hash.as_bytes();
        let found = self.cache().for_rules(rules).get(&hash).cloned();
        let is_current = |known: &CachedToken| {
            known
                .provider_keys
                .as_ref()
                .is_none_or(|keys| keys.strong_count() > 0)
        };
        if let Some(known) = found.filter(is_current) {
            jwt::check_expiry(known.expires_ms, now_ms)?;
            return Ok(known.caller);
        }
        let verified = self.verify(rules, Jwt::parse(&token.text)?, now_ms)?;
        let mut cache = self.cache();
        let cache = cache.for_rules(rules);
        if cache.len() >= TOKENS_KNOWN_MAX {
            cache.retain(|_, known| known.expires_ms > now_ms);
        }
        if cache.len() < TOKENS_KNOWN_MAX {
            cache.insert(hash, verified.clone());
        }
        Ok(verified.caller)
    }

    fn verify(&self, rules: &AccessRow, token: Jwt, now_ms: u64) -> ApiResult<CachedToken> {
        if let Some(provider) = rules.oidc.as_ref().filter(|it| it.issuer == token.issuer()) {
            let keys = self.provider_keys.of(provider);
            let verified = oidc::verify(token, provider, &keys, &rules.access, now_ms);
            let (caller, expires_ms) =
                verified.map_err(|error| self.provider_keys.reject(provider, error))?;
            return Ok(CachedToken {
                caller,
                expires_ms,
                provider_keys: Some(Arc::downgrade(&keys)),
            });
        }
        let (caller, expires_ms) =
            service_account::verify(token, rules, now_ms).inspect_err(|error| {
                if let TokenError::UnknownKey(id) = error {
                    self.unknown_key.send_replace(id.clone());
                }
            })?;
        Ok(CachedToken {
            caller,
            expires_ms,
            provider_keys: None,
        })
    }

    fn static_tokens(&self) -> RwLockReadGuard<'_, Vec<(Token, String)>> {
        self.static_tokens
            .read()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn cache(&self) -> MutexGuard<'_, TokenCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
