//! The subcommands and options of `BIN kernel`, with their help texts.
//!
//! `kernel --help` must mention every option of every subcommand, which it does in the synopsis.
//! `cmsl deploy` recognises a compatible executable by ` kernel probe ` in that text.

use super::byzantine;
use crate::gateway;
use crate::options::arguments::{NEXT_USAGE_LINE, command, main_arguments, option, switch, usage};
use clap::{Arg, ArgAction, Command};

const STATIC_HOSTS_HELP: &str = "\
Example, the first of three hosts with a fixed list of peers:
  BIN kernel --name a --listen 10.0.0.1:4000 --data /var/lib/a --secret-file secret \\
      --peers a=10.0.0.1:4000,b=10.0.0.2:4000,c=10.0.0.3:4000

Without `kernel`, the executable runs `main` as a client of the hosts in CMSL_CLUSTER:
  CMSL_CLUSTER=10.0.0.1:4000,10.0.0.2:4000,10.0.0.3:4000 BIN";

/// The last section of the help of every command that runs a host.
const HOST_HELP: &str = "\
The host prints `listening ADDRESS` once it accepts connections, and shuts down cleanly on SIGTERM
or Ctrl-C.

Environment:
  CMSL_CALL_MIB      Memory limit of one call, in MiB (default 256). A call that exceeds a limit
                     raises `resource_exhausted`
  CMSL_CALL_SECONDS  Time limit of one call (default: none)
  CMSL_CARRIERS      `udp,tcp` or `tcp`. Without it, servers on `protocol logical` also use UDP on
                     the same port and IP multicast, where these work";

/// Defines `BIN kernel`. Without a subcommand, it runs a host with a fixed list of peers.
pub(super) fn kernel() -> Command {
    let about = "Run a host, or administer its cluster.\n\n\
                 Without a command, runs a host that is alone or has a fixed list of peers.";
    let forms = [
        "BIN kernel --name NAME --listen ADDRESS --data FOLDER [--peers NAME=ADDRESS,…]",
        "           [--secret-file FILE [--discover ADDRESS]] [OPTIONS] [--main [-- ARGUMENTS]]",
        "BIN kernel --name NAME --listen ADDRESS --volatile [OPTIONS]",
        "BIN kernel COMMAND …",
    ];
    let peers = "All hosts of the cluster, including this one. Give every host\n\
                 the same list. Without it, this host runs alone";
    let secret = "Encrypt connections with the secret in this file, which all hosts\n\
                  share. Create it with `openssl rand -hex 32`. With it, a host that\n\
                  has lost its data, or is not in --peers, joins by itself";
    let discover = "A NAME:PORT that resolves to all hosts, for an orchestrator that\n\
                    adds and removes them. A lost host that is not in --peers is then\n\
                    removed, and joins again as a new member if it returns";
    let written_by = "The schema.json of the program that wrote the data, if release\n\
                      0.1.0 wrote it and the program was edited since. Give it to\n\
                      all hosts";
    let kernel = command("kernel", about, &forms)
        .args_conflicts_with_subcommands(true)
        .subcommand_negates_reqs(true)
        .arg(option("name", "NAME", "The name of this host").required(true))
        .arg(listen().required(true))
        .arg(option("peers", "NAME=ADDRESS,…", peers))
        .arg(secret_file(secret))
        .arg(
            option("discover", "ADDRESS", discover)
                .requires("secret-file")
                .requires("peers"),
        )
        .args([address(), data(), replace_after(), keep_main()])
        .arg(main_arguments().requires("main"))
        .arg(option("written-by", "SCHEMA", written_by))
        .arg(switch(
            "volatile",
            "Store nothing on disk. Only for a host that runs alone",
        ))
        .arg(temporary())
        .arg(memory_mib())
        .args(monitoring())
        .args(gateway::arguments())
        .arg(with_parent())
        .subcommands([
            init(),
            run(),
            invite(),
            join(),
            remove(),
            status(),
            prestop(),
        ])
        .subcommands([backup(), rescue(), verify(), restore()])
        .subcommands([dump(), super::load::subcommand(), delete(), probe()])
        .subcommands([tolerance(), rebalance(), request_ids(), decide(), readmit()])
        .subcommands([keys(), rotate(), finalize()])
        .subcommand(super::tokens::subcommand())
        .subcommand(super::blob::subcommand())
        .subcommands(maintenance())
        .subcommands(byzantine::subcommands());
    let synopsis = synopsis(&kernel);
    kernel.after_help(format!(
        "Synopsis of the commands (`BIN kernel COMMAND --help` has details):\
         {NEXT_USAGE_LINE}{synopsis}\n\n{HOST_HELP}\n\n{STATIC_HOSTS_HELP}"
    ))
}

/// Returns the usage lines of all subcommands.
pub(super) fn synopsis(kernel: &Command) -> String {
    let usages: Vec<String> = kernel.get_subcommands().map(usage).collect();
    usages.join(NEXT_USAGE_LINE)
}

fn data() -> Arg {
    option("data", "FOLDER", "The data folder of this host")
}

fn listen() -> Arg {
    let help = "The HOST:PORT to listen on. Port 0 picks a free port";
    option("listen", "ADDRESS", help)
}

fn address() -> Arg {
    let help = "The address at which other hosts reach this one, if it differs\nfrom --listen";
    option("address", "ADDRESS", help)
}

fn secret_file(help: &'static str) -> Arg {
    option("secret-file", "FILE", help)
}

fn first_secret() -> Arg {
    secret_file(
        "Derive the key from a shared secret, so that hosts with --peers\nand this secret join by themselves",
    )
}

fn replace_after() -> Arg {
    let help = "Move the replicas of a host to other hosts once it has been\n\
                unreachable for this long (default 600)";
    option("replace-after", "SECONDS", help)
}

fn keep_main() -> Arg {
    switch(
        "main",
        "Keep `main` running on one host at a time. Give it to all hosts",
    )
}

fn first_name() -> Arg {
    let help = "The name of this host (default: the name of the machine)";
    option("name", "NAME", help)
}

fn temporary() -> Arg {
    switch(
        "temporary",
        "The data will not be used again, so do not wait for running\nmethods when stopping",
    )
}

fn with_parent() -> Arg {
    switch("with-parent", "Stop when standard input is closed")
}

fn memory_mib() -> Arg {
    let help = "The memory that the host may use, if less than the system allows.\n\
                Servers stop growing before it is reached";
    option("memory-mib", "MIB", help)
}

fn monitoring() -> [Arg; 2] {
    let log = "The format of the log on stderr: `text`, `json`, or `warnings`\n\
               for warnings only. Append `,calls` to log every call";
    let metrics = "Serve Prometheus metrics at http://127.0.0.1:PORT/metrics. With\n\
                   HOST:PORT, anyone who can reach that address can read them";
    [
        option("log", "FORMAT", log),
        option("metrics", "PORT", metrics),
    ]
}

/// Defines a subcommand that runs a host.
fn host_command(name: &'static str, about: &'static str, forms: &[&str]) -> Command {
    command(name, about, forms)
        .args([data().required(true), listen(), address()])
        .args([
            replace_after(),
            keep_main(),
            with_parent(),
            temporary().hide(true),
        ])
        .arg(memory_mib())
        .args(monitoring())
        .args(gateway::arguments())
        .after_help(HOST_HELP)
}

/// Defines a subcommand that exits when it is done. It accepts and ignores `--with-parent`.
pub(super) fn admin_command(name: &'static str, about: &'static str, forms: &[&str]) -> Command {
    command(name, about, forms).arg(with_parent().hide(true))
}

/// Defines a subcommand that finds its cluster through `--data` or `--cluster`.
pub(super) fn cluster_command(name: &'static str, about: &'static str, form: &str) -> Command {
    let help = "Instead of --data, on another machine: the addresses of the hosts\n\
                (ADDRESS,…). `backup`, `dump`, `blob` and `compact` also take\n\
                the file that `invite --client` wrote";
    admin_command(name, about, &[form]).args([
        data(),
        option("cluster", "CLUSTER", help),
        secret_file("With the addresses in --cluster: the hosts' shared secret")
            .requires("cluster"),
        byzantine::operator_key(),
    ])
}

fn init() -> Command {
    let forms = [
        "BIN kernel init --data FOLDER --listen ADDRESS [--address ADDRESS] [--name NAME]",
        "                [--replace-after SECONDS] [OPTIONS] [--main [-- ARGUMENTS]]",
        "BIN kernel init --byzantine T --operator PUBLIC --data FOLDER --listen ADDRESS [OPTIONS]",
    ];
    host_command(
        "init",
        "Create a new cluster and run its first host",
        &forms,
    )
    .args([
        first_name(),
        first_secret(),
        main_arguments().requires("main"),
    ])
    .args(byzantine::new_host_options())
}

fn run() -> Command {
    let about = "Run a host from its existing data folder, as a service manager does";
    let form = "BIN kernel run --data FOLDER [--trust-copy] [OPTIONS] [--main [-- ARGUMENTS]]";
    // `--name` is ignored: the data folder has the name.
    host_command("run", about, &[form])
        .arg(byzantine::trust_copy())
        .args([first_name().hide(true), main_arguments().requires("main")])
}

fn join() -> Command {
    let about = "Join a cluster with an invitation, and run the new host";
    let form =
        "BIN kernel join FILE --data FOLDER --listen ADDRESS [OPTIONS] [--main [-- ARGUMENTS]]";
    let file = "The invitation that `invite` wrote. It is valid once, for 24 hours.\n\
                After joining, start the host with `run`";
    // `--name` is ignored: the invitation has the name.
    host_command("join", about, &[form])
        .arg(Arg::new("FILE").required(true).help(file))
        .args([first_name().hide(true), main_arguments().requires("main")])
}

fn invite() -> Command {
    let about = "Print an invitation for a new host, or a key for a remote client";
    let forms = [
        "BIN kernel invite NAME --data FOLDER [--replaces NAME] > FILE",
        "BIN kernel invite --client NAME (--data FOLDER [--read-only] | --key FILE) > FILE",
    ];
    let client = "Admit a program on another machine, which then runs with\nCMSL_CLUSTER=FILE";
    let replaces = "The lost host that the new one replaces";
    admin_command("invite", about, &forms)
        .arg(Arg::new("NAME").help("The name of the new host"))
        .args([data(), byzantine::operator_key()])
        .arg(option("replaces", "NAME", replaces))
        .arg(option("client", "NAME", client))
        .arg(switch(
            "read-only",
            "Let the client call only methods that change nothing",
        ))
        .after_help("With --data, run it on a machine whose host is running.")
}

fn remove() -> Command {
    let about = "Remove a host, a client or a token, or stop accepting unencrypted connections";
    let forms = [
        "BIN kernel remove NAME (--data FOLDER | --key FILE)",
        "BIN kernel remove NAME --discard-in-memory --data FOLDER",
        "BIN kernel remove --moved-replicas --data FOLDER",
        "BIN kernel remove --plain --data FOLDER",
    ];
    let name = "A host, which leaves once its replicas have moved to other hosts, or a\n\
                client or token, which loses access at once";
    let plain = "Accept only encrypted connections from now on. For a cluster that was\n\
                 started with --peers, once all of its hosts have keys";
    let discard = "Delete the servers that are not durable and have a replica on the\n\
                   host, instead of moving them";
    let moved = "Delete the folders that moved replicas have left behind under\n\
                 release 0.3.0 or earlier, on all hosts";
    admin_command("remove", about, &forms)
        .arg(Arg::new("NAME").help(name))
        .args([data(), byzantine::operator_key(), switch("plain", plain)])
        .arg(switch("discard-in-memory", discard).conflicts_with_all(["key", "plain"]))
        .arg(switch("moved-replicas", moved).conflicts_with_all([
            "NAME",
            "key",
            "plain",
            "discard-in-memory",
        ]))
        .after_help("With --data, run it on a machine whose host is running.")
}

fn status() -> Command {
    let about = "Show the hosts, servers and replicas of the cluster";
    let forms = [
        "BIN kernel status (--data FOLDER | --key FILE) [--json]",
        "BIN kernel status (--ready | --serving | --alive) --data FOLDER",
    ];
    let ready = "Print nothing if this host is ready. Otherwise print the reason and\n\
                 exit with status 125";
    let serving = "Like --ready, but also require that the gateway listens. Once this\n\
                   has passed, ignore other hosts until this one restarts";
    let alive = "Like --ready, but require only that this host responds";
    admin_command("status", about, &forms)
        .args([data(), byzantine::operator_key()])
        .arg(switch("json", "Print the status as JSON"))
        .arg(switch("ready", ready).overrides_with("json"))
        .arg(switch("serving", serving).conflicts_with_all(["json", "ready", "key"]))
        .arg(switch("alive", alive).conflicts_with_all(["json", "ready", "key", "serving"]))
        .after_help("If both --json and --ready are given, the last one applies.")
}

fn prestop() -> Command {
    let about = "Wait until this host can be stopped without the loss of a quorum";
    let form = "BIN kernel prestop --data FOLDER [--kill-after SECONDS [--watchdog] | --cancel]";
    let kill_after = "Kill the host if it is still running this long after the wait";
    let cancel = "End the wait of a running `prestop`, even if that costs a quorum";
    let watchdog = "Wait for a byte on standard input instead; --kill-after starts this";
    admin_command("prestop", about, &[form])
        .arg(data().required(true))
        .arg(option("kill-after", "SECONDS", kill_after))
        .arg(switch("cancel", cancel).conflicts_with("kill-after"))
        .arg(switch("watchdog", watchdog).requires("kill-after"))
        .after_help("It waits for at least 6 s, in which a load balancer can stop using the host.")
}

fn backup() -> Command {
    let about = "Write all durable servers to a file, while the cluster runs";
    let form = "BIN kernel backup FILE (--data FOLDER | --cluster CLUSTER | --key FILE)\n                         [[--servers NAME,…] [--except NAME,…] | --keep N] [--wait SECONDS]\n                         [--consistent]";
    let keep = "Treat FILE as a folder: add a backup that is named after the time,\n\
                and delete all but the latest N of this cluster";
    cluster_command("backup", about, form)
        .arg(Arg::new("FILE").required(true).help("The file to write"))
        .args(selection())
        .arg(option("keep", "N", keep).conflicts_with_all(["servers", "except"]))
        .arg(wait())
        .arg(switch(
            "consistent",
            "Fail, rather than warn, if the backup may not show one instant",
        ))
}

fn wait() -> Arg {
    let help = "Time limit for each server to take its snapshot (default: 60 behind\n\
                one method, and 900 in total)";
    option("wait", "SECONDS", help)
}

fn selection() -> [Arg; 2] {
    let servers = "Include only these servers, given by name or else by class or number";
    [
        option("servers", "NAME,…", servers),
        option("except", "NAME,…", "Leave these servers out").action(ArgAction::Append),
    ]
}

fn rescue() -> Command {
    let about = "Write a backup from the data folders of stopped hosts, as a last resort";
    let forms = [
        "BIN kernel rescue FILE --data FOLDER [--data FOLDER]...",
        "                  [--servers NAME,…] [--except NAME,…]",
    ];
    let data = data().help("The data folder of a stopped host. Give all that remain");
    admin_command("rescue", about, &forms)
        .arg(Arg::new("FILE").required(true).help("The file to create"))
        .arg(data.required(true).action(ArgAction::Append))
        .args(selection())
        .after_help(
            "Use it when most hosts are lost for good, or when a server has no healthy replica. It\n\
             does not change the folders, and lists what is or may be missing from the backup.",
        )
}

fn verify() -> Command {
    let about = "Check that this program can read a backup, or the data of a running cluster";
    let form = "BIN kernel verify (FILE | (--data FOLDER | --cluster CLUSTER | --key FILE) [--wait SECONDS])";
    let file = Arg::new("FILE").help("The backup to check");
    cluster_command("verify", about, form)
        .arg(file.conflicts_with_all(["data", "cluster", "key", "wait"]))
        .arg(wait())
}

fn dump() -> Command {
    let about = "Write servers to standard output as JSON Lines, for `jq` or `load`";
    let form = "BIN kernel dump SERVER... (--backup FILE |\n                       (--data FOLDER | --cluster CLUSTER | --key FILE) [--wait SECONDS])";
    let servers = "The name or the number of a server, or a class for all its servers";
    let backup = option(
        "backup",
        "FILE",
        "Read this backup instead of a running cluster",
    );
    cluster_command("dump", about, form)
        .arg(
            Arg::new("SERVER")
                .required(true)
                .num_args(1..)
                .help(servers),
        )
        .arg(backup.conflicts_with_all(["data", "cluster", "key", "wait"]))
        .arg(wait())
}

fn delete() -> Command {
    let form = "BIN kernel delete SERVER (--data FOLDER | --cluster CLUSTER | --key FILE) [--yes]";
    cluster_command("delete", "Delete a server and its data", form).args([
        server(),
        switch("yes", "Delete it. Without this, only name the server"),
    ])
}

fn tolerance() -> Command {
    let about = "Change the number of host failures that a server survives";
    let form = "BIN kernel tolerance SERVER T (--data FOLDER | --cluster CLUSTER) [--replicas N]";
    let replicas = "The number of replicas. By default, a lower tolerance gets as few\n\
                    as it needs, and any other keeps at least the current number";
    let tolerance = Arg::new("T").required(true).allow_negative_numbers(true);
    cluster_command("tolerance", about, form).args([
        server(),
        tolerance.help("The new tolerance"),
        option("replicas", "N", replicas),
    ])
}

fn rebalance() -> Command {
    let about = "Let the servers of 0.2.0 or earlier move to hosts with fewer replicas";
    let form = "BIN kernel rebalance [SERVER]... (--data FOLDER | --cluster CLUSTER)";
    let help = "The name, class or number of a server. By default, all servers";
    cluster_command("rebalance", about, form)
        .arg(Arg::new("SERVER").num_args(1..).help(help))
        .after_help(
            "Servers created since 0.3.0 move without this command. Earlier releases did not\n\
             record `hosts (…)` and `disjoint`, so their servers may end up on any host.",
        )
}

fn request_ids() -> Command {
    let about = "Set the memory in which a server remembers request ids and idempotency keys";
    let form = "BIN kernel request-ids SERVER MIB (--data FOLDER | --cluster CLUSTER | --key FILE)";
    let help = "The budget, 80 by default. An id takes 46 bytes, plus its reply";
    cluster_command("request-ids", about, form)
        .args([server(), Arg::new("MIB").required(true).help(help)])
}

fn decide() -> Command {
    let about = "Commit or abort the atomic blocks of a server that is lost for good";
    let form =
        "BIN kernel decide HOME (commit | abort) (--data FOLDER | --cluster CLUSTER) [--yes]";
    let home = "The number of the lost server, which `status` shows beside the locks";
    cluster_command("decide", about, form).args([
        Arg::new("HOME").required(true).help(home),
        (Arg::new("DECISION")
            .required(true)
            .value_parser(["commit", "abort"]))
        .help("What becomes of the changes that the blocks have made to other servers"),
        switch("yes", "Decide. Without this, only count the blocks"),
    ])
}

fn readmit() -> Command {
    let about = "Let a server that `decide` has fenced take calls again";
    let form = "BIN kernel readmit SERVER (--data FOLDER | --cluster CLUSTER) [--yes]";
    let yes = "Accept that some atomic blocks may have taken effect in part";
    cluster_command("readmit", about, form).args([server(), switch("yes", yes)])
}

fn keys() -> Command {
    let form = "BIN kernel keys (--data FOLDER | --cluster CLUSTER | --key FILE) [--json]";
    cluster_command(
        "keys",
        "List the public keys of the hosts and clients",
        form,
    )
    .arg(switch("json", "Print the list as JSON"))
}

fn rotate() -> Command {
    let about = "Replace the key of a host, the shared secret, or the key of a client";
    let forms = [
        "BIN kernel rotate --data FOLDER [--secret-file FILE]",
        "BIN kernel rotate --client NAME --data FOLDER > FILE",
    ];
    let secret = "The new secret of all hosts that share the key of this one";
    let client = "Print a new key file for this client, and revoke its old key";
    admin_command("rotate", about, &forms)
        .args([
            data(),
            secret_file(secret),
            byzantine::operator_key().hide(true),
        ])
        .arg(option("client", "NAME", client).conflicts_with("secret-file"))
        .after_help(
            "Run it on a machine whose host is running. A host keeps its old key until it is\n\
             restarted. Before that, update the clients' key files with `renew`.",
        )
}

fn finalize() -> Command {
    let about = "End an upgrade to a new release of CMSL, after which no host can go back";
    let form = "BIN kernel finalize (--data FOLDER | --cluster CLUSTER | --key FILE)";
    cluster_command("finalize", about, form).after_help(
        "Without this command, the hosts finalize once each has run the new release for an hour.\n\
         CMSL_FINALIZE_SECONDS on a host sets another time, or `never`.",
    )
}

fn server() -> Arg {
    Arg::new("SERVER")
        .required(true)
        .help("The name, class or number of the server")
}

fn probe() -> Command {
    let about = "Test the network between machines that have no hosts yet";
    let form = "BIN kernel probe (--listen ADDRESS | ADDRESS …)";
    let addresses = Arg::new("ADDRESS")
        .num_args(1..)
        .help("Fail unless each HOST:PORT accepts a connection");
    admin_command("probe", about, &[form])
        .arg(
            addresses
                .required_unless_present("listen")
                .conflicts_with("listen"),
        )
        .arg(option(
            "listen",
            "ADDRESS",
            "Accept connections at this address for two minutes",
        ))
}

fn restore() -> Command {
    let about = "Create a new cluster on this host from a backup; `run` then starts it";
    let forms = [
        "BIN kernel restore FILE --data FOLDER --listen ADDRESS [--address ADDRESS] [--name NAME]",
        "                   [--secret-file FILE | --byzantine T --operator PUBLIC] [--keep-tokens]",
    ];
    admin_command("restore", about, &forms)
        .args(byzantine::new_host_options())
        .arg(Arg::new("FILE").required(true).help("The backup to read"))
        .args([
            data().required(true),
            listen(),
            address(),
            first_name(),
            first_secret(),
            switch(
                "keep-tokens",
                "Restore the gateway's tokens, even those revoked since the backup",
            ),
        ])
}

fn maintenance() -> [Command; 4] {
    let compact = cluster_command(
        "compact",
        "Replace all logs by snapshots, to free disk space and erase removed data",
        "BIN kernel compact (--data FOLDER | --cluster CLUSTER | --key FILE)",
    );
    let abandon = cluster_command(
        "abandon",
        "Abort the method that blocks a server",
        "BIN kernel abandon SERVER (--data FOLDER | --cluster CLUSTER | --key FILE) [--force | --timers]",
    )
    .arg(server())
    .arg(switch("force", "Abort it even if a queued call may still run, or a replica may have finished it").conflicts_with("timers"))
    .arg(switch(
        "timers",
        "Instead remove the due timers that this program cannot run",
    ))
    .after_help(
        "Use it for a method that never returns, or for an interrupted method that this program\n\
         cannot finish.",
    );
    let reset_clock = cluster_command(
        "reset-clock",
        "Set the time of servers back to the clock, after clocks were wrongly ahead",
        "BIN kernel reset-clock (--data FOLDER | --cluster CLUSTER | --key FILE)",
    );
    let rollback = cluster_command(
        "rollback",
        "Return to this program after a later one added attributes or server classes",
        "BIN kernel rollback (--data FOLDER | --cluster CLUSTER | --key FILE) [--yes]",
    )
    .arg(switch("yes", "Drop the listed data"))
    .after_help(
        "All hosts must already run this program again. The command lists the data that it would\n\
         drop, and drops it only with --yes.",
    );
    [compact, abandon, reset_clock, rollback]
}
