//! The command line: subcommands, flags and their help texts.
//!
//! Only syntax is checked here. Each command checks for itself that the files and hosts exist.

use crate::shape::TOLERANCE_MAX;

use crate::project::HOSTS_MAX;
use crate::schedule::TimedTarget;
use clap::{ArgGroup, Args, Parser, Subcommand, ValueHint};
use clap_complete::Shell;
use std::ops::RangeInclusive;
use std::path::PathBuf;

const OVERVIEW: &str = "\
Examples:
  cmsl new hello && cd hello && cmsl run .     create a program and run it on four hosts
  cmsl check counter.cmsl                      check it for errors
  cmsl explain E0201                           explain an error code
  cmsl run counter.cmsl --kill leader@2        run it and kill the leader's host after 2 s
  cmsl build counter.cmsl --release            build a standalone executable

Exit status:
  0    success, possibly with warnings
  1    the source code has errors
  2    invalid usage
  101  the program did not catch an exception
  125  a failure outside the program, such as in the build or the cluster
  any other value is the program's own exit status";

/// Turn an ordinary class into a fault-tolerant distributed service.
#[derive(Debug, Parser)]
#[command(name = "cmsl", version, after_help = OVERVIEW, max_term_width = 100)]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Command,
}

/// The subcommands, one file each under `commands/`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a new project with a sample program.
    New(New),
    /// Check programs for errors without building them.
    Check(Check),
    /// Format source files in the standard style.
    Fmt(Fmt),
    /// Write the Rust code that a program compiles to.
    Emit(Emit),
    /// Print the OpenAPI document of a program's HTTP gateway.
    Openapi(Openapi),
    /// Build a program into one executable.
    Build(Build),
    /// Run a program on a private cluster on this machine.
    Run(Run),
    /// Install or upgrade a program on several machines, over ssh.
    Deploy(Deploy),
    /// Run the tests of a program, each on a simulated cluster.
    Test(Test),
    /// Test a program in the deterministic simulator, which injects faults.
    Sim(Sim),
    /// Edit the source code to turn objects of a class into fault-tolerant servers.
    Replicate(Replicate),
    /// Show the hosts, servers and replicas of a running cluster.
    Status(Status),
    /// Explain a diagnostic code.
    Explain(Explain),
    /// Run the language server for editors, on stdin and stdout.
    Lsp(Lsp),
    /// Empty the build cache.
    Clean,
    /// Print the completion script for a shell.
    Completions(Completions),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  cmsl new auction            create ./auction with cmsl.toml, src/main.cmsl and tests
  cd auction && cmsl run .")]
pub struct New {
    /// The folder to create; its last component becomes the program's name.
    #[arg(value_name = "NAME", value_hint = ValueHint::DirPath)]
    pub path: PathBuf,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  cmsl check counter.cmsl
  cmsl check .                check the project in this folder
  cmsl check *.cmsl           exit with status 1 if any file has an error
  cmsl check . --effects      list the effects of each method
  cmsl check . --explain-parallel             show which loops call servers in parallel
  cmsl check . --message-format json          print one JSON object per line, as rustc does
  cmsl check . --against schema.json          check compatibility with an earlier build's data")]
pub struct Check {
    /// Source files, or folders with a cmsl.toml.
    #[arg(value_name = "FILE", required = true, value_hint = ValueHint::AnyPath)]
    pub files: Vec<PathBuf>,
    /// Print the effects of each function and method: its use of state, servers, time and
    /// randomness.
    #[arg(long)]
    pub effects: bool,
    /// For each `for every` loop that calls servers, print whether the calls are sent in parallel,
    /// and if not, why.
    #[arg(long)]
    pub explain_parallel: bool,
    /// Check compatibility with the data of an earlier build, given the `schema.json` that `cmsl
    /// build` wrote next to that executable.
    #[arg(long, value_name = "SCHEMA", value_hint = ValueHint::FilePath)]
    pub against: Option<PathBuf>,
    /// The output format of diagnostics.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    pub message_format: MessageFormat,
}

/// The output format of diagnostics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum MessageFormat {
    /// Text on stderr, with the source line and the span underlined.
    Human,
    /// One JSON object per line on stdout, with rustc's field names.
    Json,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  cmsl fmt counter.cmsl       format a file
  cmsl fmt .                  format every .cmsl file in the folder and below
  cmsl fmt --check .          list unformatted files; exit with status 1 if there are any
  cmsl fmt - < counter.cmsl   format stdin to stdout")]
pub struct Fmt {
    /// Files and folders to format; `-` is stdin.
    #[arg(value_name = "FILE", required = true, value_hint = ValueHint::AnyPath)]
    pub files: Vec<PathBuf>,
    /// List the files that are not formatted, without changing them.
    #[arg(long)]
    pub check: bool,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("target").required(true).args(["out", "stdout"])))]
#[command(after_help = "\
Examples:
  cmsl emit counter.cmsl --stdout             print the generated Rust
  cmsl emit counter.cmsl --out counter-rs     write a crate that cargo can build")]
pub struct Emit {
    /// A source file, or a folder with a cmsl.toml.
    #[arg(value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub file: PathBuf,
    /// Write the whole crate into this folder.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub out: Option<PathBuf>,
    /// Print the Rust code to stdout instead.
    #[arg(long)]
    pub stdout: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  cmsl openapi . > openapi.json     write the input of a client generator")]
pub struct Openapi {
    /// A folder whose cmsl.toml has a `[gateway]` section.
    #[arg(value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub file: PathBuf,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The executable contains both the client and the host:
  ./counter                   runs main (CMSL_CLUSTER=ADDR,ADDR selects the cluster)
  ./counter kernel --name host1 --listen ADDR --peers host1=ADDR,host2=ADDR --data DIR
                              runs one host and its replicas

Examples:
  cmsl build counter.cmsl                     write ./counter
  cmsl build . --release -o /srv/auction      build with full optimisation")]
pub struct Build {
    /// A source file, or a folder with a cmsl.toml.
    #[arg(value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub file: PathBuf,
    /// Build with full optimisation.
    #[arg(long)]
    pub release: bool,
    /// Link statically, so that the executable also runs on older Linux distributions.
    #[arg(long = "static")]
    pub is_static: bool,
    /// The path of the executable (default: the program's name, in the current folder).
    #[arg(short, long, value_name = "BIN", value_hint = ValueHint::FilePath)]
    pub output: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Only the program's output goes to stdout; everything else goes to stderr. Ctrl-C shuts the program
and its hosts down gracefully, and a second Ctrl-C kills them. The exit status is the program's.

Examples:
  cmsl run counter.cmsl
  cmsl run counter.cmsl -- 1000 fast          pass arguments to the program
  cmsl run . --hosts 5 --data ./state         use five hosts and keep their data in ./state
  cmsl run . --kill leader@3 --restart leader@6
                              kill the leader's host 3 s after main starts (SIGKILL),
                              and restart it 3 s later")]
pub struct Run {
    /// A source file, a folder with a cmsl.toml, or an executable from `cmsl build`.
    #[arg(value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub file: PathBuf,
    /// The number of hosts (default: `hosts` in cmsl.toml, or 4).
    #[arg(long, value_name = "N")]
    #[arg(value_parser = hosts)]
    pub hosts: Option<u16>,
    /// Start a Byzantine cluster, in which T of at least 3T + 1 hosts may lie. 0 starts an ordinary
    /// cluster (default: Byzantine if the program needs it).
    #[arg(long, value_name = "T", value_parser = faulty_hosts_or_none, conflicts_with = "written_by")]
    pub byzantine: Option<u16>,
    /// In a Byzantine cluster, start this host from another executable, to see it outvoted.
    #[arg(long, value_name = "HOST=FILE")]
    pub wrong: Vec<String>,
    /// Store logs and data in this folder, and resume from the data of an earlier run.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub data: Option<PathBuf>,
    /// The program that wrote the data. Needed only if the data is from release 0.1.0 and the
    /// program has been edited since.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::AnyPath, requires = "data")]
    pub written_by: Option<PathBuf>,
    /// Instead of running main, list the data that a later version of the program added and that a
    /// rollback to this version would drop.
    #[arg(long, requires = "data", conflicts_with_all = ["kill", "restart", "arguments"])]
    pub rollback: bool,
    /// With --rollback: drop the listed data.
    #[arg(long, requires = "rollback")]
    pub yes: bool,
    /// Keep the logs and data of this run, and print their location.
    #[arg(long)]
    pub keep: bool,
    /// Build with full optimisation.
    #[arg(long)]
    pub release: bool,
    /// The port of the first host's HTTP gateway, 8080 by default. The other hosts take the next ones, and 0
    /// picks free ports.
    #[arg(long, value_name = "PORT", conflicts_with = "rollback")]
    pub gateway: Option<u16>,
    /// Serve no gateway, and stop when main ends.
    #[arg(long, conflicts_with = "gateway")]
    pub no_gateway: bool,
    /// Kill (SIGKILL) a host, or the `leader` of the first replicated server, SECONDS after main
    /// starts.
    #[arg(long, value_name = "WHO@SECONDS")]
    pub kill: Vec<TimedTarget>,
    /// Restart a killed host; `leader` is the host that was last killed as leader.
    #[arg(long, value_name = "WHO@SECONDS")]
    pub restart: Vec<TimedTarget>,
    /// Arguments for the program.
    #[arg(last = true, value_name = "ARGS")]
    pub arguments: Vec<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  cmsl sim . --seeds 1..200   test with 200 seeds, and show the smallest example of each failure
  cmsl sim . --seed 7         run one seed, and show the program's output and the faults
  cmsl sim . --faults none    run without faults
  cmsl sim . --beyond         exceed the tolerances: servers may stop, but must stay correct
  cmsl sim . --byzantine 1    test servers with `model byzantine`, while one host lies
  cmsl sim . --outside 127.0.0.1:30005=feed.bin      serve feed.bin at this address
  cmsl sim --replay sim-7.faults --history   repeat a run that failed, and list all its calls
  cmsl sim --replay sim-7.faults --step      step through it and inspect the replicas

The same seed produces the same run. A run fails if an assert, invariant or postcondition fails in a
server, if main does not finish successfully, or if replicas diverge. After an outage, and with
--beyond, main may stop with an uncaught server_failed, outcome_unknown, timeout_expired or
resource_exhausted. The exit status is 1 if a run failed, and 0 otherwise.")]
pub struct Sim {
    /// A source file, or a folder with a cmsl.toml.
    #[arg(value_name = "FILE", required_unless_present = "replay", value_hint = ValueHint::AnyPath)]
    pub file: Option<PathBuf>,
    /// Run the test with this name in place of main.
    #[arg(long, value_name = "NAME", conflicts_with = "arguments")]
    pub test: Option<String>,
    /// The random seed, which determines the whole run (default: 1).
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Run these seeds on all cores, including the last, and print a summary.
    #[arg(long, value_name = "FIRST..LAST", value_parser = seeds)]
    #[arg(conflicts_with_all = ["seed", "replay", "step", "picture"])]
    pub seeds: Option<RangeInclusive<u64>>,
    /// Print the summary as JSON, without the program's output.
    #[arg(long, conflicts_with_all = ["step", "picture"])]
    pub json: bool,
    /// List all calls and faults of the run, not only those around a failure.
    #[arg(long)]
    pub history: bool,
    /// The number of hosts (default: `hosts` in cmsl.toml, or 4).
    #[arg(long, value_name = "N")]
    #[arg(value_parser = hosts)]
    pub hosts: Option<u16>,
    /// Simulate a Byzantine cluster that tolerates T faulty hosts. 0 simulates an ordinary
    /// cluster (default: Byzantine if the program needs it).
    #[arg(long, value_name = "T", value_parser = faulty_hosts_or_none)]
    pub byzantine: Option<u16>,
    /// The number of hosts that lie in a Byzantine cluster (default: T).
    #[arg(long, value_name = "N")]
    pub liars: Option<u16>,
    /// The faults to inject (default: all). `tolerated` leaves out the outages, in which calls can
    /// fail.
    #[arg(long, value_name = "all|tolerated|none", conflicts_with = "replay")]
    #[arg(value_parser = ["all", "tolerated", "none"])]
    pub faults: Option<String>,
    /// Inject more faults than the declared tolerances cover. The program may then stop, but must
    /// not return wrong results.
    #[arg(long)]
    pub beyond: bool,
    /// Inject the faults listed in this file. Its header supplies the program, the seed and any
    /// other option that the command line omits.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub replay: Option<PathBuf>,
    /// Step through the run one command at a time, and show the calls and each replica's state.
    #[arg(long)]
    pub step: bool,
    /// Write an SVG diagram of the last seconds of the run to this file.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub picture: Option<PathBuf>,
    /// Simulate an external address: Rust code that connects to it reads the contents of FILE, then
    /// end of file. May be repeated for several addresses.
    #[arg(long, value_name = "ADDRESS=FILE", value_parser = recording)]
    pub outside: Vec<Recording>,
    /// The time limit for main, in virtual time: 90s, 10m, 1h (the default).
    #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
    pub at_most: Option<u64>,
    /// Arguments for the program.
    #[arg(last = true, value_name = "ARGS")]
    pub arguments: Vec<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  cmsl test                        run the tests of the project in this folder
  cmsl test . refund               only those whose names contain `refund`
  cmsl test . --seeds 1..50        also run each under 50 sets of random faults
  cmsl test . --junit tests.xml    also write the results for a CI system

A test is written as `test \"NAME\" { … }`, in any file of the program or of its folder `tests`.
The exit status is 0 if all tests pass, 1 if one fails, and 125 if the source code has errors.")]
pub struct Test {
    /// A source file, or a folder with a cmsl.toml.
    #[arg(value_name = "FILE", default_value = ".", value_hint = ValueHint::AnyPath)]
    pub file: PathBuf,
    /// Run only the tests whose names contain one of these strings.
    #[arg(value_name = "FILTER")]
    pub filters: Vec<String>,
    /// A filter must equal the whole name.
    #[arg(long)]
    pub exact: bool,
    /// List the tests without running them.
    #[arg(long, conflicts_with_all = ["seeds", "junit"])]
    pub list: bool,
    /// Also show what the tests that pass have printed.
    #[arg(long)]
    pub show_output: bool,
    /// Also run each test with the faults of these seeds, including the last.
    #[arg(long, value_name = "FIRST..LAST", value_parser = seeds)]
    pub seeds: Option<RangeInclusive<u64>>,
    /// Write the results to this file as JUnit XML.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub junit: Option<PathBuf>,
    /// The number of hosts (default: `hosts` in cmsl.toml, or 4).
    #[arg(long, value_name = "N", value_parser = hosts)]
    pub hosts: Option<u16>,
    /// Simulate a Byzantine cluster that tolerates T faulty hosts. 0 simulates an ordinary
    /// cluster (default: Byzantine if the program needs it).
    #[arg(long, value_name = "T", value_parser = faulty_hosts_or_none)]
    pub byzantine: Option<u16>,
    /// Simulate an external address: Rust code that connects to it reads the contents of FILE.
    #[arg(long, value_name = "ADDRESS=FILE", value_parser = recording)]
    pub outside: Vec<Recording>,
    /// The time limit for a test, without the time that is skipped: 90s, 10m (the default), 1h.
    #[arg(long = "for", value_name = "TIME", value_parser = seconds, default_value = "10m")]
    #[arg(hide_default_value = true)]
    pub at_most: u64,
}

/// Parses `FIRST..LAST`.
fn seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    let ends = text.split_once("..");
    let range = ends.and_then(|(first, last)| Some(first.parse().ok()?..=last.parse().ok()?));
    let range = range.filter(|range| !range.is_empty());
    range.ok_or_else(|| format!("\"{text}\" is not a range of seeds, such as 1..200"))
}

/// A file that replaces an external network address in a simulation.
#[derive(Debug, Clone, PartialEq)]
pub struct Recording {
    /// `HOST:PORT`.
    pub address: String,
    /// The bytes that a connection to the address receives.
    pub file: PathBuf,
}

/// Parses `HOST:PORT=FILE`.
pub fn recording(text: &str) -> Result<Recording, String> {
    let parts = text.split_once('=').filter(|(address, file)| {
        let port = address.rsplit_once(':').map(|(_, port)| port);
        !file.is_empty() && port.is_some_and(|port| port.parse::<u16>().is_ok())
    });
    let (address, file) = parts.ok_or_else(|| {
        format!(
            "\"{text}\" is not of the form ADDRESS=FILE; write \
                                127.0.0.1:30005=FILE"
        )
    })?;
    Ok(Recording {
        address: address.to_owned(),
        file: PathBuf::from(file),
    })
}

/// Parses a duration such as `90s`, `10m` or `1h` into seconds.
pub fn seconds(text: &str) -> Result<u64, String> {
    let wrong = || format!("\"{text}\" is not a duration; write 90s, 10m or 1h");
    let units = [("s", 1), ("m", 60), ("h", 3600)];
    let (number, unit) = units
        .iter()
        .find_map(|(unit, seconds)| Some((text.strip_suffix(unit)?, *seconds)))
        .ok_or_else(wrong)?;
    let number: u64 = number.parse().map_err(|_| wrong())?;
    number.checked_mul(unit).ok_or_else(wrong)
}

#[derive(Debug, Args)]
#[command(after_help = "\
Each `new CLASS` becomes `server CLASS tolerance (…) model …`; layout and comments are preserved.
An ordinary class becomes a server class. No file is changed unless the program compiles both before
and after the edit.

Examples:
  cmsl replicate counter.cmsl --class counter --tolerance 1
  cmsl replicate . --class store --tolerance 2 --host a --host b --name main-store
  cmsl replicate counter.cmsl --class counter --tolerance 1 --line 12         change only line 12")]
pub struct Replicate {
    /// A source file, or a folder with a cmsl.toml.
    #[arg(value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub file: PathBuf,
    /// The class to replicate; qualify it with its module if the name is ambiguous.
    #[arg(long, value_name = "CLASS")]
    pub class: String,
    /// The number of replica failures to survive.
    #[arg(long, value_name = "T")]
    pub tolerance: u32,
    /// The failure model of the replicas: correct, crash or byzantine.
    #[arg(long, value_name = "MODEL", default_value = "crash")]
    #[arg(value_parser = ["correct", "crash", "byzantine"])]
    pub model: String,
    /// The number of replicas, if more than the tolerance requires.
    #[arg(long, value_name = "N")]
    pub replicas: Option<u32>,
    /// The name or address of a preferred host. May be repeated, in order of preference.
    #[arg(long = "host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// The name of the server, by which `find` looks it up.
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// The replication protocol: executive (2t + 1 replicas, the default), logical or timed (t + 1), register, or backoff (6t + 1).
    #[arg(long, value_name = "PROTOCOL")]
    pub protocol: Option<String>,
    /// The replicas that answer read-only methods: latest (the default) or any.
    #[arg(long, value_name = "READS")]
    pub reads: Option<String>,
    /// Place the servers of an array on different hosts.
    #[arg(long)]
    pub disjoint: bool,
    /// Change only the `new` expressions on this line of the file.
    #[arg(long, value_name = "LINE")]
    pub line: Option<u32>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Installs the program, a system user and a systemd service on each machine. The first machine
bootstraps the cluster and the others join it. Running the command again keeps the existing data: it
upgrades the hosts one at a time, starts those that are down, and replaces any that has lost its
disk. It stops at the first host that does not become ready.

The machines need ssh, systemd, and a login as root or with passwordless sudo.

With --to, connections between machines are encrypted, and the hosts accept only keys that the
cluster has admitted. A program on another machine, or of another user, needs the key file that
--client writes. Data on disk is not encrypted.

With --write kubernetes, connections are encrypted with a secret that you create once. The command
prints how.

Examples:
  cmsl deploy auction.cmsl --to root@h1,root@h2,root@h3
  cmsl deploy auction.cmsl                    upgrade the same machines, with the same options
  cmsl deploy . --restore monday.backup       start over from a backup
  cmsl deploy . --remove --to h3              retire one machine
  cmsl deploy ./auction --to h1,h2,h3         deploy an executable from `cmsl build`
  cmsl deploy . --to h1,h2,h3 --dry-run       print the steps without executing them
  cmsl deploy . --byzantine 1 --key operator.key --to h1,h2,h3,h4
  cmsl deploy . --write kubernetes --image registry/auction:1 | kubectl apply -f -")]
pub struct Deploy {
    /// A source file, a folder with a cmsl.toml, or an executable from `cmsl build`.
    #[arg(value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub file: PathBuf,
    /// The machines, as a comma-separated list of ssh destinations. Append `=ADDRESS` if the other
    /// machines reach one at another address than ssh does. Default: the machines and the options of
    /// the last deployment.
    #[arg(long, value_name = "[USER@]HOST", value_delimiter = ',')]
    pub to: Vec<String>,
    /// Print the configuration for this system instead of connecting to machines.
    #[arg(long, value_name = "SYSTEM", conflicts_with_all = ["to", "ssh", "dry_run"], requires_if("kubernetes", "image"))]
    pub write: Option<System>,
    /// The container image, which must have the program as its entry point.
    #[arg(long, value_name = "IMAGE", requires = "write")]
    pub image: Option<String>,
    /// With --write: the number of hosts (default: as many as the program's servers need, at least
    /// 3).
    #[arg(long, value_name = "N", requires = "write", value_parser = clap::value_parser!(u16).range(1..=i64::from(HOSTS_MAX)))]
    pub hosts: Option<u16>,
    /// The port that the hosts listen on, the same on every machine (default for a new cluster: 4000).
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub port: Option<u16>,
    /// Serve Prometheus metrics on each host: PORT for local access only, or ADDRESS:PORT. With
    /// --write, the port for the whole pod network (default: the hosts' port plus 1).
    #[arg(long, value_name = "PORT")]
    pub metrics: Option<String>,
    #[command(flatten)]
    pub http: crate::deploy::GatewayOptions,
    #[command(flatten)]
    pub process: crate::deploy::ProcessOptions,
    #[command(flatten)]
    pub monitoring: crate::deploy::MonitoringOptions,
    /// The command that connects to a machine, with any arguments (default: ssh).
    #[arg(long, value_name = "COMMAND")]
    pub ssh: Option<String>,
    /// Write a key file for client programs on this machine, unless the file exists. Run them with
    /// CMSL_CLUSTER=FILE.
    #[arg(long, value_name = "FILE", conflicts_with = "write", value_hint = ValueHint::FilePath)]
    pub client: Option<PathBuf>,
    /// Also keep `main` running, on one machine at a time. Same as `service = true` in cmsl.toml.
    #[arg(long)]
    pub service: bool,
    /// Run a Byzantine cluster, in which T of at least 3T + 1 hosts may be faulty. This machine must
    /// be able to reach their port.
    #[arg(long, value_name = "T", value_parser = faulty_hosts)]
    #[arg(requires = "key", conflicts_with_all = ["write", "service"])]
    pub byzantine: Option<u16>,
    /// With --byzantine: the operator key, which stays on this machine. It is created if it does not
    /// exist.
    #[arg(long, value_name = "FILE", requires = "byzantine", value_hint = ValueHint::FilePath)]
    pub key: Option<PathBuf>,
    /// Let the service write to this folder, which is created if necessary. May be repeated.
    #[arg(long, value_name = "DIR", conflicts_with = "write")]
    pub writable: Vec<String>,
    /// Replace the cluster by a new one with the data of this backup. With --write, print the job that
    /// restores the scheduled backup of this name.
    #[arg(long, value_name = "FILE", group = "lossy", conflicts_with = "byzantine", value_hint = ValueHint::FilePath)]
    pub restore: Option<PathBuf>,
    /// Let --restore keep the gateway's tokens, even those revoked since the backup.
    #[arg(long, requires = "restore")]
    pub keep_tokens: bool,
    /// Return to an earlier version of the program, although a later one has added to the data.
    #[arg(long, group = "lossy", conflicts_with_all = ["write", "byzantine"])]
    pub rollback: bool,
    /// Let --restore replace existing data, --rollback drop the additions, or --remove uninstall a host
    /// that cannot reach its cluster.
    #[arg(long, requires = "lossy")]
    pub yes: bool,
    /// Uninstall the program from the machines, but keep its data. If the cluster has other machines,
    /// the replicas move there first.
    #[arg(long, group = "lossy", conflicts_with = "write")]
    pub remove: bool,
    /// Make the checks and print each step, but change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Arguments for `main` when it runs as a service.
    #[arg(last = true, value_name = "ARGS")]
    pub arguments: Vec<String>,
}

/// A system for which `--write` generates configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum System {
    /// Kubernetes manifests, as YAML.
    Kubernetes,
    /// Prometheus alert rules, as YAML.
    Prometheus,
    /// A Grafana dashboard, as JSON.
    Grafana,
}

#[derive(Debug, Args)]
#[command(after_help = "\
`cmsl run` prints the address of its cluster when it starts.

Examples:
  cmsl status --cluster 127.0.0.1:40001
  cmsl status --cluster 127.0.0.1:40001 --json | jq .servers")]
pub struct Status {
    /// The address of any host of the cluster, several addresses separated by commas, or a client
    /// key file.
    #[arg(long, value_name = "ADDR", required = true)]
    pub cluster: Vec<String>,
    /// Print the status as one JSON object.
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  cmsl explain E0201
  cmsl explain                list all codes")]
pub struct Explain {
    /// The code of a diagnostic, as printed between the brackets of `error[E0201]`.
    #[arg(value_name = "CODE")]
    pub code: Option<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Editors start this command themselves. It uses the Language Server Protocol on stdin and stdout.

Examples:
  cmsl lsp                    as started by `editors/vscode`
  cmsl lsp --stdio            the same, for editors that always pass this flag")]
pub struct Lsp {
    /// Accepted and ignored: stdio is the only transport.
    #[arg(long)]
    pub stdio: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  cmsl completions bash > ~/.local/share/bash-completion/completions/cmsl
  cmsl completions zsh  > ~/.zfunc/_cmsl")]
pub struct Completions {
    /// The shell to generate completions for.
    #[arg(value_name = "SHELL")]
    pub shell: Shell,
}

/// Parses the value of `--byzantine`.
fn faulty_hosts(text: &str) -> Result<u16, String> {
    let number = faulty_hosts_or_none(text).ok().filter(|it| *it > 0);
    number.ok_or_else(|| format!("expected a number from 1 to {TOLERANCE_MAX}"))
}

/// Like `faulty_hosts`, but accepts 0, which means an ordinary cluster.
fn faulty_hosts_or_none(text: &str) -> Result<u16, String> {
    let number = text.parse().ok().filter(|it| *it <= TOLERANCE_MAX);
    number.ok_or_else(|| format!("expected a number from 0 to {TOLERANCE_MAX}"))
}

/// Parses the value of `--hosts`.
fn hosts(text: &str) -> Result<u16, String> {
    let number = text.parse().ok();
    number
        .filter(|number| (1..=HOSTS_MAX).contains(number))
        .ok_or_else(|| format!("expected a number from 1 to {HOSTS_MAX}"))
}
