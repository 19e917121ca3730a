//! The hosts of a Byzantine cluster, and the commands of its operator.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Hosts, until};

impl Hosts {
    /// Like `running`, for a Byzantine cluster that tolerates one of its four hosts.
    #[must_use]
    pub fn byzantine(program: &Path, variables: &[(&'static str, &str)]) -> Self {
        Self::byzantine_of(4, program, variables)
    }

    /// Like `byzantine`, with this number of hosts.
    #[must_use]
    pub fn byzantine_of(count: usize, program: &Path, variables: &[(&'static str, &str)]) -> Self {
        let mut hosts = Self::new(count);
        for (name, value) in variables {
            hosts.set_variable(name, value);
        }
        hosts.operate(program, "keygen");
        let introduced: Vec<String> = (0..count)
            .map(|host| hosts.init_byzantine(host, program))
            .collect();
        hosts.configure(program, &introduced.join(","));
        hosts
    }

    /// Like `byzantine_of`, for a cluster that is restored from a backup.
    #[must_use]
    pub fn restored_byzantine(count: usize, program: &Path, backup: &Path) -> Self {
        let mut hosts = Self::new(count);
        hosts.operate(program, "keygen");
        let restore = |host| {
            let mut command = Command::new(program);
            command
                .args(["kernel", "restore"])
                .arg(backup)
                .args(hosts.byzantine_options(host));
            let output = command.output().expect("cannot run the program");
            assert!(output.status.success(), "{output:?}");
            String::from_utf8_lossy(&output.stdout).trim().to_owned()
        };
        let introduced: Vec<String> = (0..count).map(restore).collect();
        (0..count).for_each(|host| hosts.run(host, program));
        hosts.configure(
            program,
            &format!("{} --backup {}", introduced.join(","), backup.display()),
        );
        hosts
    }

    fn configure(&self, program: &Path, hosts: &str) {
        self.operate(
            program,
            &format!("configure --byzantine 1 --hosts {hosts} --key"),
        );
        let key = self.operate(program, "invite --client test --key");
        std::fs::write(self.client_key(), key).expect("cannot write the client's key");
    }

    /// Returns the file with the operator key of a Byzantine cluster.
    #[must_use]
    pub fn operator_key(&self) -> PathBuf {
        self.folder.path().join("operator.key")
    }

    /// Returns the value of `CMSL_CLUSTER` with which a client finds a Byzantine cluster.
    #[must_use]
    pub fn client_key(&self) -> PathBuf {
        self.folder.path().join("client.key")
    }

    /// Runs `program kernel WORDS… OPERATOR_KEY`, and returns its output or its error message.
    ///
    /// # Errors
    /// Returns the standard error of a command that fails.
    pub fn try_operate(&self, program: &Path, words: &str) -> Result<String, String> {
        let mut command = Command::new(program);
        command
            .arg("kernel")
            .args(words.split(' '))
            .arg(self.operator_key());
        let output = command.output().expect("cannot run the program");
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        output
            .status
            .success()
            .then(|| text(&output.stdout))
            .ok_or_else(|| text(&output.stderr))
    }

    /// Like `try_operate`, for a command that must succeed.
    pub fn operate(&self, program: &Path, words: &str) -> String {
        self.try_operate(program, words)
            .unwrap_or_else(|why| panic!("kernel {words}: {why}"))
    }

    /// Returns the options that prepare a new host of the Byzantine cluster.
    #[must_use]
    pub fn byzantine_options(&self, host: usize) -> Vec<String> {
        let key = std::fs::read_to_string(self.operator_key()).expect("there is no operator key");
        let operator = key.lines().find_map(|line| line.strip_prefix("operator "));
        let (name, address, data) = (Self::name(host), self.addresses[host], self.data(host));
        let (operator, data) = (operator.unwrap_or_default(), data.display());
        let line = format!(
            "--byzantine 1 --operator {operator} --name {name} --listen {address} --data {data}"
        );
        line.split(' ').map(str::to_owned).collect()
    }

    /// Starts a new host of the Byzantine cluster, and returns its `NAME=ADDRESS/KEY`.
    pub fn init_byzantine(&mut self, host: usize, program: &Path) -> String {
        let (mut command, before) = (Command::new(program), self.log(host).len());
        command
            .args(["kernel", "init", "--with-parent"])
            .args(self.byzantine_options(host));
        self.spawn(host, &mut command);
        until("a new host to print its key", || {
            let (log, prefix) = (self.log(host), format!("{}=", Self::name(host)));
            let mut lines = log.get(before..)?.split_inclusive('\n');
            let line = lines.find(|line| line.starts_with(&prefix))?;
            line.strip_suffix('\n').map(str::to_owned)
        })
    }

    /// Returns the command that starts a stopped host from its data folder.
    #[must_use]
    pub fn run_command(&self, host: usize, program: &Path) -> Command {
        let mut command = Command::new(program);
        command
            .args(["kernel", "run", "--with-parent", "--data"])
            .arg(self.data(host));
        command
    }

    /// Starts a stopped host from its data folder, with `kernel run`.
    pub fn run(&mut self, host: usize, program: &Path) {
        self.spawn(host, &mut self.run_command(host, program));
    }
}
