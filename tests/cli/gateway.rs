//! Tests of the `[gateway]` section, and of the commands that use it.

mod alerts;
mod edits;
mod monitoring;
mod proxies;

use cmsl_harness::{Process, Signal, free_addresses, until};
use cmsl_tests::{Cmsl, Outcome, beside_tests, repository};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Runs a subcommand on a program with this `cmsl.toml`, apart from `main`.
fn with(program: &str, settings: &str, words: &str) -> Outcome {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("a.cmsl"), program).unwrap();
    fs::write(
        folder.path().join("cmsl.toml"),
        format!("name = 'a'\nmain = 'a.cmsl'\n{settings}"),
    )
    .unwrap();
    Cmsl::new(words.split(' ')).current_dir(&folder).run()
}

const PROGRAM: &str = "record note { string text; }
server class stock { public: int left () const { return 1; } void sell () {} }
void main () {}";
const EXPOSED: &str = "[gateway]\nexpose = ['stock']";

#[test]
fn mistakes_in_the_settings_name_their_line() {
    for (settings, expected) in [
        (
            "expose = ['stock']",
            "3: unknown key `expose`; it belongs under `[gateway]`",
        ),
        ("[gateway]", "3: the section `[gateway]` needs a list"),
        (
            "[gateway]\nexpose = 'stock'",
            "4: `expose` must be a list of strings",
        ),
        (
            "[gateway]\nexposed = ['stock']",
            "4: unknown key `exposed`; did you mean `expose`?",
        ),
        (
            "[gateway]\nexpose = ['stock']\nhosts = 3",
            "5: `hosts` must come before `[gateway]`",
        ),
        (
            "[gateway]\nexpose = [\r\n'stock',\r\n'stok']",
            "6: `expose` lists \"stok\", but there is no server class `stok`; did you mean `stock`?",
        ),
        (
            "[gateway]\nexpose = ['stock.buy']",
            "has no public method `buy`; choose from left, sell",
        ),
        (
            "[gateway]\nexpose = ['stock/sell']",
            "a method is written as `CLASS.METHOD`",
        ),
        (
            "[gateway]\nexpose = ['note']",
            "only a `server class` can be exposed",
        ),
        (
            "[gateway]\nexpose = ['blobs/files']",
            "the program uses no `blob_store`",
        ),
        (
            "[gateway]\nexpose = ['stock.sell']\nanonymous = ['stock.left']",
            "5: `anonymous` lists \"stock.left\", but `expose` does not",
        ),
        (
            "[gateway]\nexpose = ['stock']\nanonymous = ['blobs/files']",
            "blobs always need a token",
        ),
        (
            "[gateway]\nexpose = ['stock']\norigins = ['https://a.example/']",
            "without a path",
        ),
        (
            "[gateway]\nexpose = ['stock']\nblob_mib = 0",
            "5: `blob_mib` must be a number above 0",
        ),
    ] {
        let said = with(PROGRAM, settings, "check .").expect_status(1).stderr;
        assert!(said.contains(expected), "{settings}: {said}");
    }
}

#[test]
fn function_cannot_take_the_path_of_a_page() {
    let routes = include_str!("../../runtime/gateway/src/routes/pages.rs");
    let paths = routes
        .split("\"/")
        .skip(1)
        .filter_map(|it| it.split('"').next());
    let names =
        Vec::from_iter(paths.filter(|it| !it.is_empty() && it.chars().all(char::is_alphanumeric)));
    assert!(names.contains(&"ready"));
    for name in names {
        let program = format!("{PROGRAM}\natomic void {name} (stock it) {{ it->sell (); }}");
        let settings = format!("[gateway]\nexpose = ['{name}']");
        let said = with(&program, &settings, "check .").expect_status(1).stderr;
        assert!(said.contains("is a page of the gateway"), "{said}");
    }
}

#[test]
fn blob_store_can_be_exposed_with_the_pattern_of_its_tokens() {
    let program =
        "void main () { blob_store files = server blob_store tolerance (1) model crash; }";
    let document = with(
        program,
        "[gateway]\nexpose = ['blobs/files/*']",
        "openapi .",
    );
    assert!(
        document
            .expect_status(0)
            .stdout
            .contains("the blob store: files.")
    );
}

#[test]
fn methods_of_a_blob_store_cannot_be_anonymous() {
    let program =
        "void main () { blob_store files = server blob_store tolerance (1) model crash; }";
    let settings = "[gateway]\nexpose = ['blob_store']\nanonymous = ['blob_store']";
    let said = with(program, settings, "check .").expect_status(1).stderr;
    assert!(said.contains("blobs always need a token"), "{said}");
}

#[test]
fn methods_without_a_safe_json_form_are_refused() {
    let program = include_str!("gateway/unfit.cmsl");
    insta::assert_snapshot!(
        with(program, "[gateway]\nexpose = ['shop']", "check .")
            .expect_status(1)
            .stderr
    );
    let _ = with(program, "[gateway]\nexpose = ['shop.price']", "check .").expect_status(0);
}

#[test]
fn renaming_what_http_callers_name_is_a_warning() {
    let deployed = repository().join("tests/cli/gateway/deployed.json");
    let check = |more: &str| {
        let settings = format!("deployed = '{}'\n{more}", deployed.display());
        with(include_str!("gateway/renamed.cmsl"), &settings, "check .")
            .expect_status(0)
            .stderr
    };
    insta::assert_snapshot!(check("[gateway]\nexpose = ['shop']"));
    assert!(!check("").contains("W0807"));
}

#[test]
fn commands_refuse_a_gateway_that_cannot_work() {
    for (settings, words, expected) in [
        ("", "openapi .", "exposes nothing over HTTP"),
        ("", "run . --gateway 0", "exposes nothing over HTTP"),
        (
            "",
            "deploy . --to m --gateway 80",
            "exposes nothing over HTTP",
        ),
        (
            EXPOSED,
            "run . --byzantine 1",
            "a Byzantine cluster has no gateway",
        ),
        (
            EXPOSED,
            "deploy . --to a,b,c,d --byzantine 1 --key k --gateway 80",
            "a Byzantine cluster has no gateway",
        ),
        (
            EXPOSED,
            "deploy . --to m --gateway 0.0.0.0:80",
            "tokens would cross the network unencrypted",
        ),
        (
            EXPOSED,
            "deploy . --to m --gateway 80 --gateway-cert /root/c --gateway-key /etc/k",
            "that the service can see",
        ),
        (
            EXPOSED,
            "deploy . --write kubernetes --image i --gateway 4001",
            "must differ",
        ),
    ] {
        let said = with(PROGRAM, settings, words).expect_status(2).stderr;
        assert!(said.contains(expected), "{words}: {said}");
    }
}

#[test]
fn kubernetes_manifest_serves_the_gateway_with_or_without_tls() {
    let lines = |settings, more: &str| {
        let manifest = with(
            PROGRAM,
            settings,
            &format!("deploy . --write kubernetes --image i{more}"),
        )
        .expect_status(0)
        .stdout;
        let lines = manifest
            .lines()
            .filter(|it| it.contains("gateway") || it.contains("tls") || it.contains("# if"));
        Vec::from_iter(lines).join("\n")
    };
    assert_eq!(lines("", ""), "");
    insta::assert_snapshot!(
        lines(EXPOSED, "") + "\n\n" + &lines(EXPOSED, " --gateway 9000 --gateway-plain")
    );
}

#[test]
fn openapi_document_of_the_example() {
    let document = Cmsl::new(["openapi"])
        .arg(repository().join("examples/stock"))
        .run()
        .expect_status(0)
        .stdout;
    let document: serde_json::Value = serde_json::from_str(&document).unwrap();
    let shown = serde_json::json!([
        document["paths"]["/stock/{server}/backorder"],
        document["components"]["schemas"]
    ]);
    insta::assert_snapshot!(format!("{shown:#}"));
}

#[test]
fn generated_description_of_the_example() {
    let folder = tempfile::tempdir().unwrap();
    let _ = Cmsl::new(["emit", "--out"])
        .arg(folder.path())
        .arg(repository().join("examples/stock"))
        .run()
        .expect_status(0);
    let rust = std::fs::read_to_string(folder.path().join("src/tables/gateway.rs")).unwrap();
    insta::assert_snapshot!(rust);
}

/// Starts `cmsl run`, and returns it with the address of its gateway and its token.
fn serve(folder: &Path) -> (Process, String, String) {
    let port = std::iter::repeat_with(|| free_addresses(4))
        .find(|it| it[3].port() == it[0].port() + 3)
        .unwrap()[0]
        .port();
    let mut command = Cmsl::new(["run", ".", "--gateway", &port.to_string()])
        .current_dir(folder)
        .into_command();
    let mut run = Process::spawn_logged(
        &mut command,
        &tempfile::NamedTempFile::new().unwrap().keep().unwrap().1,
    );
    cmsl_harness::until_within(10 * cmsl_harness::TIMEOUT, "the build", || {
        assert!(run.is_running(), "{}", run.log());
        run.log().contains("press Ctrl-C").then_some(())
    });
    let log = run.log();
    let token = log
        .split_once("export TOKEN=")
        .unwrap()
        .1
        .lines()
        .next()
        .unwrap();
    (run, format!("localhost:{port}"), token.to_owned())
}

/// Runs the commands of a page that use `curl`. In a `console` block, the lines after a command are its output.
fn run_curl_lines(page: &str, address: &str, token: &str) -> usize {
    let page = fs::read_to_string(repository().join(page))
        .unwrap()
        .replace("\\\n", "")
        .replace("localhost:8080", address);
    let blocks = page
        .split("```console\n")
        .skip(1)
        .map(|it| it.split_once("```").unwrap().0);
    let commands = blocks
        .flat_map(|it| it.split("$ ").skip(1))
        .filter(|it| it.starts_with("curl"));
    let run = |text: &str| {
        let (command, expected) = text.split_once('\n').unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).env("TOKEN", token);
        let said = cmsl_tests::run(shell).expect_status(0).stdout;
        let (start, end) = expected.split_once('…').unwrap_or((expected, ""));
        assert!(
            said.starts_with(start) && said.ends_with(end),
            "{command}\n{said}"
        );
    };
    commands.map(run).count()
}

#[test]
#[ignore = "builds the gateway, and needs curl"]
fn manual_leads_from_a_new_project_to_its_calls() {
    let (folder, page) = (beside_tests("fruit"), "docs/book/src/gateway.md");
    let _ = fs::remove_dir_all(&folder);
    let _ = Cmsl::new(["new", "fruit"])
        .current_dir(folder.parent().unwrap())
        .run()
        .expect_status(0);
    let text = fs::read_to_string(repository().join(page)).unwrap();
    let block = |kind: &str| {
        text.split_once(&format!("```{kind}\n"))
            .unwrap()
            .1
            .split_once("```")
            .unwrap()
            .0
    };
    let edit = |file: &str, edit: &dyn Fn(String) -> String| {
        fs::write(
            folder.join(file),
            edit(fs::read_to_string(folder.join(file)).unwrap()),
        )
        .unwrap()
    };
    edit("cmsl.toml", &|old| old + block("toml"));
    let (removed, added) = block("diff").trim_end().split_once("\n+").unwrap();
    edit("src/main.cmsl", &|old| old.replace(&removed[1..], added));

    let (mut run, address, token) = serve(&folder);
    assert!(run_curl_lines(page, &address, &token) >= 4);
    run.signal(Signal::TERM);
    assert!(run.wait_for_exit().success());
    until("the port to be free", || {
        std::net::TcpStream::connect(&address).err()
    });
    assert_eq!(serve(&folder).2, token);
}

#[test]
#[ignore = "builds the gateway, and needs curl and .ci/clients"]
fn readme_and_both_clients_call_the_example() {
    let (_run, address, token) = serve(&repository().join("examples/stock"));
    assert_eq!(run_curl_lines("README.md", &address, &token), 1);
    // The clients must go on to the next host.
    let [unused] = cmsl_harness::free_addresses(1)[..] else {
        unreachable!()
    };
    let clients = Path::new(env!("CARGO_TARGET_TMPDIR")).join("clients");
    for (program, script, expected) in [
        (
            clients.join("venv/bin/python"),
            "stock/shop.py",
            "3 pears in stock\nsold 2 pears\nsold out: 1 left\n",
        ),
        (
            "node".into(),
            "out/stock/shop.js",
            "sold out: 0 left\nsold 4 plums\n",
        ),
    ] {
        let mut client = Command::new(program);
        client
            .arg(clients.join(script))
            .env("GATEWAYS", format!("http://{unused},http://{address}"))
            .env("TOKEN", &token);
        assert_eq!(cmsl_tests::run(client).expect_status(0).stdout, expected);
    }
}
