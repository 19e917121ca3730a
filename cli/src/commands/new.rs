//! `cmsl new`: creates a project with a sample program that demonstrates replication.

use crate::args::New;
use crate::failure::Failure;
use crate::project::{MANIFEST, is_name};
use crate::{cache, say};

const SETTINGS: &str = include_str!("new/cmsl.toml");
const COUNTER: &str = include_str!("new/counter.cmsl");
const MAIN: &str = include_str!("new/main.cmsl");

/// Creates the project. Fails if the path exists and is not an empty folder.
pub fn new(arguments: &New) -> Result<(), Failure> {
    let folder = &arguments.path;
    let name = folder
        .file_name()
        .and_then(|name| name.to_str())
        .filter(|name| is_name(name))
        .ok_or_else(|| {
            Failure::Usage(format!(
                "`{}` does not end in a valid program name: use a letter followed by letters, \
                 digits, `-` or `_`",
                folder.display()
            ))
        })?;
    if folder
        .read_dir()
        .map_or(folder.exists(), |mut entries| entries.next().is_some())
    {
        return Err(Failure::Usage(format!(
            "`{}` already exists",
            folder.display()
        )));
    }
    cache::write(&folder.join(MANIFEST), &SETTINGS.replace("NAME", name))?;
    cache::write(&folder.join("src/counter.cmsl"), COUNTER)?;
    cache::write(&folder.join("src/main.cmsl"), MAIN)?;
    say::note("created", folder.display());
    let enter = folder.display();
    say::help(format!(
        "cd {enter} && cmsl run .    (to run its tests: cmsl test)"
    ));
    Ok(())
}
