//! The versions of the crates that a program is built with.
//!
//! `cmsl` contains the lock file of the runtime. The file `cmsl.lock` in the project adds the crates that
//! its own dependencies need. Every build starts from these two, so the cache has no say in the versions.

use crate::failure::Failure;
use crate::project::Project;
use crate::{cache, say};
use cmsl_codegen::Tests;
use serde::{Deserialize, Deserializer, Serialize, de};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

const FILE: &str = "cmsl.lock";
/// Stands for the version of the generated crate, which differs between machines.
const PROGRAM_VERSION: &str = "0.0.0-cmsl";
const HEADER: &str =
    "# Written by cmsl: the versions of this project's dependencies. Keep it in version control.\n";

/// The part of cargo's format that determines versions. Cargo derives the rest.
#[derive(Deserialize, Serialize)]
struct Lock {
    version: u32,
    #[serde(default)]
    package: Vec<Package>,
}

#[derive(Deserialize, Serialize)]
struct Package {
    name: String,
    #[serde(deserialize_with = "valid_version")]
    version: String,
    /// `None` for a path dependency.
    source: Option<String>,
    checksum: Option<String>,
    /// Tells which version is meant, if a requirement admits several of the locked ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    dependencies: Vec<String>,
    /// Whether the project's requirements have ruled out the later version in the runtime's lock file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    held_back: bool,
}

fn valid_version<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let text = String::deserialize(from)?;
    semver::Version::parse(&text).map_err(de::Error::custom)?;
    Ok(text)
}

impl Package {
    /// Whether this is the same crate as `other`, in the same or a later compatible version.
    fn replaces(&self, other: &Self) -> bool {
        let is_compatible = || {
            let requirement = semver::VersionReq::parse(&other.version).ok()?;
            Some(requirement.matches(&self.version.parse().ok()?))
        };
        (&self.name, &self.source) == (&other.name, &other.source) && is_compatible() == Some(true)
    }
}

impl Lock {
    fn parse(bytes: impl AsRef<[u8]>) -> Result<Self, String> {
        let bytes = bytes.as_ref();
        let at = |offset: usize, why: &str| {
            let before = bytes.iter().take(offset).filter(|byte| **byte == b'\n');
            format!("line {}: {why}", 1 + before.count())
        };
        let text = str::from_utf8(bytes).map_err(|why| at(why.valid_up_to(), "invalid UTF-8"))?;
        toml::from_str(text).map_err(|why| at(why.span().map_or(0, |it| it.start), why.message()))
    }

    fn text(&self) -> Result<String, String> {
        toml::to_string(self).map_err(|why| why.to_string())
    }
}

/// Joins the runtime's lock file and the project's, for a generated crate of this name and version.
fn merged(packed: &str, own: &[u8], (name, version): (&str, &str)) -> Result<String, String> {
    let (mut packed, mut own) = (Lock::parse(packed)?, Lock::parse(own)?);
    packed.package.retain(|it| it.source.is_some());
    own.package
        .retain(|it| it.held_back || !packed.package.iter().any(|other| other.replaces(it)));
    for mut it in own.package {
        packed
            .package
            .retain(|other| !other.replaces(&it) && !it.replaces(other));
        if it.version == PROGRAM_VERSION {
            name.clone_into(&mut it.name);
            version.clone_into(&mut it.version);
        }
        it.held_back = false;
        packed.package.push(it);
    }
    packed.text()
}

/// Returns the part of a resolved lock file that the runtime's does not have.
fn own_part(packed: &str, resolved: &str) -> Result<Lock, String> {
    let (packed, all, mut own) = (
        Lock::parse(packed)?,
        Lock::parse(resolved)?,
        Lock::parse(resolved)?,
    );
    let is_packed = |it: &Package| {
        packed
            .package
            .iter()
            .any(|other| other.replaces(it) && it.replaces(other))
    };
    own.package.retain(|it| !is_packed(it));
    for it in &mut own.package {
        it.held_back = packed.package.iter().any(|other| other.replaces(it));
        if it.version.starts_with(PROGRAM_VERSION) {
            PROGRAM_VERSION.clone_into(&mut it.version);
        }
        // A bare name may be ambiguous once the files are joined.
        for name in &mut it.dependencies {
            if let Some(named) = all
                .package
                .iter()
                .find(|other| other.name == *name && other.source.is_some())
            {
                *name = format!("{name} {}", named.version);
            }
        }
    }
    Ok(own)
}

/// Returns the `Cargo.lock` from which a build of the project starts.
pub fn initial(project: &Project) -> Result<String, Failure> {
    let (path, packed) = (project.folder.join(FILE), cache::packed_lock());
    if project.dependencies.is_empty() {
        return Ok(packed.to_owned());
    }
    let name = crate::front::package_name(&project.name);
    let version = crate::front::crate_version(&project.source);
    match fs::read(&path) {
        Err(why) if why.kind() == ErrorKind::NotFound => Ok(packed.to_owned()),
        Err(why) => Err(Failure::file("read", &path, &why)),
        Ok(own) => merged(packed, &own, (&name, &version)).map_err(|why| {
            Failure::world_with_help(
                format!("cannot read {}: {why}", path.display()),
                "restore the file from version control, or delete it to choose the versions again",
            )
        }),
    }
}

/// Saves the versions that cargo has added in its lock file `resolved`. A failure is only a warning,
/// because the project may be read-only.
pub fn record(project: &Project, resolved: &Path) {
    let path = project.folder.join(FILE);
    let write = || {
        let resolved = fs::read_to_string(resolved).map_err(|why| why.to_string())?;
        let own = own_part(cache::packed_lock(), &resolved)?;
        for Package { name, version, .. } in own.package.iter().filter(|it| it.held_back) {
            say::warning(format!(
                "{FILE} keeps {name} at {version}, which is older than the version that this release \
                 was tested with; if your dependencies no longer require that, delete its `held_back` line"
            ));
        }
        let text = format!("{HEADER}{}", own.text()?);
        let is_current = match fs::read_to_string(&path) {
            Ok(old) => old.lines().eq(text.lines()),
            Err(_) => own.package.iter().all(|it| it.source.is_none()),
        };
        if is_current {
            return Ok(());
        }
        // Another `cmsl` may be reading it.
        let beside = path.with_added_extension(format!("new-{}", std::process::id()));
        let written = fs::write(&beside, text).and_then(|()| fs::rename(&beside, &path));
        let _ = fs::remove_file(&beside);
        written.map_err(|why| why.to_string())
    };
    // The crate of the tests has another name, which would change the file back and forth.
    if !project.dependencies.is_empty()
        && project.tests == Tests::Omitted
        && let Err(why) = write()
    {
        let path = path.display();
        say::warning(format!(
            "cannot write {path}: {why}; make the folder writable, or later builds may use other \
             versions of the dependencies"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock(version: &str) -> String {
        format!(
            "version = 4\n[[package]]\nname = 'a'\nversion = '{version}'\nsource = 'registry+r'\n"
        )
    }

    #[test]
    fn next_build_starts_from_what_cargo_has_resolved() {
        for version in ["1.2.0", "1.5.0", "1.6.0"] {
            let resolved = lock(version)
                + "[[package]]\nname = 'app'\nversion = '0.0.0-cmsl+here'\ndependencies = ['a']\n";
            let own = own_part(&lock("1.5.0"), &resolved).unwrap().text().unwrap();
            let next = Lock::parse(
                merged(&lock("1.5.0"), own.as_bytes(), ("app", "0.0.0-cmsl+there")).unwrap(),
            )
            .unwrap()
            .package;
            assert_eq!(
                Vec::from_iter(next.iter().map(|it| &it.version)),
                [version, "0.0.0-cmsl+there"]
            );
            assert_eq!(next[1].dependencies, [format!("a {version}")]);
        }
    }

    #[test]
    fn later_of_two_compatible_versions_wins() {
        for (packed, own, expected) in [
            ("1.10.0", "1.9.3", &["1.10.0"][..]),
            ("1.2.0", "1.2.1", &["1.2.1"]),
            ("1.2.0+a", "1.2.0+a", &["1.2.0+a"]),
            ("0.2.0", "0.1.9", &["0.2.0", "0.1.9"]),
        ] {
            let merged =
                Lock::parse(merged(&lock(packed), lock(own).as_bytes(), ("", "")).unwrap())
                    .unwrap();
            assert_eq!(
                Vec::from_iter(merged.package.iter().map(|it| &it.version)),
                expected
            );
        }
    }
}
