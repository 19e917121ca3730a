//! Prints the benchmark results, as text and as JSON.

use std::collections::BTreeMap;

/// Collects the results as they are measured.
pub struct Report {
    json: bool,
    figures: BTreeMap<String, f64>,
    curves: BTreeMap<String, Vec<(f64, f64)>>,
    warnings: Vec<String>,
}

impl Report {
    /// With `json`, the text goes to stderr and the JSON to stdout.
    pub fn new(json: bool) -> Self {
        Self {
            json,
            figures: BTreeMap::new(),
            curves: BTreeMap::new(),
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
    pub fn figure(&mut self, name: &str, value: f64, target: Target) {
        self.record(name, value, &[], Some(target));
    }

    /// Records and prints a result that has no target.
    pub fn cost(&mut self, name: &str, value: f64) {
        self.record(name, value, &[], None);
    }

    /// Records the median of the rounds, with their range.
    pub fn spread(&mut self, name: &str, rounds: &[f64], target: Option<Target>) {
        self.record(name, median(rounds), rounds, target);
    }

    /// Records the ratio of two medians, with the range of the ratios within each round.
    pub fn ratio(&mut self, name: &str, ours: &[f64], theirs: &[f64], target: Target) {
        let rounds: Vec<f64> = ours.iter().zip(theirs).map(|(a, b)| a / b).collect();
        self.record(name, median(ours) / median(theirs), &rounds, Some(target));
    }

    fn record(&mut self, name: &str, value: f64, rounds: &[f64], target: Option<Target>) {
        let mut line = format!("{name} = {value:.3}");
        self.figures.insert(name.to_owned(), value);
        let extreme = |of: fn(f64, f64) -> f64| rounds.iter().copied().reduce(of);
        if let Some((min, max)) = extreme(f64::min).zip(extreme(f64::max)) {
            line += &format!(", from {min:.3} to {max:.3}");
            self.figures.insert(format!("{name}_min"), min);
            self.figures.insert(format!("{name}_max"), max);
        }
        if let Some(target) = target {
            let (holds, text) = match target {
                Target::AtMost(limit) => (value <= limit, format!("at most {limit}")),
                Target::AtLeast(limit) => (value >= limit, format!("at least {limit}")),
            };
            line += &format!(" ({text}: {})", if holds { "holds" } else { "MISSED" });
        }
        self.line(&line);
    }

    /// Adds a point to a curve.
    pub fn point(&mut self, curve: &str, x: f64, y: f64) {
        self.line(&format!("{curve}: {y:.3} at {x:.0}"));
        self.curves
            .entry(curve.to_owned())
            .or_default()
            .push((x, y));
    }

    /// Reports a measurement that could not be taken.
    pub fn warn(&mut self, text: &str) {
        eprintln!("warning: {text}");
        self.warnings.push(text.to_owned());
    }

    /// Prints the JSON object, if it was requested.
    pub fn print(&self) {
        if self.json {
            let figures = self.figures.iter();
            let figures = figures.map(|(name, value)| format!("\"{name}\":{value:.4}"));
            let curves = self.curves.iter().map(|(name, points)| {
                let points = points.iter().map(|(x, y)| format!("[{x:.0},{y:.3}]"));
                format!("\"{name}\":[{}]", Vec::from_iter(points).join(","))
            });
            let members: Vec<String> = figures.chain(curves).collect();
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
