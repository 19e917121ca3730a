//! A virtual network with one namespace per node, and its faults: disconnected nodes, packets
//! dropped in one direction, and slow links.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

/// Network namespaces on one bridge, which are removed on drop. The test process is on the bridge
/// too, and partitions between nodes do not affect it.
pub struct Network {
    name: String,
    net: String,
    nodes: usize,
}

/// The nftables table and chain for the rules that drop and count incoming packets.
const TABLE: &str = "add table inet cut
add chain inet cut input { type filter hook input priority 0; }
";

impl Network {
    /// Creates the network. Returns `None` if this machine does not permit it.
    #[must_use]
    pub fn new(nodes: usize) -> Option<Self> {
        static NETWORKS: AtomicU32 = AtomicU32::new(0);
        let number = NETWORKS.fetch_add(1, Ordering::Relaxed);
        let id = std::process::id() + 31 * number;
        let network = Self {
            name: format!("cm{}n{number}", std::process::id()),
            net: format!("10.{}.{}", 128 + id / 250 % 100, id % 250),
            nodes,
        };
        let up = ["up", &network.name, &network.net, &nodes.to_string()];
        // On failure, dropping `network` removes any parts that were created.
        script(&up).then_some(network)
    }

    /// The namespace of a node.
    #[must_use]
    pub fn namespace(&self, node: usize) -> String {
        format!("{}{}", self.name, node + 1)
    }

    /// Returns the namespaces of the first `hosts` nodes.
    #[must_use]
    pub fn namespaces(&self, hosts: usize) -> Vec<String> {
        (0..hosts).map(|node| self.namespace(node)).collect()
    }

    /// Returns the listen addresses for kernels on the first `hosts` nodes.
    #[must_use]
    pub fn addresses(&self, hosts: usize) -> Vec<SocketAddr> {
        (1..=hosts)
            .map(|host| format!("{}.{host}:7000", self.net).parse().unwrap())
            .collect()
    }

    /// Returns an address of the test process that the nodes can reach.
    #[must_use]
    pub fn outside(&self) -> SocketAddr {
        format!("{}.254:7000", self.net).parse().unwrap()
    }

    /// Disconnects a node, as if its cable were pulled.
    pub fn pull(&self, node: usize) {
        assert!(script(&["pull", &self.name, &(node + 1).to_string()]));
    }

    /// Reconnects a node.
    pub fn plug(&self, node: usize) {
        assert!(script(&["plug", &self.name, &(node + 1).to_string()]));
    }

    /// Drops all packets for each (sender, receiver) pair.
    pub fn cut(&self, ways: &[(usize, usize)]) {
        for to in 0..self.nodes {
            let mut rules = String::new();
            for (from, _) in ways.iter().filter(|(from, way)| *way == to && *from != to) {
                let address = format!("{}.{}", self.net, from + 1);
                rules += &format!("add rule inet cut input ip saddr {address} counter drop\n");
            }
            if !rules.is_empty() {
                self.nft(to, &format!("{TABLE}{rules}"));
            }
        }
    }

    /// Drops the packets to a node that match an expression of nftables.
    pub fn lose(&self, node: usize, packets: &str) {
        let rule = format!("add rule inet cut input {packets} counter drop\n");
        self.nft(node, &format!("{TABLE}{rule}"));
    }

    /// Disables segmentation offload for a node, so that its packets are dropped individually
    /// instead of in batches.
    pub fn send_singly(&self, node: usize) {
        assert!(script(&["singly", &self.name, &(node + 1).to_string()]));
    }

    /// Removes all drop rules, and returns the number of dropped packets.
    pub fn heal(&self) -> u64 {
        (0..self.nodes).map(|node| self.heal_one(node)).sum()
    }

    fn heal_one(&self, node: usize) -> u64 {
        let rules = self.nft(node, &format!("{TABLE}list table inet cut\n"));
        self.nft(node, "delete table inet cut\n");
        let counts = rules.split("counter packets ").skip(1);
        counts
            .map(|count| count.split(' ').next().unwrap().parse::<u64>().unwrap())
            .sum()
    }

    fn nft(&self, node: usize, rules: &str) -> String {
        let mut command = Command::new("ip");
        command
            .args(["netns", "exec", &self.namespace(node), "nft", "-f", "-"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut input = child.stdin.take().unwrap();
        input.write_all(rules.as_bytes()).unwrap();
        drop(input);
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success(), "nft rejected {rules}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Limits a node's link to `kilobits` kbit/s in each direction.
    pub fn slow(&self, node: usize, kilobits: u32) {
        let number = (node + 1).to_string();
        assert!(script(&[
            "slow",
            &self.name,
            &number,
            &kilobits.to_string()
        ]));
    }

    /// Removes the bandwidth limit, and returns the number of delayed or dropped packets.
    pub fn quicken(&self, node: usize) -> u64 {
        let number = (node + 1).to_string();
        let said = output(&["quicken", &self.name, &number]);
        let counts = said.split("overlimits ").skip(1);
        counts
            .map(|count| count.split(' ').next().unwrap().parse::<u64>().unwrap())
            .sum()
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        script(&["down", &self.name, &self.nodes.to_string()]);
    }
}

fn script(words: &[&str]) -> bool {
    let output = command(words).output().unwrap();
    if !output.status.success() {
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
    }
    output.status.success()
}

fn output(words: &[&str]) -> String {
    let output = command(words).output().unwrap();
    assert!(output.status.success(), "{words:?} failed");
    String::from_utf8(output.stdout).unwrap()
}

fn command(words: &[&str]) -> Command {
    let script = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("cluster/network.sh");
    let mut command = Command::new(script);
    command.args(words);
    command
}
