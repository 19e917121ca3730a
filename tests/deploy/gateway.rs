//! A deployment whose hosts serve the HTTP gateway with TLS.

use crate::expect;
use crate::machines::{ALL, Machines};
use cmsl_tests::build;
use std::fs;

#[test]
#[ignore = "needs root, debootstrap, systemd-nspawn and openssl"]
fn every_deployed_host_answers_https() {
    let machines = Machines::new(3);
    let program = machines.folder.path().join("stock");
    fs::copy(build("examples/stock"), &program).unwrap();
    let certificate = machines.folder.path().join("tls.pem");
    let mut openssl = std::process::Command::new("openssl");
    openssl.args("req -x509 -nodes -newkey rsa:2048 -subj /CN=stock -keyout -".split(' '));
    let pem = cmsl_tests::run(openssl).expect_status(0).stdout;
    fs::write(&certificate, &pem).unwrap();
    let on_all = |line: &str| (0..3).for_each(|host| drop(machines.ask(host, line)));
    on_all(&format!(
        "printf %s '{pem}' > /etc/tls.pem; chmod 600 /etc/tls.pem"
    ));

    let options = [
        "--gateway",
        "0.0.0.0:443",
        "--gateway-cert",
        "/etc/tls.pem",
        "--gateway-key",
        "/etc/tls.pem",
        "--env",
        "NOTE=a \"$b\" 5%",
        "--memory-mib",
        "700",
    ];
    // The first failure is that of `kernel init`, and the second that of `kernel join`.
    for name in ["m1", "m2"] {
        let failed = machines.deploy(&program, ALL, &options);
        let cause = format!("kernel {name}: --gateway-cert /etc/tls.pem: Permission denied");
        expect(&failed, 125, &cause);
        assert!(!failed.stderr.contains("data is lost"), "{}", failed.stderr);
        machines.ask(0, "chmod 644 /etc/tls.pem");
    }
    on_all("chmod 644 /etc/tls.pem");
    expect(
        &machines.deploy(&program, ALL, &options),
        0,
        "kernel token NAME",
    );
    let token = machines.kernel(0, "stock", "token shop --allow 'stock/*'");
    let key = machines.key();
    let again = cmsl_tests::Cmsl::new(["deploy", "--client"])
        .arg(&key)
        .arg(&program);
    expect(&again.run(), 0, "kernel token NAME");
    machines.says(&program, &[]);
    for address in machines.network.addresses(3) {
        let mut curl = std::process::Command::new("curl");
        curl.args([
            "-sS",
            "--resolve",
            &format!("stock:443:{}", address.ip()),
            "--cacert",
        ]);
        curl.arg(&certificate)
            .arg("https://stock/stock/berlin/sell");
        curl.args([
            "-H",
            &format!("Authorization: Bearer {}", token.trim()),
            "-H",
            "Idempotency-Key: 1",
        ]);
        curl.args(["--json", r#"{"item": "apples", "count": 60}"#]);
        let answer = cmsl_tests::run(curl).expect_status(0).stdout;
        assert!(
            answer.starts_with(r#"{"item":"apples","count":60,"#),
            "{answer}"
        );
    }

    let variables = machines.ask(
        0,
        "tr '\\0' '\\n' < /proc/$(systemctl show cmsl-stock -p MainPID --value)/environ",
    );
    assert!(
        variables.lines().any(|it| it == "NOTE=a \"$b\" 5%"),
        "{variables}"
    );
    assert_eq!(
        machines
            .ask(0, "systemctl show cmsl-stock -p MemoryMax --value")
            .trim(),
        (700 << 20).to_string()
    );

    // After a renewal that the service cannot read, a restarted host runs without its gateway.
    machines.ask(0, "chmod 600 /etc/tls.pem; systemctl restart cmsl-stock");
    let log = |priority| {
        machines.ask(
            0,
            &format!("journalctl --unit cmsl-stock --priority {priority} --output cat"),
        )
    };
    cmsl_harness::until("the error in the journal", || {
        log("err").contains("the gateway is down").then_some(())
    });
    assert!(
        !log("warning").contains("gateway at")
            && log("info").contains("gateway at")
            && !log("info").contains("<6>")
    );
    let changed = [&options[..], &["--gateway-idle", "620"]].concat();
    for _ in 0..2 {
        expect(
            &machines.deploy(&program, ALL, &changed),
            125,
            "the gateway on",
        );
        let is_upgraded = |machine| {
            machines
                .ask(machine, "systemctl cat cmsl-stock")
                .contains("620")
        };
        assert!(is_upgraded(0) && !is_upgraded(1));
    }
}
