//! Runs the manifests of `cmsl deploy --write kubernetes` on a real single-node cluster.

mod node;
mod probes;

use cmsl_tests::Cmsl;
use node::{Node, until};
use serde_json::Value;
use std::path::PathBuf;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(240);

/// The program `ledger` on a node, with the number of entries that it has acknowledged.
struct Ledger {
    node: Node,
    executable: PathBuf,
    entries: u32,
}

impl Ledger {
    /// Builds the program, and imports it as `ledger:1` and `ledger:2`.
    fn new() -> Self {
        let node = Node::start();
        let executable = node.folder.path().join("ledger");
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/ledger.cmsl");
        let project = cmsl_tests::beside_tests("ledger-with-gateway");
        let settings =
            format!("name = 'ledger'\nmain = '{source}'\n[gateway]\nexpose = ['ledger']");
        cmsl_tests::write_if_changed(&project.join("cmsl.toml"), &settings);
        let build = Cmsl::new(["build", "--static", "-o"]).arg(&executable);
        let _ = build.arg(project).run().expect_status(0);
        node.import("ledger:1", &executable);
        node.import("ledger:2", &executable);
        Self {
            node,
            executable,
            entries: 0,
        }
    }

    fn with_secrets() -> Self {
        let ledger = Self::new();
        let restricted = "pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted";
        ledger
            .node
            .kubectl(&format!("label namespace default {restricted}"));
        let secret = "create secret generic ledger --from-file=secret=/dev/stdin";
        ledger
            .node
            .feed(secret, "0123456789abcdef0123456789abcdef\n");
        let mut openssl = std::process::Command::new("openssl");
        openssl.args("req -x509 -nodes -newkey rsa:2048 -subj /CN=ledger -keyout -".split(' '));
        let pem = cmsl_tests::run(openssl).expect_status(0).stdout;
        ledger.node.feed(
            "create secret tls ledger-tls --cert=/dev/stdin --key=/dev/stdin",
            &pem,
        );
        ledger
    }

    fn apply(&self, options: &str) {
        let write = Cmsl::new([
            "deploy",
            "--write",
            "kubernetes",
            "--gateway",
            "8443",
            "--memory-mib",
            "700",
        ])
        .arg(&self.executable);
        let manifests = write.args(options.split(' ')).run().expect_status(0).stdout;
        self.node.feed(
            "apply --validate=strict --warnings-as-errors -f -",
            &manifests,
        );
    }

    fn kernel(&self, pod: u32, words: &str) -> Option<String> {
        self.node.attempt(&format!(
            "exec ledger-{pod} -- /ledger kernel {words} --data /data/host"
        ))
    }

    /// Waits until the cluster has exactly these hosts, all ready, and every server tolerates a failure.
    fn wait_for_hosts(&self, count: usize) -> Value {
        until(&format!("{count} ready pods"), PATIENCE, || {
            let ready = self
                .node
                .attempt("get statefulset ledger -o jsonpath={.status.readyReplicas}")?;
            let status: Value = serde_json::from_str(&self.kernel(0, "status --json")?).ok()?;
            let (hosts, servers) = (status["hosts"].as_array()?, status["servers"].as_array()?);
            let is_whole = hosts.len() == count && hosts.iter().all(|host| host["alive"] == true);
            let is_safe = servers
                .iter()
                .all(|server| server["effective_tolerance"] != 0);
            (ready == count.to_string() && is_whole && is_safe).then_some(status)
        })
    }

    /// Makes a call from the pod of `main`, and checks that all earlier ones were kept.
    fn book(&mut self) {
        self.entries += 1;
        let said = self
            .node
            .kubectl("exec deployment/ledger-main -- /ledger book");
        assert_eq!(said, format!("{}\n", self.entries));
    }

    fn scale(&self, count: usize) {
        self.node
            .kubectl(&format!("scale statefulset ledger --replicas {count}"));
    }

    /// Scales three pods down to one. The last pod keeps the quorum, until its wait is cancelled.
    fn force_down_to_one_pod(&self) {
        self.scale(1);
        self.wait_for_pods_to_end("pod/ledger-1");
        until("the quorum of two pods", PATIENCE, || {
            self.kernel(2, "status --ready")
        });
        self.kernel(2, "prestop --cancel").unwrap();
        self.wait_for_pods_to_end("pod/ledger-2");
    }

    fn wait_for_pods_to_end(&self, pods: &str) {
        self.node
            .kubectl(&format!("wait --for delete --timeout 2m {pods}"));
    }

    /// Runs a job to its end, and returns its log.
    fn finish(&self, job: &str, condition: &str) -> String {
        self.node.kubectl(&format!(
            "wait job/{job} --for condition={condition} --timeout 3m"
        ));
        let log = self
            .node
            .kubectl(&format!("logs --all-containers job/{job}"));
        self.node.kubectl(&format!("delete job {job}"));
        log
    }
}

#[test]
#[ignore = "needs root, containerd and the programs of Kubernetes"]
fn the_manifests_survive_upgrades_lost_volumes_scaling_and_a_restore() {
    let mut ledger = Ledger::with_secrets();
    ledger.apply("--image ledger:1 --service -- serve");
    let first = ledger.wait_for_hosts(3);
    let ready =
        "get --raw /api/v1/namespaces/default/services/https:ledger-gateway:8443/proxy/ready";
    assert_eq!(
        until("the gateway", PATIENCE, || ledger.node.attempt(ready)).trim(),
        "ready"
    );
    ledger
        .node
        .kubectl("rollout status deployment ledger-main --timeout 2m");
    ledger.book();
    let metrics = ledger
        .node
        .kubectl("get --raw /api/v1/namespaces/default/pods/ledger-1:4001/proxy/metrics");
    assert!(metrics.contains("cmsl_data_bytes"), "{metrics}");
    let keyless = "exec ledger-0 -- /ledger kernel verify --cluster ledger-1.ledger:4000";
    assert_eq!(
        ledger.node.attempt(keyless),
        None,
        "a client needs the secret"
    );

    // An upgrade gives every pod a new address, and so does deleting all pods at once.
    ledger.apply("--image ledger:2 --service -- serve");
    ledger
        .node
        .kubectl("rollout status statefulset ledger --timeout 4m");
    ledger
        .node
        .kubectl("rollout status deployment ledger-main --timeout 2m");
    ledger.book();
    ledger.node.kubectl("delete pod --selector app=ledger");
    let moved = ledger.wait_for_hosts(3);
    assert_ne!(moved["hosts"][0]["address"], first["hosts"][0]["address"]);
    ledger.book();

    ledger.node.kubectl("delete pvc data-ledger-0 --wait=false");
    ledger.node.kubectl("delete pod ledger-0");
    let replaced = ledger.wait_for_hosts(3);
    assert_eq!(replaced["hosts"][2]["name"], "ledger-0", "it has a new id");
    assert_eq!(
        replaced["hosts"][2]["cluster"],
        first["hosts"][0]["cluster"]
    );
    ledger.book();

    rotate_the_secret(&mut ledger);
    scale_in_both_directions(&mut ledger);
    back_up_and_restore(&mut ledger);
}

fn rotate_the_secret(ledger: &mut Ledger) {
    let (node, new) = (&ledger.node, "fedcba9876543210fedcba9876543210\n");
    let before = ledger.kernel(0, "keys").unwrap();
    let rotate = "kernel rotate --data /data/host --secret-file /dev/stdin";
    node.feed(&format!("exec -i ledger-0 -- /ledger {rotate}"), new);
    let patch = format!(r#"{{"stringData":{{"secret":"{}"}}}}"#, new.trim());
    node.kubectl(&format!("patch secret ledger --patch {patch}"));
    for workload in ["statefulset ledger", "deployment ledger-main"] {
        node.kubectl(&format!("rollout restart {workload}"));
        node.kubectl(&format!("rollout status {workload} --timeout 4m"));
    }
    let (after, old) = (
        ledger.kernel(0, "keys").unwrap(),
        before.split_whitespace().nth(2),
    );
    assert!(!after.contains(old.unwrap()), "{after}");
    ledger.book();
}

fn scale_in_both_directions(ledger: &mut Ledger) {
    ledger.scale(5);
    ledger.wait_for_hosts(5);
    ledger.scale(4);
    ledger.wait_for_pods_to_end("pod/ledger-4");
    // Nothing but the delay of `--replace-after` removes this host.
    until("the host to be removed", 2 * PATIENCE, || {
        (!ledger.kernel(0, "status")?.contains("ledger-4")).then_some(())
    });
    ledger.scale(3);
    ledger.wait_for_pods_to_end("pod/ledger-3");
    ledger.kernel(0, "remove ledger-3").unwrap();
    ledger.wait_for_hosts(3);
    ledger.book();

    // Too far, and then back to a host that was removed.
    ledger.force_down_to_one_pod();
    assert_eq!(ledger.kernel(0, "status --ready"), None);
    ledger.scale(4);
    ledger.wait_for_hosts(4);
    ledger.book();
}

fn back_up_and_restore(ledger: &mut Ledger) {
    ledger
        .node
        .kubectl("create job now --from cronjob/ledger-backup");
    let log = ledger.finish("now", "complete");
    let (_, file) = log.trim_end().split_once("backed up 1 server to ").unwrap();
    ledger.book();

    ledger.scale(0);
    ledger.wait_for_pods_to_end("pod --selector app=ledger");
    ledger.apply(&format!("--image ledger:2 --restore {file}"));
    let trial = ledger.finish("ledger-restore", "failed");
    assert!(trial.contains("is intact"), "{trial}");
    ledger.node.kubectl("delete pvc --selector app=ledger");
    ledger.apply(&format!("--image ledger:2 --restore {file}"));
    ledger.finish("ledger-restore", "complete");
    ledger.scale(3);
    ledger.wait_for_hosts(3);
    ledger.entries -= 1;
    ledger.book();
}
