//! The bearer token, read from a file that Kubernetes rotates before the token expires.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, fs};

use tokio::time::Instant;

use crate::endpoints::Trust;
use crate::{locked, mounted};

const PATH_VARIABLE: &str = "TASKSTORE_TOKEN_FILE";
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) type Token = Arc<str>;

/// When the file was last read, and its token.
type Cached = Option<(Instant, Option<Token>)>;

#[derive(Clone, Default)]
pub(crate) struct TokenFile {
    path: Option<PathBuf>,
    cached: Arc<Mutex<Cached>>,
}

/// Never prints a token.
impl fmt::Debug for TokenFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TokenFile").field(&self.path).finish()
    }
}

impl TokenFile {
    pub fn from_env(trust: &Trust) -> TokenFile {
        let path = std::env::var_os(PATH_VARIABLE).filter(|path| !path.is_empty());
        let path = path
            .map(PathBuf::from)
            .or_else(|| mounted::token_for(trust));
        path.map(TokenFile::at).unwrap_or_default()
    }

    pub fn at(path: PathBuf) -> TokenFile {
        TokenFile {
            path: Some(path),
            cached: Arc::default(),
        }
    }

    /// Returns `None` if the file is missing or empty.
    pub fn read(&self) -> Option<Token> {
        let path = self.path.as_ref()?;
        let mut cached = locked(&self.cached);
        if let Some((at, token)) = &*cached
            && at.elapsed() < RELOAD_INTERVAL
        {
            return token.clone();
        }
        let text = fs::read_to_string(path).ok();
        let text = text
            .as_deref()
            .map(|text| text.trim_start_matches('\u{feff}').trim());
        let token = text.filter(|text| !text.is_empty()).map(Token::from);
        *cached = Some((Instant::now(), token.clone()));
        token
    }

    /// Makes the next call reload the file.
    pub fn invalidate(&self) {
        *locked(&self.cached) = None;
    }
}
