//! Command lines, and the commands or errors that they give.

use super::*;
use crate::identity::Known;

fn parsed(line: &str) -> Result<Command, String> {
    let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
    super::parse("store", &arguments).unwrap()
}

#[test]
fn a_backup_is_of_a_cluster_and_founds_one() {
    let backup = Command::Backup {
        file: "f".into(),
        cluster: Box::new(Contact::named("127.0.0.1:1").unwrap()),
        servers: vec!["a".to_owned(), "b".to_owned()],
    };
    let line = "backup f --cluster 127.0.0.1:1 --servers a,b";
    assert_eq!(parsed(line), Ok(backup));
    let Ok(Command::Restore { file, host }) =
        parsed("restore --data no/folder f --name a --listen 127.0.0.1:1")
    else {
        panic!("it is to restore one");
    };
    assert_eq!(file, Path::new("f"));
    assert_eq!((host.me, host.name.as_str()), (HostId(0), "a"));
}

/// A host that says it is at 127.0.0.1 sends the others to themselves.
#[test]
fn hosts_of_several_machines_have_addresses_that_others_reach() {
    let known = |at: &str| NodeIdentity {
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
        }],
        key: None,
        invitation: None,
        first_format: 0,
        classes: Vec::new(),
        is_named: false,
    };
    let words = ["--listen".to_owned(), "127.0.0.1:2".to_owned()];
    let arguments = Arguments::parse(&words, &FLAGS).unwrap();
    let host = |at| host(&arguments, "no/folder".into(), &known(at), Some(1));
    let joins = host("127.0.0.1:1").unwrap();
    // It knows its own key before others do: nobody without one is let in meanwhile.
    let own = joins.key.as_ref().map(Secret::public);
    assert!(own.is_some() && joins.peers[&HostId(1)].key == own);
    let refused = host("10.0.0.1:1").unwrap_err();
    assert!(refused.contains("of this machine alone"), "{refused}");
}

#[test]
fn what_follows_is_for_main() {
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
    assert_eq!(main(" -- --json"), Err("unknown argument --".to_owned()));
}

#[test]
fn places_are_for_hosts_and_files_for_programs() {
    let (name, data) = ("scope".to_owned(), PathBuf::from("f"));
    let line = "invite --client scope --data f";
    assert_eq!(parsed(line), Ok(Command::Admit { name, data }));
    for (line, why) in [
        ("invite --data f", "the name of the new host is missing"),
        ("invite a --client b --data f", "unknown argument a"),
        (
            "invite --client b --replaces c --data f",
            "--replaces is for hosts",
        ),
        ("remove --plain a --data f", "unknown argument a"),
    ] {
        assert_eq!(parsed(line), Err(why.to_owned()), "{line}");
    }
}

#[test]
fn a_status_is_for_people_or_for_programs() {
    for (line, shown) in [
        ("status --data f", Shown::Text),
        ("status --json --data f", Shown::Json),
        ("status --data f --ready", Shown::Ready),
    ] {
        let data = "f".into();
        assert_eq!(parsed(line), Ok(Command::Status { data, shown }));
    }
    let why = Err("unknown argument --json".to_owned());
    assert_eq!(parsed("remove a --data f --json"), why);
}

#[test]
fn what_is_wrong_with_a_backup_is_one_line() {
    for (line, expected) in [
        ("backup", "the file is missing"),
        ("backup f", "--data or --cluster is missing"),
        ("backup f --cluster", "--cluster needs a value"),
        (
            "backup f --cluster here",
            "`here` is no address such as 127.0.0.1:4000, and there is no file here",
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
}
