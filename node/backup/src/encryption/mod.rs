//! The binary format of an encrypted object. Numbers are little-endian, the cipher is AES-256-GCM, the hash is
//! BLAKE3.
//!
//! ```text
//! magic 8 | format u32 | length u8 | key id | nonce 12 | data key, encrypted 48 | content, encrypted | hash of all of it
//! ```
//!
//! Each object has its own data key, which is encrypted with the key that the id names. The content is bound to
//! the object's path within the prefix, and so to its lineage, backup and number: it cannot be decrypted at
//! another path. The hash distinguishes damage from a wrong key, and can be checked without a key.

pub mod keys;

use bytes::{Buf, BufMut, Bytes};
use object_store::path::Path;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SystemRandom, generate};

use crate::encryption::keys::Key;
use crate::error::Error;

const MAGIC: [u8; 8] = *b"TSKAEAD\n";
const FORMAT: u32 = 1;
pub const KEY_BYTES: usize = 32;
const HASH_BYTES: usize = 32;
/// Bytes before the key id. `DATA_KEY_BYTES` are those between the key id and the content.
const HEAD_BYTES: usize = MAGIC.len() + 4 + 1;
const DATA_KEY_BYTES: usize = NONCE_LEN + KEY_BYTES + MAX_TAG_LEN;
/// The bytes before the content, with the longest key id.
pub const ENVELOPE_BYTES_MAX: usize = HEAD_BYTES + u8::MAX as usize + DATA_KEY_BYTES;
/// The nonce for the content. It can be constant, because a data key encrypts only one content.
const ONLY: [u8; NONCE_LEN] = [0; NONCE_LEN];

/// Random values for a single object.
#[derive(Clone)]
pub struct ObjectSecrets {
    pub data_key: [u8; KEY_BYTES],
    pub nonce: [u8; NONCE_LEN],
}

impl ObjectSecrets {
    pub fn draw() -> std::io::Result<ObjectSecrets> {
        let random = SystemRandom::new();
        let failed = |_| std::io::Error::other("the system random number generator failed");
        Ok(ObjectSecrets {
            data_key: generate(&random).map_err(failed)?.expose(),
            nonce: generate(&random).map_err(failed)?.expose(),
        })
    }
}

/// Returns how much larger an object is than its content.
pub fn added_bytes(key_id: &str) -> usize {
    HEAD_BYTES + key_id.len() + DATA_KEY_BYTES + MAX_TAG_LEN + HASH_BYTES
}

pub fn is_encrypted(object: &[u8]) -> bool {
    object.starts_with(&MAGIC)
}

/// Encrypts the content of the object at this path, within the prefix.
pub fn encrypt(key: &Key, path: &Path, content: &[u8], fresh: &ObjectSecrets) -> Bytes {
    let mut out = Vec::with_capacity(content.len() + added_bytes(&key.id));
    out.put_slice(&MAGIC);
    out.put_u32_le(FORMAT);
    out.put_u8(key.id.len() as u8);
    out.put_slice(key.id.as_bytes());
    let head = out.clone();
    out.put_slice(&fresh.nonce);
    put_encrypted(&key.cipher, fresh.nonce, &head, &fresh.data_key, &mut out);
    let data_key = cipher(&fresh.data_key);
    put_encrypted(&data_key, ONLY, path.as_ref().as_bytes(), content, &mut out);
    let hash = blake3::hash(&out);
    out.put_slice(hash.as_bytes());
    out.into()
}

fn put_encrypted(
    cipher: &LessSafeKey,
    nonce: [u8; NONCE_LEN],
    bound_to: &[u8],
    plain: &[u8],
    out: &mut Vec<u8>,
) {
    let start = out.len();
    out.put_slice(plain);
    let nonce = Nonce::assume_unique_for_key(nonce);
    let tag = cipher
        .seal_in_place_separate_tag(nonce, Aad::from(bound_to), &mut out[start..])
        .expect("no object comes near the 64 GiB that one nonce is good for");
    out.put_slice(tag.as_ref());
}

pub fn cipher(key: &[u8; KEY_BYTES]) -> LessSafeKey {
    let key = UnboundKey::new(&AES_256_GCM, key);
    LessSafeKey::new(key.expect("an AES-256 key has 32 bytes"))
}

/// Checks the format and the hash of an encrypted object, and decrypts its content with the key that `key_of` returns
/// for the key id. `path` is the object's path within the prefix, and `object` its full name, for errors.
pub fn decrypt(
    mut bytes: Bytes,
    path: &Path,
    object: &str,
    key_of: impl FnOnce(&str) -> Result<Key, Error>,
) -> Result<Bytes, Error> {
    let damaged = |reason: &str| Error::damaged(object, reason);
    if bytes.len() < added_bytes("") || !is_encrypted(&bytes) {
        return Err(damaged("it is not an encrypted object"));
    }
    let hash = bytes.split_off(bytes.len() - HASH_BYTES);
    if blake3::hash(&bytes).as_bytes()[..] != hash[..] {
        return Err(damaged("its hash does not match its content"));
    }
    let data_key = open_envelope(&mut bytes, object, key_of)?;
    decrypted(&cipher(&data_key), ONLY, path.as_ref().as_bytes(), bytes)
        .ok_or_else(|| damaged("it was written under another name"))
}

/// Takes everything before the content from the start of an encrypted object, and returns its data key.
fn open_envelope(
    bytes: &mut Bytes,
    object: &str,
    key_of: impl FnOnce(&str) -> Result<Key, Error>,
) -> Result<[u8; KEY_BYTES], Error> {
    let damaged = |reason: &str| Error::damaged(object, reason);
    if bytes.len() < HEAD_BYTES {
        return Err(damaged("it is truncated"));
    }
    let format = (&bytes[MAGIC.len()..]).get_u32_le();
    if format != FORMAT {
        return Err(Error::newer(object, "format", format, FORMAT));
    }
    let head_bytes = HEAD_BYTES + usize::from(bytes[HEAD_BYTES - 1]);
    if bytes.len() < head_bytes + DATA_KEY_BYTES + MAX_TAG_LEN {
        return Err(damaged("it is truncated"));
    }
    let head = bytes.split_to(head_bytes);
    let key = key_of(&String::from_utf8_lossy(&head[HEAD_BYTES..]))?;
    let mut nonce = [0; NONCE_LEN];
    bytes.copy_to_slice(&mut nonce);
    let data_key = bytes.split_to(KEY_BYTES + MAX_TAG_LEN);
    let data_key = decrypted(&key.cipher, nonce, &head, data_key);
    let data_key = data_key.and_then(|key| <[u8; KEY_BYTES]>::try_from(&key[..]).ok());
    let other = "but the local key with that id is different";
    data_key.ok_or_else(|| Error::locked(object, &key.id, other))
}

/// Returns `None` if the bytes were encrypted with another key or bound to something else.
fn decrypted(
    cipher: &LessSafeKey,
    nonce: [u8; NONCE_LEN],
    bound_to: &[u8],
    encrypted: Bytes,
) -> Option<Bytes> {
    let mut buffer = Vec::from(encrypted);
    let nonce = Nonce::assume_unique_for_key(nonce);
    let opened = cipher.open_in_place(nonce, Aad::from(bound_to), &mut buffer);
    let bytes = opened.ok()?.len();
    buffer.truncate(bytes);
    Some(buffer.into())
}
