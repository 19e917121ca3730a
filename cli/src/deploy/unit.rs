//! The systemd service that runs a host on each machine, and the paths of its files.

use crate::failure::Failure;
use std::fmt::Write as _;
use std::path::Path;

/// The systemd service of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    program: String,
    /// Extra command-line options for each host, quoted for systemd.
    options: String,
    /// The folders besides the data folder that the service may write to.
    writable: Vec<String>,
    process: super::ProcessOptions,
}

const USER_CHARACTERS_MAX: usize = 32;

/// Sandboxing directives. The process needs only its data folder and the network.
const LIMITS: [&str; 20] = [
    "NoNewPrivileges=yes",
    "ProtectSystem=strict",
    "ProtectHome=yes",
    "PrivateTmp=yes",
    "PrivateDevices=yes",
    "ProtectClock=yes",
    "ProtectControlGroups=yes",
    "ProtectHostname=yes",
    "ProtectKernelLogs=yes",
    "ProtectKernelModules=yes",
    "ProtectKernelTunables=yes",
    "RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK",
    "RestrictNamespaces=yes",
    "RestrictRealtime=yes",
    "RestrictSUIDSGID=yes",
    "LockPersonality=yes",
    "MemoryDenyWriteExecute=yes",
    "SystemCallArchitectures=native",
    "SystemCallFilter=@system-service",
    // Otherwise an unusual call in `extern` code would kill the host.
    "SystemCallErrorNumber=EPERM",
];

/// The folders that the directives above hide or replace.
pub(super) const HIDDEN: [&str; 6] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp", "/dev"];

impl Service {
    /// `metrics` is the address at which the hosts serve metrics, if any. If `main` is given, the
    /// hosts keep the program's `main` running with those arguments.
    pub fn of(program: &str, metrics: Option<&str>, main: Option<&[String]>) -> Self {
        let mut options = String::new();
        if let Some(at) = metrics {
            let _ = write!(options, " --metrics {}", quoted(at));
        }
        if let Some(arguments) = main {
            options.push_str(" --main");
            for (place, argument) in arguments.iter().enumerate() {
                let before = if place == 0 { " --" } else { "" };
                let _ = write!(options, "{before} {}", quoted(argument));
            }
        }
        Self {
            program: program.to_owned(),
            options,
            writable: Vec::new(),
            process: super::ProcessOptions::default(),
        }
    }

    /// Returns the service without options, which is enough to know its paths.
    pub fn named(program: &str) -> Self {
        Self::of(program, None, None)
    }

    /// Adds the options of the gateway.
    pub fn with_gateway(mut self, arguments: &[String]) -> Self {
        let word = |it: &String| {
            if it.starts_with("--") {
                format!(" {it}")
            } else {
                format!(" {}", quoted(it))
            }
        };
        self.options
            .insert_str(0, &arguments.iter().map(word).collect::<String>());
        self
    }

    pub fn with_process(self, process: super::ProcessOptions) -> Self {
        Self { process, ..self }
    }

    /// Lets the service write to these folders.
    pub fn with_writable(mut self, folders: &[String]) -> Result<Self, Failure> {
        for given in folders {
            let folder = given.trim_end_matches('/');
            let is_usual =
                |letter: char| letter.is_ascii_alphanumeric() || "-_.+@".contains(letter);
            let is_part =
                |part: &str| !["", ".", ".."].contains(&part) && part.chars().all(is_usual);
            let parts = folder.strip_prefix('/').map(|rest| rest.split('/'));
            if !parts.is_some_and(|mut parts| parts.all(is_part)) {
                return Err(Failure::Usage(format!(
                    "--writable {given}: expected an absolute path of letters, digits and `-_.+@`"
                )));
            }
            if let Some(hidden) = HIDDEN.iter().find(|it| Path::new(folder).starts_with(it)) {
                return Err(Failure::Usage(format!(
                    "--writable {given}: the service cannot see the machine's {hidden}; use a folder under /run or /srv"
                )));
            }
            self.writable.push(folder.to_owned());
        }
        Ok(self)
    }

    pub fn program(&self) -> &str {
        &self.program
    }

    pub fn has_main(&self) -> bool {
        has_option(&self.unit("run"), "--main")
    }

    pub fn name(&self) -> String {
        format!("cmsl-{}", self.program)
    }

    /// Returns the user that the service runs as. Linux limits the length of user names and some
    /// tools reject capital letters, so such names are shortened, lower-cased and given a hash.
    pub fn user(&self) -> String {
        let name = self.name().to_lowercase();
        if name.len() <= USER_CHARACTERS_MAX && name == self.name() {
            return name;
        }
        let hash = blake3::hash(self.name().as_bytes()).to_hex();
        let start: String = name.chars().take(USER_CHARACTERS_MAX - 9).collect();
        format!("{start}-{}", hash.get(..8).unwrap_or_default())
    }

    pub fn unit_file(&self) -> String {
        format!("/etc/systemd/system/{}.service", self.name())
    }

    /// Returns the folder that holds one subfolder per version, and the symlink `current`.
    pub fn programs(&self) -> String {
        format!("/opt/cmsl/{}", self.program)
    }

    /// Returns the path of a version's executable. The version `current` is the active one.
    pub fn executable(&self, version: &str) -> String {
        format!("{}/{version}/{}", self.programs(), self.program)
    }

    /// Returns the path to which a dry run copies the executable.
    pub fn trial_executable(&self) -> String {
        format!("/opt/.cmsl-{}-dry-run", self.program)
    }

    /// Returns the path of the data folder.
    pub fn data(&self) -> String {
        format!("/var/lib/cmsl/{}", self.program)
    }

    /// Returns shell commands that create the service's user unless it exists, and let it run
    /// `version`. Earlier releases created the folders with root's umask.
    pub fn make_user(&self, version: &str) -> String {
        let (name, data, programs) = (self.user(), self.data(), self.programs());
        format!(
            "chmod a+rx /opt/cmsl {programs} {programs}/{version}
             id -u {name} > /dev/null 2>&1 || useradd --system --user-group --no-create-home \
             --home-dir {data} --shell /usr/sbin/nologin {name}"
        )
    }

    /// Returns shell commands that create the writable folders. systemd creates those under `/run`
    /// itself, at every boot.
    pub fn make_writable(&self) -> String {
        let (user, folders) = (self.user(), self.writable.iter());
        let make = |folder| format!("[ -d {folder} ] || install -d -m 755 -o {user} {folder}\n");
        folders
            .filter(|it| !it.starts_with("/run/"))
            .map(make)
            .collect()
    }

    /// Returns the contents of the unit file for a host started with these `kernel` arguments.
    pub fn unit(&self, arguments: &str) -> String {
        let (name, data) = (self.user(), self.data());
        let mut unit = format!(
            "[Unit]\n\
             Description=Host of {}\n\
             Wants=network-online.target\n\
             After=network-online.target time-sync.target\n\
             RequiresMountsFor={data}\n\
             StartLimitIntervalSec=0\n\n\
             [Service]\n\
             User={name}\n\
             ExecStart={} kernel {arguments} --data {data}{options}\n\
             Restart=always\n\
             RestartSec=1\n\
             LimitNOFILE=65536\n\
             UMask=0077\n\
             ReadWritePaths={data}\n",
            self.program,
            self.executable("current"),
            options = self.options,
        );
        for (name, value) in self.process.variables() {
            // Unlike in `ExecStart`, `$` has no special meaning here.
            let _ = writeln!(
                unit,
                "Environment={}",
                quoted(&format!("{name}={value}")).replace("$$", "$")
            );
        }
        unit.extend(
            self.process
                .memory_mib
                .map(|it| format!("MemoryMax={it}M\n")),
        );
        for folder in &self.writable {
            let _ = match folder.strip_prefix("/run/") {
                Some(inside) => writeln!(
                    unit,
                    "RuntimeDirectory={inside}\nRuntimeDirectoryPreserve=yes"
                ),
                None => writeln!(unit, "ReadWritePaths={folder}"),
            };
        }
        // The only privilege is that of listening on ports below 1024.
        let _ = writeln!(
            unit,
            "CapabilityBoundingSet=CAP_NET_BIND_SERVICE\nAmbientCapabilities=CAP_NET_BIND_SERVICE"
        );
        for limit in LIMITS {
            let _ = writeln!(unit, "{limit}");
        }
        unit.push_str("\n[Install]\nWantedBy=multi-user.target\n");
        unit
    }
}

/// Whether the host of this unit file is started with `flag`. The arguments of `main` are quoted, so they
/// do not match.
pub(super) fn has_option(unit: &str, flag: &str) -> bool {
    let command = unit.lines().find(|line| line.starts_with("ExecStart="));
    command.is_some_and(|line| {
        line.split(' ')
            .take_while(|word| *word != "--")
            .any(|word| word == flag)
    })
}

/// Quotes an argument for `ExecStart`.
fn quoted(argument: &str) -> String {
    let mut text = "\"".to_owned();
    for character in argument.chars() {
        match character {
            '"' | '\\' => text.extend(['\\', character]),
            // systemd expands `%` specifiers and `$` variables; doubling escapes them.
            '%' | '$' => text.extend([character, character]),
            '\n' => text.push_str("\\n"),
            _ => text.push(character),
        }
    }
    text.push('"');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_or_capitalised_user_names_get_a_hash() {
        let user = |program| Service::of(program, None, None).user();
        assert_eq!(user("auction"), "cmsl-auction");
        let long = user("a-program-with-a-very-long-name");
        assert_eq!(long.len(), USER_CHARACTERS_MAX);
        assert!(long.starts_with("cmsl-a-program-with-a-v-"), "{long}");
        assert_ne!(long, user("a-program-with-a-very-long-name-too"));
        assert_ne!(user("Auction"), user("auction"));
        assert!(user("Auction").starts_with("cmsl-auction-"));
    }

    #[test]
    fn writable_folders_must_be_plain_and_visible() {
        let with = |folder: &str| Service::named("atc").with_writable(&[folder.to_owned()]);
        assert!(
            with("/run/readsb/")
                .unwrap()
                .unit("run")
                .contains("\nRuntimeDirectory=readsb\n")
        );
        for wrong in ["json", "/", "/srv/a b", "/srv/../etc", "/home/me", "/tmp"] {
            assert!(with(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn arguments_of_main_are_escaped_for_systemd() {
        let arguments = ["--feed", "tcp://r:1", "50% of $HOME \"a\\b\""];
        let main = arguments.map(str::to_owned).to_vec();
        let unit = Service::of("atc", Some("4001"), Some(&main)).unit("run");
        let expected =
            r#" --metrics "4001" --main -- "--feed" "tcp://r:1" "50%% of $$HOME \"a\\b\"""#;
        assert!(
            unit.contains(&format!("/var/lib/cmsl/atc{expected}\n")),
            "{unit}"
        );
        let without = Service::of("atc", None, Some(&[])).unit("run");
        assert!(without.contains("/atc --main\n"), "{without}");
    }
}
