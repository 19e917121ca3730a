//! Runs the example `stock` behind nginx and HAProxy, with the configurations of the manual.

use cmsl_harness::{Hosts, Process, Signal, free_addresses, until};
use cmsl_tests::{Cmsl, beside_tests, repository};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// Two versions of the example, with a blob store and a server whose name needs percent-encoding.
static VERSIONS: LazyLock<[PathBuf; 2]> = LazyLock::new(|| {
    let source = fs::read_to_string(repository().join("examples/stock/src/main.cmsl")).unwrap();
    let more = r#"server blob_store (2) tolerance (1) model crash name ("files");
        server stock tolerance (1) model crash name ("a/b c");
        stock berlin ="#;
    [("1", ""), ("2", "attribute int added;")].map(|(version, added)| {
        let (folder, last) = (
            beside_tests(&format!("proxied-{version}")),
            "attribute map<string, int> items;",
        );
        let source = source
            .replace("stock berlin =", more)
            .replace(last, &format!("{last} {added}"));
        cmsl_tests::write_if_changed(&folder.join("main.cmsl"), &source);
        let settings = "name = 'stock'\nmain = 'main.cmsl'\n[gateway]\nexpose = ['stock', 'blobs']";
        cmsl_tests::write_if_changed(&folder.join("cmsl.toml"), settings);
        let _ = Cmsl::new(["build", ".", "-o", "stock"])
            .current_dir(&folder)
            .run()
            .expect_status(0);
        folder.join("stock")
    })
});

/// Runs shell commands in the folder with the certificates, and knows the proxy's address and a token.
#[derive(Clone)]
struct Shell {
    folder: PathBuf,
    url: String,
    token: String,
}

impl Shell {
    fn attempt(&self, line: &str) -> cmsl_tests::Outcome {
        let (mut shell, authority) = (Command::new("sh"), self.folder.join("ca.crt"));
        shell
            .args(["-ec", line])
            .current_dir(&self.folder)
            .env("GATEWAYS", &self.url)
            .env("TOKEN", &self.token);
        shell.envs(
            ["SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS", "CURL_CA_BUNDLE"]
                .map(|name| (name, &authority)),
        );
        shell.env("no_proxy", "*");
        cmsl_tests::run(shell)
    }

    fn run(&self, line: &str) -> String {
        self.attempt(line).expect_status(0).stdout
    }

    fn curl(&self, path: &str, options: &str) -> String {
        self.run(&format!(
            r#"curl -sS -H "Authorization: Bearer $TOKEN" "$GATEWAYS/{path}" {options}"#
        ))
    }

    fn issue(&self, name: &str, subject: &str) {
        self.run(&format!(
            "openssl req -x509 -nodes -newkey rsa:2048 -CA ca.crt -CAkey ca.key -subj /CN={subject} \
             -addext subjectAltName=DNS:{subject} -addext basicConstraints=CA:FALSE -keyout {name}.key -out {name}.crt
             cat {name}.crt {name}.key > {name}.pem"
        ));
    }
}

fn start_host(hosts: &mut Hosts, host: usize, program: &Path, gateway: SocketAddr) {
    let mut command = hosts.command(host, program);
    command
        .arg(format!("--gateway={gateway}"))
        .current_dir(hosts.folder.path());
    hosts.spawn(
        host,
        command.args(["--gateway-cert=tls.crt", "--gateway-key=tls.key"]),
    );
    hosts.wait_until_listening(host);
}

/// Runs both clients until `is_done`. Their output shows any call that is lost or repeated.
fn run_clients(shell: &Shell, rounds: &AtomicU32, is_done: &AtomicBool) {
    let clients = Path::new(env!("CARGO_TARGET_TMPDIR")).join("clients");
    let clients = clients.display();
    while !is_done.load(Ordering::Relaxed) {
        let expected = match rounds.load(Ordering::Relaxed) % 2 {
            0 => "3 pears in stock\nsold 2 pears\nsold out: 1 left\n",
            _ => "4 pears in stock\nsold 2 pears\nsold 2 pears\n",
        };
        assert_eq!(
            shell.run(&format!(
                "{clients}/venv/bin/python {clients}/stock/shop.py"
            )),
            expected
        );
        assert_eq!(
            shell.run(&format!("node {clients}/out/stock/shop.js")),
            "sold out: 0 left\nsold 4 plums\n"
        );
        rounds.fetch_add(1, Ordering::Relaxed);
    }
}

/// Stops the clients even if the test fails.
struct Done<'a>(&'a AtomicBool);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// `frame` surrounds the manual's block of the language `kind`, which replaces `BLOCK`.
fn check(kind: &str, frame: &str, start: &[&str]) {
    let [first, second] = &*VERSIONS;
    let (mut hosts, gateways, port) = (
        Hosts::new(3),
        free_addresses(3),
        free_addresses(1)[0].port(),
    );
    let folder = hosts.folder.path().to_owned();
    let mut shell = Shell {
        folder: folder.clone(),
        url: format!("https://localhost:{port}/api"),
        token: String::new(),
    };
    shell.run("openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=ca -keyout ca.key -out ca.crt");
    shell.issue("proxy", "localhost");
    shell.issue("tls", "stock.internal");
    (0..3).for_each(|host| start_host(&mut hosts, host, first, gateways[host]));
    shell.run(&format!(
        "CMSL_CLUSTER={} {}",
        hosts.address_list(),
        first.display()
    ));
    let kernel = |hosts: &Hosts, host, words| {
        format!(
            "{} kernel {words} --data {}",
            first.display(),
            hosts.data(host).display()
        )
    };
    shell.token = shell
        .run(&kernel(&hosts, 0, "token shop --allow '*'"))
        .trim()
        .to_owned();

    let page = fs::read_to_string(repository().join("docs/book/src/gateway/proxies.md")).unwrap();
    let block = page
        .split_once(&format!("```{kind}\n"))
        .unwrap()
        .1
        .split_once("```")
        .unwrap()
        .0;
    let mut settings = frame
        .replace("BLOCK", block)
        .replace("/etc/stock", folder.to_str().unwrap());
    settings = settings.replace("0.0.0.0:443", &format!("127.0.0.1:{port}"));
    for (host, address) in gateways.iter().enumerate() {
        settings = settings.replace(&format!("h{}:8443", host + 1), &address.to_string());
    }
    fs::write(folder.join("proxy.conf"), settings).unwrap();
    let start_proxy = || {
        let mut proxy = Process::spawn_logged(
            Command::new(start[0])
                .args(&start[1..])
                .current_dir(&folder),
            &folder.join("proxy.log"),
        );
        until("the proxy", || {
            assert!(proxy.is_running(), "{}", proxy.log());
            (shell.attempt("curl -sf $GATEWAYS/ready").status == Some(0)).then_some(())
        });
        proxy
    };
    let _proxy = start_proxy();

    assert_eq!(shell.curl("stock/a%2Fb%20c/left?item=x%26y", ""), "0\n");
    shell.run("head -c 20000000 /dev/urandom > sent");
    let digest = r#"-H "Content-Digest: sha-256=:$(openssl sha256 -binary sent | base64):""#;
    let tag = shell.curl(
        "blobs/files/a//b",
        &format!("-T sent {digest} -w '%header{{etag}}'"),
    );
    shell.curl("blobs/files/a//b", "-r 0-4999999 -o received");
    shell.curl(
        "blobs/files/a//b",
        &format!("-C - -H 'If-Range: {tag}' -o received"),
    );
    shell.run("cmp sent received");

    let (rounds, is_done) = (AtomicU32::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let (clients, _done) = (
            scope.spawn(|| run_clients(&shell, &rounds, &is_done)),
            Done(&is_done),
        );
        let await_round = || {
            let goal = rounds.load(Ordering::Relaxed) + 2;
            until("a round of the clients", || {
                (rounds.load(Ordering::Relaxed) >= goal || clients.is_finished()).then_some(())
            });
        };
        // This is longer than the default timeouts of nginx, and of the gateway for idle connections.
        let poll =
            r#"-H 'Prefer: wait=80' -H 'Idempotency-Key: 1' --json '{"item": "none", "count": 1}'"#;
        assert!(
            shell
                .curl("stock/berlin/backorder", poll)
                .contains("did not hold within 80 s")
        );
        shell.issue("tls", "stock.internal");
        until("the renewal", || {
            (0..3)
                .all(|it| hosts.log(it).contains("loaded the new certificate"))
                .then_some(())
        });
        for (host, signal) in [
            (0, Signal::TERM),
            (1, Signal::TERM),
            (2, Signal::TERM),
            (0, Signal::KILL),
        ] {
            hosts.stop(&[host], signal);
            await_round();
            start_host(&mut hosts, host, second, gateways[host]);
            until("the host", || {
                (shell
                    .attempt(&kernel(&hosts, host, "status --serving"))
                    .status
                    == Some(0))
                .then_some(())
            });
        }
        // Without any gateway, the proxy answers with its own HTML.
        hosts.stop(&[0, 1, 2], Signal::KILL);
        until("the proxy's error page", || {
            shell.curl("ready", "").contains("<html").then_some(())
        });
        (0..3).for_each(|host| start_host(&mut hosts, host, second, gateways[host]));
        await_round();
    });
    let pears = rounds.into_inner() % 2;
    assert_eq!(
        ["pears", "plums"].map(|it| shell.curl(&format!("stock/berlin/left?item={it}"), "")),
        [format!("{pears}\n"), "0\n".to_owned()]
    );
}

#[test]
#[ignore = "needs nginx, curl, openssl and .ci/clients"]
fn clients_lose_and_repeat_nothing_behind_nginx() {
    let frame =
        "daemon off; master_process off; pid nginx.pid; events {} http { access_log off;\nBLOCK}";
    check(
        "nginx",
        frame,
        &["nginx", "-p", ".", "-e", "stderr", "-c", "proxy.conf"],
    );
}

#[test]
#[ignore = "needs HAProxy, curl, openssl and .ci/clients"]
fn clients_lose_and_repeat_nothing_behind_haproxy() {
    check("haproxy", "BLOCK", &["haproxy", "-db", "-f", "proxy.conf"]);
}
