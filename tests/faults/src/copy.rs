//! A scratch copy of the project in which faults are planted. Its build artefacts are kept for the
//! next run.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use cmsl_faults::Sources;

use crate::fault::Fault;

/// Folders that are not copied.
const NOT_COPIED: [&str; 2] = ["target", ".git"];

/// The paths of the original project, its copy, and the copy's target folder.
#[derive(Debug)]
pub struct Copy {
    project: PathBuf,
    copy: PathBuf,
    products: PathBuf,
    sources: Sources,
}

impl Copy {
    /// Copies the project to a folder next to this executable, or updates an existing copy.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read or written.
    pub fn of(project: &Path) -> Result<Copy, String> {
        let itself = std::env::current_exe().map_err(|error| error.to_string())?;
        let folder = itself.with_file_name("with-faults");
        let copy = Copy {
            project: project.to_owned(),
            copy: folder.join("project"),
            products: folder.join("target"),
            sources: Sources::read(project).map_err(|error| error.to_string())?,
        };
        copy_folder(project, &copy.copy)
            .map_err(|error| format!("cannot copy the project: {error}"))?;
        Ok(copy)
    }

    /// Applies the fault's edits to the copy.
    ///
    /// # Errors
    ///
    /// Fails if an edit does not apply or a file cannot be written.
    pub fn plant(&self, fault: &Fault) -> Result<(), String> {
        for (file, text) in self.sources.edited(&fault.edits)? {
            let path = self.copy.join(&file);
            fs::write(&path, text).map_err(|error| format!("{}: {error}", path.display()))?;
        }
        Ok(())
    }

    /// Restores the files that the fault changed.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read or written.
    pub fn restore(&self, fault: &Fault) -> Result<(), String> {
        for file in self.sources.edited(&fault.edits)?.keys() {
            let (from, to) = (self.project.join(file), self.copy.join(file));
            let text = fs::read(&from).and_then(|text| fs::write(&to, text));
            text.map_err(|error| format!("{}: {error}", to.display()))?;
        }
        Ok(())
    }

    /// Returns a cargo command that runs in the copy.
    #[must_use]
    pub fn cargo(&self) -> Command {
        let mut cargo = Command::new(env!("CARGO"));
        // Use the rustc of this cargo, even if a dependency's folder selects another toolchain.
        let rustc = Path::new(env!("CARGO")).with_file_name("rustc");
        if rustc.exists() {
            cargo.env("RUSTC", rustc);
        }
        cargo.current_dir(&self.copy);
        cargo.env("CARGO_TARGET_DIR", &self.products);
        // Backtraces of planted faults are not needed, so omit debug information.
        cargo.env("CARGO_PROFILE_DEV_DEBUG", "false");
        cargo
    }

    /// Returns the path of an executable built in the copy.
    #[must_use]
    pub fn executable(&self, name: &str) -> PathBuf {
        self.products.join("debug").join(name)
    }
}

/// Mirrors the folder `from` to `to`. Unchanged files are not rewritten, so that cargo does not
/// rebuild them.
fn copy_folder(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(from)? {
        let (entry, name) = entry.map(|entry| (entry.path(), entry.file_name()))?;
        if NOT_COPIED.iter().any(|foreign| name == *foreign) {
            continue;
        }
        let target = to.join(&name);
        if entry.is_symlink() {
            if !target.is_symlink() {
                std::os::unix::fs::symlink(fs::read_link(&entry)?, &target)?;
            }
        } else if entry.is_dir() {
            copy_folder(&entry, &target)?;
        } else {
            let bytes = fs::read(&entry)?;
            if fs::read(&target).ok().as_ref() != Some(&bytes) {
                fs::write(&target, bytes)?;
                fs::set_permissions(&target, fs::metadata(&entry)?.permissions())?;
            }
        }
        names.insert(name);
    }
    for entry in fs::read_dir(to)? {
        let entry = entry?;
        if !names.contains(&entry.file_name()) {
            let path = entry.path();
            let is_folder = path.is_dir() && !path.is_symlink();
            if is_folder {
                fs::remove_dir_all(&path)?;
            } else {
                fs::remove_file(&path)?;
            }
        }
    }
    Ok(())
}
