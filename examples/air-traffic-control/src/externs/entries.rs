//! The lines of a sensor's journal, and their parser.
//!
//! | line | meaning |
//! | --- | --- |
//! | `sensor NUMBER AFTER` | `AFTER` is the last report acknowledged to an earlier generation |
//! | `started TIME` | the sensor has started, or has begun a new file |
//! | `summary LAST DIGEST WAIT TIME` | replaces the lines of all batches up to report `LAST` |
//! | `sent FIRST LAST DIGEST TIME` | a batch is sent for the first time |
//! | `resent FIRST LAST TIME` | the batch is sent again |
//! | `acknowledged LAST TIME` | the database has the batch |
//! | `ended TIME` | the sensor has finished |
//!
//! `FIRST` and `LAST` are sequence numbers of reports, and `DIGEST` is the hash of the reports.
//! `WAIT` is the longest latency of the summarised batches, in microseconds. Times are in
//! microseconds since 1970.

/// The digest of a set of reports is the sum of their hashes modulo this prime, which must equal
/// the program's `hash_modulus`.
pub const DIGEST_MODULUS: i64 = 2_147_483_647;

/// A parsed journal.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct Entries {
    pub sensor: i64,
    pub generation: i64,
    pub after: i64,
    pub sent: i64,
    pub acknowledged: i64,
    pub digest: i64,
    /// The times of the batches that are not summarised.
    pub sendings: Vec<i64>,
    pub acknowledgements: Vec<i64>,
    /// Time of the summary, or 0 if there is none.
    pub summarised: i64,
    /// The longest latency in the summary.
    pub longest_wait: i64,
    /// Time when the file was begun, if it says so.
    pub started: Option<i64>,
    /// Time of the newest line.
    pub latest: i64,
}

impl Entries {
    /// Parses a journal. Ignores an unterminated last line, which was being written when the
    /// process died.
    pub fn parse(text: &str, generation: i64) -> Self {
        let mut entries = Self {
            generation,
            ..Self::default()
        };
        let whole = text.rsplit_once('\n').map_or("", |(whole, _)| whole);
        for line in whole.lines() {
            let mut words = line.split(' ');
            let what = words.next().unwrap_or_default();
            let numbers: Vec<i64> = words.filter_map(|word| word.parse().ok()).collect();
            entries.take(what, &numbers);
        }
        entries
    }

    fn take(&mut self, what: &str, numbers: &[i64]) {
        match (what, numbers) {
            ("sensor", &[sensor, after]) => {
                (self.sensor, self.after) = (sensor, after);
                (self.sent, self.acknowledged) = (after, after);
                return;
            }
            ("started", &[time]) => self.started = Some(time),
            ("summary", &[last, digest, wait, time]) => {
                (self.sent, self.acknowledged, self.digest) = (last, last, digest);
                (self.longest_wait, self.summarised) = (wait, time);
            }
            ("sent", &[_, last, digest, time]) => {
                self.sent = self.sent.max(last);
                self.digest = self.digest.wrapping_add(digest).rem_euclid(DIGEST_MODULUS);
                self.sendings.push(time);
            }
            ("acknowledged", &[last, time]) => {
                self.acknowledged = self.acknowledged.max(last);
                self.acknowledgements.push(time);
            }
            _ => {}
        }
        self.latest = self.latest.max(numbers.last().copied().unwrap_or(0));
    }
}
