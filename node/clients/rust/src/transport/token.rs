//! The token by which a program shows a store who it is. Kubernetes mounts one as a file, and replaces it before it ends.

use std::fmt;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::locked;

/// The environment variable that names the file with the token.
const VARIABLE: &str = "TASKSTORE_TOKEN_FILE";
/// The default file. The operator mounts the token there for containers beside a member.
const USUAL_FILE: &str = "/var/run/secrets/taskstore/token";
/// How long a token is used before the file is read again.
const READ_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// A token, as it is sent.
pub(crate) type Token = Arc<str>;

/// When the file was last read, and the token that it held.
type Last = Option<(Instant, Option<Token>)>;

#[derive(Clone)]
pub(crate) struct TokenFile {
    path: PathBuf,
    last: Arc<Mutex<Last>>,
}

/// Never prints a token.
impl fmt::Debug for TokenFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TokenFile").field(&self.path).finish()
    }
}

impl TokenFile {
    /// Returns the file that the environment names, or the usual one.
    pub fn find() -> TokenFile {
        let named = std::env::var_os(VARIABLE).filter(|named| !named.is_empty());
        TokenFile::at(named.unwrap_or_else(|| USUAL_FILE.into()).into())
    }

    pub fn at(path: PathBuf) -> TokenFile {
        TokenFile {
            path,
            last: Arc::default(),
        }
    }

    /// Returns the token, if there is a file with one.
    pub fn read(&self) -> Option<Token> {
        let mut last = locked(&self.last);
        if let Some((at, token)) = &*last
            && at.elapsed() < READ_AGAIN_AFTER
        {
            return token.clone();
        }
        let text = fs::read_to_string(&self.path).ok();
        let text = text.as_deref().map(str::trim);
        let token = text.filter(|text| !text.is_empty()).map(Token::from);
        *last = Some((Instant::now(), token.clone()));
        token
    }

    /// Lets the next call read the file, because the store says that the token has ended.
    pub fn read_again(&self) {
        *locked(&self.last) = None;
    }
}
