//! Prints the benchmark results, as text and as JSON.

use std::collections::BTreeMap;

/// Collects the results as they are measured.
pub struct Report {
    json: bool,
    figures: BTreeMap<&'static str, f64>,
    warnings: Vec<String>,
}

impl Report {
    /// With `json`, the text goes to stderr and the JSON to stdout.
    pub fn new(json: bool) -> Self {
        Self {
            json,
            figures: BTreeMap::new(),
            warnings: Vec::new(),
        }
    }

    /// Prints a line of text.
    pub fn line(&self, text: &str) {
        if self.json {
            eprintln!("{text}");
        } else {
            println!("{text}");
        }
    }

    /// Records a result, and prints whether it meets its target.
    pub fn figure(&mut self, name: &'static str, value: f64, bar: Target) {
        let (holds, text) = match bar {
            Target::AtMost(limit) => (value <= limit, format!("at most {limit}")),
            Target::AtLeast(limit) => (value >= limit, format!("at least {limit}")),
        };
        let verdict = if holds { "holds" } else { "MISSED" };
        self.line(&format!("{name} = {value:.3} ({text}: {verdict})"));
        self.figures.insert(name, value);
    }

    /// Records and prints a result that has no target.
    pub fn cost(&mut self, name: &'static str, value: f64) {
        self.line(&format!("{name} = {value:.3}"));
        self.figures.insert(name, value);
    }

    /// Reports a measurement that could not be taken.
    pub fn warn(&mut self, text: &str) {
        eprintln!("warning: {text}");
        self.warnings.push(text.to_owned());
    }

    /// Prints the JSON object, if it was requested.
    pub fn print(&self) {
        if self.json {
            let members: Vec<String> = self
                .figures
                .iter()
                .map(|(name, value)| format!("\"{name}\":{value:.4}"))
                .collect();
            println!("{{{}}}", members.join(","));
        }
    }
}

/// The target for a result.
#[derive(Clone, Copy)]
pub enum Target {
    /// Smaller is better.
    AtMost(f64),
    /// Larger is better.
    AtLeast(f64),
}

/// Returns the median, or NaN if there are no values.
pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => f64::NAN,
        count if count % 2 == 1 => sorted[middle],
        _ => f64::midpoint(sorted[middle - 1], sorted[middle]),
    }
}
