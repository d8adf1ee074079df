//! Reads the access rules of `taskstore dev --access`.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use serde::Deserialize;
use taskstore_api::v1;

use limits::TOKEN_CHARS_MIN;
use settings::yaml;
use state::model::{AccessRow, parse_access};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct File {
    #[serde(default)]
    rules: Vec<v1::AccessRule>,
    #[serde(default)]
    audiences: Vec<String>,
    oidc: Option<v1::OidcProvider>,
    tokens_secret_name: Option<PathBuf>,
    #[serde(default)]
    revoked: String,
}

/// Returns the access rules and the token directory.
pub fn read(path: &Path) -> anyhow::Result<(Option<AccessRow>, Option<PathBuf>)> {
    let read = || {
        let file: File = yaml::read(&fs::read(path)?)?;
        let mut rules = file.rules;
        // On Kubernetes, a ServiceAccount's namespace defaults to that of the store.
        for caller in rules.iter_mut().flat_map(|rule| &mut rule.to) {
            if !caller.service_account.is_empty() && caller.namespace.is_empty() {
                caller.namespace = "default".into();
            }
        }
        let access = parse_access(&v1::Access {
            rules: rules.clone(),
            audiences: file.audiences,
            revoked: file.revoked,
            oidc: file.oidc,
            ..v1::Access::default()
        });
        let access = access.map_err(|malformed| anyhow!(malformed.0))?;
        let parent = path.parent().unwrap_or(Path::new(""));
        let tokens = file.tokens_secret_name.map(|name| parent.join(name));
        check_tokens(&rules, tokens.as_deref())?;
        anyhow::Ok((Some(access), tokens))
    };
    read().with_context(|| path.display().to_string())
}

/// Fails on a token that could never authenticate. A member only skips it, because a Secret may be created later.
fn check_tokens(rules: &[v1::AccessRule], dir: Option<&Path>) -> anyhow::Result<()> {
    if let Some(dir) = dir {
        let context = || format!("tokensSecretName: cannot read directory {}", dir.display());
        fs::read_dir(dir).with_context(context)?;
    }
    let check = |name: &str| {
        let file = dir.context("tokensSecretName is not set")?.join(name);
        ensure!(file.file_name() == Some(name.as_ref()), "not a file name");
        let token = fs::read_to_string(&file);
        let token = token.with_context(|| format!("cannot read {}", file.display()))?;
        let token = token.trim_start_matches('\u{feff}').trim();
        let is_long_enough = token.chars().count() >= TOKEN_CHARS_MIN;
        ensure!(
            is_long_enough,
            "must have at least {TOKEN_CHARS_MIN} characters"
        );
        Ok(())
    };
    for (index, rule) in rules.iter().enumerate() {
        let names = rule.to.iter().map(|caller| &caller.token);
        for name in names.filter(|name| !name.is_empty()) {
            check(name).with_context(|| format!("rules[{index}]: token {name}"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use state::model::Caller;

    #[test]
    fn a_token_that_cannot_authenticate_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let (file, tokens) = (dir.path().join("access.yaml"), dir.path().join("tokens"));
        fs::create_dir(&tokens).unwrap();
        fs::write(tokens.join("good"), "x".repeat(32)).unwrap();
        fs::write(
            tokens.join("short"),
            format!("\u{feff}{}\n", "x".repeat(31)),
        )
        .unwrap();
        let read = |secret: &str, token: &str| {
            let rule = format!("{{to: [{{certificate: a}}, {{token: {token}}}], may: [Read]}}");
            fs::write(
                &file,
                format!("tokensSecretName: {secret}\nrules: [{rule}]"),
            )
            .unwrap();
            read(&file).map(drop).map_err(|error| format!("{error:#}"))
        };
        assert_eq!(read("tokens", "good"), Ok(()));
        for (secret, token, expected) in [
            ("tokens", "absent", "rules[0]: token absent: cannot read"),
            ("tokens", "short", "token short: must have at least 32"),
            ("tokens", "./good", "not a file name"),
            ("null", "good", "token good: tokensSecretName is not set"),
            ("absent", "good", "tokensSecretName: cannot read directory"),
            (
                "tokens/good",
                "good",
                "tokensSecretName: cannot read directory",
            ),
        ] {
            let error = read(secret, token).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_file_may_have_a_byte_order_mark_or_be_in_utf16() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "\u{feff}audiences: [a]\r\nrules: [{to: [{certificate: a}], may: [Read]}]\r\n";
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes);
        for bytes in [Vec::from(text), utf16.collect()] {
            fs::write(&file, bytes).unwrap();
            assert_eq!(read(file.path()).unwrap().0.unwrap().access.rules.len(), 1);
        }
    }

    #[test]
    fn the_file_mirrors_the_cluster_spec_and_errors_name_the_field() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("access.yaml");
        fs::create_dir(dir.path().join("tokens")).unwrap();
        let read = |text: &str| {
            fs::write(&file, text).unwrap();
            read(&file).map_err(|error| format!("{error:#}"))
        };
        let all = "audiences: [https://demo.shop.svc]\ntokensSecretName: tokens\nrevoked: leaked\n\
                   rules: [{to: [{serviceAccount: web}], may: [Read], keys: [\"a/*\"]}]";
        let (row, tokens) = read(all).unwrap();
        let web = Caller::ServiceAccount {
            namespace: "default".into(),
            name: "web".into(),
        };
        assert_eq!(row.unwrap().access.rules[0].to, [web]);
        assert_eq!(tokens, Some(dir.path().join("tokens")));
        // Without rules, everything is denied.
        assert_eq!(read("{}").unwrap().0, Some(AccessRow::default()));
        let rule = |rest: &str| format!("rules: [{{to: [{{token: a}}], may: [Read], {rest}}}]");
        for (text, expected) in [
            (rule("queues: []"), "must not be an empty list"),
            (
                rule("queues: [\"a*b\"]"),
                "rules[0].queues[0] must be a name",
            ),
            (rule("queue: [a]"), "unknown field `queue`"),
            ("rule: []".to_owned(), "unknown field `rule`"),
            (
                "rules: [{may: [Read]}]".to_owned(),
                "rules[0].to must not be empty",
            ),
        ] {
            let error = read(&text).unwrap_err();
            assert!(
                error.contains(expected) && error.contains("access.yaml"),
                "{error}"
            );
        }
    }
}
