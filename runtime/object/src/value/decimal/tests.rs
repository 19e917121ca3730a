//! Tests of decimal arithmetic, mostly against Python's `decimal`.

use super::Decimal;
use crate::limits::{self, CallLimits};
use crate::value::cast;
use cmsl_base::random::Random;
use std::io::Write as _;
use std::process::{Command, Stdio};

const OPERATORS: [&str; 9] = [
    "+",
    "-",
    "*",
    "/",
    "%",
    "compare",
    "round",
    "round_even",
    "trunc",
];

fn parsed(text: &str) -> Decimal {
    text.parse().unwrap()
}

/// Returns a number of any size and scale. Many are close to a power of two or of ten.
fn number(random: &mut Random) -> Decimal {
    let mut below = |limit: u64| (random.bits() % limit) as u32;
    let digits = match below(4) {
        0 => (1_i128 << below(97)) - i128::from(below(3)),
        1 => 10_i128.pow(below(28)) * i128::from(below(10)) + i128::from(below(3)) - 1,
        _ => (0..3).fold(0, |bits, _| bits << 32 | i128::from(below(1 << 32))) >> below(96),
    };
    let sign = if below(2) == 0 { 1 } else { -1 };
    Decimal::of(sign * digits.min((1 << 96) - 1), below(29))
}

fn compute(a: Decimal, operator: &str, b: Decimal) -> String {
    let digits = || cast(b).unwrap();
    let result = match operator {
        "+" => a.plus(b),
        "-" => a.minus(b),
        "*" => a.times(b),
        "/" => a.divided(b),
        "%" => a.remainder(b),
        "compare" => Ok((a.cmp(&b) as i32).into()),
        "round" => a.round(digits()),
        "round_even" => a.round_even(digits()),
        _ => a.trunc(digits()),
    };
    result.map_or("error".to_owned(), |it| it.to_string())
}

fn ask_python(input: &str) -> String {
    let mut python = Command::new("python3")
        .args(["-c", include_str!("reference.py")])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("this test needs python3");
    let mut stdin = python.stdin.take().unwrap();
    stdin.write_all(input.as_bytes()).unwrap();
    drop(stdin);
    String::from_utf8(python.wait_with_output().unwrap().stdout).unwrap()
}

#[test]
#[ignore = "needs python3"]
fn arithmetic_agrees_with_python() {
    let count = std::env::var("CMSL_CASES").map_or(45_000, |it| it.parse().unwrap());
    let mut random = Random::new(1);
    let case = |operator: &'static str| {
        let b = match operator {
            "round" | "round_even" | "trunc" => Decimal::from(random.bits() % 29),
            _ => number(&mut random),
        };
        (number(&mut random), operator, b)
    };
    let operators = OPERATORS.into_iter().cycle();
    let cases: Vec<_> = operators.take(count).map(case).collect();
    let lines = cases.iter().map(|(a, sign, b)| format!("{a} {sign} {b}"));
    let expected = ask_python(&lines.collect::<Vec<_>>().join("\n"));
    assert_eq!(expected.lines().count(), count);
    let mut wrong = Vec::new();
    for (&(a, operator, b), expected) in cases.iter().zip(expected.lines()) {
        let found = compute(a, operator, b);
        if found != expected {
            wrong.push(format!("{a} {operator} {b} is {expected}, not {found}"));
        }
    }
    let shown = wrong.iter().take(40).cloned().collect::<Vec<_>>();
    assert!(wrong.is_empty(), "{}:\n{}", wrong.len(), shown.join("\n"));
}

fn corrected_results() -> [String; 2] {
    let one = parsed("1.0000000000000000000000000000");
    let results = [parsed("4294967295").remainder(one), cast(19.99_f32)];
    results.map(|it| it.unwrap().to_string())
}

#[test]
fn remainder_is_exact_and_float_gains_no_digits() {
    let expected = ["0.0000000000000000000000000000", "19.99"];
    assert_eq!(corrected_results(), expected);
}

#[test]
fn call_from_before_cluster_version_4_has_the_results_of_its_release() {
    let replayed = limits::within(CallLimits::default(), || {
        limits::keep_old_results();
        corrected_results()
    });
    assert_eq!(
        replayed.unwrap(),
        ["0.9232812099469197934124335104", "19.989999771118164"]
    );
    assert_eq!(corrected_results()[1], "19.99");
}
