//! Fault files. Each has the edits that introduce a bug, after a header that describes the bug and
//! names the checks that must detect it.
//!
//! ```text
//! Wrong: a vote is sent before it is durable. …
//! With: protocol/without_assertions
//! Noticed by: laboratory seeds 0 500
//!
//! In: runtime
//! - …
//! + …
//! ```
//!
//! `With` names an `.edits` file in `tests/faults` that is applied first.

use std::path::Path;

use cmsl_faults::{Edit, parse};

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
    /// The edits, in the order in which they are applied.
    pub edits: Vec<Edit>,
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
            if file.extension().is_some_and(|ending| ending == "fault") {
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
        let whole = text(path)?;
        let name = path.with_extension("");
        let name = name.strip_prefix(project.join(FOLDER)).unwrap_or(&name);
        let (header, edits) = parse(&whole).map_err(|why| error_at(path, &why))?;
        let mut fault = Fault {
            name: name.display().to_string(),
            wrong: String::new(),
            noticed_by: Vec::new(),
            edits: Vec::new(),
        };
        for line in header {
            let (key, value) = line.split_once(": ").unwrap_or((line, ""));
            match key {
                "Wrong" => fault.wrong = value.to_owned(),
                "With" => {
                    let other = project.join(FOLDER).join(value).with_extension("edits");
                    let (_, first) = parse(&text(&other)?).map_err(|why| error_at(&other, &why))?;
                    fault.edits.extend(first);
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
        fault.edits.extend(edits);
        Ok(fault)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_still_applies() {
        let project = crate::project();
        let faults = all(&project).unwrap();
        let sources = cmsl_faults::Sources::read(&project).unwrap();
        let why = |fault: &Fault| {
            Some(format!(
                "{}: {}",
                fault.name,
                sources.edited(&fault.edits).err()?
            ))
        };
        let outdated: Vec<String> = faults.iter().filter_map(why).collect();
        assert!(outdated.is_empty(), "{}", outdated.join("\n"));
        assert!(faults.len() >= 80, "found only {} faults", faults.len());
    }
}
