//! Runs shell scripts on another machine over ssh.

use crate::failure::Failure;
use std::ffi::OsString;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// A machine that is reached over ssh.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remote {
    /// The ssh command and its arguments.
    ssh: Vec<String>,
    /// `USER@HOST`, or an alias from the ssh configuration.
    destination: String,
    /// Whether scripts need `sudo` to run as root.
    needs_sudo: bool,
}

/// The standard input of a remote script.
pub enum Input<'a> {
    Nothing,
    Text(&'a str),
    File(&'a Path),
}

impl Remote {
    pub fn new(ssh: &str, destination: &str) -> Self {
        Self {
            ssh: ssh.split_whitespace().map(str::to_owned).collect(),
            destination: destination.to_owned(),
            needs_sudo: false,
        }
    }

    /// Returns the destination as the user wrote it.
    pub fn name(&self) -> &str {
        &self.destination
    }

    /// Resolves the destination with `ssh -G`, because other machines cannot resolve ssh aliases.
    pub fn address(&self) -> Result<String, Failure> {
        let output = self.command(&["-G"]).output();
        let output = output.map_err(|why| self.failed(&why.to_string()))?;
        let settings = String::from_utf8_lossy(&output.stdout);
        let address = settings
            .lines()
            .find_map(|line| line.strip_prefix("hostname "));
        match address {
            Some(address) => Ok(address.to_owned()),
            None => Err(self.failed(String::from_utf8_lossy(&output.stderr).trim())),
        }
    }

    /// Makes later scripts run as root, through `sudo` if necessary.
    pub fn become_root(&mut self) -> Result<(), Failure> {
        let user = self.output("id -u; sudo -n true 2>/dev/null && echo sudo || true")?;
        self.needs_sudo = user.lines().next() != Some("0");
        if self.needs_sudo && user.lines().nth(1) != Some("sudo") {
            let name = self.name();
            return Err(Failure::world_with_help(
                format!(
                    "installing a service requires root, but the user on {name} cannot become root"
                ),
                "log in as root, or let the user run sudo without a password",
            ));
        }
        Ok(())
    }

    /// Runs a script without input and returns its stdout.
    pub fn output(&self, script: &str) -> Result<String, Failure> {
        self.run(script, &Input::Nothing)
    }

    /// Runs a script with `sh` on the machine and returns its stdout.
    pub fn run(&self, script: &str, input: &Input<'_>) -> Result<String, Failure> {
        let output = self.attempt(script, input);
        let output = output.map_err(|why| self.failed(&why.to_string()))?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let why = String::from_utf8_lossy(&output.stderr);
        let why = match why.trim() {
            "" => output.status.to_string(),
            why => why.to_owned(),
        };
        Err(self.failed(&why))
    }

    fn attempt(&self, script: &str, input: &Input<'_>) -> std::io::Result<Output> {
        let sudo = if self.needs_sudo { "sudo -n " } else { "" };
        let script = format!("{sudo}sh -c {}", quoted(script));
        let mut command = self.command(&[]);
        command.arg(script);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command.stdin(match input {
            Input::Nothing => Stdio::null(),
            Input::Text(_) => Stdio::piped(),
            Input::File(path) => File::open(path)?.into(),
        });
        let mut child = command.spawn()?;
        if let (Some(mut stdin), Input::Text(text)) = (child.stdin.take(), input) {
            stdin.write_all(text.as_bytes())?;
        }
        child.wait_with_output()
    }

    fn command(&self, options: &[&str]) -> Command {
        let (program, arguments) = self.ssh.split_first().map_or_else(
            || (OsString::from("ssh"), Default::default()),
            |(program, rest)| (OsString::from(program), rest),
        );
        let mut command = Command::new(program);
        // `--` keeps ssh from parsing a destination that begins with a dash as an option.
        command.args(arguments).args(options).arg("--");
        command.arg(&self.destination);
        command
    }

    /// Returns a failure whose message is prefixed with the machine's name.
    pub fn failed(&self, why: &str) -> Failure {
        Failure::world(format!("{}: {why}", self.name()))
    }
}

/// Quotes `text` as one `sh` word.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a `Remote` whose stand-in for ssh runs the script locally.
    fn here() -> Remote {
        let mut here = Remote::new("ssh", "h1");
        here.ssh = ["sh", "-c", r#"shift; exec sh -c "$2""#, "ssh"]
            .map(str::to_owned)
            .to_vec();
        here
    }

    #[test]
    fn scripts_keep_their_quotes_and_receive_their_input() {
        let script = r#"printf '%s|' "it's" '$HOME'; cat"#;
        let said = here().run(script, &Input::Text("input"));
        assert_eq!(said.unwrap(), "it's|$HOME|input");
    }

    #[test]
    fn failure_includes_the_machine_and_its_stderr() {
        let why = here().output("echo no room >&2; exit 3").unwrap_err();
        assert_eq!(why.to_string(), "h1: no room");
    }
}
