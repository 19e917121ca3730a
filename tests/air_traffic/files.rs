//! Recordings in the forms that users have: other encodings, spreadsheet exports, archives and
//! truncated files.

use crate::harness::{Audit, program, turn};
use crate::scene::{TICKS, lines, play, recording, sbs};
use cmsl_tests::Cmsl;
use std::process::Command;

fn timed() -> String {
    lines(|ticks, frame| format!("@{ticks:012X}{frame};"))
}

#[test]
fn encodings_line_ends_spaces_and_comments_change_nothing() {
    for text in [timed(), sbs()] {
        let clean = play(&text, &[]).hash();
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let saved: [Vec<u8>; 7] = [
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.into(),
            text.replace('\n', "\r").into(),
            text.replace('\n', " \t\n\n  ").replace(',', " , ").into(),
            format!("# Zürich\n// 2\n{}", text.trim_end()).into(),
            text.lines()
                .map(|line| format!("\"{}\"\n", line.replace(',', "\",\"")))
                .collect::<String>()
                .into(),
        ];
        for bytes in saved {
            assert_eq!(play(bytes, &[]).says("").hash(), clean);
        }
    }
}

#[test]
fn separators_and_dates_of_spreadsheets_change_nothing() {
    let clean = play(sbs(), &[]).hash();
    let dated = |first, second| {
        sbs()
            .replace("2024/05/17", first)
            .replace("2024/05/18", second)
    };
    for text in [
        format!(
            "sep=;\ntype;kind;session\n{}",
            sbs().replace(',', ";").replace('.', ",")
        ),
        sbs().replace(',', "\t"),
        sbs()
            .replace(",10000", ",\"10,000\"")
            .replace(",20000", ",20.000")
            .replace("MSG,3", "MSG,3.0"),
        dated("2024-05-17", "2024-05-18"),
        dated("5/17/2024", "5/18/24"),
        dated("17/05/2024", "18.05.2024"),
    ] {
        assert_eq!(play(text, &[]).says("").hash(), clean);
    }
    play(dated("05/06/2024", "05/07/2024"), &[])
        .has_both(192)
        .says("day and month");
}

#[test]
fn all_frame_notations_give_the_same_tracks() {
    let clean = play(recording("base.beast"), &[]).hash();
    let seconds = |ticks: i64| format!("{}.{:06}", ticks / TICKS, ticks % TICKS / 12);
    for text in [
        lines(|ticks, frame| format!("<{ticks:012X}60{frame};")),
        lines(|ticks, frame| format!("%{ticks:012x}{}", frame.to_lowercase())),
        format!(
            "time,message\n{}",
            lines(|ticks, frame| format!("{},{frame}", seconds(ticks)))
        ),
        lines(|ticks, frame| format!("{} *{frame};", seconds(ticks))),
        lines(|ticks, frame| {
            let (minute, second) = (ticks / TICKS / 60, seconds(ticks % (60 * TICKS)));
            format!("1970-01-01T02:{minute:02}:{second}+02:00;AB1234;{frame}")
        }),
        lines(|ticks, frame| {
            format!(
                "*{frame};\nCRC: 000000\nTime: {}.00us\nDF:17 AA:AB1234\n  Altitude: 1 ft\n",
                ticks / 12
            )
        }),
    ] {
        assert_eq!(play(text, &[]).says("").hash(), clean);
    }
    for (before, behind) in [("*", ";"), (":", ";"), ("*", ""), ("", "")] {
        let text = lines(|_, frame| format!("{before}{frame}{behind}"));
        play(text, &["--rate", "6.4"])
            .has_both(191)
            .says("no times");
    }
}

#[test]
#[ignore = "needs xz-utils, zstd and zip"]
fn compression_is_detected_and_truncation_is_reported() {
    let (folder, clean) = (tempfile::tempdir().unwrap(), play(sbs(), &[]).hash());
    std::fs::write(folder.path().join("feed"), sbs()).unwrap();
    let halves = |tool| format!("head -c 20000 feed | {tool}; tail -c +20001 feed | {tool}");
    for (line, cut) in [
        (halves("gzip"), "breaks off"),
        (halves("xz"), "breaks off"),
        (halves("zstd"), "breaks off"),
        (
            "echo hello > about; zip -q - about feed".to_owned(),
            "cut or damaged",
        ),
    ] {
        let packed = Command::new("sh")
            .args(["-ec", &line])
            .current_dir(&folder)
            .output()
            .unwrap()
            .stdout;
        assert_eq!(play(&packed, &[]).says("").hash(), clean, "{line}");
        let seen = play(&packed[..packed.len() * 3 / 4], &[]);
        assert!(
            seen.says(cut).outcome.status == Some(1) || seen.fixes() >= 120,
            "{seen:?}"
        );
    }
}

#[test]
fn truncated_frames_are_counted_and_never_misread() {
    let beast = recording("base.beast");
    assert_eq!(
        play(&beast[5..beast.len() - 5], &[])
            .says("could not be read")
            .fixes(),
        237
    );
    let text = sbs();
    assert_eq!(
        play(text.replacen("-118", "−118", 1), &[])
            .says("could not be read")
            .fixes(),
        239
    );
    let cut = text.rfind("-118.").unwrap() + 4;
    assert_eq!(
        play(&text[..cut], &[]).says("could not be read").fixes(),
        239
    );
}

#[test]
fn unreadable_feed_exits_with_status_1_and_a_hint() {
    for (bytes, format, said) in [
        (Vec::new(), "auto", "it has no frames"),
        (
            b"{\"now\": 1}\n".to_vec(),
            "auto",
            "it is not Beast, AVR or SBS",
        ),
        (b"BZh91AY&SY".to_vec(), "auto", "bzip2; unpack it first"),
        (recording("base.beast"), "sbs", "leave out --format"),
        (timed().into(), "beast", "leave out --format"),
    ] {
        assert_eq!(
            play(bytes, &["--format", format]).says(said).outcome.status,
            Some(1)
        );
    }
}

#[test]
fn antenna_position_is_detected_unless_given() {
    let east = sbs().replace("-118.", "135.");
    assert_eq!(play(&east, &[]).says("taken for --antenna").fixes(), 240);
    assert_eq!(
        play(&east, &["--antenna", "51.5,0"])
            .says("the first at 33.95,135.30")
            .fixes(),
        0
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn all_sensors_of_a_cluster_read_a_pipe() {
    let clean = play(recording("base.beast"), &[]).hash();
    let _turn = turn();
    for feed in ["-", "/dev/fd/0"] {
        let (output, mut input) = std::io::pipe().unwrap();
        std::thread::spawn(move || std::io::Write::write_all(&mut input, &recording("base.beast")));
        let mut command = Cmsl::new(["run"])
            .arg(program())
            .args(["--", "--json", "--speed", "max", "--feed", feed])
            .into_command();
        command.stdin(output);
        assert_eq!(
            Audit::of(&cmsl_tests::run(command).expect_status(0)).text("track_hash"),
            clean
        );
    }
}
