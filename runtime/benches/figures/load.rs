//! Throughput and latency, as measured by a load generator.

use std::time::Duration;

/// Time under load before a measurement begins, to establish connections and warm caches.
pub const WARM_UP: Duration = Duration::from_secs(1);

/// The combined result of all clients of one load generator.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// Completed calls per second.
    pub calls_a_second: f64,
    /// Median latency.
    pub median_microseconds: f64,
    /// 99th percentile of the latency.
    pub slow_microseconds: f64,
}

impl Load {
    /// Computes the result from each call's latency in microseconds and the duration of the
    /// measurement.
    pub fn new(mut times: Vec<f64>, duration: Duration) -> Self {
        times.sort_by(f64::total_cmp);
        let at = |hundredths: usize| times.get(times.len() * hundredths / 100).copied();
        Self {
            calls_a_second: times.len() as f64 / duration.as_secs_f64(),
            median_microseconds: at(50).unwrap_or(f64::NAN),
            slow_microseconds: at(99).unwrap_or(f64::NAN),
        }
    }

    /// Prints the numbers that [`Load::from_numbers`] takes.
    pub fn print(&self) {
        let Self {
            calls_a_second,
            median_microseconds,
            slow_microseconds,
        } = self;
        println!("{calls_a_second} {median_microseconds} {slow_microseconds}");
    }

    /// Rebuilds a result from the output of [`Load::print`].
    pub fn from_numbers(numbers: [f64; 3]) -> Self {
        let [calls_a_second, median_microseconds, slow_microseconds] = numbers;
        Self {
            calls_a_second,
            median_microseconds,
            slow_microseconds,
        }
    }
}
