//! `cmsl build`: builds one executable, which can either run the program's `main` or act as the
//! kernel of a host.

use crate::args::Build;
use crate::cache::{self, Cache};
use crate::cargo::{Linking, Profile};
use crate::failure::Failure;
use crate::front::{self, Generated};
use crate::project::Project;
use crate::{build, say};
use cmsl_runtime::schema::Schema;
use std::path::{Path, PathBuf};

/// The file, written next to the executable, that describes the program's stored data.
const SCHEMA: &str = "schema.json";

/// Builds a program and copies its executable to the output path.
pub fn build(arguments: &Build) -> Result<(), Failure> {
    let project = Project::open(&arguments.file)?;
    let cache = Cache::open()?;
    let generated = front::compile(&project, &cache.runtime()?)?;
    let profile = Profile::of_flag(arguments.release);
    let linking = if arguments.is_static {
        Linking::Static
    } else {
        Linking::Dynamic
    };
    let built = build::executable_for(None, linking, &generated, &project, &cache, profile)?;
    let output = arguments
        .output
        .clone()
        .unwrap_or_else(|| PathBuf::from(&project.name));
    if output.is_dir() {
        return Err(Failure::Usage(format!(
            "`{}` is a folder; give the path of the executable with `-o FILE`",
            output.display()
        )));
    }
    if let Some(folder) = output.parent() {
        std::fs::create_dir_all(folder).map_err(|why| Failure::file("create", folder, &why))?;
    }
    // A running executable cannot be overwritten, but it can be replaced by a rename.
    let mut beside = output.clone().into_os_string();
    beside.push(format!(".new-{}", std::process::id()));
    let beside = PathBuf::from(beside);
    let placed = std::fs::copy(&built, &beside).and_then(|_| std::fs::rename(&beside, &output));
    placed.map_err(|why| {
        let _ = std::fs::remove_file(&beside);
        Failure::file("write", &output, &why)
    })?;
    say::note("built", output.display());
    write_schema(&generated, &project, &output.with_file_name(SCHEMA))
}

/// Writes the program's schema to `path`, for `cmsl check --against`. Leaves an existing file
/// unchanged, with a warning, in two cases: the file is not a readable schema, or it is the
/// `deployed` schema of `cmsl.toml` and its contents would change.
fn write_schema(generated: &Generated, project: &Project, path: &Path) -> Result<(), Failure> {
    let Some(origin) = &generated.origin else {
        return Ok(());
    };
    let schema = front::schema(origin.program());
    let deployed = project.deployed.as_ref();
    let is_deployed = deployed.is_some_and(|deployed| {
        let same = deployed.canonicalize().ok().zip(path.canonicalize().ok());
        same.is_some_and(|(deployed, path)| deployed == path)
    });
    if is_deployed && Schema::open(path).is_ok_and(|deployed| deployed != schema) {
        let path = path.display();
        say::warning(format!(
            "{path} is the schema of the deployed program and was not overwritten; after deploying \
             this build, remove the file and build again"
        ));
        return Ok(());
    }
    if path.exists() && Schema::open(path).is_err() {
        let path = path.display();
        say::warning(format!(
            "{path} is not a schema that this release can read and was not overwritten; use `-o` \
             to build into another folder"
        ));
        return Ok(());
    }
    cache::write(path, &schema.text())?;
    say::note("schema", path.display());
    Ok(())
}
