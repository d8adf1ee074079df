//! The mounted Secret with the encryption key.

use std::fs;
use std::sync::Mutex;

use backup::encryption::keys::Key;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::lock;

const KEYS_DIR: &str = "credentials/keys";
pub const KEY_FILE: &str = "credentials/keys/key";

static GENERATED: Mutex<Vec<Key>> = Mutex::new(Vec::new());

/// Replaces the key with a new one of the same name.
pub fn generate() {
    let secret = std::array::from_fn(|_| fastrand::u8(..));
    lock(&GENERATED).push(Key::new("key", &secret));
    let text = BASE64_STANDARD.encode(secret);
    let written = fs::create_dir_all(KEYS_DIR).and_then(|()| fs::write(KEY_FILE, text));
    written.expect("the temporary directory is writable");
}

/// Includes the replaced keys.
pub fn all() -> Vec<Key> {
    lock(&GENERATED).clone()
}
