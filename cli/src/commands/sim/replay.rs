//! The parameters of a simulation, taken from the command line or from a replay file.
//!
//! `cmsl sim` writes a replay file when a run fails. The file has a header with the parameters of
//! the run, followed by one injected fault per line in the format that the simulator prints.

use super::suite::is_program;
use crate::args::{self, Recording, Sim, Test};
use crate::failure::Failure;
use crate::shape::{Asked, TOLERANCE_MAX};
use std::path::{Path, PathBuf};

/// Default time limit for main, in seconds of virtual time.
const AT_MOST: u64 = 3600;

/// The parameters that determine a run.
#[derive(Clone)]
pub(in crate::commands) struct Plan {
    pub program: PathBuf,
    /// The test that runs in place of `main`.
    pub test: Option<String>,
    pub seed: u64,
    pub asked: Asked,
    /// The value of `--liars`.
    liars: Option<u16>,
    /// The tolerance of a Byzantine cluster, and the number of its hosts that lie. `settle` sets it.
    pub byzantine: Option<(u16, u16)>,
    /// The simulator's `--faults`: `all`, `delays`, `tolerated`, `none`, or the absolute path of a
    /// replay file.
    pub faults: String,
    /// Whether faults may exceed the declared tolerances.
    pub beyond: bool,
    pub at_most: u64,
    /// The external network addresses to simulate (`--outside`), each with the absolute path of the
    /// file whose bytes a connection to it receives.
    pub outside: Vec<Recording>,
    pub arguments: Vec<String>,
    /// Whether reports have the whole history.
    pub shows_history: bool,
}

impl Plan {
    /// Merges the command line with the header of the replay file. The command line takes
    /// precedence.
    pub(super) fn of(command: &Sim) -> Result<Self, Failure> {
        let (faults, head) = match &command.replay {
            Some(file) => {
                let refused = |why: String| {
                    Failure::Usage(format!("--replay: cannot read {}: {why}", file.display()))
                };
                let path = std::fs::canonicalize(file).map_err(|why| refused(why.to_string()))?;
                let text =
                    std::fs::read_to_string(&path).map_err(|why| refused(why.to_string()))?;
                let head = Header::of(&text, path.parent()).map_err(refused)?;
                (path.to_string_lossy().into_owned(), head)
            }
            None => {
                let faults = command.faults.clone();
                (
                    faults.unwrap_or_else(|| "all".to_owned()),
                    Header::default(),
                )
            }
        };
        let program = command.file.clone().or(head.program).ok_or_else(|| {
            Failure::Usage(
                "the --replay file does not name a program; pass one as an argument".to_owned(),
            )
        })?;
        let arguments = if command.arguments.is_empty() {
            head.arguments
        } else {
            command.arguments.clone()
        };
        let outside = if command.outside.is_empty() {
            head.outside
        } else {
            command.outside.clone()
        };
        let outside = outside.into_iter().map(found).collect::<Result<_, _>>()?;
        Ok(Self {
            asked: Asked {
                hosts: command.hosts.or(head.hosts),
                byzantine: command.byzantine.or(head.byzantine),
            },
            liars: command.liars.or(head.liars),
            byzantine: None,
            program,
            test: command.test.clone().or(head.test),
            outside,
            seed: command.seed.or(head.seed).unwrap_or(1),
            faults,
            beyond: command.beyond || head.beyond,
            at_most: command.at_most.or(head.at_most).unwrap_or(AT_MOST),
            arguments,
            shows_history: command.history,
        })
    }

    /// Returns the plan for the tests of a program, with random faults.
    pub(in crate::commands) fn of_tests(command: &Test) -> Result<Self, Failure> {
        let outside = command.outside.iter().cloned().map(found);
        Ok(Self {
            program: command.file.clone(),
            test: None,
            seed: 1,
            asked: Asked {
                hosts: command.hosts,
                byzantine: command.byzantine,
            },
            liars: None,
            byzantine: None,
            faults: "all".to_owned(),
            beyond: false,
            at_most: command.at_most,
            outside: outside.collect::<Result<_, _>>()?,
            arguments: Vec::new(),
            shows_history: false,
        })
    }

    /// Returns the name of the files about a failed run, without their extension.
    pub(super) fn file_stem(&self, seed: u64) -> String {
        let Some(test) = &self.test else {
            return format!("sim-{seed}");
        };
        let words = test.split(|c: char| !c.is_ascii_alphanumeric());
        let words: Vec<&str> = words.filter(|it| !it.is_empty()).collect();
        // The hash tells apart names that differ only in what is left out.
        let hash = blake3::hash(test.as_bytes()).to_hex();
        format!(
            "sim-{:.40}-{hash:.4}-{seed}",
            words.join("-"),
            hash = hash.as_str()
        )
    }

    /// Records the kind of cluster that was chosen, and checks `--liars` against it.
    pub(super) fn settle(&mut self, hosts: u16, tolerance: Option<u16>) -> Result<(), Failure> {
        self.byzantine = tolerance.map(|it| (it, self.liars.unwrap_or(it)));
        Err(Failure::Usage(match self.liars {
            Some(_) if tolerance.is_none() => "`--liars` needs `--byzantine`".to_owned(),
            Some(liars) if liars > hosts => {
                format!("`--liars {liars}`: there are only {hosts} hosts")
            }
            _ => return Ok(()),
        }))
    }

    /// Returns the arguments of the program. A program of tests takes the name of the one to run.
    pub(super) fn main_arguments(&self) -> &[String] {
        match &self.test {
            Some(test) if !is_program(test) => std::slice::from_ref(test),
            _ => &self.arguments,
        }
    }

    /// Whether the seed determines the faults.
    pub(super) fn is_random(&self) -> bool {
        ["all", "delays", "tolerated"].contains(&self.faults.as_str())
    }

    /// Returns the command line that runs a seed without faults.
    pub(in crate::commands) fn without_faults(&self, seed: u64, hosts: u16) -> String {
        let program = quoted(&self.program.display().to_string());
        let test = self
            .test
            .as_ref()
            .map(|it| format!(" --test={}", quoted(it)));
        let mut command = format!(
            "cmsl sim {program}{} --seed {seed} --hosts {hosts} --faults none",
            test.unwrap_or_default()
        );
        if let Some((tolerance, liars)) = self.byzantine {
            command.push_str(&format!(" --byzantine {tolerance} --liars {liars}"));
        } else if self.asked.byzantine.is_some() {
            command.push_str(" --byzantine 0");
        }
        if self.at_most != AT_MOST {
            command.push_str(&format!(" --for {}s", self.at_most));
        }
        for recording in &self.outside {
            command.push_str(" --outside ");
            command.push_str(&quoted(&words_of(recording)));
        }
        if !self.arguments.is_empty() {
            command.push_str(" -- ");
            let words: Vec<String> = self.arguments.iter().map(|word| quoted(word)).collect();
            command.push_str(&words.join(" "));
        }
        command
    }

    /// Returns the contents of a replay file with these faults. Paths inside `folder`, where the
    /// file will be stored, are made relative.
    pub(super) fn file(&self, seed: u64, hosts: u16, faults: &[String], folder: &Path) -> String {
        let program = std::fs::canonicalize(&self.program).unwrap_or_else(|_| self.program.clone());
        let folder = std::fs::canonicalize(folder).unwrap_or_else(|_| folder.to_path_buf());
        let program = program.strip_prefix(&folder).unwrap_or(&program);
        let mut program = program.display().to_string();
        if program.is_empty() {
            ".".clone_into(&mut program);
        }
        let mut text = format!(
            "# A run that failed. To repeat it: cmsl sim --replay THIS_FILE\n\
             program: {}\nseed: {}\nhosts: {hosts}\nfor: {}s\n",
            escape(&program),
            seed,
            self.at_most
        );
        if let Some((tolerance, liars)) = self.byzantine {
            text.push_str(&format!("byzantine: {tolerance}\nliars: {liars}\n"));
        } else if self.asked.byzantine.is_some() {
            text.push_str("byzantine: 0\n");
        }
        if let Some(test) = &self.test {
            text.push_str(&format!("test: {}\n", escape(test)));
        }
        if self.beyond {
            text.push_str("beyond: yes\n");
        }
        for Recording { address, file } in &self.outside {
            let file = file.strip_prefix(&folder).unwrap_or(file);
            let recording = format!("{address}={}", file.display());
            text.push_str(&format!("outside: {}\n", escape(&recording)));
        }
        for argument in &self.arguments {
            text.push_str(&format!("argument: {}\n", escape(argument)));
        }
        for fault in faults {
            text.push_str(fault);
            text.push('\n');
        }
        text
    }
}

/// Formats an external address and the file that replaces it as the value of `--outside`.
pub(super) fn words_of(recording: &Recording) -> String {
    format!("{}={}", recording.address, recording.file.display())
}

/// Quotes `word` for a shell, if necessary.
fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:,=+@".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', "'\\''"))
}

/// Makes the recording's path absolute. Fails if the file does not exist.
fn found(recording: Recording) -> Result<Recording, Failure> {
    let file = std::fs::canonicalize(&recording.file).map_err(|why| {
        let file = recording.file.display();
        Failure::Usage(format!("--outside: cannot read {file}: {why}"))
    })?;
    Ok(Recording { file, ..recording })
}

/// The header of a replay file.
#[derive(Debug, Default, PartialEq)]
struct Header {
    program: Option<PathBuf>,
    test: Option<String>,
    seed: Option<u64>,
    hosts: Option<u16>,
    byzantine: Option<u16>,
    liars: Option<u16>,
    at_most: Option<u64>,
    beyond: bool,
    outside: Vec<Recording>,
    arguments: Vec<String>,
}

impl Header {
    /// Parses the header lines and ignores all others. Paths are relative to `folder`.
    fn of(text: &str, folder: Option<&Path>) -> Result<Self, String> {
        let mut head = Self::default();
        for line in text.lines().map(str::trim) {
            let Some((word, value)) = line.split_once(':') else {
                continue;
            };
            let value = value.trim();
            let wrong = || format!("invalid value in line \"{line}\"");
            match word {
                "program" => {
                    let path = unescape(value).ok_or_else(wrong)?;
                    head.program = Some(folder.map_or(PathBuf::from(&path), |at| at.join(&path)));
                }
                "test" => head.test = Some(unescape(value).ok_or_else(wrong)?),
                "seed" => head.seed = Some(value.parse().map_err(|_| wrong())?),
                "hosts" => {
                    let hosts = value
                        .parse()
                        .ok()
                        .filter(|hosts| (1..=crate::project::HOSTS_MAX).contains(hosts));
                    head.hosts = Some(hosts.ok_or_else(wrong)?);
                }
                "byzantine" => {
                    let tolerance = value.parse().ok().filter(|it| *it <= TOLERANCE_MAX);
                    head.byzantine = Some(tolerance.ok_or_else(wrong)?);
                }
                "liars" => head.liars = Some(value.parse().map_err(|_| wrong())?),
                "for" => head.at_most = Some(args::seconds(value)?),
                "beyond" => {
                    head.beyond = match value {
                        "yes" => true,
                        "no" => false,
                        _ => return Err(wrong()),
                    }
                }
                "outside" => {
                    let text = unescape(value).ok_or_else(wrong)?;
                    let mut recording = args::recording(&text)?;
                    if let Some(folder) = folder {
                        recording.file = folder.join(recording.file);
                    }
                    head.outside.push(recording);
                }
                "argument" => head.arguments.push(unescape(value).ok_or_else(wrong)?),
                _ => {}
            }
        }
        Ok(head)
    }
}

/// Quotes and escapes `text`, so that it fits on one line and survives trimming.
fn escape(text: &str) -> String {
    format!("{text:?}")
}

/// Reverses [`escape`]. An unquoted value is returned unchanged.
fn unescape(line: &str) -> Option<String> {
    let Some(quoted) = line.strip_prefix('"') else {
        return Some(line.to_owned());
    };
    let mut rest = quoted.strip_suffix('"')?.chars();
    let mut text = String::new();
    while let Some(c) = rest.next() {
        if c != '\\' {
            text.push(c);
            continue;
        }
        text.push(match rest.next()? {
            'n' => '\n',
            't' => '\t',
            'r' => '\r',
            '0' => '\0',
            'u' => {
                let digits: String = rest.by_ref().skip(1).take_while(|c| *c != '}').collect();
                char::from_u32(u32::from_str_radix(&digits, 16).ok()?)?
            }
            c => c,
        });
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_file_round_trips() {
        let plan = Plan {
            test: Some("a \"test\"".to_owned()),
            byzantine: None,
            program: PathBuf::from("no such folder/a \"b\".cmsl"),
            seed: u64::MAX,
            asked: Asked {
                hosts: None,
                byzantine: None,
            },
            liars: None,
            faults: "all".to_owned(),
            beyond: true,
            shows_history: false,
            at_most: 90,
            outside: vec![Recording {
                address: "[::1]:30005".to_owned(),
                file: PathBuf::from("/a \"b\"=c"),
            }],
            arguments: ["", " two words ", "a\nb\\\u{1}'", "ü"]
                .map(str::to_owned)
                .to_vec(),
        };
        let faults = ["1.000000 s: host1 is cut off for 1.000000 s".to_owned()];
        let text = plan.file(plan.seed, 5, &faults, Path::new("."));
        let head = Header::of(&text, Some(Path::new("/there"))).unwrap();
        assert_eq!(
            head,
            Header {
                test: plan.test.clone(),
                byzantine: None,
                liars: None,
                program: Some(Path::new("/there").join(&plan.program)),
                seed: Some(u64::MAX),
                hosts: Some(5),
                at_most: Some(90),
                beyond: true,
                outside: plan.outside,
                arguments: plan.arguments,
            }
        );
        assert!(text.ends_with(&format!("\n{}\n", faults[0])), "{text}");
    }

    #[test]
    fn invalid_header_is_rejected() {
        for line in [
            "seed: x",
            "hosts: 0",
            "hosts: 65",
            "for: soon",
            "beyond: perhaps",
            "outside: 1.2.3.4:80",
            "outside: 1.2.3.4=file",
            "argument: \"a",
            "program: \"\\",
        ] {
            assert!(Header::of(line, None).is_err(), "{line}");
        }
        let plain = Header::of("program: a b.cmsl\n# c\n1.0 s: host1 is gone", None).unwrap();
        assert_eq!(plain.program, Some(PathBuf::from("a b.cmsl")));
    }
}
