//! Tests that different versions of a program work together: old clients with new hosts, and
//! rolling upgrades.

use cmsl_harness::{Hosts, until};
use cmsl_tests::Cmsl;
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Builds the source code `text` as a program called `bank`, and returns the executable's path.
fn built(folder: &Path, name: &str, text: &str) -> PathBuf {
    let source = folder.join(name).join("bank.cmsl");
    fs::create_dir(source.parent().unwrap()).unwrap();
    fs::write(&source, text).unwrap();
    let program = folder.join(format!("{name}-bank"));
    let build = Cmsl::new(["build", "-o"]).arg(&program).arg(source);
    let _ = build.run().expect_status(0);
    program
}

/// Kills a host, starts it again with `program`, and waits until it listens.
fn restart(hosts: &mut Hosts, host: usize, program: &Path) {
    hosts.kill(host);
    start(hosts, host, program);
}

/// Starts a stopped host, and waits until it listens.
fn start(hosts: &mut Hosts, host: usize, program: &Path) {
    hosts.start(host, program);
    hosts.wait_until_listening(host);
}

/// Starts a program as a client of these hosts.
fn client(program: &Path, hosts: &[SocketAddr], arguments: &[&str]) -> Child {
    let hosts: Vec<String> = hosts.iter().map(SocketAddr::to_string).collect();
    Command::new(program)
        .args(arguments)
        .env("CMSL_CLUSTER", hosts.join(","))
        .env("CMSL_UNAVAILABLE_SECONDS", "5")
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Returns a bank whose methods have these names and multiply each amount by `by`.
fn bank(methods: [&str; 2], by: &str) -> String {
    let method = |name| {
        let sign = if name == "credit" { "+" } else { "-" };
        format!("    void {name} (long cents) {{ balance {sign}= cents * {by}; }}\n")
    };
    let methods_text: String = methods.map(method).concat();
    let called = if methods.contains(&"credit") {
        "credit"
    } else {
        methods[0]
    };
    format!(
        "server class bank {{
  public:
{methods_text}    long get () const {{ return balance; }}
  private:
    attribute long balance;
}}
void main () {{
    bank b = server bank durable name (\"bank\");
    for (int i = 0; i < 4; i++) {{
        b->{called} (1);
        println (\"{{}}\", b->get ());
        if (i == 0) {{ sleep (2.0); }}
    }}
}}
"
    )
}

/// A client keeps running while its host restarts with an edited program. Methods are matched by
/// name, not by position, so the wrong method is never called.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_running_client_finds_its_methods_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let first = built(folder, "first", &bank(["credit", "debit"], "1"));
    let other = built(folder, "other", &bank(["debit", "credit"], "10"));
    let without = built(folder, "without", &bank(["debit", "pay"], "10"));
    for (next, expected) in [(&other, Some("21\n31\n")), (&without, None)] {
        let mut hosts = Hosts::running(1, &first, &[]);
        let mut client = client(&first, &hosts.addresses, &[]);
        let mut output = BufReader::new(client.stdout.take().unwrap());
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        assert_eq!(line, "1\n");
        restart(&mut hosts, 0, next);
        let mut rest = String::new();
        output.read_to_string(&mut rest).unwrap();
        let ended = client.wait_with_output().unwrap();
        let said = String::from_utf8(ended.stderr).unwrap();
        match expected {
            Some(expected) => assert!(rest.ends_with(expected), "{rest}\n{said}"),
            // The error points at the client's call, and at no line of the host's source code.
            None => assert!(
                rest.is_empty()
                    && said.contains("has no such method")
                    && said.matches(".cmsl:").count() == 1
                    && said.contains("first/bank.cmsl:"),
                "{rest}\n{said}"
            ),
        }
    }
}

/// Returns a program with a replicated `store` server, built from these fragments.
fn store(classes: &str, members: &str, main: &str) -> String {
    format!(
        "{classes}
server class store {{
  public:
{members}
}}
void main (list<string> args) {{
    store s;
    try {{ s = find<store> (\"s\"); }} catch (no_such_element e) {{
        s = server store tolerance (1) model crash name (\"s\");
    }}
{main}
}}
"
    )
}

/// Returns the store's leader and the number of distinct programs that the hosts run.
fn status(hosts: &[SocketAddr]) -> (serde_json::Value, usize) {
    let addresses: Vec<String> = hosts.iter().map(SocketAddr::to_string).collect();
    let status = Cmsl::new(["status", "--json", "--cluster", &addresses.join(",")]).run();
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    let mut servers = status["servers"].as_array().unwrap().iter();
    let store = servers.find(|server| server["class"] == "store").unwrap();
    let known = status["hosts"].as_array().unwrap().iter();
    let programs: BTreeSet<String> = known.map(|host| host["program"].to_string()).collect();
    (store["leader"].clone(), programs.len())
}

/// Returns a program and an edited version, which reorders and adds declarations and widens a
/// number.
fn stores() -> [String; 2] {
    let former = store(
        "enum level { low, high }
class entry { public: attribute int weight; attribute level at; entry (int weight, level at) { this->weight = weight; this->at = at; } }",
        "    int add (entry e, level at) { entries.append (e); if (at == high) highs++; return length (entries); }
    entry last () const { return entries[length (entries) - 1]; }
  private:
    attribute list<entry> entries; attribute int highs;",
        "    for (int i = 1; true; i++) {
        if (s->add (new entry (i, high), high) != i) { println (\"wrong\"); return; }
        if (s->last ()->weight != i) { println (\"wrong\"); return; }
        println (\"{}\", i);
    }",
    );
    let latter = store(
        "enum level { none, high, low }
class entry { public: attribute string note; attribute level at; attribute long weight; entry (int weight, level at) { this->weight = weight; this->at = at; note = \"new\"; } }",
        "    long heaviest () const { long most = 0; for (entry e : entries) if (e->weight > most) most = e->weight; return most; }
    entry last () const { return entries[length (entries) - 1]; }
    int add (entry e, level at) { entries.append (e); e->note = \"kept\"; if (at == high) highs++; return length (entries); }
    boolean has_no_host () const {
        host none;
        set<host> all = {added, pair[0], both[1]};
        for (host one : pair) all.insert (one);
        return added == none && all == {none} && all.contains (added) && all.contains (pair[1]);
    }
    string shown () const { return format (\"{} {} {} {}\", length (entries), highs, entries[0]->at, last ()->note); }
  private:
    attribute int highs; attribute list<entry> entries; attribute host added, pair[2];
    attribute tuple<int, host> both;",
        "    assert (s->has_no_host ());
    println (\"{} {}\", s->heaviest (), s->shown ());",
    );
    [former, latter]
}

#[test]
#[ignore = "takes long"]
fn hosts_get_another_program_one_by_one_while_a_client_calls() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let [former, latter] = stores();
    let former = built(folder, "former", &former);
    let latter = built(folder, "latter", &latter);
    let mut hosts = Hosts::running(3, &former, &[]);
    let all = hosts.addresses.clone();
    let mut adding = client(&former, &all, &[]);
    let mut output = BufReader::new(adding.stdout.take().unwrap());
    let mut adds = |count: usize| {
        let mut last = String::new();
        for _ in 0..count {
            last.clear();
            output.read_line(&mut last).unwrap();
        }
        last.trim().parse::<u64>()
    };
    assert!(adds(10).is_ok());
    for place in 0..3 {
        hosts.kill(place);
        assert!(
            adds(10).is_ok(),
            "calls fail while host{} is down",
            place + 1
        );
        start(&mut hosts, place, &latter);
        // Let the restarted replica catch up before the next host is killed.
        for _ in 0..10 {
            assert!(
                adds(20).is_ok(),
                "calls fail after host{} has restarted",
                place + 1
            );
        }
        // A host whose program is in the minority does not lead: host1 after the first restart, and
        // host3 after the second. Poll, because the lines read above may predate the restart.
        until("a host with the majority's program leads", || {
            let (leader, programs) = status(&all);
            let may_lead = leader.is_string() && leader != ["host1", "host3", ""][place];
            (may_lead && programs == if place < 2 { 2 } else { 1 }).then_some(())
        });
    }
    let _ = adding.kill();
    let _ = adding.wait();
    let shown = client(&latter, &all, &[]).wait_with_output().unwrap();
    let shown = String::from_utf8(shown.stdout).unwrap();
    let words: Vec<&str> = shown.split_whitespace().collect();
    let [heaviest, count, highs, first, note] = words[..] else {
        panic!("{shown}");
    };
    assert!(heaviest == count && count == highs, "{shown}");
    assert_eq!((first, note), ("high", "kept"));
}

/// Returns a program in which a teller moves money between accounts. `part` is appended to the
/// expression for the credited amount.
fn transfers(part: &str) -> String {
    format!(
        "server class account {{
  public:
    void debit (long cents) {{ balance -= cents; }}
    void credit (long cents) {{ balance += cents; }}
    long get () const {{ return balance; }}
  private:
    attribute long balance;
}}
server class teller {{
  public:
    void move (account from, account to, long cents) {{
        from->debit (cents);
        sleep (1.0);
        to->credit (cents{part});
        moved++;
    }}
    long count () const {{ return moved; }}
  private:
    attribute long moved;
}}
account there (string name) {{
    try {{ return find<account> (name); }} catch (no_such_element e) {{
        return server account tolerance (1) model crash name (name);
    }}
}}
void main (list<string> args) {{
    account from = there (\"from\");
    account to = there (\"to\");
    teller t;
    try {{ t = find<teller> (\"t\"); }} catch (no_such_element e) {{
        t = server teller tolerance (1) model crash name (\"t\");
    }}
    if (args[0] == \"move\") t->move (from, to, 10);
    else if (args[0] == \"count\") println (\"{{}}\", t->count ());
    else println (\"{{}} {{}}\", from->get (), to->get ());
}}
"
    )
}

/// Runs a client with the argument `word`, unless it is empty. Returns its stdout, or its stderr if
/// it fails.
fn says(program: &Path, hosts: &[SocketAddr], word: &str) -> Result<String, String> {
    let words: Vec<&str> = word.split_whitespace().collect();
    let ended = client(program, hosts, &words).wait_with_output().unwrap();
    let [said, why] = [ended.stdout, ended.stderr].map(|text| String::from_utf8(text).unwrap());
    if ended.status.success() {
        Ok(said)
    } else {
        Err(why)
    }
}

/// All hosts crash after a method has made the first of its two calls, and restart with a different
/// body for that method. The new body must not complete the call, and the call must not be lost.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_method_that_was_interrupted_is_ended_by_the_program_that_began_it() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let first = built(folder, "first", &transfers(""));
    let other = built(folder, "other", &transfers(" * 2"));
    let mut hosts = Hosts::running(3, &first, &[]);
    let all = hosts.addresses.clone();
    assert_eq!(says(&first, &all, "balances").unwrap(), "0 0\n");
    let mut moving = client(&first, &all, &["move"]);
    until("first call", || {
        (says(&first, &all, "balances").unwrap() == "-10 0\n").then_some(())
    });
    hosts.kill_all();
    let _ = moving.kill();
    let _ = moving.wait();

    (0..3).for_each(|host| start(&mut hosts, host, &other));
    let why = says(&other, &all, "count").unwrap_err();
    assert!(why.contains("unavailable"), "{why}");
    assert_eq!(says(&other, &all, "balances").unwrap(), "-10 0\n");
    restart(&mut hosts, 2, &first);
    until("end of the method", || {
        says(&other, &all, "count")
            .ok()
            .filter(|count| count == "1\n")
    });
    assert_eq!(says(&other, &all, "balances").unwrap(), "-10 10\n");
}

/// A TCP proxy for a host. It discards the host's replies while `is_mute` is set.
struct Relay {
    address: SocketAddr,
    is_mute: Arc<AtomicBool>,
}

impl Relay {
    fn to(host: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let is_mute = Arc::<AtomicBool>::default();
        let mute = Arc::clone(&is_mute);
        std::thread::spawn(move || {
            for client in listener.incoming() {
                // If the host is down, the connection is closed and the client reconnects.
                if let Ok(host) = TcpStream::connect(host) {
                    let mute = Arc::clone(&mute);
                    std::thread::spawn(move || pass_on(client.unwrap(), host, &mute));
                }
            }
        });
        Self { address, is_mute }
    }
}

fn pass_on(mut client: TcpStream, mut host: TcpStream, is_mute: &AtomicBool) {
    let (mut asks, mut hears) = (client.try_clone().unwrap(), host.try_clone().unwrap());
    std::thread::spawn(move || std::io::copy(&mut asks, &mut hears));
    let mut bytes = [0; 4096];
    while let Ok(count @ 1..) = host.read(&mut bytes) {
        if !is_mute.load(Relaxed) && client.write_all(&bytes[..count]).is_err() {
            break;
        }
    }
    let _ = client.shutdown(Shutdown::Both);
}

/// The reply to a call is lost, and the host restarts with a program that no longer has the method.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn executed_call_is_answered_after_its_method_is_removed() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let text = |method: &str, call: &str| {
        format!(
            "server class bank {{
  public:
    {method}
    long get () const {{ return balance; }}
  private:
    attribute long balance;
}}
bank there () {{
    try {{ return find<bank> (\"bank\"); }} catch (no_such_element e) {{}}
    return server bank durable name (\"bank\");
}}
void main (list<string> args) {{
    bank b = there ();
    println (\"{{}}\", b->get ());
    if (length (args) > 0) {{ sleep (0.5); {call} }}
}}
"
        )
    };
    let method = "long credit (long cents) { balance += cents; return balance * 100; }";
    let first = built(
        folder,
        "first",
        &text(method, "println (\"{}\", b->credit (7));"),
    );
    let without = built(folder, "without", &text("", ""));
    let mut hosts = Hosts::running(1, &first, &[]);
    let all = hosts.addresses.clone();
    assert_eq!(says(&first, &all, "").unwrap(), "0\n");
    let relay = Relay::to(all[0]);
    let mut calling = client(&first, &[relay.address], &["call"]);
    let mut output = BufReader::new(calling.stdout.take().unwrap());
    let mut line = String::new();
    output.read_line(&mut line).unwrap();
    relay.is_mute.store(true, Relaxed);
    until("change", || {
        says(&first, &all, "")
            .ok()
            .filter(|balance| balance == "7\n")
    });
    hosts.kill(0);
    relay.is_mute.store(false, Relaxed);
    start(&mut hosts, 0, &without);
    line.clear();
    output.read_line(&mut line).unwrap();
    let ended = calling.wait_with_output().unwrap();
    assert_eq!(line, "700\n", "{}", String::from_utf8_lossy(&ended.stderr));
}
