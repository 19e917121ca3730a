//! Shows what an upgrade would do to the data, by running the program's migrations on a copy of each server.

use super::restore::check;
use super::selection::title;
use super::{Failed, counted, print_remarks};
use crate::directory::Entry;
use cmsl_base::identity::WAITING_VERSION;
use cmsl_base::schema::migration::REHEARSED;
use cmsl_base::wire::Part;
use cmsl_object::Program;
use std::collections::BTreeSet;

/// Maximum number of warnings that are printed.
const WARNINGS_MAX: usize = 20;

#[derive(Default)]
pub(super) struct Rehearsal {
    migrations: BTreeSet<String>,
    /// The number of servers that have needed one of them.
    servers: usize,
    warnings: Vec<String>,
}

impl Rehearsal {
    /// Loads a server's state, and migrates it.
    pub fn add(&mut self, program: &Program, entry: &Entry, state: &Part) -> Result<(), Failed> {
        let (mut service, title) = (check(program, entry, state)?, title(entry));
        let warnings = service.take_warnings().into_iter();
        (self.warnings).extend(warnings.map(|it| format!("warning: {title}: {it}")));
        let names = service.rehearse_migrations();
        let mut names = names.map_err(|why| Failed::new(format_args!("{title}: {why}")))?;
        self.servers += usize::from(!names.is_empty());
        self.migrations.append(&mut names);
        Ok(())
    }

    /// Fails if the servers could not run their migrations under this cluster version.
    pub fn check_version(&self, version: u16) -> Result<(), Failed> {
        match self
            .migrations
            .first()
            .filter(|_| version < WAITING_VERSION)
        {
            Some(name) => Err(Failed::new(format_args!(
                "the migration `{name}` needs cluster version {WAITING_VERSION}; first upgrade the hosts \
                 to this release without it, and run `kernel finalize`"
            ))),
            None => Ok(()),
        }
    }

    /// Prints the warnings. Returns the end of the summary line.
    pub fn finish(mut self) -> String {
        if let Some(more) = self.warnings.len().checked_sub(WARNINGS_MAX + 1) {
            self.warnings.truncate(WARNINGS_MAX);
            self.warnings
                .push(format!("note: further warnings omitted: {}", more + 1));
        }
        print_remarks(&self.warnings);
        if self.migrations.is_empty() {
            return String::new();
        }
        let names = Vec::from_iter(self.migrations).join(", ");
        format!(
            "; {REHEARSED} {names} on a copy of {}",
            counted(self.servers)
        )
    }
}
