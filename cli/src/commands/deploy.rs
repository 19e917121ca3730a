//! `cmsl deploy`: a program on several machines, as a service that outlives each of them.

use crate::args::{Deploy, System};
use crate::build;
use crate::cache::Cache;
use crate::cargo::{Platform, Profile};
use crate::deploy::{Deployment, Manifest, Service};
use crate::failure::Failure;
use crate::front::{self, Generated};
use crate::project::{HOSTS_MAX, Project, is_name};
use crate::say;
use cmsl_codegen::report::creations;
use std::env::consts::ARCH;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// So many hosts survive the loss of one.
const HOSTS_LEAST: u16 = 3;

/// Builds the program, and founds, widens or upgrades its cluster.
pub fn deploy(arguments: &Deploy) -> Result<(), Failure> {
    if let (Some(System::Kubernetes), Some(image)) = (arguments.write, &arguments.image) {
        return write(arguments, image);
    }
    let program = match built(&arguments.file)? {
        Some(name) => Program::Built(name),
        None => Program::compile(&arguments.file)?,
    };
    let is_service = arguments.service || program.is_service();
    if !is_service && !arguments.arguments.is_empty() {
        return Err(Failure::Usage(
            "there are arguments for `main`, which is not to run: add --service".to_owned(),
        ));
    }
    let main = is_service.then_some(arguments.arguments.as_slice());
    let reached = (arguments.ssh.as_str(), arguments.port);
    let service = Service::of(program.name(), arguments.metrics.as_deref(), main);
    let build = |architecture: &str| program.executable(&arguments.file, architecture);
    let deployment = Deployment::find(service, build, &arguments.to, reached)?;
    deployment.carry_out(arguments.dry_run)?;
    if arguments.dry_run {
        return Ok(());
    }
    let cluster = match &arguments.client {
        None => format!("on the machines, CMSL_CLUSTER={}", deployment.cluster()),
        Some(file) => {
            if !file.exists() {
                deployment.let_in(file)?;
            }
            format!("CMSL_CLUSTER={}", file.display())
        }
    };
    say::note("deployed", cluster);
    Ok(())
}

/// Prints what Kubernetes needs.
fn write(arguments: &Deploy, image: &str) -> Result<(), Failure> {
    let (program, needs) = match built(&arguments.file)? {
        // Nothing is known of its servers.
        Some(name) => (name, Vec::new()),
        None => hosts_needed(&arguments.file)?,
    };
    let most = needs.iter().copied().max().unwrap_or_default();
    let needed = u16::try_from(most).unwrap_or(HOSTS_MAX).max(HOSTS_LEAST);
    let hosts = arguments.hosts.unwrap_or(needed);
    // As many as each server that has replicas survives.
    let fewest = needs.iter().copied().filter(|count| *count > 1).min();
    let fewest = fewest.unwrap_or(HOSTS_LEAST.into()).min(hosts.into());
    let manifest = Manifest {
        program: &program,
        image,
        hosts,
        port: arguments.port,
        tolerance: (fewest.saturating_sub(1) / 2).max(1),
    };
    say::print(&manifest.text())
}

/// The program's name, and how many hosts its servers need, as far as its text says that.
fn hosts_needed(file: &Path) -> Result<(String, Vec<u32>), Failure> {
    let project = Project::open(file)?;
    let generated = front::compile(&project, &Cache::open()?.runtime()?)?;
    let origin = generated.origin.as_deref();
    let creations = origin.map(|origin| creations(origin.program()));
    let known = creations.into_iter().flatten();
    let known = known.filter_map(|creation| creation.hosts);
    Ok((project.name, known.collect()))
}

/// The name of the program, if the file is an executable.
fn built(file: &Path) -> Result<Option<String>, Failure> {
    let metadata = file.metadata().ok();
    let is_executable = |file: &Metadata| file.is_file() && file.permissions().mode() & 0o111 != 0;
    let name = file.file_name().and_then(OsStr::to_str).unwrap_or_default();
    if !metadata.is_some_and(|file| is_executable(&file)) || !is_name(name) {
        return Ok(None);
    }
    let path = file.canonicalize();
    let path = path.map_err(|why| Failure::file("read", file, &why))?;
    let help = Command::new(path).args(["kernel", "--help"]).output();
    let help = help.map(|help| String::from_utf8_lossy(&help.stdout).into_owned());
    if help.is_ok_and(|help| help.contains(" --ready ")) {
        return Ok(Some(name.to_owned()));
    }
    Err(Failure::Usage(format!(
        "`{}` is no program that this release of `cmsl build` has written",
        file.display()
    )))
}

/// What is to be deployed.
enum Program {
    /// An executable, by its name.
    Built(String),
    /// Sources, without mistakes.
    Sources(Box<(Project, Cache, Generated)>),
}

impl Program {
    fn compile(file: &Path) -> Result<Self, Failure> {
        let project = Project::open(file)?;
        let cache = Cache::open()?;
        let generated = front::compile(&project, &cache.runtime()?)?;
        Ok(Self::Sources(Box::new((project, cache, generated))))
    }

    fn name(&self) -> &str {
        match self {
            Self::Built(name) => name,
            Self::Sources(sources) => &sources.0.name,
        }
    }

    /// Whether its `main` is to be kept running.
    fn is_service(&self) -> bool {
        matches!(self, Self::Sources(sources) if sources.0.service)
    }

    /// The executable for machines on which `uname -m` says this.
    fn executable(&self, file: &Path, architecture: &str) -> Result<PathBuf, Failure> {
        let is_own = architecture == ARCH;
        match self {
            Self::Built(_) if is_own => Ok(file.to_owned()),
            Self::Built(_) => Err(Failure::world_with_help(
                format!(
                    "a machine is {architecture}, and `{}` is for {ARCH}",
                    file.display()
                ),
                "name the program's source: it is built for each kind of machine",
            )),
            Self::Sources(sources) => {
                let (project, cache, generated) = &**sources;
                let platform = (!is_own).then(|| Platform::of(architecture)).transpose()?;
                build::executable_for(platform, generated, project, cache, Profile::Release)
            }
        }
    }
}
