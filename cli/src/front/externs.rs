//! Copies the user's Rust code behind `extern "rust"` into the generated crate. The file named in
//! `cmsl.toml` becomes the module `externs`, and the folder with the same name holds its
//! submodules.

use super::Generated;
use crate::failure::Failure;
use cmsl_codegen::RustFile;
use std::fs;
use std::path::{Path, PathBuf};

/// The path of the module in the generated crate, without extension.
pub const MODULE: &str = "src/externs";
/// Maximum number of files to copy, in case the folder is a huge one named by mistake.
const FILES_MAX: usize = 1000;

/// One of the user's Rust files.
pub struct UserFile {
    /// Its path in the crate.
    pub inside: String,
    path: PathBuf,
    text: String,
}

/// Reads `file` and all Rust files below the folder with the same name.
pub fn read(file: &Path) -> Result<Vec<UserFile>, Failure> {
    let mut files = Vec::new();
    take(&mut files, file, format!("{MODULE}.rs"))?;
    let mut folders = vec![(file.with_extension(""), PathBuf::from(MODULE))];
    while let Some((folder, inside)) = folders.pop() {
        for (path, inside) in entries(&folder, &inside) {
            if path.is_dir() {
                folders.push((path, inside));
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                take(&mut files, &path, inside.to_string_lossy().into_owned())?;
            }
        }
    }
    Ok(files)
}

/// Returns the sorted entries of `folder`, each paired with its path under `inside` in the crate.
pub fn entries(folder: &Path, inside: &Path) -> Vec<(PathBuf, PathBuf)> {
    let read = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut entries: Vec<(PathBuf, PathBuf)> = read
        .map(|entry| (entry.path(), inside.join(entry.file_name())))
        // Skip dangling symlinks (editor lock files) and cache folders such as cargo's `target`.
        .filter(|(path, _)| path.exists() && !path.join("CACHEDIR.TAG").exists())
        .collect();
    entries.sort();
    entries
}

fn take(files: &mut Vec<UserFile>, file: &Path, inside: String) -> Result<(), Failure> {
    if files.len() >= FILES_MAX {
        return Err(Failure::ProgramError(format!(
            "{} and its module folder contain more than {FILES_MAX} Rust files",
            file.display()
        )));
    }
    files.push(UserFile {
        inside,
        path: file.to_path_buf(),
        text: fs::read_to_string(file).map_err(|why| Failure::file("read", file, &why))?,
    });
    Ok(())
}

/// Converts the files to the compiler's representation.
pub fn for_compiler(files: &[UserFile]) -> Vec<RustFile> {
    let files = files.iter().map(|file| RustFile {
        inside: file.inside.trim_start_matches("src/").to_owned(),
        name: super::shown(&file.path).to_string_lossy().into_owned(),
        text: file.text.clone(),
    });
    files.collect()
}

pub fn add(generated: &mut Generated, files: Vec<UserFile>) {
    for UserFile { inside, path, text } in files {
        generated.files.insert(inside.clone(), text);
        generated.user_files.push((inside, path));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn module_folder_is_copied_with_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let feed = folder.path().join("feed.rs");
        fs::create_dir_all(folder.path().join("feed/beast")).unwrap();
        fs::write(&feed, "mod decode;").unwrap();
        fs::write(folder.path().join("feed/decode.rs"), "d").unwrap();
        fs::write(folder.path().join("feed/beast/escape.rs"), "e").unwrap();
        fs::write(folder.path().join("feed/notes.txt"), "n").unwrap();
        std::os::unix::fs::symlink("me@host.1:2", folder.path().join("feed/.#decode.rs")).unwrap();
        let mut generated = Generated {
            files: BTreeMap::new(),
            user_files: Vec::new(),
            origin: None,
        };
        add(&mut generated, read(&feed).unwrap());
        let names: Vec<&String> = generated.files.keys().collect();
        let expected = [
            "src/externs.rs",
            "src/externs/beast/escape.rs",
            "src/externs/decode.rs",
        ];
        assert_eq!(names, expected);
        assert!(
            generated
                .user_files
                .contains(&("src/externs.rs".to_owned(), feed))
        );
    }
}
