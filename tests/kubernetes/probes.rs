//! The probes and the memory limit of the pods.

use crate::node::until;
use crate::{Ledger, PATIENCE};

/// The API server sends this request to one of the Service's ready pods.
const PAGE: &str =
    "get --raw /api/v1/namespaces/default/services/https:ledger-gateway:8443/proxy/page.css";

fn field(ledger: &Ledger, pod: u32, path: &str) -> String {
    ledger
        .node
        .attempt(&format!("get pod ledger-{pod} -o jsonpath={{{path}}}"))
        .unwrap_or_default()
}

#[test]
#[ignore = "needs root, containerd and the programs of Kubernetes"]
fn pods_serve_through_rollouts_and_failures_and_keep_their_quorum() {
    let ledger = Ledger::with_secrets();
    let node = &ledger.node;
    ledger.apply("--image ledger:1 --service -- serve");
    let memory = &ledger.wait_for_hosts(3)["hosts"][0]["memory"];
    assert_eq!(memory["limit_bytes"], 700 << 20, "{memory}");

    ledger.apply("--image ledger:2 --service -- serve");
    std::thread::scope(|scope| {
        let rollout =
            scope.spawn(|| node.kubectl("rollout status statefulset ledger --timeout 4m"));
        let mut count = 0;
        while !rollout.is_finished() {
            assert!(node.attempt(PAGE).is_some(), "request {count} failed");
            count += 1;
        }
        println!("{count} requests during the rollout");
    });

    // The rollout deletes the last pod although the first is frozen. It stops only when the first is back.
    ledger.wait_for_hosts(3);
    node.freeze("ledger-0");
    until("the first pod to leave the Service", PATIENCE, || {
        (field(&ledger, 0, ".status.containerStatuses[0].ready") == "false").then_some(())
    });
    let last = field(&ledger, 2, ".metadata.uid");
    ledger.apply("--image ledger:1 --service -- serve");
    until("the deletion", PATIENCE, || {
        (!field(&ledger, 2, ".metadata.deletionTimestamp").is_empty()).then_some(())
    });
    until("the restart of the frozen host", PATIENCE, || {
        let is_waiting = field(&ledger, 2, ".metadata.uid") == last
            && ledger.kernel(1, "status --ready").is_some();
        let has_restarted = field(&ledger, 0, ".status.containerStatuses[0].restartCount") == "1";
        assert!(is_waiting || has_restarted, "the quorum is lost");
        has_restarted.then_some(())
    });
    node.kubectl("rollout status statefulset ledger --timeout 4m");

    // The kubelet no longer probes a pod that is being deleted, so the hook must kill a frozen host.
    ledger.wait_for_hosts(3);
    node.freeze("ledger-2");
    node.kubectl("delete pod ledger-2 --timeout 4m");

    ledger.wait_for_hosts(3);
    ledger.force_down_to_one_pod();
    assert_eq!(ledger.kernel(0, "status --ready"), None);
    assert!(ledger.kernel(0, "status --serving").is_some() && node.attempt(PAGE).is_some());
}
