//! Edits of source code that still apply after the code has moved or has been formatted differently.
//!
//! ```text
//! In: runtime
//!   let ballot = message.ballot;
//! - if ballot < self.promised {
//! + if false {
//! ```
//!
//! The lines without `+` are a text that must occur exactly once in the named folder or file, ignoring
//! white space. The lines without `-` replace it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The replacement of one text.
#[derive(Debug, Clone, Default)]
pub struct Edit {
    folder: PathBuf,
    old: String,
    new: String,
}

/// Splits a file into the lines before its first edit, and its edits.
///
/// # Errors
///
/// Fails if there is no edit, or if an edit is malformed or changes nothing.
pub fn parse(file: &str) -> Result<(Vec<&str>, Vec<Edit>), String> {
    let (mut header, mut edits) = (Vec::new(), Vec::<Edit>::new());
    for line in file.lines().filter(|line| !line.is_empty()) {
        if let Some(folder) = line.strip_prefix("In: ") {
            edits.push(Edit {
                folder: folder.into(),
                ..Edit::default()
            });
            continue;
        }
        let Some(edit) = edits.last_mut() else {
            header.push(line);
            continue;
        };
        let Some((mark @ (" " | "-" | "+"), text)) = line.split_at_checked(1) else {
            return Err(format!("`{line}` must start with `-`, `+` or a space"));
        };
        if mark != "+" {
            edit.old.extend([text, "\n"]);
        }
        if mark != "-" {
            edit.new.extend([text, "\n"]);
        }
    }
    let is_void = |it: &Edit| it.old.trim().is_empty() || squeeze(&it.old) == squeeze(&it.new);
    if edits.is_empty() || edits.iter().any(is_void) {
        return Err("an edit needs an `In:` line, a text to find, and a change".to_owned());
    }
    Ok((header, edits))
}

fn squeeze(text: &str) -> String {
    text.split_ascii_whitespace().collect()
}

/// The Rust and CMSL files of a project, by their paths within it.
#[derive(Debug, Default)]
pub struct Sources(BTreeMap<PathBuf, Source>);

#[derive(Debug)]
struct Source {
    text: String,
    /// The text without white space.
    squeezed: String,
}

impl Source {
    fn new(text: String) -> Self {
        let squeezed = squeeze(&text);
        Self { text, squeezed }
    }

    /// Replaces `length` bytes from `start` on, both counted without white space.
    fn replace(&self, start: usize, length: usize, new: &str) -> Self {
        let bytes = self.text.bytes().enumerate();
        let visible = bytes.filter(|(_, byte)| !byte.is_ascii_whitespace());
        let offsets: Vec<usize> = visible.map(|(offset, _)| offset).collect();
        let mut text = self.text.clone();
        text.replace_range(offsets[start]..=offsets[start + length - 1], new);
        Self::new(text)
    }
}

impl Sources {
    /// Reads the sources of a project, except build output and links.
    ///
    /// # Errors
    ///
    /// Fails if a folder cannot be read.
    pub fn read(project: &Path) -> std::io::Result<Self> {
        let (mut sources, mut folders) = (Self::default(), vec![PathBuf::new()]);
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(project.join(&folder))? {
                let entry = entry?;
                let (path, kind) = (folder.join(entry.file_name()), entry.file_type()?);
                let is_foreign = ["target", ".git", "node_modules"].map(|it| path.ends_with(it));
                if kind.is_dir() && !is_foreign.contains(&true) {
                    folders.push(path);
                } else if kind.is_file()
                    && path
                        .extension()
                        .is_some_and(|it| it == "rs" || it == "cmsl")
                    && let Ok(text) = String::from_utf8(fs::read(entry.path())?)
                {
                    sources.0.insert(path, Source::new(text));
                }
            }
        }
        Ok(sources)
    }

    /// Applies the edits in order, and returns the new contents of the files that they change.
    ///
    /// # Errors
    ///
    /// Fails if the text of an edit does not occur exactly once.
    pub fn edited(&self, edits: &[Edit]) -> Result<BTreeMap<PathBuf, String>, String> {
        let mut changed = BTreeMap::new();
        for edit in edits {
            let (old, mut found) = (squeeze(&edit.old), Vec::new());
            for (path, original) in &self.0 {
                let source = changed.get(path).unwrap_or(original);
                if path.starts_with(&edit.folder) && source.squeezed.contains(&old) {
                    let matches = source.squeezed.match_indices(&old);
                    found.extend(matches.map(|(start, _)| (path, source, start)));
                }
            }
            let [(path, source, start)] = found[..] else {
                let (count, folder) = (found.len(), edit.folder.display());
                return Err(format!(
                    "this text occurs {count} times in {folder}:\n{}",
                    edit.old
                ));
            };
            changed.insert(path.clone(), source.replace(start, old.len(), &edit.new));
        }
        Ok(changed
            .into_iter()
            .map(|(path, it)| (path, it.text))
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edited(files: &[(&str, &str)]) -> Result<Vec<String>, String> {
        let source = |(path, text): &(&str, &str)| (path.into(), Source::new((*text).to_owned()));
        let (_, edits) = parse("In: a\n  log.\n- sync(é);\n+ skip();\n")?;
        let files = Sources(files.iter().map(source).collect()).edited(&edits)?;
        Ok(files.values().map(|text| squeeze(text)).collect())
    }

    #[test]
    fn edit_applies_to_moved_and_reformatted_code() {
        let files = [
            ("a/b/c.rs", "ü; log\n    .sync( é ); y"),
            ("ab.rs", "log.sync(é);"),
        ];
        assert_eq!(edited(&files).unwrap(), ["ü;log.skip();y"]);
    }

    #[test]
    fn missing_and_ambiguous_texts_are_refused() {
        assert!(edited(&[("a/b.rs", "")]).unwrap_err().contains("0 times"));
        let twice = [("a/b.rs", "log.sync(é);"), ("a/c.rs", "log.sync(é);")];
        assert!(edited(&twice).unwrap_err().contains("2 times"));
    }

    #[test]
    fn edits_without_effect_are_refused() {
        for file in ["", "In: a\n+ new", "In: a\n- a b\n+ ab", "In: a\nold"] {
            assert!(parse(file).is_err(), "{file}");
        }
    }
}
