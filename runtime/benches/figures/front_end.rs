//! Measures the speed of the compiler's front end, from source code to formatted Rust, on one
//! thread.

use std::path::Path;
use std::time::Instant;

use crate::options::Options;
use crate::report::{Report, Target, median};

/// A program whose names end in `_0`. The corpus consists of copies with other suffixes.
const PIECE: &str = include_str!("corpus.cmsl");
const LINES_MIN: usize = 10_000;
const LINE_BYTES_MIN: f64 = 30.0;

/// Compiles the corpus to Rust source once per round.
pub fn measure(options: &Options, report: &mut Report) -> Result<(), String> {
    let corpus = corpus();
    let lines = corpus
        .lines()
        .filter(|line| !line.trim().is_empty())
        .count();
    let mean = corpus.lines().map(str::len).sum::<usize>() as f64 / lines as f64;
    assert!(
        lines >= LINES_MIN && mean >= LINE_BYTES_MIN,
        "{lines} lines of {mean} bytes"
    );
    let mut rates = Vec::new();
    for _ in 0..options.rounds {
        let start = Instant::now();
        let bytes = compile(&corpus)?;
        let seconds = start.elapsed().as_secs_f64();
        rates.push(lines as f64 / seconds);
        report.line(&format!(
            "  {lines} lines of {mean:.1} bytes to {bytes} bytes of Rust in {seconds:.3} s"
        ));
    }
    report.figure(
        "front_end_lines_per_s",
        median(&rates),
        Target::AtLeast(50_000.0),
    );
    Ok(())
}

fn corpus() -> String {
    let lines = PIECE.lines().filter(|line| !line.trim().is_empty()).count();
    (1000..1000 + LINES_MIN.div_ceil(lines))
        .map(|n| PIECE.replace("_0", &format!("_{n}")))
        .collect()
}

/// Compiles the source code, and returns the size of the generated Rust in bytes.
fn compile(corpus: &str) -> Result<usize, String> {
    let mut none = |path: &Path| Err(std::io::Error::other(format!("no {}", path.display())));
    let loaded = cmsl_codegen::load(Path::new("corpus.cmsl"), corpus.into(), &mut none);
    let (program, found) = cmsl_codegen::check(&loaded.sources, &loaded.files, &loaded.diagnostics);
    if let Some(first) = loaded
        .diagnostics
        .iter()
        .chain(&found)
        .find(|found| found.is_error())
    {
        let position = loaded.sources.position(first.span);
        return Err(format!(
            "the corpus has an error at line {}: {}",
            position.line, first.message
        ));
    }
    let program = program.ok_or("the corpus produced no program")?;
    let (files, _) = cmsl_codegen::package(&program, &loaded.sources, "corpus")
        .map_err(|why| why.to_string())?;
    Ok(files.values().map(String::len).sum())
}
