//! `cmsl deploy`: runs a program on several machines, as a service that survives the loss of one.

use crate::args::{Deploy, System};
use crate::build;
use crate::cache::Cache;
use crate::cargo::{Platform, Profile};
use crate::deploy::{Deployment, Manifest, Service, write_client_key};
use crate::failure::Failure;
use crate::front::{self, Generated};
use crate::operator::Operator;
use crate::preflight::{check_kind_of_cluster, host_count};
use crate::project::{HOSTS_MAX, Project, is_name};
use crate::say;
use cmsl_codegen::report::creations;
use std::env::consts::ARCH;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The smallest cluster that survives the loss of one host.
const HOSTS_MIN: u16 = 3;

/// Builds the program and bootstraps, extends or upgrades its cluster.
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
            "arguments for `main` were given, but `main` only runs with --service".to_owned(),
        ));
    }
    check_kind(arguments, &program, is_service)?;
    let main = is_service.then_some(arguments.arguments.as_slice());
    let reached = (arguments.ssh.as_str(), arguments.port);
    let service = Service::of(program.name(), arguments.metrics.as_deref(), main);
    let build = |architecture: &str| program.executable(&arguments.file, architecture);
    let deployment = Deployment::find(service, build, &arguments.to, reached)?;
    let operator = match arguments.byzantine.zip(arguments.key.clone()) {
        Some((tolerance, key)) => {
            let executable = build(ARCH)?;
            let executable = executable
                .canonicalize()
                .map_err(|why| Failure::file("read", &executable, &why))?;
            Some(Operator {
                tolerance,
                key,
                executable,
            })
        }
        None => None,
    };
    match &operator {
        Some(operator) => deployment.execute_byzantine(operator, arguments.dry_run)?,
        None => deployment.execute(arguments.dry_run)?,
    }
    if arguments.dry_run {
        return Ok(());
    }
    let cluster = match &arguments.client {
        None if operator.is_some() => "programs need a key file, which --client writes".to_owned(),
        None => format!("on the machines, CMSL_CLUSTER={}", deployment.cluster()),
        Some(file) => {
            match &operator {
                Some(operator) if file.exists() => operator.renew_client(file)?,
                Some(operator) => write_client_key(file, |name| operator.invite(name))?,
                None if file.exists() => {}
                None => deployment.admit_client(file)?,
            }
            format!("CMSL_CLUSTER={}", file.display())
        }
    };
    say::note("deployed", cluster);
    Ok(())
}

/// Fails if the options do not fit the kind of cluster, or the program needs the other kind.
fn check_kind(arguments: &Deploy, program: &Program, is_service: bool) -> Result<(), Failure> {
    if let Program::Sources(sources) = program {
        check_kind_of_cluster(&sources.2, arguments.byzantine)?;
    }
    if arguments.byzantine.is_none() {
        return Ok(());
    }
    if is_service {
        return Err(Failure::Usage(
            "a Byzantine cluster cannot keep `main` running, because `main` needs a client key, which no host should have".to_owned(),
        ));
    }
    // An existing cluster can be upgraded without a machine that is down.
    if arguments.key.as_deref().is_some_and(Path::exists) {
        return Ok(());
    }
    let hosts = u16::try_from(arguments.to.len()).unwrap_or(u16::MAX);
    host_count(Some(hosts), hosts, arguments.byzantine).map(drop)
}

/// Prints the Kubernetes manifests.
fn write(arguments: &Deploy, image: &str) -> Result<(), Failure> {
    let (program, needs) = match built(&arguments.file)? {
        // An executable does not reveal how many hosts its servers need.
        Some(name) => (name, Vec::new()),
        None => hosts_needed(&arguments.file)?,
    };
    let most = needs.iter().copied().max().unwrap_or_default();
    let needed = u16::try_from(most).unwrap_or(HOSTS_MAX).max(HOSTS_MIN);
    let hosts = arguments.hosts.unwrap_or(needed);
    // Limit the hosts that may be stopped at once to the number of failures that the smallest
    // replicated server survives, but allow at least one.
    let fewest = needs.iter().copied().filter(|count| *count > 1).min();
    let fewest = fewest.unwrap_or(HOSTS_MIN.into()).min(hosts.into());
    let manifest = Manifest {
        program: &program,
        image,
        hosts,
        port: arguments.port,
        tolerance: (fewest.saturating_sub(1) / 2).max(1),
    };
    say::print(&manifest.text())
}

/// Returns the program's name, and the number of hosts that each `server` expression needs.
/// Expressions for which that number is not known at compile time are omitted.
fn hosts_needed(file: &Path) -> Result<(String, Vec<u32>), Failure> {
    let project = Project::open(file)?;
    let generated = front::compile(&project, &Cache::open()?.runtime()?)?;
    check_kind_of_cluster(&generated, None)?;
    let origin = generated.origin.as_deref();
    let creations = origin.map(|origin| creations(origin.program()));
    let known = creations.into_iter().flatten();
    let known = known.filter_map(|creation| creation.hosts);
    Ok((project.name, known.collect()))
}

/// Returns the program's name if `file` is an executable. Fails if it is not a CMSL program that
/// supports `kernel status --ready`.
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
        "`{}` was not built by this release of `cmsl build`",
        file.display()
    )))
}

/// The program to deploy.
enum Program {
    /// A prebuilt executable, with the program's name.
    Built(String),
    /// Source code that compiled without errors.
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

    /// Whether `cmsl.toml` asks to keep `main` running.
    fn is_service(&self) -> bool {
        matches!(self, Self::Sources(sources) if sources.0.service)
    }

    /// Returns the executable for `architecture`, as printed by `uname -m`.
    fn executable(&self, file: &Path, architecture: &str) -> Result<PathBuf, Failure> {
        let is_own = architecture == ARCH;
        match self {
            Self::Built(_) if is_own => Ok(file.to_owned()),
            Self::Built(_) => Err(Failure::world_with_help(
                format!(
                    "a target machine is {architecture}, but `{}` was built for {ARCH}",
                    file.display()
                ),
                "pass the program's source instead, so that it is built for each architecture",
            )),
            Self::Sources(sources) => {
                let (project, cache, generated) = &**sources;
                let platform = (!is_own).then(|| Platform::of(architecture)).transpose()?;
                build::executable_for(platform, generated, project, cache, Profile::Release)
            }
        }
    }
}
