//! Machines in network namespaces: each has an ssh server, a disk, and a stand-in for systemd.

use cmsl_harness::{Process, until};
use cmsl_runtime::client::Client;
use cmsl_runtime::contact::Contact;
use cmsl_tests::cluster::network::Network;
use cmsl_tests::{Cmsl, Outcome};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use tempfile::TempDir;

const PORT: u16 = 7000;
/// The value of `--to` for three machines.
pub const ALL: &str = "m1,m2,m3";

/// Machines that initially run only an ssh server.
pub struct Machines {
    /// The machines' network, which the test process can also reach.
    pub network: Network,
    /// The folder with the machines' disks and the local ssh configuration.
    pub folder: TempDir,
    servers: Vec<Process>,
}

impl Machines {
    pub fn new(count: usize) -> Self {
        let network = Network::new(count).expect("network namespaces need root and `ip`");
        // Unprivileged users on the machines need access to this folder.
        let folder = tempfile::Builder::new()
            .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o755))
            .tempdir()
            .unwrap();
        let key = folder.path().join("key");
        let keygen = ["-q", "-t", "ed25519", "-N", "", "-f"];
        let made = Command::new("ssh-keygen").args(keygen).arg(&key).status();
        assert!(made.unwrap().success());
        let mut settings = format!(
            "IdentityFile {}\nUserKnownHostsFile {}\nStrictHostKeyChecking accept-new\n\
             LogLevel ERROR\nUser root\n",
            key.display(),
            folder.path().join("known").display()
        );
        for (host, address) in network.addresses(count).into_iter().enumerate() {
            settings += &format!("Host m{}\nHostName {}\n", host + 1, address.ip());
        }
        fs::write(folder.path().join("settings"), settings).unwrap();
        let mut machines = Self {
            network,
            folder,
            servers: Vec::new(),
        };
        for host in 0..count {
            machines.boot(host);
        }
        machines
    }

    pub fn disk(&self, host: usize) -> PathBuf {
        self.folder.path().join(format!("m{}", host + 1))
    }

    /// Starts the ssh server of a machine.
    pub fn boot(&mut self, host: usize) {
        let tools = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/machines");
        let disk = self.disk(host);
        fs::create_dir_all(&disk).unwrap();
        let log = fs::File::create(disk.join("ssh.log")).unwrap();
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.network.namespace(host)]);
        command.arg(tools.join("machine.sh")).arg(&disk).arg(tools);
        self.servers.push(Process::spawn(command.stderr(log)));
        until("the ssh server to listen", || {
            let log = fs::read_to_string(disk.join("ssh.log")).unwrap();
            log.contains("listening").then_some(())
        });
    }

    /// Runs a shell command on a machine over ssh.
    pub fn ask(&self, host: usize, line: &str) -> Outcome {
        let mut command = Command::new("ssh");
        let settings = self.folder.path().join("settings");
        let machine = format!("m{}", host + 1);
        command.arg("-F").arg(settings).args([&machine, line]);
        cmsl_tests::run(command)
    }

    pub fn deploy(&self, program: &Path, to: &str, more: &[&str]) -> Outcome {
        let settings = self.folder.path().join("settings");
        let ssh = format!("ssh -F {}", settings.display());
        let port = PORT.to_string();
        let program = program.to_str().unwrap();
        let words = [
            "deploy", program, "--to", to, "--port", &port, "--ssh", &ssh,
        ];
        Cmsl::new([words.as_slice(), more].concat()).run()
    }

    /// Deploys a Byzantine cluster that tolerates one host.
    pub fn deploy_byzantine(&self, program: &Path, to: &str) -> Outcome {
        let keys = [self.folder.path().join("operator.key"), self.key()];
        let [operator, client] = keys.each_ref().map(|it| it.to_str().unwrap());
        let options = ["--byzantine", "1", "--key", operator, "--client", client];
        self.deploy(program, to, &options)
    }

    /// Runs a program as a client of the cluster, and returns its output.
    pub fn says(&self, program: &Path, words: &[&str]) -> String {
        let mut client = Command::new(program);
        client.args(words).env("CMSL_CLUSTER", self.key());
        cmsl_tests::run(client).expect_status(0).stdout
    }

    /// Kills all processes of a machine, and deletes the deployed program and its data.
    pub fn lose(&self, host: usize) {
        self.kill(host);
        for part in ["lib/cmsl", "opt/cmsl"] {
            fs::remove_dir_all(self.disk(host).join(part)).unwrap();
        }
    }

    /// Kills all processes of a machine.
    pub fn kill(&self, host: usize) {
        let pids = Command::new("ip")
            .args(["netns", "pids", &self.network.namespace(host)])
            .output();
        for pid in String::from_utf8(pids.unwrap().stdout).unwrap().lines() {
            let _ = Command::new("kill").args(["-9", pid]).status();
        }
    }

    /// Connects a client with the key that `cmsl deploy --client` wrote.
    pub fn client(&self) -> Client {
        let contact = Contact::named(self.key().to_str().unwrap()).unwrap();
        Client::connect_with(&contact.addresses, Arc::new(contact.access())).unwrap()
    }

    pub fn key(&self) -> PathBuf {
        self.folder.path().join("here.key")
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for host in 0..self.servers.len() {
            if std::thread::panicking() && self.disk(host).exists() {
                let log = self.ask(host, "cat /run/services/*.log").stdout;
                eprintln!("--- m{}:\n{log}", host + 1);
            }
            self.kill(host);
        }
        self.servers.clear();
    }
}
