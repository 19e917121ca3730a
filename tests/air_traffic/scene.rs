//! A synthetic scene in which two aircraft fly for a minute, and helpers that run the program on a
//! feed.

use crate::frame::{Format, Frame, Item, Message, Splitter, Stamp};
use crate::harness::{Audit, alone};
use cmsl_tests::{Outcome, repository};
use serde_json::Value;

pub const TICKS: i64 = 12_000_000;

/// Reads a file in `recordings`. Its first line describes the expected result.
pub fn recording(name: &str) -> Vec<u8> {
    std::fs::read(repository().join("tests/air_traffic/recordings").join(name)).unwrap()
}

/// Returns the frames of the scene in hexadecimal, with their timestamps in ticks of a 12 MHz
/// clock. The scene starts at second 10.
pub fn frames() -> Vec<(i64, String)> {
    let mut splitter = Splitter::new(Format::Beast);
    splitter.push(&recording("base.beast"));
    let frames = std::iter::from_fn(|| splitter.next()).map(|item| match item {
        Item::Frame(Frame {
            stamp: Some(Stamp::Ticks(ticks)),
            message: Message::ModeS(bytes),
        }) => (ticks, hex(&bytes)),
        other => panic!("{other:?}"),
    });
    frames.collect()
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02X}")).collect()
}

/// Formats each frame of the scene with `line`.
pub fn lines(line: impl Fn(i64, &str) -> String) -> String {
    frames()
        .iter()
        .map(|(ticks, frame)| line(*ticks, frame) + "\n")
        .collect()
}

/// Returns the scene in SBS format. Its timestamps cross midnight.
pub fn sbs() -> String {
    let text = String::from_utf8(recording("sbs-recording-default-speed.sbs")).unwrap();
    text.lines()
        .skip(1)
        .map(|line| format!("{line}\n"))
        .collect()
}

/// The outcome of a run, and the last aircraft.json that it wrote.
#[derive(Debug)]
pub struct Seen {
    pub outcome: Outcome,
    pub json: Value,
}

/// Runs the unreplicated program at full speed on a file that contains `bytes`.
pub fn play(bytes: impl AsRef<[u8]>, words: &[&str]) -> Seen {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    hear(
        &[
            &["--speed", "max", "--feed", file.path().to_str().unwrap()],
            words,
        ]
        .concat(),
    )
}

pub fn hear(words: &[&str]) -> Seen {
    Seen::of(|folder| {
        alone([&["--unreplicated", "--json", "--write-json", folder], words].concat())
    })
}

impl Seen {
    /// Calls `run` with a temporary folder for `--write-json`, and collects the results.
    pub fn of(run: impl FnOnce(&str) -> Outcome) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let outcome = run(folder.path().to_str().unwrap());
        let json = std::fs::read(folder.path().join("aircraft.json"));
        let json = json.map_or(Value::Null, |json| serde_json::from_slice(&json).unwrap());
        Self { outcome, json }
    }

    pub fn fixes(&self) -> i64 {
        Audit::of(&self.outcome).number("fixes")
    }

    pub fn hash(&self) -> String {
        Audit::of(&self.outcome).text("track_hash").to_owned()
    }

    pub fn aircraft(&self, hex: &str) -> &Value {
        let mut all = self.json["aircraft"].as_array().into_iter().flatten();
        all.find(|aircraft| aircraft["hex"] == hex)
            .unwrap_or_else(|| panic!("no {hex}: {self:?}"))
    }

    /// Asserts that standard error contains `text` exactly once. If `text` is empty, asserts that
    /// standard error is empty.
    #[track_caller]
    pub fn says(&self, text: &str) -> &Self {
        assert_eq!(
            self.outcome.stderr.matches(text).count(),
            1,
            "{text}: {self:?}"
        );
        self
    }

    /// Asserts that each of the two aircraft has one unbroken track of `messages` messages.
    #[track_caller]
    pub fn has_both(&self, messages: i64) -> &Self {
        assert_eq!(self.outcome.status, Some(0), "{self:?}");
        for (hex, flight, latitude) in [
            ("ab1234", "TEST1   ", 33.983),
            ("ab5678", "TEST2   ", 34.172),
        ] {
            let aircraft = self.aircraft(hex);
            assert!(
                aircraft["flight"] == flight && aircraft["messages"] == messages,
                "{self:?}"
            );
            assert!(
                (aircraft["lat"].as_f64().unwrap() - latitude).abs() < 0.002,
                "{self:?}"
            );
        }
        self
    }
}
