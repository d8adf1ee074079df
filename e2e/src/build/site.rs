//! Builds the manual as a site, with mdBook. The pages are written for GitHub, so mdBook gets an adapted copy of them,
//! and a table of contents that is derived from `docs/README.md`.

use crate::build::cargo::{target_dir, workspace};
use crate::build::tools;
use crate::process::{output, program};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};

/// What the repository's README is called on the site.
const FRONT_PAGE: &str = "index.md";
/// What the README of `docs` is called on the site.
const CONTENTS: &str = "contents.md";

#[derive(clap::Args, Debug, Default)]
pub struct Options {
    /// Where links to source files lead, such as `https://github.com/OWNER/REPOSITORY/blob/main`. The default is this
    /// checkout
    #[arg(long, value_name = "URL")]
    source_url: Option<String>,
}

/// Returns the directory with the site.
pub async fn build(options: &Options) -> Result<PathBuf> {
    let checkout = format!("file://{}", workspace().display());
    let source_url = options.source_url.as_deref().unwrap_or(&checkout);
    let source_url = source_url.trim_end_matches('/');
    let book = tempfile::tempdir()?;
    let (docs, pages) = (workspace().join("docs"), book.path().join("src"));
    copy_files(&docs.join("site"), book.path())?;
    copy_files(&docs.join("images"), &pages.join("images"))?;
    let mermaid = tools::mermaid().await?;
    copy_files(&mermaid.join("dist"), &pages.join("mermaid"))?;
    fs::copy(mermaid.join("LICENSE"), pages.join("mermaid/LICENSE"))?;

    let mut paths = vec!["README.md".to_owned()];
    for file in fs::read_dir(&docs)? {
        paths.push(format!("docs/{}", file?.file_name().display()));
    }
    for path in paths.iter().filter(|path| path.ends_with(".md")) {
        let text = fs::read_to_string(workspace().join(path))?;
        let name = on_site(path).context("every page is on the site")?;
        fs::write(pages.join(name), adapted(path, &text, source_url))?;
    }
    let contents = fs::read_to_string(pages.join(CONTENTS))?;
    fs::write(pages.join("SUMMARY.md"), summary(&contents))?;

    let site = target_dir().await?.join("manual");
    let mut mdbook = program(tools::mdbook().await?, ["build", "--dest-dir"]);
    output(mdbook.arg(&site).arg(book.path())).await?;
    Ok(site)
}

fn copy_files(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for file in fs::read_dir(from).with_context(|| format!("list {}", from.display()))? {
        let file = file?;
        fs::copy(file.path(), to.join(file.file_name()))
            .with_context(|| format!("copy {}", file.path().display()))?;
    }
    Ok(())
}

/// Returns mdBook's `SUMMARY.md`: a part for each section of the index, and a chapter for each list item's first link.
fn summary(index: &str) -> String {
    let mut summary = format!("[Overview]({FRONT_PAGE})\n[Contents]({CONTENTS})\n");
    for line in index.lines() {
        if let Some(title) = line.strip_prefix("## ") {
            summary += &format!("\n# {title}\n\n");
        } else if line.trim_start().starts_with("- [")
            && let Some((item, _)) = line.split_once(".md)")
        {
            summary += &format!("{item}.md)\n");
        }
    }
    summary
}

/// Rewrites the links of the page at `path`. Also removes the words after a fence's language, which would become CSS
/// classes: `sh python` could then be highlighted as Python.
fn adapted(path: &str, text: &str, source_url: &str) -> String {
    let mut page = String::new();
    let mut is_code = false;
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
            let indent = line.len() - line.trim_start().len();
            let end = line[indent..].find(' ');
            page += end.map_or(line, |end| &line[..indent + end]);
        } else if is_code {
            page += line;
        } else {
            let mut rest = line;
            while let Some((before, after)) = rest.split_once("](")
                && let Some((link, after)) = after.split_once(')')
            {
                page += &format!("{before}]({})", site_link(path, link, source_url));
                rest = after;
            }
            page += rest;
        }
        page.push('\n');
    }
    page
}

fn site_link(page: &str, link: &str, source_url: &str) -> String {
    let (file, anchor) = link.split_at(link.find('#').unwrap_or(link.len()));
    if file.is_empty() || file.contains(':') {
        return link.to_owned();
    }
    let path = match file.strip_prefix("../") {
        Some(path) => path.to_owned(),
        None if page.starts_with("docs/") => format!("docs/{file}"),
        None => file.to_owned(),
    };
    match on_site(&path) {
        Some(name) => format!("{name}{anchor}"),
        None => format!("{source_url}/{path}{anchor}"),
    }
}

/// Returns the name on the site of a file of the repository, if it is a page or an image.
fn on_site(path: &str) -> Option<&str> {
    match path {
        "README.md" => Some(FRONT_PAGE),
        "docs/README.md" => Some(CONTENTS),
        _ => path
            .strip_prefix("docs/")
            .filter(|name| name.ends_with(".md") || name.starts_with("images/")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "https://example.com/blob/main";

    #[test]
    fn links_lead_to_the_site_or_else_to_the_source() {
        for (page, link, expected) in [
            ("README.md", "docs/a.md#b", "a.md#b"),
            ("README.md", "docs/README.md", "contents.md"),
            ("README.md", "docs/images/a.png", "images/a.png"),
            ("README.md", "LICENSE", "SOURCE/LICENSE"),
            ("docs/a.md", "#b", "#b"),
            ("docs/a.md", "b.md#c", "b.md#c"),
            ("docs/a.md", "README.md", "contents.md"),
            ("docs/a.md", "../README.md#b", "index.md#b"),
            ("docs/a.md", "../e2e/README.md#b", "SOURCE/e2e/README.md#b"),
            ("docs/a.md", "site/book.toml", "SOURCE/docs/site/book.toml"),
            ("docs/a.md", "https://a.org/b.md", "https://a.org/b.md"),
        ] {
            let expected = expected.replace("SOURCE", SOURCE);
            assert_eq!(site_link(page, link, SOURCE), expected);
        }
    }

    #[test]
    fn code_is_unchanged_and_fences_keep_only_their_language() {
        let page = "[a](../a) ([b](b.md))\n  ```go file a.go\n  f[int](x)\n  ```\n";
        let expected = format!("[a]({SOURCE}/a) ([b](b.md))\n  ```go\n  f[int](x)\n  ```\n");
        assert_eq!(adapted("docs/a.md", page, SOURCE), expected);
    }

    #[test]
    fn summary_has_the_first_link_of_each_list_item() {
        let index = "# All\nSee [A](a.md).\n## One\n- [A](a.md): like [C](c.md)\n  - [B](b.md)\n";
        let chapters = "\n# One\n\n- [A](a.md)\n  - [B](b.md)\n";
        assert!(summary(index).ends_with(&format!("({CONTENTS})\n{chapters}")));
    }
}
