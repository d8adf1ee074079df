//! Reads the quotas of `taskstore dev --quotas`, a list like that of `spec.quotas`.

use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};
use serde::{Deserialize, Deserializer};
use taskstore_api::v1;

use settings::{size, yaml};
use state::model::Quotas;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Quota {
    namespaces: Vec<String>,
    #[serde(default, deserialize_with = "present")]
    memory: Option<Option<String>>,
    #[serde(default, deserialize_with = "present")]
    storage: Option<Option<String>>,
}

/// Tells an empty field from an absent one.
fn present<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(field).map(Some)
}

pub fn read(path: &Path) -> anyhow::Result<Quotas> {
    let read = || parse(&fs::read(path)?);
    read().with_context(|| path.display().to_string())
}

fn parse(file: &[u8]) -> anyhow::Result<Quotas> {
    let quotas: Option<Vec<Quota>> = yaml::read(file)?;
    let quotas = quotas
        .into_iter()
        .flatten()
        .enumerate()
        .map(|(index, quota)| {
            let bytes = |field: &str, text: Option<Option<String>>| {
                if text == Some(None) {
                    eprintln!("warning: quotas[{index}].{field} is empty, so it sets no limit");
                }
                let bytes = text.flatten().map(|text| size::parse(&text)).transpose();
                let bytes = bytes.with_context(|| format!("quotas[{index}].{field}"))?;
                ensure!(
                    bytes != Some(0),
                    "quotas[{index}].{field} must be above 0; omit it for no limit"
                );
                Ok(bytes.unwrap_or(0))
            };
            Ok(v1::Quota {
                namespaces: quota.namespaces,
                memory_bytes: bytes("memory", quota.memory)?,
                storage_bytes: bytes("storage", quota.storage)?,
            })
        });
    Ok(Quotas::parse(&quotas.collect::<anyhow::Result<Vec<_>>>()?)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use state::model::Name;

    #[test]
    fn the_most_specific_pattern_applies() {
        let text = "\u{feff}- {namespaces: ['*'], memory: 32Mi, storage: 1000}\r\n\
                    - {namespaces: [billing, 'b*'], memory: 1Ki, storage: null}\r\n\
                    - {namespaces: ['bill*']}\r\n";
        let file = tempfile::NamedTempFile::new().unwrap();
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes);
        let [quotas, from_utf16] = [Vec::from(text), utf16.collect()].map(|bytes| {
            fs::write(&file, bytes).unwrap();
            read(file.path()).unwrap()
        });
        assert_eq!(quotas, from_utf16);
        let of = |name| {
            let limits = quotas.of(&Name::parse(name).unwrap());
            (limits.memory, limits.storage)
        };
        assert_eq!(of("mail"), (Some(32 << 20), Some(1_000)));
        assert_eq!([of("billing"), of("bus")], [(Some(1_024), None); 2]);
        assert_eq!(of("billing-eu"), (None, None));
        assert_eq!(parse(b"# none yet").unwrap(), Quotas::default());
    }

    #[test]
    fn an_error_names_the_field() {
        let many: Vec<String> = (0..257).map(|number| format!("n{number}")).collect();
        for (text, expected) in [
            ("[{namespaces: [a], memory: lots}]", "quotas[0].memory: "),
            (
                "[{namespaces: [a], storage: 0}]",
                "quotas[0].storage must be above 0",
            ),
            (
                "[{namespaces: []}]",
                "quotas[0].namespaces must not be empty",
            ),
            (
                "[{namespaces: [a, '*b']}]",
                "quotas[0].namespaces[1] must be a name",
            ),
            (
                "[{namespaces: [a]}, {namespaces: [a]}]",
                "quotas[1].namespaces[0] must not repeat",
            ),
            ("[{namespaces: [a], cpu: 1}]", "unknown field `cpu`"),
            (
                &format!("[{{namespaces: {many:?}}}]"),
                "at most 256 patterns",
            ),
        ] {
            let error = format!("{:#}", parse(text.as_bytes()).unwrap_err());
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
