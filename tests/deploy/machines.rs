//! Machines in network namespaces: each is a container with systemd, an ssh server and a disk.

use cmsl_harness::{Process, until};
use cmsl_runtime::client::Client;
use cmsl_runtime::contact::Contact;
use cmsl_tests::cluster::network::Network;
use cmsl_tests::{Cmsl, Outcome};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, LazyLock};
use tempfile::TempDir;

pub const PORT: u16 = 7000;
/// The value of `--to` for three machines.
pub const ALL: &str = "m1,m2,m3";

/// The Debian system that all machines start from.
static TREE: LazyLock<PathBuf> = LazyLock::new(|| {
    let tree = Path::new(env!("CARGO_TARGET_TMPDIR")).join("machine-tree");
    let made = script("tree.sh").arg(&tree).status().unwrap();
    assert!(made.success(), "cannot install {}", tree.display());
    tree
});

fn script(name: &str) -> Command {
    Command::new(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("deploy/machines")
            .join(name),
    )
}

/// Machines without CMSL. ssh knows them as `m1`, `m2` and so on, and logs in to `m2` as a user with sudo.
pub struct Machines {
    /// The machines' network, which the test process can also reach.
    pub network: Network,
    /// The folder with the machines' disks and the local ssh configuration.
    pub folder: TempDir,
    count: usize,
    containers: Vec<Process>,
}

impl Machines {
    pub fn new(count: usize) -> Self {
        let network = Network::new(count).expect("network namespaces need root and `ip`");
        let folder = TempDir::new().unwrap();
        let key = folder.path().join("key");
        let keygen = ["-q", "-t", "ed25519", "-N", "", "-f"];
        let made = Command::new("ssh-keygen").args(keygen).arg(&key).status();
        assert!(made.unwrap().success());
        let mut settings = format!(
            "IdentityFile {}\nUserKnownHostsFile {}\nStrictHostKeyChecking accept-new\n\
             LogLevel ERROR\nKexAlgorithms curve25519-sha256\nConnectTimeout 20\n",
            key.display(),
            folder.path().join("known").display()
        );
        for (host, address) in network.addresses(count).into_iter().enumerate() {
            let user = if host == 1 { "admin" } else { "root" };
            settings += &format!(
                "Host m{}\nHostName {}\nUser {user}\n",
                host + 1,
                address.ip()
            );
        }
        fs::write(folder.path().join("settings"), settings).unwrap();
        let mut machines = Self {
            network,
            folder,
            count,
            containers: Vec::new(),
        };
        (0..count).for_each(|host| machines.power_on(host));
        (0..count).for_each(|host| machines.wait_for_boot(host));
        machines
    }

    fn place(&self, host: usize) -> PathBuf {
        self.folder.path().join(format!("m{}", host + 1))
    }

    /// Starts a machine that was killed or lost.
    pub fn boot(&mut self, host: usize) {
        self.power_on(host);
        self.wait_for_boot(host);
    }

    fn power_on(&mut self, host: usize) {
        let (place, key) = (self.place(host), self.folder.path().join("key.pub"));
        fs::create_dir_all(place.join("disk/etc/ssh")).unwrap();
        fs::copy(key, place.join("disk/etc/ssh/test_key")).unwrap();
        let mut command = script("machine.sh");
        command
            .args(["boot", &self.network.namespace(host)])
            .arg(&place)
            .arg(&*TREE);
        let console = fs::File::create(place.join("console")).unwrap();
        command.stdout(console.try_clone().unwrap()).stderr(console);
        self.containers
            .push(Process::spawn(command.stdin(Stdio::null())));
    }

    fn wait_for_boot(&self, host: usize) {
        until("a machine to boot", || {
            let booted = self.attempt(host, "systemctl is-system-running --wait; true");
            (booted.status == Some(0)).then_some(())
        });
    }

    fn ssh(&self) -> String {
        format!("ssh -F {}", self.folder.path().join("settings").display())
    }

    /// Runs a shell command on a machine as root.
    pub fn attempt(&self, host: usize, line: &str) -> Outcome {
        let mut command = Command::new("ssh");
        command
            .args(self.ssh().split(' ').skip(1))
            .stdin(Stdio::null());
        command.args([&format!("root@m{}", host + 1), line]);
        let mut outcome = cmsl_tests::run(command);
        outcome.stdout = outcome.stdout.replacen("Welcome\n", "", 1);
        outcome
    }

    /// Like `attempt`, for a command that must succeed. Returns its output.
    pub fn ask(&self, host: usize, line: &str) -> String {
        self.attempt(host, line).expect_status(0).stdout
    }

    /// Runs `kernel WORDS` with the installed executable and the data folder of `program`.
    pub fn kernel(&self, host: usize, program: &str, words: &str) -> String {
        let executable = format!("/opt/cmsl/{program}/current/{program}");
        self.ask(
            host,
            &format!("{executable} kernel {words} --data /var/lib/cmsl/{program}"),
        )
    }

    /// Returns the path here of a file that a machine has written.
    pub fn file(&self, host: usize, path: &str) -> PathBuf {
        self.place(host)
            .join("disk")
            .join(path.trim_start_matches('/'))
    }

    /// Returns the process id of the host of `program` on each machine, which changes with a restart.
    pub fn pids(&self, program: &str) -> Vec<String> {
        let line = format!("systemctl show --property MainPID --value cmsl-{program}");
        (0..3).map(|host| self.ask(host, &line)).collect()
    }

    pub fn deploy(&self, program: &Path, to: &str, more: &[&str]) -> Outcome {
        let (port, ssh) = (PORT.to_string(), self.ssh());
        let words = ["--to", to, "--port", &port, "--ssh", &ssh];
        Cmsl::new(["deploy"])
            .arg(program)
            .args(words)
            .args(more)
            .run()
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

    /// Kills all processes of a machine, and erases its disk.
    pub fn lose(&self, host: usize) {
        self.kill(host);
        fs::remove_dir_all(self.place(host)).unwrap();
    }

    /// Kills all processes of a machine.
    pub fn kill(&self, host: usize) {
        let killed = script("machine.sh")
            .args(["kill", &self.network.namespace(host)])
            .status();
        assert!(killed.unwrap().success());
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
        for host in 0..self.count {
            if std::thread::panicking() {
                let log = self
                    .attempt(host, "journalctl --unit 'cmsl-*' --lines 60")
                    .stdout;
                eprintln!("--- m{}:\n{log}", host + 1);
            }
            self.kill(host);
        }
        self.containers.clear();
    }
}
