//! Encryption keys. Each key is a file in a Secret, named by its id and containing 32 bytes in Base64. Files are read
//! on every use, so a new key takes effect immediately. Keys are never printed.
//!
//! The key whose id sorts last encrypts new objects; every key can decrypt. Encryption gives confidentiality, and
//! detects changed or swapped encrypted objects. Unencrypted objects are still accepted, so anyone who can write to the
//! bucket can replace a backup.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::PathBuf;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use object_store::path::Path;
use ring::aead::LessSafeKey;

use crate::encryption::{
    KEY_BYTES, ObjectSecrets, cipher, decrypt, encrypt, is_encrypted, open_envelope,
};
use crate::error::Error;
use limits::BACKUP_KEY_ID_CHARS_MAX;
use storage::background::blocking;

/// How much of a key's file is read. The text of a valid key is shorter.
const TEXT_BYTES_MAX: u64 = 64;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Keys {
    /// Nothing is encrypted.
    #[default]
    None,
    /// The directory with the keys.
    Mounted(PathBuf),
    /// Keys in memory, which outlast their Secret.
    Held(Secrets),
}

/// The bytes of keys, by their ids.
#[derive(Clone, PartialEq, Eq)]
pub struct Secrets(BTreeMap<String, [u8; KEY_BYTES]>);

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// The cipher prints only its algorithm, so debug output has no secret.
#[derive(Debug, Clone)]
pub struct Key {
    pub id: String,
    pub(super) cipher: LessSafeKey,
}

impl Key {
    pub fn new(id: &str, secret: &[u8; KEY_BYTES]) -> Key {
        Key {
            id: id.into(),
            cipher: cipher(secret),
        }
    }

    pub fn encrypt(&self, path: &Path, content: &[u8]) -> io::Result<Bytes> {
        Ok(encrypt(self, path, content, &ObjectSecrets::draw()?))
    }
}

/// Key lookups read files, so run them off the async threads.
impl Keys {
    /// Returns the key for new objects; `None` if they are not to be encrypted.
    pub fn newest(&self) -> Result<Option<Key>, Error> {
        if *self == Keys::None {
            return Ok(None);
        }
        let none = || Error::invalid("encryption_keys", "contains no key");
        let id = self.ids()?.into_iter().max().ok_or_else(none)?;
        Ok(Some(Key::new(&id, &self.secret(&id)?.ok_or_else(none)?)))
    }

    /// Reads all keys into memory. Fails if none could encrypt.
    pub async fn held(self) -> Result<Keys, Error> {
        let Keys::Mounted(_) = self else {
            return Ok(self);
        };
        blocking(move || {
            self.newest()?;
            let read = |id: String| Some((id.clone(), self.secret(&id).ok()??));
            Ok(Keys::Held(Secrets(
                self.ids()?.into_iter().filter_map(read).collect(),
            )))
        })
        .await
    }

    /// Decrypts the content of the object at this path. Returns unencrypted bytes unchanged. `object` is the full
    /// name, for errors.
    pub fn decrypt(&self, bytes: Bytes, path: &Path, object: &str) -> Result<Bytes, Error> {
        if !is_encrypted(&bytes) {
            return Ok(bytes);
        }
        decrypt(bytes, path, object, |id| self.key_for(object, id))
    }

    /// Fails unless the keys can decrypt the object that starts with these bytes.
    pub fn check(&self, mut start: Bytes, object: &str) -> Result<(), Error> {
        match is_encrypted(&start) {
            true => open_envelope(&mut start, object, |id| self.key_for(object, id)).map(drop),
            false => Ok(()),
        }
    }

    fn key_for(&self, object: &str, id: &str) -> Result<Key, Error> {
        let locked = |reason| Error::locked(object, id, reason);
        if *self == Keys::None {
            return Err(locked("and no encryption keys were given"));
        }
        let Some(secret) = self.secret(id)? else {
            // If there is no key at all, the Secret may still arrive. `newest` then returns an error that allows a
            // retry.
            self.newest()?;
            return Err(locked("which is not among the encryption keys"));
        };
        Ok(Key::new(id, &secret))
    }

    fn ids(&self) -> Result<Vec<String>, Error> {
        let dir = match self {
            Keys::None => return Ok(Vec::new()),
            Keys::Held(secrets) => return Ok(secrets.0.keys().cloned().collect()),
            Keys::Mounted(dir) => dir,
        };
        let mut ids = Vec::new();
        for file in fs::read_dir(dir).map_err(unreadable)? {
            let name = file.map_err(unreadable)?.file_name().into_string();
            ids.extend(name.ok().filter(|name| is_key_id(name)));
        }
        Ok(ids)
    }

    fn secret(&self, id: &str) -> Result<Option<[u8; KEY_BYTES]>, Error> {
        let dir = match self {
            Keys::Mounted(dir) if is_key_id(id) => dir,
            Keys::Held(secrets) => return Ok(secrets.0.get(id).copied()),
            Keys::Mounted(_) | Keys::None => return Ok(None),
        };
        let file = match File::open(dir.join(id)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => file.map_err(unreadable)?,
        };
        let mut text = Vec::new();
        let read = file.take(TEXT_BYTES_MAX).read_to_end(&mut text);
        read.map_err(unreadable)?;
        let secret = BASE64_STANDARD.decode(text.trim_ascii()).ok();
        let secret = secret.and_then(|secret| <[u8; KEY_BYTES]>::try_from(secret).ok());
        let malformed = || format!("has a file {id} that must contain {KEY_BYTES} bytes in Base64");
        let secret = secret.ok_or_else(|| Error::invalid("encryption_keys", malformed()))?;
        Ok(Some(secret))
    }
}

/// Returns whether a file name is a key's id. The rules are those for the keys of a Secret. Names that begin with
/// a dot are the kubelet's own files.
fn is_key_id(name: &str) -> bool {
    (1..=BACKUP_KEY_ID_CHARS_MAX).contains(&name.len())
        && !name.starts_with('.')
        && name
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

fn unreadable(error: io::Error) -> Error {
    Error::invalid("encryption_keys", format!("cannot be read: {error}"))
}
