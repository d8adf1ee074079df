//! Checks that the files and headings that the manual and the alerts refer to exist.

use super::{collect, root};
use std::fs;
use std::path::{Path, PathBuf};

#[test]
fn links_in_the_manual_lead_to_existing_files_and_headings() {
    check_lines(|page, line| {
        let links = line.split("](").skip(1);
        let links = links.filter_map(|rest| rest.split(')').next());
        let broken = links.filter(|link| !link.contains("://") && !is_target(page, link));
        broken.collect()
    });
}

/// The site's table of contents is derived from this list, so a page that it lacks would not be published.
#[test]
fn the_index_lists_every_page_once() {
    let index = read(&root().join("docs/README.md"));
    let items = prose(&index).filter(|line| line.trim_start().starts_with("- ["));
    let links = items.filter_map(|item| item.split_once("](")?.1.split(')').next());
    let listed = Vec::from_iter(links.map(|link| root().join("docs").join(link)));
    for page in pages().iter().filter(|page| !page.ends_with("README.md")) {
        let count = listed.iter().filter(|listed| *listed == page).count();
        let page = page.display();
        assert_eq!(count, 1, "one item in docs/README.md must link to {page}");
    }
}

/// A path starts at the root, with two exceptions. In a table row it may be in or beside another path of that row, and
/// a Rust file may be named by the end of its path.
#[test]
fn paths_in_the_manual_exist() {
    let mut sources = Vec::new();
    collect(root(), &mut sources);
    check_lines(|_, line| {
        // The text of a link is not a path.
        let parts = Vec::from_iter(line.split('`'));
        let code = parts.windows(2).step_by(2);
        let code = code
            .filter(|pair| !pair[0].ends_with('['))
            .map(|pair| pair[1]);
        let (rooted, others): (Vec<_>, Vec<_>) =
            code.filter(|it| is_word(it)).partition(|it| is_rooted(it));
        let is_nearby = |path: &str| {
            let neighbours = rooted.iter().map(|neighbour| root().join(neighbour));
            let mut dirs = neighbours.flat_map(|it| [it.with_file_name(""), it]);
            dirs.any(|dir| dir.join(path).exists())
        };
        let is_missing = |path: &&str| match line.starts_with('|') && !rooted.is_empty() {
            true => path.contains(['/', '.']) && !is_nearby(path),
            false => path.ends_with(".rs") && !sources.iter().any(|file| file.ends_with(path)),
        };
        let missing = rooted
            .iter()
            .copied()
            .filter(|path| !root().join(path).exists());
        missing
            .chain(others.into_iter().filter(is_missing))
            .collect()
    });
}

#[test]
fn every_alert_links_to_its_own_runbook() {
    let templates = fs::read_dir(root().join("charts/taskstore/templates")).expect("a chart");
    let templates: String = templates.flatten().map(|it| read(&it.path())).collect();
    let runbooks = read(&root().join("docs/runbooks.md"));
    let alerts = Vec::from_iter(templates.split("- alert: ").skip(1));
    assert_eq!(alerts.len(), runbooks.matches("\n### ").count());
    for alert in alerts {
        let name = alert.lines().next().unwrap_or_default();
        let link = format!(r#"runbook_url: {{{{ include "taskstore.runbook" (list . "{name}")"#);
        assert!(alert.contains(&link), "{name} lacks {link}");
        let severity = match alert.contains("severity: critical") {
            true => "Critical",
            false => "Warning",
        };
        let start = format!("\n### {name}\n\n{severity}. ");
        assert!(runbooks.contains(&start), "the runbooks lack {start:?}");
    }
}

/// Fails with everything that `missing` returns for a page and a line outside its code blocks.
fn check_lines(missing: impl for<'a> Fn(&Path, &'a str) -> Vec<&'a str>) {
    let mut found = Vec::new();
    for page in pages() {
        for line in prose(&read(&page)) {
            let missing = missing(&page, line).into_iter();
            found.extend(missing.map(|name| format!("{}: {name}", page.display())));
        }
    }
    assert!(found.is_empty(), "not found:\n{}", found.join("\n"));
}

fn pages() -> Vec<PathBuf> {
    let docs = fs::read_dir(root().join("docs")).expect("there are pages");
    let mut pages: Vec<PathBuf> = docs.flatten().map(|page| page.path()).collect();
    pages.retain(|page| page.extension().is_some_and(|end| end == "md"));
    pages.push(root().join("README.md"));
    pages
}

fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    page.lines().filter(move |line| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    })
}

/// Excludes commands, absolute paths and bare extensions.
fn is_word(code: &str) -> bool {
    let is_part = |char: char| char.is_alphanumeric() || "_-./".contains(char);
    let is_extension = code.starts_with('.') && !code.contains('/');
    code.chars().all(is_part) && !code.starts_with('/') && !is_extension
}

fn is_rooted(path: &str) -> bool {
    let first = path.split('/').next().unwrap_or_default();
    first != "target" && root().join(first).exists()
}

fn is_target(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let file = match file {
        "" => page.to_owned(),
        file => page.with_file_name(file),
    };
    let is_wanted = |line: &str| line.starts_with('#') && anchor_of(line) == anchor;
    file.exists() && (anchor.is_empty() || prose(&read(&file)).any(is_wanted))
}

fn anchor_of(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = text.replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
    kept.replace(' ', "-")
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).expect("the file is readable")
}
