//! `kernel dump` and `kernel load`, mostly with the program `dump.cmsl`.

use crate::compiled::{CompiledCluster, ORIGINAL, built, output_of, released};
use cmsl_harness::{Process, until};
use cmsl_runtime::call::directory::{DirectoryCall, Model};
use cmsl_runtime::call::load::{LOAD, LoadStep, begin_call};
use cmsl_runtime::client::ServerSpec;
use cmsl_runtime::contact::Contact;
use cmsl_runtime::wire::Wire;
use cmsl_tests::{Outcome, build, run};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Instant;

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| build("tests/cluster/dump.cmsl"));

/// A cluster, with the program that its hosts and commands run.
struct Site(CompiledCluster, PathBuf);

impl Site {
    fn of(program: &Path, hosts: usize) -> Self {
        let mut site = Self(CompiledCluster::prepare(hosts), program.to_owned());
        site.start();
        site
    }

    fn start(&mut self) {
        self.0.start_all(&self.1);
        until("the first host", || {
            self.kernel("status").status.filter(|it| *it == 0)
        });
    }

    /// Three hosts, on which `main` has run with each of the words.
    fn after(words: &[&str]) -> Self {
        let site = Self::of(&PROGRAM, 3);
        words.iter().for_each(|it| assert_eq!(site.says(it), ""));
        site
    }

    fn says(&self, words: &str) -> String {
        let mut client = self.0.client_of(&self.1, words);
        client.env("CMSL_UNAVAILABLE_SECONDS", "60");
        run(client).expect_status(0).stdout.trim_end().to_owned()
    }

    fn kernel(&self, words: &str) -> Outcome {
        self.0.operate(&self.1, words)
    }

    fn dump(&self, servers: &str) -> String {
        let outcome = self.kernel(&format!("dump {servers}"));
        outcome.expect_status(0).stdout
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.folder.path().join(name)
    }

    fn load(&self, dump: impl AsRef<[u8]>, options: &str) -> Outcome {
        let file = self.file("dump.jsonl");
        fs::write(&file, dump).unwrap();
        self.kernel(format!("load {} {options}", file.display()).trim_end())
    }

    /// Returns the message with which a dump is refused.
    fn refusal(&self, dump: impl AsRef<[u8]>, options: &str) -> String {
        let why = self.load(dump, options).expect_status(125).stderr;
        assert!(why.ends_with("Nothing was loaded.\n"), "{why}");
        why
    }

    /// Takes a backup with these options, and dumps servers from it.
    fn dump_of_backup(&self, options: &str, servers: &str) -> Outcome {
        let file = self.file("backup").display().to_string();
        let backup = self.kernel(format!("backup {file} {options}").trim_end());
        let _ = backup.expect_status(0);
        run(kernel(&self.1, &format!("dump {servers} --backup {file}")))
    }

    fn server_count(&self) -> usize {
        let status = self.kernel("status --json").expect_status(0).stdout;
        let status: Value = serde_json::from_str(&status).unwrap();
        status["servers"].as_array().unwrap().len() - 1
    }
}

fn kernel(program: &Path, words: &str) -> Command {
    let mut command = Command::new(program);
    command.arg("kernel").args(words.split(' '));
    command
}

fn lines(dump: &str) -> Vec<Value> {
    Vec::from_iter(dump.lines().map(|it| serde_json::from_str(it).unwrap()))
}

/// Returns the lines after the servers, without the numbers of servers.
fn contents(dump: &str) -> Vec<String> {
    let without_numbers = |line: &str| {
        let parts = line.split("\"server\":");
        parts
            .map(|it| it.trim_start_matches(char::is_numeric))
            .collect()
    };
    let lines = dump.lines().skip(1);
    let lines = lines.filter(|it| !it.starts_with("{\"kind\":\"server\""));
    lines.map(without_numbers).collect()
}

#[track_caller]
fn replaced(dump: &str, old: &str, new: &str) -> String {
    assert!(dump.contains(old), "{old} is not in {dump}");
    dump.replacen(old, new, 1)
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn servers_that_refer_to_each_other_move_to_another_cluster() {
    let old = Site::after(&["create", "connect"]);
    let dump = old.dump("zoo carts");
    let timeless = dump
        .lines()
        .skip(1)
        .map(|line| match line.split_once("\"due\":") {
            Some((start, rest)) => format!("{start}…{}\n", &rest[rest.find(',').unwrap()..]),
            None => format!("{line}\n"),
        });
    insta::assert_snapshot!(String::from_iter(timeless));
    assert_eq!(old.dump_of_backup("", "zoo carts").stdout, dump);
    let why = old
        .dump_of_backup("--except photos", "zoo")
        .expect_status(125)
        .stderr;
    assert!(why.contains("which is not in the backup"), "{why}");
    let why = old.kernel("dump photos").expect_status(125).stderr;
    assert!(why.contains("a blob store has no dump"), "{why}");

    let mut new = Site::after(&[]);
    let why = new.refusal(&dump, "");
    assert!(
        why.contains("line 4: .attributes.photo: the cluster has no blob store"),
        "{why}"
    );
    new.says("photo");
    let why = new.refusal(old.dump("zoo"), "");
    assert!(
        why.contains("cart \"carts\" is neither in the dump nor"),
        "{why}"
    );
    let _ = new.load(&dump, "--start-timers").expect_status(0);
    new.0.kill_all();
    new.start();
    assert_eq!(contents(&new.dump("zoo carts")), contents(&dump));
    assert_eq!(new.says("order"), "26 true");

    // The copy refers to the servers that exist.
    let why = new.refusal(old.dump("zoo"), "");
    assert!(
        why.contains("line 2: a zoo with the name \"zoo\" exists already"),
        "{why}"
    );
    let _ = new.load(old.dump("zoo"), "--name copy").expect_status(0);
    let copy = lines(&new.dump("copy"));
    assert_eq!(copy[2]["attributes"]["favourite"]["name"], "carts");

    // Keys are distributed again if the number of partitions is edited.
    let wider = replaced(&new.dump("carts"), "\"partitions\":3", "\"partitions\":5");
    let _ = new.kernel("delete carts --yes").expect_status(0);
    let _ = new.load(wider, "").expect_status(0);
    let keys = lines(&new.dump("carts"));
    assert_eq!(keys[1]["partitions"], 5);
    assert_eq!(keys.iter().filter(|it| it["key"].is_string()).count(), 12);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn optionals_and_tuples_are_dumped_loaded_and_widened() {
    let source = include_str!("composites.cmsl");
    let shown = |history: &str| {
        let start = r#"0 null {(-1, high): "a", (2, low): null} (note { text = "kept" }, [1])"#;
        format!("{start} {history}")
    };
    let mut old = Site::of(&built("composites.cmsl", source), 3);
    assert_eq!(
        old.says("create"),
        shown("(-1, [1, 2, 3, 4, 5, 6, 7, 8, -1])")
    );
    let dump = old.dump("table");
    for part in [
        r#""limit":0,"unset":null,"rows":[{"key":[-1,"high"],"value":"a"},{"key":[2,"low"],"value":null}]"#,
        r#""last":[{"@ref":2},[1]]"#,
        r#""arguments":{"key":[-1,"high"],"reason":null}"#,
    ] {
        assert!(dump.contains(part), "{part} is not in {dump}");
    }

    let new = Site::of(&old.1, 3);
    let why = new.refusal(replaced(&dump, r#"[2,"low"]"#, "[2]"), "");
    assert!(
        why.contains(".attributes.rows[1].key: expected an array of length 2"),
        "{why}"
    );
    let _ = new.load(&dump, "--start-timers").expect_status(0);
    assert_eq!(contents(&new.dump("table")), contents(&dump));
    let extended = shown("(-2, [1, 2, 3, 4, 5, 6, 7, 8, -1, -2])");
    assert_eq!(new.says("extend"), extended);

    old.1 = built("wider/composites.cmsl", &source.replace("short", "long"));
    old.0.kill_all();
    old.start();
    assert_eq!(old.says("extend"), extended);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn bad_line_is_named_and_nothing_is_loaded() {
    let site = Site::after(&["create"]);
    let dump = site.dump("zoo");
    let mut report = String::new();
    for (old, new) in [
        ("\"format\":1", "\"format\":2"),
        ("\"program\":\"dump\"", "\"program\":\"other\""),
        ("\"migrations\":[]", "\"migrations\":[\"split\"]"),
        ("\"kind\":\"dump\"", "\"kind\":\"object\""),
        ("\"class\":\"zoo\"", "\"class\":\"team\""),
        ("\"executive\"", "\"register\""),
        ("\"executive\"", "\"bft\""),
        ("\"tolerance\":1", "\"tolerance\":2"),
        ("\"root\":true,", ""),
        ("\"root\":true", "\"key\":\"a\""),
        ("\"yes\":true", "\"yes\":tru"),
        ("\"yes\":true", "\"yes\":true,\"yes\":false"),
        ("\"yes\":", "\"no\":"),
        ("\"small\":255", "\"small\":256"),
        ("\"9007199254740993\"", "9007199254740993"),
        ("\"single\":0.1", "\"single\":1e39"),
        ("\"-12.50\"", "-12.5"),
        ("\"rank\":\"high\"", "\"rank\":\"middle\""),
        ("\"nowhere\":\"\"", "\"nowhere\":\"host9\""),
        ("[\"a\",\"b\"]", "[\"a\",\"a\"]"),
        ("{\"1.0\":1}", "{\"1.0\":1,\"1.00\":2}"),
        ("[0,5,0]", "[0,5,0,0]"),
        ("[\"low\",\"high\"]", "[\"low\",7]"),
        ("\"myself\":{\"@ref\":1}", "\"myself\":{\"@ref\":99}"),
        ("\"myself\":{\"@ref\":1}", "\"myself\":{\"@ref\":2}"),
        (
            "\"myself\":{\"@ref\":1}",
            "\"myself\":{\"server\":99,\"class\":\"zoo\"}",
        ),
        (
            "\"myself\":{\"@ref\":1}",
            "\"myself\":{\"class\":\"cart\",\"name\":\"a\"}",
        ),
        ("\"id\":3,", "\"id\":2,"),
        ("\"age\":0", "\"age\":-1"),
        ("\"plays_for\":{\"@ref\":4}", "\"plays_for\":null"),
        ("void ring(", "void sing("),
        ("\"times\":6", "\"time\":6"),
        ("\"volume\":\"high\"", "\"volume\":\"loud\""),
        ("\"delay\":\"3600s\"", "\"period\":\"0.0001s\""),
        ("{\"kind\":\"end\"}\n", ""),
        ("{\"kind\":\"end\"}\n", "{\"kind\":\"end\"}\n{}"),
    ] {
        let why = site.refusal(replaced(&dump, old, new), "--name copy --start-timers");
        let why = why.lines().next().unwrap();
        let [old, new] = [old, new].map(|it| it.replace('\n', "\\n"));
        report += &format!("`{old}` to `{new}`\n    {why}\n");
    }
    insta::assert_snapshot!(report);
    assert!(
        site.refusal(b"\xff\xfe{\0", "")
            .contains("line 1: the text is not UTF-8")
    );
    assert!(site.refusal("", "").contains("the dump is empty"));
    let line = |number: usize| format!("{}\n", dump.lines().nth(number - 1).unwrap());
    let (server, root, timer) = (line(2), line(3), line(10));
    for (old, new, why) in [
        (
            &server,
            server.repeat(2),
            "line 3: server 1 is declared twice",
        ),
        (
            &root,
            root.clone() + &server,
            "line 4: all servers must directly follow the header",
        ),
        (
            &root,
            root.clone() + &replaced(&root, "\"id\":1,", "\"id\":99,"),
            "line 4: the server already has a root",
        ),
        (
            &root,
            replaced(&root, "\"server\":1,", "\"server\":7,"),
            "line 3: no line declares server 7",
        ),
        (&timer, timer.repeat(2), "line 11: another timer has the id"),
    ] {
        let refused = site.refusal(replaced(&dump, old, &new), "--name copy --start-timers");
        assert!(refused.contains(why), "{refused}");
    }
    assert_eq!(site.server_count(), 1);

    let edited = format!("\u{feff}{}", dump.replace('\n', "\r\n \r\n\n"));
    let _ = site
        .load(edited, "--name copy --start-timers")
        .expect_status(0);
    assert_eq!(contents(&site.dump("copy")), contents(&dump));

    let edited = replaced(
        &replaced(&dump, "\"yes\":true,", ""),
        "[{\"@ref\":5},{\"@ref\":6}]",
        "null",
    );
    let warnings = site.load(edited, "--name smaller").expect_status(0).stderr;
    assert!(
        warnings.contains("`zoo::yes` is missing or too short, first in line 3"),
        "{warnings}"
    );
    assert!(
        warnings.contains("(2 in all, the first in line 7)"),
        "{warnings}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn timers_start_only_on_request_under_each_protocol_with_a_log() {
    let mut site = Site::after(&["create", "grow zoo 50000"]);
    let dump = site.dump("zoo");
    let due = lines(&dump).iter().find_map(|it| it.get("due").cloned());
    let overdue = replaced(&dump, &due.unwrap().to_string(), "\"2000-01-01T00:00:00Z\"");
    let note = site.load(&overdue, "--name quiet").expect_status(0).stderr;
    assert!(note.contains("timers are left out (1 in all)"), "{note}");
    let protocols = ["executive", "logical", "timed"];
    for protocol in protocols {
        let options = format!("--name {protocol} --protocol {protocol} --start-timers");
        let _ = site.load(&overdue, &options).expect_status(0);
        until("the timer", || {
            (site.says(&format!("rings {protocol}")) == "6").then_some(())
        });
    }
    assert_eq!(site.says("rings quiet"), "0");
    assert_eq!(site.says("reuses quiet"), "false");
    let expected = contents(&replaced(&dump, "\"rung\":\"0\"", "\"rung\":\"6\""));
    let expected = Vec::from_iter(expected.into_iter().filter(|it| !it.contains("\"timer\"")));
    site.0.kill_all();
    site.start();
    for protocol in protocols {
        assert!(contents(&site.dump(protocol)) == expected, "{protocol}");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn registers_and_servers_in_memory_are_dumped() {
    let site = Site::after(&["board", "volatile"]);
    let dump = site.dump("board");
    let objects = Vec::from_iter(lines(&dump)[2..6].iter().map(|it| it["attributes"].clone()));
    let expected = json!([
        {"notes": {"a": {"@ref": 2}, "b": {"@ref": 3}}, "title": {"@ref": 4}},
        {"text": "third"},
        {"text": "second"},
        {"text": "title"},
    ]);
    assert_eq!(Value::from(objects), expected);
    let _ = site
        .load(&dump, "--name copy --protocol executive")
        .expect_status(0);
    assert_eq!(contents(&site.dump("copy")), contents(&dump));

    let dump = site.dump("volatile");
    let _ = site
        .load(&dump, "--name other --start-timers")
        .expect_status(0);
    let copy = site.dump("other");
    assert_eq!(lines(&copy)[1]["durable"], false);
    assert_eq!(contents(&copy), contents(&dump));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn unfinished_load_takes_no_calls_and_cannot_take_a_name() {
    let site = Site::after(&["create"]);
    let spec = ServerSpec {
        class: "zoo".to_owned(),
        args: begin_call(),
        tolerance: 1,
        model: Model::Crash,
        durable: true,
        ..ServerSpec::default()
    };
    let connector = Contact::named(&site.0.address_list()).unwrap().connector();
    let id = connector.with(|client| client.create(&spec)).unwrap()[0];
    let is_refused = |server, method, arguments: &[u8]| {
        let reply = connector.with(|client| {
            let ticket = client.invoke(server, method, arguments)?;
            client.reply(ticket)
        });
        reply.unwrap().raised
    };
    let piece = |index| LoadStep::Append(index, vec![1, 2, 3]).to_bytes();
    assert!(!is_refused(id, LOAD, &piece(0)));
    assert!(is_refused(id, LOAD, &piece(0)));
    assert!(is_refused(id, cmsl_runtime::call::load::INSTALL, &[]));
    assert!(is_refused(id, cmsl_runtime::call::method("zoo()"), &[]));
    let why = site
        .kernel(&format!("dump {}", id.0))
        .expect_status(125)
        .stderr;
    assert!(why.contains("it has no state yet"), "{why}");

    let before = site.dump("zoo");
    let existing = cmsl_runtime::identity::ServerId(lines(&before)[1]["server"].as_u64().unwrap());
    assert!(is_refused(existing, LOAD, &LoadStep::Begin.to_bytes()));
    assert!(is_refused(existing, cmsl_runtime::call::load::INSTALL, &[]));
    for (server, name) in [(id, "zoo"), (existing, "renamed")] {
        let call = DirectoryCall::Publish(vec![(server, Some(name.to_owned()))]);
        connector
            .with(|client| client.tell_directory(&call))
            .unwrap_err();
    }
    assert_eq!(site.dump("zoo"), before);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn reader_can_dump_and_only_the_operator_can_load() {
    let mut site = Site(CompiledCluster::prepare(1), ORIGINAL.clone());
    // A host that finds the name of its Unix socket taken checks the keys of local clients too.
    let name = format!("cmsl-kernel-{}", site.0.addresses[0]);
    let taken = UnixListener::bind_addr(&SocketAddr::from_abstract_name(name).unwrap()).unwrap();
    let words = format!(
        "init --name host1 --with-parent --listen {}",
        site.0.addresses[0]
    );
    let mut init = site.0.operator(&ORIGINAL, &words);
    site.0.spawn(0, &mut init);
    site.0.wait_until_listening(0);
    drop(taken);
    let [writer, reader] = ["writer", "reader --read-only"].map(|words| {
        let (file, key) = (
            site.file(&words[..6]),
            site.kernel(&format!("invite --client {words}")),
        );
        fs::write(&file, key.expect_status(0).stdout).unwrap();
        file.display().to_string()
    });
    let mut create = site.0.client("create single-executive");
    create.env("CMSL_CLUSTER", &writer);
    assert_eq!(run(create).stdout, "");
    let dump = run(kernel(
        &ORIGINAL,
        &format!("dump counter --cluster {reader}"),
    ));
    let _ = site
        .load(dump.expect_status(0).stdout, "--name copy")
        .expect_status(0);
    let load = |key| {
        let file = site.file("dump.jsonl");
        run(kernel(
            &ORIGINAL,
            &format!("load {} --name x --cluster {key}", file.display()),
        ))
    };
    assert!(
        load(&reader)
            .expect_status(2)
            .stderr
            .contains("read-only key")
    );
    let why = load(&writer).expect_status(125).stderr;
    assert!(why.contains("Nothing was loaded"), "{why}");
    until("three servers", || (site.server_count() == 3).then_some(()));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn byzantine_servers_are_dumped_and_loaded() {
    let site = Site(CompiledCluster::byzantine(&ORIGINAL), ORIGINAL.clone());
    site.says("create byzantine");
    assert_eq!(site.says("forward 0"), "executed");
    let dump = site.dump("counter relay");
    assert_eq!(site.dump_of_backup("", "counter relay").stdout, dump);
    for name in ["counter", "relay"] {
        let _ = site
            .kernel(&format!("delete {name} --yes"))
            .expect_status(0);
    }
    let file = site.file("dump.jsonl");
    fs::write(&file, &dump).unwrap();
    let words = format!(
        "load {} --cluster {}",
        file.display(),
        site.0.client_key().display()
    );
    let why = run(kernel(&ORIGINAL, &words)).expect_status(125).stderr;
    assert!(why.contains("Nothing was loaded"), "{why}");
    let _ = site.load(&dump, "").expect_status(0);
    assert_eq!(site.says("forward 0"), "executed");
    assert_eq!([site.says("get"), site.says("forwarded")], ["4", "2"]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn logical_server_in_the_middle_of_a_method_is_refused() {
    let site = Site::of(&ORIGINAL, 1);
    site.says("create single-logical");
    let _caller: Process = site.0.begin("forward 1000");
    site.0.await_output("get", "1");
    let why = site.kernel("dump relay").expect_status(125).stderr;
    assert!(why.contains("in the middle of a method"), "{why}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn dump_has_all_or_nothing_of_each_atomic_block() {
    let site = Site::of(&build("tests/cluster/atomic.cmsl"), 3);
    site.says("create");
    let clients = [(); 4].map(|()| site.0.begin_patient(&site.1, "load"));
    let sum = |dump: &[Value], name: &str| -> i64 {
        let values = dump.iter().filter_map(|it| it["attributes"][name].as_str());
        values.map(|it| it.parse::<i64>().unwrap()).sum()
    };
    let mut busy_dumps = 0;
    while busy_dumps < 12 {
        let dump = lines(&site.dump("accounts"));
        let keys = dump.iter().filter(|it| it["key"].is_string()).count();
        assert_eq!(sum(&dump, "balance"), 100 * keys as i64);
        assert_eq!(sum(&dump, "moves") % 2, 0);
        busy_dumps += usize::from(keys > 0);
    }
    site.says("stop");
    clients.into_iter().for_each(|it| drop(output_of(it)));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn state_that_does_not_fit_in_memory_is_refused() {
    let mut site = Site(CompiledCluster::prepare(1), PROGRAM.clone());
    let mut host = site.0.command(0, &PROGRAM);
    site.0.spawn(0, host.args(["--memory-mib", "100"]));
    site.0.wait_until_listening(0);
    site.says("single");
    let text = format!("\"text\":\"{}\"", "x".repeat(20 << 20));
    let why = site.refusal(
        replaced(&site.dump("zoo"), "\"text\":\"\"", &text),
        "--name large",
    );
    assert!(
        why.contains("of memory, but host host1 can spare only"),
        "{why}"
    );
    assert_eq!(site.says("size zoo"), "0");
}

#[test]
#[ignore = "takes long"]
fn dump_and_load_of_one_and_of_ten_million_objects() {
    let program = released("large-dump/dump.cmsl", include_str!("dump.cmsl"));
    for count in [1_000_000, 10_000_000] {
        let site = Site::of(&program, 1);
        site.says("single");
        site.says(&format!("grow zoo {count}"));
        let timed = |what: &str, words: &str, output: &str| {
            let mut command = site.0.operator(&program, words);
            command.stdout(File::create(site.file(output)).unwrap());
            let start = Instant::now();
            assert!(command.status().unwrap().success());
            println!("{what} of {count} objects: {:.1?}", start.elapsed());
        };
        timed("dump", "dump zoo", "first");
        let file = site.file("first");
        println!("{} bytes", file.metadata().unwrap().len());
        timed(
            "load",
            &format!("load {} --name copy", file.display()),
            "report",
        );
        assert_eq!(site.says("size copy"), count.to_string());
    }
}
