//! Writes the results of tests as JUnit XML, which CI systems display.

use super::Verdict;
use std::fmt::{self, Write as _};
use std::time::Duration;

pub(super) fn document(program: &str, verdicts: &[Verdict<'_>], took: Duration) -> String {
    let failures = verdicts.iter().filter(|it| it.failure.is_some()).count();
    let totals = format!(
        r#"name="{}" tests="{}" failures="{failures}" errors="0" time="{:.3}""#,
        escaped(program),
        verdicts.len(),
        took.as_secs_f64()
    );
    let mut text = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {totals}>\n  <testsuite {totals}>\n"
    );
    for verdict in verdicts {
        let (name, file) = (escaped(&verdict.test.name), escaped(&verdict.test.file));
        let time = verdict.took.as_secs_f64();
        let _ = writeln!(
            text,
            r#"    <testcase name="{name}" classname="{file}" file="{file}" time="{time:.3}">"#
        );
        if let Some(failure) = &verdict.failure {
            let (message, report) = (escaped(&failure.headline), escaped(&failure.report));
            let _ = writeln!(
                text,
                r#"      <failure message="{message}">{report}</failure>"#
            );
        }
        if !verdict.output.is_empty() {
            let _ = writeln!(
                text,
                "      <system-out>{}</system-out>",
                escaped(&verdict.output)
            );
        }
        text.push_str("    </testcase>\n");
    }
    text + "  </testsuite>\n</testsuites>\n"
}

fn escaped(text: &str) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        text.chars().try_for_each(|c| match c {
            '&' => f.write_str("&amp;"),
            '<' => f.write_str("&lt;"),
            '>' => f.write_str("&gt;"),
            '"' => f.write_str("&quot;"),
            '\r' => f.write_str("&#13;"),
            '\n' | '\t' => f.write_char(c),
            // XML cannot contain these in any form.
            ..' ' | '\u{fffe}' | '\u{ffff}' => write!(f, "{}", c.escape_unicode()),
            _ => f.write_char(c),
        })
    })
}
