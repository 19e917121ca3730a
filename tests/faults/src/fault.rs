//! Fault files. Each is a patch that introduces a bug, with a header that describes the bug and
//! names the checks that must detect it.
//!
//! ```text
//! Wrong: a vote is sent before it is durable. …
//! With: protocol/without_assertions
//! Noticed by: laboratory seeds 0 500
//! --- a/runtime/src/protocol/executive/acceptor.rs
//! +++ b/runtime/src/protocol/executive/acceptor.rs
//! @@ …
//! ```
//!
//! `With` names a `.diff` file in `tests/faults` that is applied first.

use std::collections::BTreeMap;
use std::path::Path;

use crate::check::Check;

/// Location of the fault files, relative to the project root.
const FOLDER: &str = "tests/faults";

/// A parsed fault file.
#[derive(Debug)]
pub struct Fault {
    /// Path of the file relative to `tests/faults`, without the extension.
    pub name: String,
    /// Description of the bug.
    pub wrong: String,
    /// Checks that must each detect the bug.
    pub noticed_by: Vec<Check>,
    /// The diffs, in the order in which they are applied.
    diffs: Vec<String>,
}

/// Reads all faults of the project, sorted by name.
///
/// # Errors
///
/// Fails if a fault file cannot be read or parsed.
pub fn all(project: &Path) -> Result<Vec<Fault>, String> {
    let mut faults = Vec::new();
    for folder in entries(&project.join(FOLDER))? {
        for file in entries(&folder).unwrap_or_default() {
            if file.extension().is_some_and(|ending| ending == "patch") {
                faults.push(Fault::read(project, &file)?);
            }
        }
    }
    faults.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(faults)
}

fn entries(folder: &Path) -> Result<Vec<std::path::PathBuf>, String> {
    let entries = std::fs::read_dir(folder).map_err(|error| error_at(folder, &error))?;
    Ok(entries.flatten().map(|entry| entry.path()).collect())
}

fn error_at(path: &Path, error: &dyn std::fmt::Display) -> String {
    format!("{}: {error}", path.display())
}

fn text(path: &Path) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|error| error_at(path, &error))
}

impl Fault {
    fn read(project: &Path, path: &Path) -> Result<Fault, String> {
        // Skip the extra header lines that `git diff` writes for each file.
        let is_for_git =
            |line: &&str| line.starts_with("diff --git ") || line.starts_with("index ");
        let whole = text(path)?;
        let whole: String = whole
            .split_inclusive('\n')
            .filter(|line| !is_for_git(line))
            .collect();
        let name = path.with_extension("");
        let name = name.strip_prefix(project.join(FOLDER)).unwrap_or(&name);
        let (head, diff) = whole
            .find("\n--- a/")
            .map(|at| whole.split_at(at + 1))
            .ok_or_else(|| error_at(path, &"the file contains no diff"))?;
        let mut fault = Fault {
            name: name.display().to_string(),
            wrong: String::new(),
            noticed_by: Vec::new(),
            diffs: Vec::new(),
        };
        for line in head.lines().filter(|line| !line.is_empty()) {
            let (key, value) = line.split_once(": ").unwrap_or((line, ""));
            match key {
                "Wrong" => fault.wrong = value.to_owned(),
                "With" => {
                    let other = project.join(FOLDER).join(value).with_extension("diff");
                    fault.diffs.push(text(&other)?);
                }
                "Noticed by" => {
                    let check = Check::of_text(value);
                    fault
                        .noticed_by
                        .push(check.map_err(|why| error_at(path, &why))?);
                }
                _ => return Err(error_at(path, &format!("unknown header line `{line}`"))),
            }
        }
        if fault.wrong.is_empty() || fault.noticed_by.is_empty() {
            let needed = "the header needs a `Wrong: …` line and a `Noticed by: …` line";
            return Err(error_at(path, &needed));
        }
        fault.diffs.push(diff.to_owned());
        Ok(fault)
    }

    /// Returns the patched contents of each file that the fault changes, by path.
    ///
    /// # Errors
    ///
    /// Fails if a diff no longer applies or changes nothing.
    pub fn files(&self, project: &Path) -> Result<BTreeMap<String, String>, String> {
        let mut files = BTreeMap::new();
        for diff in &self.diffs {
            for part in parts(diff) {
                let wrong = |why: String| format!("{}: {why}", self.name);
                let header = part.lines().next().unwrap_or_default();
                let file = header.trim_start_matches("--- a/").to_owned();
                let before = match files.remove(&file) {
                    Some(before) => before,
                    None => text(&project.join(&file))?,
                };
                let patch =
                    diffy::Patch::from_str(part).map_err(|error| wrong(error.to_string()))?;
                let after = diffy::apply(&before, &patch);
                let after = after.map_err(|error| wrong(format!("{file}: {error}")))?;
                if after == before {
                    return Err(wrong(format!("{file}: the diff changes nothing")));
                }
                files.insert(file, after);
            }
        }
        Ok(files)
    }
}

/// Splits a diff into one part per file.
fn parts(diff: &str) -> Vec<&str> {
    let begins = diff.match_indices("--- a/").map(|(at, _)| at);
    let begins: Vec<usize> = begins
        .filter(|at| *at == 0 || diff[..*at].ends_with('\n'))
        .collect();
    let ends = begins.iter().skip(1).copied().chain([diff.len()]);
    begins
        .iter()
        .zip(ends)
        .map(|(from, to)| &diff[*from..to])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_still_applies() {
        let project = crate::project();
        let faults = all(&project).unwrap();
        let why = |fault: &Fault| fault.files(&project).err();
        let outdated: Vec<String> = faults.iter().filter_map(why).collect();
        assert!(outdated.is_empty(), "{}", outdated.join("\n"));
        assert!(faults.len() >= 80, "found only {} faults", faults.len());
    }
}
