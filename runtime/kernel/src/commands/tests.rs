//! Tests of the `kernel` command line: commands, help texts and errors.

use super::hosts::host;
use super::*;
use cmsl_base::identity::{HostId, Known};

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

fn parsed(line: &str) -> Result<Command, String> {
    parse("store", &words(line)).map_err(NotRun::into_message)
}

fn help(line: &str) -> String {
    match parse("store", &words(line)) {
        Err(NotRun::Help(text)) => text,
        other => panic!("{line}: {other:?}"),
    }
}

/// Returns the message and the usage for an invalid command line.
fn invalid(line: &str) -> (String, String) {
    match parse("store", &words(line)) {
        Err(NotRun::Invalid { message, usage, .. }) => (message, usage),
        other => panic!("{line}: {other:?}"),
    }
}

#[test]
fn definition_is_consistent() {
    syntax::kernel().debug_assert();
}

#[test]
fn only_a_command_that_runs_a_host_counts_as_one() {
    for (line, data) in [
        ("kernel --name a --listen :0 --data=d", Some("d")),
        ("kernel --name a --listen :0 --volatile", None),
        ("kernel init --listen :0 --data d", Some("d")),
        ("kernel restore file --listen :0 --data d", Some("d")),
        ("kernel run --data d", Some("d")),
        ("kernel status --alive --data d", None),
        ("kernel prestop --data d", None),
        ("kernel backup file --data d", None),
        ("other run --data d", None),
    ] {
        assert_eq!(data_of_host(&words(line)).as_deref(), data, "{line}");
    }
}

#[test]
fn each_subcommand_has_its_own_help() {
    for command in syntax::kernel().get_subcommands() {
        let name = command.get_name();
        let text = help(&format!("{name} --help"));
        assert_eq!(text, help(&format!("{name} -h")));
        assert_eq!(text, help(&format!("help {name}")));
        assert!(
            text.contains(&format!("Usage: BIN kernel {name}")),
            "{text}"
        );
        let selects = ["backup", "rescue"].contains(&name);
        assert_eq!(text.contains("--servers"), selects, "{text}");
        assert!(!text.contains("--volatile"), "{text}");
    }
}

#[test]
fn overview_mentions_every_option() {
    let (kernel, text) = (syntax::kernel(), help("--help"));
    let commands = kernel.get_subcommands().chain([&kernel]);
    let options = commands.flat_map(clap::Command::get_arguments);
    for name in options.filter_map(clap::Arg::get_long) {
        assert!(text.contains(&format!("--{name}")), "{name}: {text}");
    }
    assert!(
        text.contains(" kernel probe "),
        "`cmsl deploy` looks for it"
    );
}

#[test]
fn error_shows_the_usage_that_applies() {
    let (message, usage) = invalid("stauts --data f");
    assert_eq!(message, "unknown command stauts");
    assert!(usage.contains("kernel status") && !usage.contains("--volatile"));
    let (message, usage) = invalid("status");
    assert_eq!(message, "--data is missing");
    assert!(usage.contains("kernel status") && !usage.contains("kernel init"));
    for (line, expected) in [
        ("--nam a", "unknown argument --nam"),
        ("--volatile", "--name is missing"),
        ("--name a b", "unknown argument b"),
        ("--name a status", "unknown argument status"),
    ] {
        let (message, usage) = invalid(line);
        assert_eq!(message, expected);
        assert!(usage.starts_with("BIN kernel --name"), "{usage}");
    }
}

#[test]
fn value_may_follow_an_equals_sign_or_start_with_a_hyphen() {
    for (line, data) in [("status --data=a", "a"), ("status --data -a", "-a")] {
        let (data, shown) = (data.into(), Shown::Text);
        assert_eq!(parsed(line), Ok(Command::Status { data, shown }));
    }
    assert!(parsed("--name=a --listen=127.0.0.1:1 --data=no/folder").is_ok());
}

#[test]
fn switches_may_be_repeated_but_values_may_not() {
    assert!(parsed("status --data f --json --json --with-parent --with-parent").is_ok());
    let (message, _) = invalid("status --data f --data g");
    assert!(
        message.contains("--data") && !message.contains('\n'),
        "{message}"
    );
}

#[test]
fn backup_and_restore_are_parsed() {
    let backup = Command::Backup {
        file: "f".into(),
        cluster: Box::new(Contact::named("127.0.0.1:1").unwrap()),
        options: BackupOptions {
            servers: Selection {
                only: vec!["a".to_owned(), "b".to_owned()],
                except: vec!["c".to_owned()],
                is_for_dump: false,
            },
            wait: Some(Duration::from_secs(90)),
            must_be_consistent: true,
        },
    };
    let line = "backup f --cluster 127.0.0.1:1 --servers a,b --except c --wait 90 --consistent";
    assert_eq!(parsed(line), Ok(backup));
    for wrong in ["0", "5m", "1.5"] {
        assert!(parsed(&line.replace("90", wrong)).is_err(), "{wrong}");
    }
    let Ok(Command::Restore {
        file,
        host,
        tokens: OldTokens::Drop,
    }) = parsed("restore --data no/folder f --name a --listen 127.0.0.1:1")
    else {
        panic!("expected a restore command");
    };
    assert_eq!(file, Path::new("f"));
    assert_eq!((host.me, host.name.as_str()), (HostId(0), "a"));
}

/// If a host advertised 127.0.0.1, the other hosts would connect to themselves.
#[test]
fn loopback_address_is_rejected_when_peers_are_remote() {
    let known = |at: &str| NodeIdentity {
        version: cmsl_base::identity::VERSION_MIN,
        is_read_only: false,
        has_secret: false,
        byzantine: None,
        program: "store".to_owned(),
        host: "b".to_owned(),
        number: 1,
        listen: String::new(),
        hosts: vec!["a".to_owned()],
        known: vec![Known {
            number: 0,
            name: "a".to_owned(),
            address: at.to_owned(),
            key: None,
            next_key: None,
        }],
        key: None,
        invitation: None,
        first_format: 0,
        classes: Vec::new(),
        is_named: false,
    };
    let line = words("join f --data no/folder --listen 127.0.0.1:2");
    let matches = arguments::matches(&syntax::kernel(), &line).unwrap();
    let (_, matches) = matches.subcommand().unwrap();
    let host = |at| host(matches, "no/folder".into(), &known(at), Some(1));
    let joins = host("127.0.0.1:1").unwrap();
    // A joining host includes its own key in its list of peers from the start. A peer without a key
    // would make the host accept unencrypted connections.
    let own = joins.key.as_ref().map(Secret::public);
    assert!(own.is_some() && joins.peers[&HostId(1)].key == own);
    let refused = host("10.0.0.1:1").unwrap_err();
    assert!(refused.contains("is a loopback address"), "{refused}");
}

#[test]
fn arguments_after_the_separator_go_to_main() {
    let main = |rest: &str| {
        let line = format!("init --data no/folder --listen 127.0.0.1:1{rest}");
        parsed(&line).map(|command| match command {
            Command::Host(host) => host.main,
            other => panic!("{other:?}"),
        })
    };
    assert_eq!(main(""), Ok(None));
    assert_eq!(main(" --main"), Ok(Some(Vec::new())));
    let words = ["--main", "--", "--data"].map(str::to_owned);
    assert_eq!(
        main(" --main -- --main -- --data"),
        Ok(Some(words.to_vec()))
    );
    assert_eq!(main(" --main --"), Ok(Some(Vec::new())));
    let odd = ["--help", "", "-h", "--a=b"].map(str::to_owned);
    assert_eq!(main(" --main -- --help  -h --a=b"), Ok(Some(odd.to_vec())));
    assert_eq!(main(" -- --json"), Err("--main is missing".to_owned()));
}

#[test]
fn invite_takes_a_host_or_a_client() {
    let (name, data) = ("scope".to_owned(), PathBuf::from("f"));
    let line = "invite --client scope --data f";
    let change = ClientKey::New;
    assert_eq!(parsed(line), Ok(Command::Admit { name, change, data }));
    for (line, why) in [
        ("invite --data f", "NAME is missing"),
        ("invite a --client b --data f", "unknown argument a"),
        (
            "invite --client b --replaces c --data f",
            "--replaces and --client exclude each other",
        ),
        ("remove --plain a --data f", "unknown argument a"),
    ] {
        assert_eq!(parsed(line), Err(why.to_owned()), "{line}");
    }
}

#[test]
fn status_output_is_selected_by_the_last_switch() {
    for (line, shown) in [
        ("status --data f", Shown::Text),
        ("status --json --data f", Shown::Json),
        ("status --data f --ready", Shown::Ready),
        // As in release 0.2.0, `--json` and `--ready` may both be given, and the last one applies.
        ("status --data f --json --ready", Shown::Ready),
        ("status --data f --ready --json", Shown::Json),
    ] {
        let data = "f".into();
        assert_eq!(parsed(line), Ok(Command::Status { data, shown }));
    }
    let why = Err("unknown argument --json".to_owned());
    assert_eq!(parsed("remove a --data f --json"), why);
}

#[test]
fn invalid_backup_and_restore_arguments_are_reported() {
    for (line, expected) in [
        ("backup", "FILE is missing"),
        ("backup f", "--data or --cluster is missing"),
        (
            "backup f --cluster",
            "a value is required for '--cluster <CLUSTER>' but none was supplied",
        ),
        ("backup f g --cluster 127.0.0.1:1", "unknown argument g"),
        (
            "restore f --cluster 127.0.0.1:1",
            "unknown argument --cluster",
        ),
        ("restore f --name a", "--data is missing"),
        ("restore f --data no/folder", "--listen is missing"),
    ] {
        assert_eq!(parsed(line), Err(expected.to_owned()), "{line}");
    }
    let why = Contact::named("here").unwrap_err();
    assert_eq!(parsed("backup f --cluster here"), Err(why));
}
