//! Golden tests of postcard encodings.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Collects one line of hex per value.
#[derive(Default)]
pub struct Golden(Vec<String>);

impl Golden {
    /// Also checks that the value round-trips.
    pub fn line<T>(&mut self, what: &str, value: T)
    where
        T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
    {
        let bytes = postcard::to_vec(&value).expect("plain values");
        self.bytes(what, &bytes);
        assert_eq!(postcard::from_bytes::<T>(&bytes), Ok(value), "{what}");
    }

    pub fn bytes(&mut self, what: &str, bytes: &[u8]) {
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        self.0.push(format!("{what} {hex}"));
    }

    pub fn check(self, expected: &str) {
        let written = self.0.join("\n") + "\n";
        assert!(written == expected, "the encodings now are:\n{written}");
    }
}
