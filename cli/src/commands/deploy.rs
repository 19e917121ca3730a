//! `cmsl deploy`: runs a program on several machines, as a service that survives the loss of one.

use crate::args::{Deploy, System};
use crate::cache::Cache;
use crate::cargo::{Linking, Platform, Profile};
use crate::cluster::GATEWAY_PORT;
use crate::deploy::{
    Deployment, Manifest, Mode, PORT, Saved, Scheme, Service, client_name, write_client_key,
};
use crate::failure::Failure;
use crate::front::{self, Generated};
use crate::operator::Operator;
use crate::preflight::check_kind_of_cluster;
use crate::project::{HOSTS_MAX, Project, is_name};
use crate::shape::host_count;
use crate::{build, say};
use cmsl_codegen::report::creations;
use cmsl_runtime::contact::NOT_BYZANTINE;
use std::env::consts::{ARCH, OS};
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
    let (name, folder) = identify(&arguments.file)?;
    match arguments.write {
        Some(System::Prometheus) => return say::print(&arguments.monitoring.alerts(&name)),
        Some(System::Grafana) => return say::print(&arguments.monitoring.dashboard(&name)),
        Some(System::Kubernetes) | None => {}
    }
    let file = Saved::file(&folder, &name);
    let options = Saved::resolve(arguments, &file)?;
    let mode = Mode {
        is_dry: arguments.dry_run,
        is_rollback: arguments.rollback,
        is_confirmed: arguments.yes,
        keeps_tokens: arguments.keep_tokens,
    };
    let ssh = options.ssh.as_deref().unwrap_or("ssh");
    let find = |service| Deployment::find(service, &options.to, ssh, options.port, mode);
    if arguments.remove {
        find(Service::named(&name))?.remove()?;
        if !mode.is_dry {
            options.forget(&file);
        }
        return Ok(());
    }
    let program = Program::open(&arguments.file)?;
    let mut deployment = find(service(arguments, &options, &name, &program)?)?;
    let build = |architecture: &str| program.executable(&arguments.file, architecture);
    deployment.build(build)?;
    let operator = operator(&options, || build(ARCH))?;
    match (&operator, &arguments.restore) {
        (Some(operator), _) => deployment.execute_byzantine(operator)?,
        (None, Some(backup)) => deployment.restore(backup)?,
        (None, None) => deployment.execute()?,
    }
    if mode.is_dry {
        return Ok(());
    }
    let cluster = match &options.client {
        None if operator.is_some() => "programs need a key file, which --client writes".to_owned(),
        None => format!("on the machines, CMSL_CLUSTER={}", deployment.cluster()),
        Some(file) => {
            match &operator {
                Some(operator) if file.exists() => operator.renew_client(file)?,
                Some(operator) => write_client_key(file, |name| operator.invite(name))?,
                None => deployment.admit_client(file)?,
            }
            format!("CMSL_CLUSTER={}", file.display())
        }
    };
    let has_gateway = options.http.gateway.is_some();
    options.write(&file);
    say::note("deployed", cluster);
    if has_gateway {
        let service = Service::named(&name);
        let (executable, data) = (service.executable("current"), service.data());
        say::note(
            "tokens",
            format_args!("on a machine, {executable} kernel token NAME --allow '*' --data {data}"),
        );
    }
    Ok(())
}

/// Returns the name of the program, and the folder with its source or its executable.
fn identify(file: &Path) -> Result<(String, PathBuf), Failure> {
    match built(file)? {
        Some(name) => Ok((name, file.parent().unwrap_or(file).to_owned())),
        None => Project::open(file).map(|project| (project.name, front::shown(&project.folder))),
    }
}

/// Checks the options that need no machine, and returns the service that they describe.
fn service(
    arguments: &Deploy,
    options: &Saved,
    name: &str,
    program: &Program,
) -> Result<Service, Failure> {
    let is_service = options.service || program.is_service();
    check_main(is_service, &options.arguments)?;
    check_kind(options, program, is_service)?;
    if options.byzantine.is_some() && (arguments.restore.is_some() || arguments.rollback) {
        return Err(Failure::Usage(
            "--restore and --rollback do not apply to a Byzantine cluster, which has its own procedures".to_owned(),
        ));
    }
    if let Some(backup) = arguments.restore.as_ref().filter(|it| !it.is_file()) {
        return Err(Failure::Usage(format!(
            "there is no file `{}`",
            backup.display()
        )));
    }
    options.client.as_deref().map(client_name).transpose()?;
    let main = is_service.then_some(options.arguments.as_slice());
    check_gateway(options, program)?;
    let service = Service::of(name, options.metrics.as_deref(), main);
    service
        .with_gateway(&options.http.arguments()?)
        .with_process(options.process.clone())
        .with_writable(&options.writable)
}

fn check_gateway(options: &Saved, program: &Program) -> Result<(), Failure> {
    let is_asked = options.http.gateway.is_some();
    match program {
        _ if is_asked && options.byzantine.is_some() => {
            Err(Failure::Usage(format!("--gateway: {NOT_BYZANTINE}")))
        }
        Program::Sources(sources) if is_asked && sources.0.gateway.is_none() => {
            Err(sources.0.lacks_gateway())
        }
        Program::Sources(sources) if !is_asked && sources.0.gateway.is_some() => {
            say::warning(match options.byzantine {
                Some(_) => NOT_BYZANTINE,
                None => {
                    "the hosts will not serve the program's gateway, because --gateway is missing"
                }
            });
            Ok(())
        }
        Program::Sources(_) | Program::Built => Ok(()),
    }
}

/// Returns the port and the scheme of the gateway on Kubernetes, if there is to be one.
fn pod_gateway(
    arguments: &Deploy,
    project: Option<&Project>,
    taken: [u16; 2],
) -> Result<Option<(u16, Scheme)>, Failure> {
    let http = &arguments.http;
    let is_asked = http.gateway.is_some() || http.gateway_plain;
    match project {
        Some(project) if is_asked && project.gateway.is_none() => {
            return Err(project.lacks_gateway());
        }
        _ if !is_asked && project.is_none_or(|it| it.gateway.is_none()) => return Ok(None),
        _ => {}
    }
    let port = http
        .gateway
        .as_ref()
        .map_or(Some(GATEWAY_PORT), |it| it.parse().ok());
    let port = port.filter(|it| *it > 0 && !taken.contains(it)).ok_or_else(|| {
        Failure::Usage("with --write, --gateway takes only a port, which must differ from --port and --metrics".to_owned())
    })?;
    Ok(Some((
        port,
        if http.gateway_plain {
            Scheme::Http
        } else {
            Scheme::Https
        },
    )))
}

fn check_main(is_service: bool, arguments: &[String]) -> Result<(), Failure> {
    if !is_service && !arguments.is_empty() {
        return Err(Failure::Usage(
            "arguments for `main` were given, but `main` only runs with --service".to_owned(),
        ));
    }
    Ok(())
}

/// Returns the operator of a Byzantine cluster. `build` returns the executable for this machine.
fn operator(
    options: &Saved,
    build: impl Fn() -> Result<PathBuf, Failure>,
) -> Result<Option<Operator>, Failure> {
    let Some((tolerance, key)) = options.byzantine.zip(options.key.clone()) else {
        return Ok(None);
    };
    let built = build()?;
    let executable = built
        .canonicalize()
        .map_err(|why| Failure::file("read", &built, &why))?;
    Ok(Some(Operator {
        tolerance,
        key,
        executable,
    }))
}

/// Fails if the options do not fit the kind of cluster, or the program needs the other kind.
fn check_kind(options: &Saved, program: &Program, is_service: bool) -> Result<(), Failure> {
    if let Program::Sources(sources) = program {
        check_kind_of_cluster(&sources.2, options.byzantine)?;
    }
    if options.byzantine.is_none() {
        return Ok(());
    }
    if is_service {
        return Err(Failure::Usage(
            "a Byzantine cluster cannot keep `main` running, because `main` needs a client key, which no host should have".to_owned(),
        ));
    }
    // An existing cluster can be upgraded without a machine that is down.
    if options.key.as_deref().is_some_and(Path::exists) {
        return Ok(());
    }
    let hosts = u16::try_from(options.to.len()).unwrap_or(u16::MAX);
    host_count(Some(hosts), hosts, options.byzantine).map(drop)
}

/// Prints the Kubernetes manifests.
fn write(arguments: &Deploy, image: &str) -> Result<(), Failure> {
    let (program, needs, project) = match built(&arguments.file)? {
        // An executable does not reveal how many hosts its servers need.
        Some(name) => (name, Vec::new(), None),
        None => hosts_needed(&arguments.file)?,
    };
    let most = needs.iter().copied().max().unwrap_or_default();
    let needed = u16::try_from(most).unwrap_or(HOSTS_MAX).max(HOSTS_MIN);
    let hosts = arguments.hosts.unwrap_or(needed);
    if u32::from(hosts) < most {
        say::warning(format_args!(
            "the program has a server that needs {most} hosts, but --hosts is {hosts}"
        ));
    }
    // Limit the hosts that may be stopped at once to the number of failures that the smallest
    // replicated server survives, but allow at least one.
    let fewest = needs.iter().copied().filter(|count| *count > 1).min();
    let fewest = fewest.unwrap_or(HOSTS_MIN.into()).min(hosts.into());
    let is_service = project.as_ref().is_some_and(|it| it.service) || arguments.service;
    check_main(is_service, &arguments.arguments)?;
    let port = arguments.port.unwrap_or(PORT);
    let metrics = arguments
        .metrics
        .as_ref()
        .map_or(port.checked_add(1), |it| it.parse().ok());
    let metrics = metrics
        .filter(|it| ![0, port].contains(it))
        .ok_or_else(|| {
            Failure::Usage(
                "with --write, --metrics takes only a port, which must differ from --port"
                    .to_owned(),
            )
        })?;
    let backup = arguments
        .restore
        .as_deref()
        .and_then(Path::file_name)
        .map(OsStr::to_string_lossy);
    let manifest = Manifest {
        metrics,
        gateway: pod_gateway(arguments, project.as_ref(), [port, metrics])?,
        gateway_idle: arguments.http.gateway_idle,
        process: &arguments.process,
        main: is_service.then_some(&arguments.arguments),
        backup: backup.as_deref(),
        keeps_tokens: arguments.keep_tokens,
        program: &program,
        image,
        hosts,
        port,
        tolerance: (fewest.saturating_sub(1) / 2).max(1),
    };
    if arguments.restore.is_some() && backup.is_none() {
        return Err(Failure::Usage(
            "--restore needs the name of a backup".to_owned(),
        ));
    }
    say::print(&manifest.text()?)?;
    if backup.is_none() {
        for command in [manifest.secret_command()]
            .into_iter()
            .chain(manifest.certificate_command())
        {
            say::note("once, before the first deployment", command);
        }
    }
    Ok(())
}

/// Returns the program's name, the number of hosts that each `server` expression needs, and whether
/// `main` is a service. Expressions for which that number is not known at compile time are omitted.
fn hosts_needed(file: &Path) -> Result<(String, Vec<u32>, Option<Project>), Failure> {
    let project = Project::open(file)?;
    let generated = front::compile(&project, &Cache::open()?.runtime()?)?;
    check_kind_of_cluster(&generated, None)?;
    let origin = generated.origin.as_deref();
    let creations = origin.map(|origin| creations(origin.program()));
    let known = creations.into_iter().flatten();
    let known = known.filter_map(|creation| creation.hosts);
    Ok((project.name.clone(), known.collect(), Some(project)))
}

/// Returns the program's name if `file` is an executable. Fails if it is not a CMSL program that
/// has the commands that a deployment uses.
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
    if help.is_ok_and(|help| help.contains(" kernel probe ")) {
        return Ok(Some(name.to_owned()));
    }
    Err(Failure::Usage(format!(
        "`{}` was not built by this release of `cmsl build`; build it again, or pass its source",
        file.display()
    )))
}

/// The program to deploy.
enum Program {
    /// A prebuilt executable.
    Built,
    /// Source code that compiled without errors.
    Sources(Box<(Project, Cache, Generated)>),
}

impl Program {
    fn open(file: &Path) -> Result<Self, Failure> {
        if built(file)?.is_some() {
            return Ok(Self::Built);
        }
        let project = Project::open(file)?;
        let cache = Cache::open()?;
        let generated = front::compile(&project, &cache.runtime()?)?;
        Ok(Self::Sources(Box::new((project, cache, generated))))
    }

    /// Whether `cmsl.toml` asks to keep `main` running.
    fn is_service(&self) -> bool {
        matches!(self, Self::Sources(sources) if sources.0.service)
    }

    /// Returns the executable for `architecture`, as printed by `uname -m`.
    fn executable(&self, file: &Path, architecture: &str) -> Result<PathBuf, Failure> {
        let is_own = architecture == ARCH && OS == "linux";
        match self {
            Self::Built if is_own => Ok(file.to_owned()),
            Self::Built => Err(Failure::world_with_help(
                format!(
                    "a target machine is {architecture} Linux, but `{}` was built for {ARCH} {OS}",
                    file.display()
                ),
                "pass the program's source instead, so that it is built for each architecture",
            )),
            Self::Sources(sources) => {
                let (project, cache, generated) = &**sources;
                let platform = (!is_own).then(|| Platform::of(architecture)).transpose()?;
                let build = |linking| {
                    build::executable_for(
                        platform,
                        linking,
                        generated,
                        project,
                        cache,
                        Profile::Release,
                    )
                };
                build(Linking::Static).or_else(|failure| {
                    let Failure::World { what, help } = &failure else {
                        return Err(failure);
                    };
                    // If the dynamic build fails too, linking was not the problem.
                    let dynamic = build(Linking::Dynamic)?;
                    say::warning(format_args!(
                        "the executable needs the C library of this machine, or a later one; {what}"
                    ));
                    help.iter().for_each(say::help);
                    Ok(dynamic)
                })
            }
        }
    }
}
