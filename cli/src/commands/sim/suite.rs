//! Finds the tests of a project.
//!
//! A *suite* is the tests of one executable. The program itself is the first, and each file in the
//! project's folder `tests` is another. A file there that has a `main` and no tests is a test as a whole.

use super::compiled::Compiled;
use crate::cache::Cache;
use crate::failure::Failure;
use crate::project::Project;
use cmsl_parser::diagnostic::nearest;
use std::collections::BTreeSet;
use std::path::Path;

pub(in crate::commands) struct Suite {
    pub compiled: Compiled,
    pub tests: Vec<Test>,
}

pub(in crate::commands) struct Test {
    pub name: String,
    pub file: String,
    /// `FILE:LINE:COLUMN`
    pub position: String,
}

/// Whether a name is that of a test that is a whole program.
pub(super) fn is_program(name: &str) -> bool {
    name.starts_with("tests/") && name.ends_with(".cmsl")
}

/// Returns the suites that have tests. `path` is the project as the user has named it.
pub(in crate::commands) fn all(
    project: &Project,
    path: &Path,
    cache: &Cache,
) -> Result<Vec<Suite>, Failure> {
    let mut roots = vec![project.source.clone()];
    if path.extension().is_none_or(|it| it != "cmsl") || path.is_dir() {
        roots.extend(
            project
                .test_files()?
                .into_iter()
                .filter(|it| *it != project.source),
        );
    }
    let (mut suites, mut seen, mut names) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for root in roots {
        let compiled = Compiled::of(project.for_tests(&root), cache)?;
        let mut tests = declared_in(&compiled);
        // A file that several suites import has its tests run by the first.
        tests.retain(|test| seen.insert(test.position.clone()));
        if tests.is_empty() && root != project.source {
            let whole = Project {
                tests: project.tests,
                ..compiled.project.clone()
            };
            suites.extend(
                as_one_test(&compiled)
                    .map(|test| {
                        let compiled = Compiled::of(whole, cache)?;
                        Ok(Suite {
                            compiled,
                            tests: vec![test],
                        })
                    })
                    .transpose()?,
            );
            continue;
        }
        if let Some(test) = tests.iter().find(|it| !names.insert(it.name.clone())) {
            let (position, name) = (&test.position, &test.name);
            return Err(Failure::ProgramError(format!(
                "{position}: another file already has a test {name:?}; rename one of them"
            )));
        }
        suites.extend((!tests.is_empty()).then_some(Suite { compiled, tests }));
    }
    Ok(suites)
}

fn declared_in(compiled: &Compiled) -> Vec<Test> {
    let Some(origin) = compiled.origin() else {
        return Vec::new();
    };
    let test = |(id, name)| {
        let span = origin.program().function(id).span;
        let (file, position) = (origin.file(span).to_owned(), origin.place(span));
        Test {
            name,
            file,
            position,
        }
    };
    origin.program().tests().map(test).collect()
}

fn as_one_test(compiled: &Compiled) -> Option<Test> {
    let origin = compiled.origin()?;
    let span = origin.program().function(origin.program().main?).span;
    let (root, file) = (&compiled.project.source, origin.file(span));
    // The `main` of the program itself may have been imported.
    (Path::new(file) == crate::front::shown(root)).then(|| Test {
        name: format!("tests/{}", root.file_name().unwrap_or_default().display()),
        file: file.to_owned(),
        position: origin.place(span),
    })
}

/// Returns the program that runs the test with this name.
pub(super) fn containing(
    name: &str,
    project: &Project,
    path: &Path,
    cache: &Cache,
) -> Result<Compiled, Failure> {
    let mut suites = all(project, path, cache)?;
    let has_it = |suite: &Suite| suite.tests.iter().any(|it| it.name == name);
    if let Some(index) = suites.iter().position(has_it) {
        return Ok(suites.swap_remove(index).compiled);
    }
    let names = suites
        .iter()
        .flat_map(|it| &it.tests)
        .map(|it| it.name.as_str());
    let help = match nearest(name, names) {
        Some(near) => format!("did you mean {near:?}?"),
        None => "`cmsl test --list` prints their names".to_owned(),
    };
    Err(Failure::Usage(format!("there is no test {name:?}; {help}")))
}
