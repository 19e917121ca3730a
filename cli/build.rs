//! Embeds the sources of the runtime's crates, and the lock file, in the `cmsl` executable.
//!
//! An installed `cmsl` therefore needs no checkout: it unpacks these files into its cache and
//! builds generated programs against them. The folder `packed` holds symlinks to the files, which
//! makes them part of this package wherever cargo obtains it. The manifests inherit from
//! the workspace, so they are rewritten to be self-contained. Nothing here uses the network.

use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// The packages, without the prefix `cmsl-`. Each has two links in `packed`: one to its `src`, and one to
/// its manifest. A single link would not do, because `cargo package` skips folders with a `Cargo.toml`.
const CRATES: [&str; 10] = [
    "base", "protocol", "storage", "net", "client", "object", "kernel", "sim", "runtime", "gateway",
];

fn main() -> Result<(), Box<dyn Error>> {
    let packed = PathBuf::from(variable("CARGO_MANIFEST_DIR")?).join("packed");
    let lock_path = packed.join("lock.toml");
    println!("cargo::rerun-if-changed={}", lock_path.display());
    let root = read_table(&packed.join("workspace.toml"))?;

    let mut code = String::new();
    writeln!(code, "pub const CRATES: &[&str] = &{CRATES:?};")?;
    writeln!(code, "pub(crate) const FILES: &[(&str, &str)] = &[")?;
    for link in CRATES {
        // As in the repository, the other crates are inside the folder of the facade.
        let (folder, up) = match link {
            "runtime" => (String::new(), "."),
            _ => (format!("{link}/"), ".."),
        };
        let manifest = stand_alone(
            &read_table(&packed.join(format!("{link}.toml")))?,
            &root,
            up,
        )?;
        writeln!(code, "    (\"{folder}Cargo.toml\", {manifest:?}),")?;
        let (link, mut sources) = (packed.join(link), Vec::new());
        collect(&link, &mut sources)?;
        sources.sort();
        for source in &sources {
            let name = format!("{folder}src/{}", source.strip_prefix(&link)?.display());
            let path = source.to_str().ok_or("a path is not UTF-8")?;
            writeln!(code, "    ({name:?}, include_str!({path:?})),")?;
        }
    }
    writeln!(code, "];")?;
    let lock = lock_path.to_str().ok_or("a path is not UTF-8")?;
    writeln!(
        code,
        "pub(crate) const LOCK: &str = include_str!({lock:?});"
    )?;
    fs::write(PathBuf::from(variable("OUT_DIR")?).join("packed.rs"), code)?;
    Ok(())
}

fn variable(name: &str) -> Result<String, String> {
    std::env::var(name).map_err(|_| format!("cargo did not set {name}"))
}

fn read_table(path: &Path) -> Result<Table, Box<dyn Error>> {
    println!("cargo::rerun-if-changed={}", path.display());
    Ok(fs::read_to_string(path)?.parse::<Table>()?)
}

fn collect(folder: &Path, sources: &mut Vec<PathBuf>) -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={}", folder.display());
    let is_source = |it: &str| ["rs", "html", "css", "js"].contains(&it);
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, sources)?;
        } else if path
            .extension()
            .and_then(|it| it.to_str())
            .is_some_and(is_source)
        {
            sources.push(path);
        }
    }
    Ok(())
}

/// Returns a manifest with inherited values resolved, and without tests, benches and
/// lints. `up` leads from the crate to the folder of the facade.
fn stand_alone(manifest: &Table, root: &Table, up: &str) -> Result<String, Box<dyn Error>> {
    let workspace = table(root, "workspace")?;
    let mut package = inherit(
        table(manifest, "package")?,
        table(workspace, "package")?,
        "package",
    )?;
    package.remove("readme");
    let mut dependencies = Table::new();
    let shared = table(workspace, "dependencies")?;
    for (name, value) in table(manifest, "dependencies")? {
        dependencies.insert(name.clone(), dependency(name, value, shared, up)?);
    }
    let mut alone = Table::new();
    alone.insert("package".into(), Value::Table(package));
    if let Some(features) = manifest.get("features") {
        alone.insert("features".into(), features.clone());
    }
    alone.insert("dependencies".into(), Value::Table(dependencies));
    Ok(toml::to_string(&alone)?)
}

fn table<'a>(parent: &'a Table, key: &str) -> Result<&'a Table, String> {
    parent
        .get(key)
        .and_then(Value::as_table)
        .ok_or_else(|| format!("no table `{key}`"))
}

fn inherits(value: &Value) -> bool {
    value.get("workspace").and_then(Value::as_bool) == Some(true)
}

fn inherit(own: &Table, shared: &Table, what: &str) -> Result<Table, String> {
    let mut resolved = Table::new();
    for (key, value) in own {
        let value = if inherits(value) {
            shared
                .get(key)
                .ok_or_else(|| format!("the workspace's {what} has no `{key}`"))?
        } else {
            value
        };
        resolved.insert(key.clone(), value.clone());
    }
    Ok(resolved)
}

fn dependency(name: &str, value: &Value, shared: &Table, up: &str) -> Result<Value, String> {
    if !inherits(value) {
        return Ok(value.clone());
    }
    let base = shared
        .get(name)
        .ok_or_else(|| format!("the workspace has no `{name}`"))?;
    let mut resolved = match base {
        Value::Table(table) => table.clone(),
        version => Table::from_iter([("version".to_owned(), version.clone())]),
    };
    for (key, value) in value.as_table().into_iter().flatten() {
        match (key.as_str(), resolved.get_mut(key), value) {
            ("workspace", _, _) => {}
            ("features", Some(Value::Array(features)), Value::Array(more)) => {
                features.extend(more.iter().cloned());
            }
            _ => {
                resolved.insert(key.clone(), value.clone());
            }
        }
    }
    if let Some(Value::String(path)) = resolved.get_mut("path") {
        *path = path.replacen("runtime", up, 1);
    }
    Ok(Value::Table(resolved))
}
