//! The `extern` functions through which the `main` of `servers.cmsl` gets its calls and reports
//! their outcomes.

use crate::clients::with_process;
use crate::history::Outcome;

pub fn thinking_time() -> f64 {
    with_process(|process| process.thinking_time()).as_secs_f64()
}

pub fn next_call() -> Vec<String> {
    with_process(|process| process.next_call()).unwrap_or_default()
}

pub fn answered(values: &[i64]) {
    with_process(|process| process.record(Outcome::Answered(values.to_vec())));
}

pub fn failed(why: &str) {
    with_process(|process| process.record(Outcome::Failed(why.to_owned())));
}

pub fn unknown(why: &str) -> bool {
    with_process(|process| {
        process.record(Outcome::Unknown(why.to_owned()));
        process.settles()
    })
}

pub fn settled(was_executed: bool) {
    let outcome = match was_executed {
        true => Outcome::Executed,
        false => Outcome::Failed("settle () returned false".to_owned()),
    };
    with_process(|process| process.record(outcome));
}
