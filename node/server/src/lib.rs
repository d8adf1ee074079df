//! The servers of a member: the client port (gRPC, HTTP/JSON, SQS and the web UI), the admin port and the health port.
//!
//! Every client protocol decodes to the same protobuf requests, so validation, authorization and errors exist once:
//!
//! ```text
//!                ┌▶ grpc ─┐
//! net ─▶ router ─┼▶ http ─┼▶ handlers::dispatch ─▶ handlers::operations ─▶ service
//!                └▶ sqs ──┘  (auth, metrics)       (validate, convert)
//! ```
//!
//! Each module below imports only from those before it.

pub mod protocol;

pub mod error;

pub mod json;

pub mod auth;
pub mod net;

pub mod handlers;

mod port;

mod grpc;

pub mod http;
mod sqs;

mod ui;

pub mod admin;
pub mod health;
mod router;

pub use self::router::router;
pub use self::sqs::QUEUE_KEYS as SQS_QUEUE_KEYS;

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    fn sources(path: PathBuf) -> Vec<PathBuf> {
        match fs::read_dir(&path) {
            Ok(dir) => dir.flat_map(|file| sources(file.unwrap().path())).collect(),
            Err(_) => vec![path],
        }
    }

    #[test]
    fn modules_import_only_from_earlier_ones() {
        let modules = include_str!("lib.rs").lines().filter_map(|line| {
            let line = line.trim_start_matches("pub ");
            line.strip_prefix("mod ")?.strip_suffix(';')
        });
        let modules: Vec<&str> = modules.collect();
        let rank = |name: &str| modules.iter().position(|module| *module == name);
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let mut imports = 0;
        for file in sources(root.clone()) {
            let top = file.strip_prefix(&root).unwrap().iter().next().unwrap();
            let own = rank(top.to_str().unwrap().trim_end_matches(".rs"));
            if own.is_none() || file.extension().is_none_or(|extension| extension != "rs") {
                continue;
            }
            if file.ends_with("tests.rs") {
                continue;
            }
            let text = fs::read_to_string(&file).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            for path in code.split("crate::").skip(1) {
                let names = match path.strip_prefix('{') {
                    Some(group) => group.split('}').next().unwrap().split(',').collect(),
                    None => vec![path],
                };
                for name in names {
                    let name = name
                        .trim()
                        .split(|c: char| !c.is_alphanumeric())
                        .next()
                        .unwrap();
                    assert!(rank(name) <= own, "{} imports {name}", file.display());
                    imports += 1;
                }
            }
        }
        assert!(imports > 50, "{imports}");
    }
}
