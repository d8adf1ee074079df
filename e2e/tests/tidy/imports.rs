//! Checks that imports run one way. The parts of a directory are its files, its subdirectories and its own `mod.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The path of a module as names, without `crate`.
type Module = Vec<String>;
/// The parts of one directory, each with those that it imports.
type Parts = BTreeMap<String, BTreeSet<String>>;

#[test]
fn modules_of_the_operator_import_one_way() {
    assert_no_cycles("operator/src", usize::MAX);
}

#[test]
fn modules_of_the_node_import_one_way() {
    // Benchmarks are tools. The Rust client's public types refer to each other, and cannot change.
    let crates = fs::read_dir(super::root().join("node"))
        .unwrap()
        .map(|it| it.unwrap().path());
    for dir in crates.filter(|it| it.join("Cargo.toml").exists() && !it.ends_with("bench")) {
        assert_no_cycles(dir.join("src").to_str().unwrap(), 0);
    }
}

#[test]
fn modules_of_the_crds_import_one_way() {
    assert_no_cycles("crds/src", 0);
}

#[test]
fn directories_of_the_harness_import_one_way() {
    assert_no_cycles("e2e/src", 0);
}

/// `depth` is how many levels of subdirectories are checked too.
fn assert_no_cycles(source_dir: &str, depth: usize) {
    let source = super::root().join(source_dir);
    let mut files = Vec::new();
    super::collect(&source, &mut files);
    // Unit tests may import anything. The harness's `tests` are its e2e tests, which are ordinary code.
    files.retain(|file| {
        let is_in = |dir| {
            file.strip_prefix(&source)
                .is_ok_and(|it| it.iter().any(|name| name == dir))
        };
        source_dir == "e2e/src"
            || !(is_in("tests") || is_in("testing") || file.ends_with("tests.rs"))
    });
    let modules: BTreeMap<Module, String> = files
        .iter()
        .map(|file| {
            let inside = file.strip_prefix(&source).expect("it was found there");
            let text = fs::read_to_string(file).expect("source files are readable");
            (module(inside), code(&text))
        })
        .collect();
    let mut dirs = BTreeMap::<Module, Parts>::new();
    for (from, code) in &modules {
        for to in imports(from, code, &modules) {
            let shared = from.iter().zip(&to).take_while(|(a, b)| a == b).count();
            let part =
                |module: &Module| module.get(shared).map_or("mod.rs", |name| name).to_owned();
            if part(from) != part(&to) {
                let parts = dirs.entry(from[..shared].to_vec()).or_default();
                parts.entry(part(from)).or_default().insert(part(&to));
            }
        }
    }
    let importers = dirs.get(&Module::new()).map_or(0, Parts::len);
    assert!(
        importers > 3 || modules.keys().filter(|it| it.len() == 1).count() < 12,
        "only {importers} parts of {source_dir} have imports"
    );
    let cycles: Vec<String> = dirs
        .iter()
        .filter(|(dir, _)| dir.len() <= depth)
        .flat_map(|(dir, parts)| {
            let cycles = parts.keys().filter_map(|part| cycle(parts, part));
            cycles.map(|cycle| format!("{source_dir}/{}: {}", dir.join("/"), cycle.join(" ▶ ")))
        })
        .collect();
    assert!(cycles.is_empty(), "import cycles:\n{}", cycles.join("\n"));
}

fn module(file: &Path) -> Module {
    let names = file.with_extension("");
    let names = names.iter().map(|name| name.to_string_lossy().into_owned());
    names
        .filter(|name| name != "mod" && name != "lib")
        .collect()
}

fn code(text: &str) -> String {
    super::code(text)
        .map(|(_, line)| format!("{line}\n"))
        .collect()
}

/// Returns the modules that a file names, by paths that begin with `crate` or `super`, or with a module of its own.
fn imports(from: &Module, code: &str, modules: &BTreeMap<Module, String>) -> BTreeSet<Module> {
    let is_known = |path: &Module| modules.contains_key(path);
    let mut found = BTreeSet::new();
    let is_part = |char: char| char.is_alphanumeric() || "_:.".contains(char);
    let mut at = 0;
    while let Some(colons) = code[at..].find("::").map(|found| found + at) {
        at = colons + 2;
        let start = code[..colons]
            .rfind(|char| !is_part(char))
            .map_or(0, |before| before + 1);
        let own = [from.clone(), vec![code[start..colons].to_owned()]].concat();
        let base = match &code[start..colons] {
            "crate" => Vec::new(),
            "super" => from[..from.len().saturating_sub(1)].to_vec(),
            _ if is_known(&own) => own,
            _ => continue,
        };
        let mut paths = Vec::new();
        let end = expand(&base, &code[at..], &mut paths);
        at += end.max(1) - 1;
        for path in paths {
            let known = (0..=path.len()).rev().map(|length| path[..length].to_vec());
            found.extend(known.into_iter().find(|path| is_known(path)));
        }
    }
    found
}

/// Reads the rest of a path, like `a::{b, c::D}`, and adds what it names to `paths`. Returns the number of bytes read.
fn expand(base: &Module, text: &str, paths: &mut Vec<Module>) -> usize {
    let rest = text.trim_start();
    let skipped = text.len() - rest.len();
    if let Some(inner) = rest.strip_prefix('{') {
        let mut at = 0;
        while !inner[at..].trim_start().starts_with('}') && at < inner.len() {
            at += expand(base, &inner[at..], paths);
            at += inner[at..].find([',', '}']).unwrap_or(0);
            at += usize::from(inner[at..].starts_with(','));
        }
        return skipped + 1 + at;
    }
    let length = rest.find(|char: char| !char.is_alphanumeric() && char != '_');
    let (name, after) = rest.split_at(length.unwrap_or(rest.len()));
    let path = match name {
        "super" => base[..base.len().saturating_sub(1)].to_vec(),
        "self" => base.clone(),
        name => [base.clone(), vec![name.to_owned()]].concat(),
    };
    match after.strip_prefix("::") {
        Some(more) => skipped + name.len() + 2 + expand(&path, more, paths),
        None => {
            paths.push(path);
            skipped + name.len()
        }
    }
}

/// Returns a cycle of imports from `first` back to itself. Only cycles whose lowest name is `first` are found, so
/// that each is reported once.
fn cycle(parts: &Parts, first: &String) -> Option<Vec<String>> {
    let mut paths = vec![vec![first.clone()]];
    let mut seen = BTreeSet::new();
    while let Some(path) = paths.pop() {
        for next in parts.get(path.last()?).into_iter().flatten() {
            let longer = [path.clone(), vec![next.clone()]].concat();
            if next == first {
                return Some(longer);
            }
            if next > first && seen.insert(next) {
                paths.push(longer);
            }
        }
    }
    None
}
