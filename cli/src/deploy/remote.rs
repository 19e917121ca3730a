//! Runs shell scripts on another machine, all over one ssh connection.
//!
//! ssh starts a shell that reads commands from its standard input. Each command ends by printing a
//! random marker with the exit status. Input for a script is sent only after the shell has printed the
//! marker, because a shell reads ahead and would take the input for commands.

use crate::failure::Failure;
use std::cell::RefCell;
use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// Limit on the output of one script.
const OUTPUT_BYTES_MAX: u64 = 256 << 20;

/// A root shell on a machine.
#[derive(Debug)]
pub struct Remote {
    /// `USER@HOST`, or an alias from the ssh configuration.
    destination: String,
    shell: RefCell<Shell>,
}

/// The standard input of a remote script.
pub enum Input<'a> {
    Nothing,
    Text(&'a str),
    File(&'a Path),
}

/// The standard output of a script that succeeded, or the error output of one that failed.
pub type Answer = Result<String, String>;

#[derive(Debug)]
struct Shell {
    ssh: Child,
    commands: ChildStdin,
    output: BufReader<ChildStdout>,
    marker: String,
}

/// Returns the host name that ssh would connect to, because other machines cannot resolve ssh aliases.
pub fn address(ssh: &str, destination: &str) -> Result<String, Failure> {
    let failed = |why: &str| Failure::world(format!("{destination}: {why}"));
    let output = command(ssh, &["-G"], destination).output();
    let output = output.map_err(|why| failed(&format!("cannot start `{ssh}`: {why}")))?;
    let settings = String::from_utf8_lossy(&output.stdout);
    let address = settings
        .lines()
        .find_map(|line| line.strip_prefix("hostname "));
    let address = address.map(str::to_owned);
    address.ok_or_else(|| failed(String::from_utf8_lossy(&output.stderr).trim()))
}

fn command(ssh: &str, options: &[&str], destination: &str) -> Command {
    let mut words = ssh.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or("ssh"));
    // `--` keeps ssh from parsing a destination that begins with a dash as an option.
    command.args(words).args(options).args(["--", destination]);
    command
}

impl Remote {
    /// Connects to a machine, and becomes root there, through `sudo` if necessary.
    pub fn connect(ssh: &str, destination: &str) -> Result<Self, Failure> {
        // A terminal would alter the bytes, and without keep-alives a dead machine would block for hours.
        let mut command = command(ssh, &["-T", "-o", "ServerAliveInterval=15"], destination);
        let remote = Self::start(command.arg("sh"), destination)?;
        let user = remote
            .output("id -u; [ $(id -u) = 0 ] || sudo -n true 2>/dev/null && echo root || true");
        let user = user.map_err(|why| {
            let help = "if the machine is lost for good, list its replacement in --to instead";
            Failure::world_with_help(why.to_string(), help)
        })?;
        match user.lines().collect::<Vec<_>>()[..] {
            ["0", ..] => {}
            [_, "root"] => remote.with_shell(Shell::become_root)?,
            _ => {
                return Err(Failure::world_with_help(
                    format!(
                        "installing a service requires root, but the user on {destination} cannot become root"
                    ),
                    "log in as root, or let the user run sudo without a password",
                ));
            }
        }
        Ok(remote)
    }

    fn start(command: &mut Command, destination: &str) -> Result<Self, Failure> {
        let failed = |why| Failure::world(format!("{destination}: cannot start ssh: {why}"));
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut ssh = command.spawn().map_err(failed)?;
        let pipes = ssh.stdin.take().zip(ssh.stdout.take());
        let (commands, output) = pipes.ok_or_else(|| failed(io::ErrorKind::BrokenPipe.into()))?;
        let shell = Shell {
            ssh,
            commands,
            output: BufReader::new(output),
            marker: format!("cmsl-{:016x}", RandomState::new().hash_one(())),
        };
        Ok(Self {
            destination: destination.to_owned(),
            shell: RefCell::new(shell),
        })
    }

    /// Returns the destination as the user wrote it.
    pub fn name(&self) -> &str {
        &self.destination
    }

    /// Runs a script without input and returns its stdout.
    pub fn output(&self, script: &str) -> Result<String, Failure> {
        self.run(script, &Input::Nothing)
    }

    /// Runs a script and returns its stdout.
    pub fn run(&self, script: &str, input: &Input<'_>) -> Result<String, Failure> {
        let (mut bytes, length): (Box<dyn Read>, u64) = match input {
            Input::Nothing => (Box::new(io::empty()), 0),
            Input::Text(text) => (Box::new(text.as_bytes()), text.len() as u64),
            Input::File(path) => {
                let opened = File::open(path).and_then(|file| Ok((file.metadata()?.len(), file)));
                let (length, file) = opened.map_err(|why| Failure::file("read", path, &why))?;
                (Box::new(file), length)
            }
        };
        let answer = self.with_shell(|shell| shell.run(script, &mut bytes, length))?;
        answer.map_err(|why| self.failed(&why))
    }

    /// Like `output`, but fails only if the connection is lost.
    pub fn attempt(&self, script: &str) -> Result<Answer, Failure> {
        self.with_shell(|shell| shell.run(script, &mut io::empty(), 0))
    }

    fn with_shell<T>(&self, work: impl FnOnce(&mut Shell) -> io::Result<T>) -> Result<T, Failure> {
        let shell = &mut *self.shell.borrow_mut();
        work(shell).map_err(|why| match shell.last_words().as_str() {
            "" => self.failed(&format!("the ssh connection failed: {why}")),
            words => self.failed(words),
        })
    }

    /// Returns a failure whose message is prefixed with the machine's name.
    pub fn failed(&self, why: &str) -> Failure {
        Failure::world(format!("{}: {why}", self.name()))
    }
}

impl Shell {
    fn become_root(&mut self) -> io::Result<()> {
        let marker = &self.marker;
        writeln!(self.commands, "exec sudo -n sh -c 'echo {marker}; exec sh'")?;
        self.read_to_marker().map(drop)
    }

    fn run(&mut self, script: &str, input: &mut dyn Read, length: u64) -> io::Result<Answer> {
        let (marker, script) = (&self.marker, quoted(&format!("umask 022\n{script}")));
        // The braces make the shell read the whole command before it prints the first marker. `cat`
        // discards the input that a failed script has left.
        let command = format!(
            "{{ echo {marker}; errors=$(head -c {length} | {{ sh -c {script} 2>&1 >&3 3>&-; status=$?; \
             cat >/dev/null; exit $status; }}); status=$?; \
             printf '{marker}\\n%s{marker}\\n%s{marker}\\n' \"$errors\" $status; }} 3>&1\n"
        );
        self.commands.write_all(command.as_bytes())?;
        // This also skips whatever the user's login scripts print.
        self.read_to_marker()?;
        if io::copy(&mut input.take(length), &mut self.commands)? < length {
            return Err(io::Error::other("a file shrank while it was uploaded"));
        }
        let (output, errors) = (self.read_to_marker()?, self.read_to_marker()?);
        Ok(match (self.read_to_marker()?.as_str(), errors.trim()) {
            ("0", _) => Ok(output),
            (status, "") => Err(format!("exit status {status}")),
            (_, errors) => Err(errors.to_owned()),
        })
    }

    /// Returns the output before the next marker.
    fn read_to_marker(&mut self) -> io::Result<String> {
        let (end, mut bytes) = (format!("{}\n", self.marker), Vec::new());
        let mut output = (&mut self.output).take(OUTPUT_BYTES_MAX);
        while !bytes.ends_with(end.as_bytes()) {
            if output.read_until(b'\n', &mut bytes)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        bytes.truncate(bytes.len() - end.len());
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Ends ssh, and returns its error output.
    fn last_words(&mut self) -> String {
        // ssh closes its output before it explains why.
        for _ in 0..20 {
            if let Ok(None) = self.ssh.try_wait() {
                std::thread::sleep(std::time::Duration::from_millis(50));
            }
        }
        let _ = self.ssh.kill();
        let mut words = Vec::new();
        if let Some(mut errors) = self.ssh.stderr.take() {
            // A process that ssh has started may keep the pipe open.
            let _ = rustix::io::ioctl_fionbio(&errors, true);
            let _ = errors.read_to_end(&mut words);
        }
        String::from_utf8_lossy(&words).trim().to_owned()
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = self.ssh.kill();
        let _ = self.ssh.wait();
    }
}

/// Quotes `text` as one `sh` word.
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a `Remote` for a local shell, which first prints a greeting as some login scripts do.
    fn here() -> Remote {
        let mut command = Command::new("sh");
        Remote::start(command.args(["-c", "printf welcome; exec sh"]), "h1").unwrap()
    }

    #[test]
    fn scripts_keep_their_quotes_and_receive_their_input() {
        let script = r#"printf '%s|' "it's" '$HOME'; cat"#;
        let said = here().run(script, &Input::Text("input"));
        assert_eq!(said.unwrap(), "it's|$HOME|input");
    }

    #[test]
    fn unread_input_of_a_failed_script_is_not_executed() {
        let (here, input) = (here(), "exit\n".repeat(100_000));
        let why = here.run("echo no room >&2; exit 3", &Input::Text(&input));
        assert_eq!(why.unwrap_err().to_string(), "h1: no room");
        assert_eq!(
            here.attempt("exit 3").unwrap().unwrap_err(),
            "exit status 3"
        );
        assert_eq!(here.output("umask").unwrap(), "0022\n");
    }

    #[test]
    fn a_lost_connection_is_not_the_failure_of_a_script() {
        let mut command = Command::new("sh");
        command.args(["-c", "echo Connection refused >&2"]);
        let why = Remote::start(&mut command, "h1").unwrap().attempt("true");
        assert_eq!(why.unwrap_err().to_string(), "h1: Connection refused");
    }
}
