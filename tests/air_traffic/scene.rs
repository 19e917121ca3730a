//! Two invented aircraft that fly for a minute, and what the program makes of a feed.

use crate::frame::{Format, Frame, Item, Message, Splitter, Stamp};
use crate::harness::{Account, alone};
use cmsl_tests::{Outcome, repository};
use serde_json::Value;

pub const TICKS: i64 = 12_000_000;

/// A file in `recordings`; its first line says what is right.
pub fn recording(name: &str) -> Vec<u8> {
    std::fs::read(repository().join("tests/air_traffic/recordings").join(name)).unwrap()
}

/// The frames of the two, with their ticks, from the tenth second on.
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

/// The same as lines.
pub fn lines(line: impl Fn(i64, &str) -> String) -> String {
    frames()
        .iter()
        .map(|(ticks, frame)| line(*ticks, frame) + "\n")
        .collect()
}

/// The same as SBS, over midnight.
pub fn sbs() -> String {
    let text = String::from_utf8(recording("sbs-recording-default-speed.sbs")).unwrap();
    text.lines()
        .skip(1)
        .map(|line| format!("{line}\n"))
        .collect()
}

/// A run without a cluster, and its last aircraft.json.
#[derive(Debug)]
pub struct Seen {
    pub outcome: Outcome,
    pub json: Value,
}

/// Plays a file at full speed.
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
    /// Of a run that writes its files to the folder that it is given.
    pub fn of(run: impl FnOnce(&str) -> Outcome) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let outcome = run(folder.path().to_str().unwrap());
        let json = std::fs::read(folder.path().join("aircraft.json"));
        let json = json.map_or(Value::Null, |json| serde_json::from_slice(&json).unwrap());
        Self { outcome, json }
    }

    pub fn fixes(&self) -> i64 {
        Account::of(&self.outcome).number("fixes")
    }

    pub fn hash(&self) -> String {
        Account::of(&self.outcome).text("track_hash").to_owned()
    }

    pub fn aircraft(&self, hex: &str) -> &Value {
        let mut all = self.json["aircraft"].as_array().into_iter().flatten();
        all.find(|aircraft| aircraft["hex"] == hex)
            .unwrap_or_else(|| panic!("no {hex}: {self:?}"))
    }

    /// It says this once; for an empty text, nothing at all.
    #[track_caller]
    pub fn says(&self, text: &str) -> &Self {
        assert_eq!(
            self.outcome.stderr.matches(text).count(),
            1,
            "{text}: {self:?}"
        );
        self
    }

    /// Both aircraft have one track from their first message to their last.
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
