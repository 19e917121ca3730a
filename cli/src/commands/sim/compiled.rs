//! Builds a program with the simulator, and chooses the cluster for it.

use super::replay::Plan;
use super::runs::Runs;
use crate::cache::Cache;
use crate::cargo::Profile;
use crate::failure::Failure;
use crate::front::{self, Generated, Origin};
use crate::preflight::preflight;
use crate::project::Project;
use crate::shape::Shape;
use cmsl_codegen::Tests;
use cmsl_codegen::report::catches_failed_calls;
use std::path::PathBuf;

/// A program whose Rust code has been generated.
pub(in crate::commands) struct Compiled {
    pub project: Project,
    generated: Generated,
}

/// An executable, with a plan that suits it.
#[derive(Clone)]
pub(in crate::commands) struct Built {
    pub plan: Plan,
    pub hosts: u16,
    executable: PathBuf,
    folder: PathBuf,
}

impl Compiled {
    pub(super) fn of(project: Project, cache: &Cache) -> Result<Self, Failure> {
        let generated = front::compile(&without_gateway(&project), &cache.runtime()?)?;
        Ok(Self { project, generated })
    }

    pub(super) fn origin(&self) -> Option<&Origin> {
        self.generated.origin.as_deref()
    }

    pub(in crate::commands) fn build(
        &self,
        mut plan: Plan,
        cache: &Cache,
    ) -> Result<Built, Failure> {
        let program = self.origin().map(Origin::program);
        let Shape { hosts, byzantine } =
            Shape::choose(plan.asked, None, Some(&self.project), program)?;
        plan.settle(hosts, byzantine)?;
        let project = without_gateway(&self.project);
        if project.tests == Tests::Omitted {
            preflight(
                &project,
                &self.generated,
                usize::from(hosts),
                byzantine,
                &[],
            )?;
        }
        let executable =
            crate::build::executable(&self.generated, &project, cache, Profile::Simulation)?;
        // A call that fails would only end a program that cannot catch the exception, and waste the run.
        if plan.faults == "all" && program.is_some_and(|it| !catches_failed_calls(it)) {
            "delays".clone_into(&mut plan.faults);
        }
        Ok(Built {
            plan,
            hosts,
            executable,
            folder: project.folder,
        })
    }
}

impl Built {
    pub(in crate::commands) fn runs(self) -> Result<Runs, Failure> {
        Runs::new(self.plan, self.executable, self.hosts, self.folder)
    }
}

/// A simulation has no HTTP callers.
fn without_gateway(project: &Project) -> Project {
    Project {
        gateway: None,
        ..project.clone()
    }
}
