//! The part of a backup that says which servers show the same instant. Formats 1 and 2 have none.

use super::selection::title;
use super::{Failed, SUPPLEMENT, Source};
use crate::admin::wait::describe_method;
use crate::capture::{LostWork, Report};
use crate::directory::{Catalogue, Entry};
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_base::wire_struct;
use cmsl_object::Program;

pub(super) const MANIFEST: ServerId = ServerId(ServerId::DIRECTORY.0 | SUPPLEMENT);

#[derive(Debug, Default)]
pub(super) struct Manifest {
    /// The servers of the instant. One with an open method has the hash of the code that can resume it, or 0.
    captured: SortedMap<ServerId, Option<u64>>,
    /// The reasons why the backup may not show one instant.
    pub flaws: Vec<String>,
    /// Descriptions of the methods that were unfinished.
    notes: Vec<String>,
}

wire_struct!(Manifest, 3, { captured, flaws, notes });

fn unanswered_calls(title: &str) -> String {
    format!("{title} had made calls with `invoke` that were still unanswered, and may be missing")
}

impl Manifest {
    /// Describes a backup without an instant.
    pub fn separate(why: &str) -> Self {
        let flaws = vec![format!(
            "the servers were copied at different times, because {why}"
        )];
        Self {
            flaws,
            ..Self::default()
        }
    }

    /// Describes a backup from the selected servers and the reports of their images.
    pub fn of<'a>(
        servers: impl Iterator<Item = (&'a Entry, Option<&'a Report>)>,
        lost: &[LostWork],
    ) -> Self {
        let mut manifest = Self::default();
        manifest.captured.insert(ServerId::DIRECTORY, None);
        for (entry, report) in servers {
            manifest.add(entry, report);
        }
        manifest.flaws.extend(lost.iter().map(|LostWork { title, method, .. }| match method {
            Some(name) => format!(
                "{title} is not durable and was in {}, whose changes to other servers may be incomplete",
                describe_method(name)
            ),
            None => unanswered_calls(title),
        }));
        manifest
    }

    fn add(&mut self, entry: &Entry, report: Option<&Report>) {
        let title = title(entry);
        let Some(report) = report else {
            let why = match entry.properties().has_log {
                true => "it was not available at their instant",
                false => "its protocol has no log",
            };
            return self.flaws.push(format!(
                "{title} was copied after the other servers, because {why}"
            ));
        };
        let code = report
            .open_method
            .as_ref()
            .map(|_| report.code.unwrap_or(0));
        self.captured.insert(entry.id, code);
        if report.has_invocations {
            self.flaws.push(unanswered_calls(&title));
        }
        self.notes.extend(match (&report.open_method, &report.stuck_method) {
            (Some(name), _) if entry.all_execute() => Some(format!(
                "{title} was in {}, so the backup can be restored only with the program that the hosts run now",
                describe_method(name)
            )),
            (Some(name), _) => Some(format!(
                "{title} was in {}, which resumes after a restore with the program that began it",
                describe_method(name)
            )),
            (None, Some(name)) => Some(format!("{title} was blocked by {}; the backup has the state before it", describe_method(name))),
            (None, None) => None,
        });
    }

    pub fn stored_in(whole: &impl Source) -> Result<Self, Failed> {
        if whole.length(MANIFEST).is_none() {
            return Ok(Self::default());
        }
        Self::from_bytes(&whole.read(MANIFEST)?).map_err(|why| {
            Failed::new(format_args!(
                "cannot read the manifest of the backup: {why}"
            ))
        })
    }

    pub fn is_captured(&self, server: ServerId) -> bool {
        self.captured.contains_key(&server)
    }

    pub fn has_open_method(&self, server: ServerId) -> bool {
        matches!(self.captured.get(&server), Some(Some(_)))
    }

    pub fn is_consistent(&self) -> bool {
        self.is_captured(ServerId::DIRECTORY) && self.flaws.is_empty()
    }

    pub fn remarks(&self) -> Vec<String> {
        let flaws = self.flaws.iter().map(|it| format!("warning: {it}"));
        flaws
            .chain(self.notes.iter().map(|it| format!("note: {it}")))
            .collect()
    }

    /// Like `remarks`, and also warns of the open methods that this program cannot resume.
    pub fn remarks_for(&self, program: &Program, catalogue: &Catalogue) -> Vec<String> {
        let mut remarks = self.remarks();
        for entry in catalogue.entries() {
            if let Some(Some(code)) = self.captured.get(&entry.id)
                && program
                    .class(&entry.class)
                    .is_some_and(|it| it.code != *code)
            {
                remarks.push(format!(
                    "warning: this program may be unable to resume the method of {}, because its code has changed. \
                     Restore with the former program, or give the method up with `kernel abandon {}`",
                    title(entry),
                    entry.id.0
                ));
            }
        }
        remarks
    }
}
