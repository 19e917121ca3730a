//! `cmsl check`: reports diagnostics and, on request, the results of the compiler's analyses.

use crate::args::{Check, MessageFormat};
use crate::failure::Failure;
use crate::project::{MANIFEST, Project};
use crate::{front, say};
use cmsl_codegen::ir::Program;
use cmsl_codegen::{Loaded, report};
use cmsl_runtime::schema::Schema;
use std::path::Path;

/// Reports the diagnostics of each program. Fails if any has an error.
pub fn check(arguments: &Check) -> Result<(), Failure> {
    let mut worst = None;
    for path in &arguments.files {
        match check_one(path, arguments) {
            Ok(()) => {}
            // Continue with the other programs. The first failure determines the exit status.
            Err(failure) => {
                failure.report();
                worst.get_or_insert(failure);
            }
        }
    }
    match worst {
        None => Ok(()),
        Some(failure) => Err(Failure::Reported(failure.status())),
    }
}

fn check_one(path: &Path, arguments: &Check) -> Result<(), Failure> {
    let project = Project::open(path)?;
    let deployed = match (&arguments.against, &project.deployed) {
        (Some(path), _) if path.is_dir() => {
            Some(Schema::open(&path.join("schema.json")).map_err(Failure::Usage)?)
        }
        (Some(path), _) => Some(Schema::open(path).map_err(Failure::Usage)?),
        (None, Some(path)) => {
            let named = |why| Failure::ProgramError(format!("`deployed` in {MANIFEST}: {why}"));
            Some(Schema::open(&front::shown(path)).map_err(named)?)
        }
        (None, None) => None,
    };
    let (program, loaded) = front::check(&project, deployed.as_ref(), arguments.message_format)?;
    front::check_tests(&program, &loaded, arguments.message_format)?;
    front::warn_of_direct_uses(&project, arguments.message_format)?;
    if arguments.effects {
        effects(&program, &loaded, arguments.message_format)?;
    }
    if arguments.explain_parallel {
        explain_parallel(&program, &loaded, arguments.message_format)?;
    }
    Ok(())
}

fn explain_parallel(
    program: &Program,
    loaded: &Loaded,
    format: MessageFormat,
) -> Result<(), Failure> {
    match format {
        MessageFormat::Human => say::print(&report::parallel_loops(program, &loaded.sources)),
        MessageFormat::Json => {
            let loops = program.loops.iter();
            say::json_lines(loops.map(|item| front::loop_json(&loaded.sources, item)))
        }
    }
}

fn effects(program: &Program, loaded: &Loaded, format: MessageFormat) -> Result<(), Failure> {
    let rows = report::effects(program);
    match format {
        MessageFormat::Human => say::print(&report::effects_table(&rows)),
        MessageFormat::Json => {
            let lines = rows
                .iter()
                .map(|row| front::effects_json(&loaded.sources, row));
            say::json_lines(lines)
        }
    }
}
