//! A failing run that is shown to the user, with the files and the command that reproduce it.

use super::runs::{Outcome, Patience, Run, Runs};
use crate::failure::Failure;
use crate::say;
use serde_json::{Value, json};
use std::fmt;
use std::path::Path;

pub(super) struct Example {
    pub seed: u64,
    pub outcome: Outcome,
    /// Number of faults before shrinking.
    original_faults: usize,
    /// The command that repeats the run. Empty until the example is saved.
    replay: String,
    /// The replay file, unless the run needs no faults.
    file: Option<String>,
    diagram: Option<String>,
}

impl Example {
    pub(super) fn of(seed: u64, outcome: Outcome) -> Self {
        Self {
            seed,
            original_faults: outcome.faults.len(),
            outcome,
            replay: String::new(),
            file: None,
            diagram: None,
        }
    }

    /// Returns the example unless it is a suspected hang that ends within the full time limit.
    pub(super) fn confirmed(self, runs: &Runs) -> Result<Option<Self>, Failure> {
        if !self.outcome.is_hang() {
            return Ok(Some(self));
        }
        say::note(
            "confirming",
            "the hang, until the time limit (shorten it with --for)",
        );
        let outcome = runs.run(&self.run(runs))?;
        if !outcome.is_hang() {
            say::note("dismissed", "the run was slow, but did not hang");
        }
        Ok(outcome.is_hang().then_some(Self { outcome, ..self }))
    }

    /// Writes the replay file, if the run needs one.
    pub(super) fn save(&mut self, runs: &Runs) -> Result<(), Failure> {
        if self.outcome.faults.is_empty() {
            self.replay = runs.plan.without_faults(self.seed, runs.hosts);
            return Ok(());
        }
        // A replay that cannot be reduced already has its file.
        if !runs.plan.is_random() && self.outcome.faults.len() == self.original_faults {
            return Ok(());
        }
        let name = runs.plan.file_stem(self.seed) + ".faults";
        let text = runs
            .plan
            .file(self.seed, runs.hosts, &self.outcome.faults, Path::new("."));
        std::fs::write(&name, text)
            .map_err(|why| Failure::file("write", Path::new(&name), &why))?;
        self.replay = format!("cmsl sim --replay {name}");
        self.file = Some(name);
        Ok(())
    }

    /// Writes the diagram of the run.
    pub(super) fn draw(&mut self, runs: &Runs) -> Result<(), Failure> {
        let name = runs.plan.file_stem(self.seed) + ".svg";
        runs.run(&Run {
            picture: Some(Path::new(&name)),
            patience: if self.outcome.is_hang() {
                Patience::Short
            } else {
                Patience::Full
            },
            ..self.run(runs)
        })?;
        self.diagram = Some(name);
        Ok(())
    }

    fn run<'a>(&'a self, runs: &Runs) -> Run<'a> {
        Run {
            faults: Some(&self.outcome.faults),
            ..runs.planned(self.seed)
        }
    }

    pub(super) fn json(&self) -> Value {
        let found = self.outcome.failure.as_ref();
        json!({
            "seed": self.seed,
            "values": found.map(|found| &found.values),
            "faults": self.outcome.faults,
            "history": found.map(|found| &found.history),
            "report": self.outcome.text,
            "replay": Some(&self.replay).filter(|replay| !replay.is_empty()),
            "diagram": self.diagram,
        })
    }
}

impl fmt::Display for Example {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.outcome.text)?;
        let replay = &self.replay;
        if let Some(file) = &self.file {
            let (few, all) = (self.outcome.faults.len(), self.original_faults);
            match few < all {
                true => writeln!(f, "-- reduced to {few} of {all} faults, written to {file}")?,
                false => writeln!(f, "-- faults written to {file}")?,
            }
            writeln!(f, "-- to replay: {replay}")?;
            writeln!(f, "-- to step through: {replay} --step")?;
        } else if !replay.is_empty() {
            writeln!(f, "-- reproducible without faults: {replay}")?;
        }
        match &self.diagram {
            Some(diagram) => writeln!(f, "-- diagram of the run: {diagram}"),
            None => Ok(()),
        }
    }
}
