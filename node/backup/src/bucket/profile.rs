//! Reads AWS profiles from the files of `aws configure`, for CLI users whose credentials, region or endpoint are not in
//! the environment.

use std::path::{Path, PathBuf};

use crate::bucket::credentials::Variables;
use crate::error::Error;
use storage::files::if_exists;

/// Variables that select a credential source. They override the profile's credentials.
const SOURCES: [&str; 5] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
];
/// Settings that describe the endpoint and not the credentials.
const ENDPOINT_SETTINGS: [&str; 3] = ["AWS_CA_BUNDLE", "AWS_ENDPOINT_URL", "AWS_REGION"];
/// Credential sources that only the AWS tools support.
const UNSUPPORTED_SOURCES: [&str; 6] = [
    "AWS_CREDENTIAL_PROCESS",
    "AWS_CREDENTIAL_SOURCE",
    "AWS_LOGIN_SESSION",
    "AWS_SOURCE_PROFILE",
    "AWS_SSO_SESSION",
    "AWS_SSO_START_URL",
];

/// Adds the settings of the profile that are not in the environment.
pub fn with_defaults(environment: Variables) -> Result<Variables, Error> {
    let named = environment.get("AWS_PROFILE");
    let named = named.or_else(|| environment.get("AWS_DEFAULT_PROFILE"));
    let name = named.unwrap_or("default");
    let read = |variable: &str, file: &str| match environment.get(variable) {
        Some(path) => content(Path::new(path)),
        // A member's home directory may be unreadable.
        None => Ok(std::env::var_os("HOME").map_or_else(String::new, |home| {
            let path = PathBuf::from(home).join(".aws").join(file);
            content(&path).unwrap_or_default()
        })),
    };
    let credentials = section(&read("AWS_SHARED_CREDENTIALS_FILE", "credentials")?, name);
    let config = read("AWS_CONFIG_FILE", "config")?;
    let config = section(&config, &format!("profile {name}")).or_else(|| section(&config, name));
    if named.is_some() && credentials.is_none() && config.is_none() {
        let reason = format!(
            "for the profile {name} are in neither the AWS credentials file nor the config file"
        );
        return Err(Error::invalid("credentials", reason));
    }
    let profile = credentials
        .unwrap_or_default()
        .or(config.unwrap_or_default());
    let has = |variables: &Variables, names: &[&str]| {
        names.iter().any(|name| variables.get(name).is_some())
    };
    if has(&environment, &SOURCES) {
        return Ok(environment.or(profile.only(&ENDPOINT_SETTINGS)));
    }
    if !has(&profile, &SOURCES) && has(&profile, &UNSUPPORTED_SOURCES) {
        let reason = format!(
            "for the profile {name} must be exported first: eval \"$(aws configure export-credentials --profile \
             {name} --format env)\""
        );
        return Err(Error::invalid("credentials", reason));
    }
    Ok(environment.or(profile))
}

/// Returns the file's text; an empty one if there is no file.
fn content(path: &Path) -> Result<String, Error> {
    let unreadable = |error| format!("file {}: {error}", path.display());
    let text = if_exists(std::fs::read_to_string(path));
    let text = text.map_err(|error| Error::invalid("credentials", unreadable(error)))?;
    Ok(text.unwrap_or_default())
}

/// Returns the settings below the header `[name]`, under the names of the matching variables: `region` becomes
/// `AWS_REGION`.
fn section(text: &str, name: &str) -> Option<Variables> {
    let mut found = None;
    let mut is_inside = false;
    for line in text.lines() {
        let header = line.trim().strip_prefix('[');
        if let Some(header) = header.and_then(|header| header.strip_suffix(']')) {
            is_inside = header.split_whitespace().eq(name.split_whitespace());
            if is_inside {
                found.get_or_insert_with(Vec::new);
            }
            continue;
        }
        // Indented lines belong to one service or to one tool.
        let is_comment = line.starts_with([' ', '\t', '#', ';']);
        if let (Some(found), Some((key, value))) = (&mut found, line.split_once('='))
            && is_inside
            && !is_comment
        {
            let key = key.trim().to_ascii_uppercase();
            let key = key.strip_prefix("AWS_").unwrap_or(&key);
            found.push((format!("AWS_{key}"), value.trim()));
        }
    }
    found.map(Variables::from_iter)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CREDENTIALS: &str = "[default]\naws_access_key_id = first\naws_secret_access_key = s=1\n\n\
                               [work]\naws_access_key_id=second\naws_secret_access_key=s2\n";
    const CONFIG: &str = "[default]\nregion = eu-west-1\noutput = json\ns3 =\n  region = nowhere\n\
                          # region = old\n[profile work]\nregion=eu-north-1\n\
                          endpoint_url = https://store.example\n\
                          [profile login]\nsso_session = us\nregion = us-east-2\n";

    /// Returns the variables of a command line with these files and variables.
    fn given(variables: &[(&str, &str)]) -> Result<Variables, Error> {
        let dir = tempfile::tempdir().expect("a directory");
        let written = |name: &str, text: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).expect("written");
            path.display().to_string()
        };
        let files = [
            (
                "AWS_SHARED_CREDENTIALS_FILE",
                written("credentials", CREDENTIALS),
            ),
            ("AWS_CONFIG_FILE", written("config", CONFIG)),
        ];
        let files = files.map(|(name, path)| (name.to_owned(), path));
        let own = variables.iter();
        let own = own.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        with_defaults(own.chain(files).collect())
    }

    #[test]
    fn a_profile_fills_in_what_the_environment_lacks() {
        let id = "AWS_ACCESS_KEY_ID";
        type Row<'a> = (&'a [(&'a str, &'a str)], Option<&'a str>, &'a str);
        let rows: [Row; 4] = [
            (&[], Some("first"), "eu-west-1"),
            (&[("AWS_PROFILE", "work")], Some("second"), "eu-north-1"),
            (&[("AWS_REGION", "here"), (id, "own")], Some("own"), "here"),
            (
                &[("AWS_WEB_IDENTITY_TOKEN_FILE", "token")],
                None,
                "eu-west-1",
            ),
        ];
        for (variables, key, region) in rows {
            let found = given(variables).expect("it is there");
            assert_eq!(found.get(id), key, "{variables:?}");
            assert_eq!(found.get("AWS_REGION"), Some(region), "{variables:?}");
        }
        let work = given(&[("AWS_PROFILE", "work")]).expect("it is there");
        assert_eq!(work.get("AWS_ENDPOINT_URL"), Some("https://store.example"));
        let first = given(&[]).expect("it is there");
        assert_eq!(first.get("AWS_SECRET_ACCESS_KEY"), Some("s=1"));
    }

    #[test]
    fn an_unsupported_credential_source_explains_how_to_export_credentials() {
        let login = given(&[("AWS_PROFILE", "login")]).expect_err("it has none");
        assert!(
            login
                .to_string()
                .contains("export-credentials --profile login"),
            "{login}"
        );
        let nobody = given(&[("AWS_PROFILE", "nobody")]).expect_err("there is none");
        let words = "credentials for the profile nobody are in neither the AWS credentials file nor the config file";
        assert_eq!(nobody.to_string(), words);
    }
}
