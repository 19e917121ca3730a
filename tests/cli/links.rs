//! Checks the relative links in the project's Markdown files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use cmsl_tests::repository;

/// Returns the Markdown files below a folder, except those in build output and test data.
fn markdown_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy();
        let is_skipped = ["target", "node_modules", "packed", ".git"].contains(&&*name);
        if path.is_dir() && !is_skipped {
            files.extend(markdown_files(&path));
        } else if name.ends_with(".md") {
            files.push(path);
        }
    }
    files
}

/// Returns the lines of a page that are outside code blocks.
fn prose(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(page).unwrap();
    let outside = text.split("```").step_by(2);
    outside.flat_map(str::lines).map(str::to_owned).collect()
}

/// Returns the anchors that mdBook and GitHub generate for the headings of a page.
fn anchors(page: &Path) -> BTreeSet<String> {
    let anchor = |heading: &str| -> String {
        let title = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = |char: &char| char.is_alphanumeric() || "_- ".contains(*char);
        title
            .chars()
            .filter(kept)
            .collect::<String>()
            .replace(' ', "-")
    };
    let lines = prose(page);
    let headings = lines.iter().filter(|line| line.starts_with('#'));
    headings.map(|heading| anchor(heading)).collect()
}

/// Returns the targets of a page's inline links and link definitions, except URLs.
fn relative_links(page: &Path) -> Vec<String> {
    let mut targets = Vec::new();
    for line in prose(page) {
        let inline = line
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split_once(')'));
        targets.extend(inline.map(|(target, _)| target.to_owned()));
        let definition = line
            .strip_prefix('[')
            .and_then(|rest| rest.split_once("]: "));
        targets.extend(definition.map(|(_, target)| target.to_owned()));
    }
    targets.retain(|target| !target.contains("://") && !target.contains(' '));
    targets
}

#[test]
fn links_in_the_documentation_resolve() {
    let root = repository().canonicalize().unwrap();
    let book = root.join("docs/book/src");
    let (mut checked, mut dead) = (0, Vec::new());
    for page in markdown_files(&root) {
        for link in relative_links(&page) {
            let (file, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let target = match file {
                "" => page.clone(),
                file => page.with_file_name(file),
            };
            // The built manual contains only the files in its own folder.
            let limit = if page.starts_with(&book) {
                &book
            } else {
                &root
            };
            let resolves = target.canonicalize().is_ok_and(|target| {
                target.starts_with(limit)
                    && (anchor.is_empty() || anchors(&target).contains(anchor))
            });
            checked += 1;
            if !resolves {
                dead.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(checked > 100, "only {checked} links were found");
    assert!(dead.is_empty(), "dead links:\n{}", dead.join("\n"));
}
