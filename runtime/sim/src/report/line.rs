//! The lines of a history, and the choice of those that a reader should see.
//!
//! A report shows the faults, the calls that went unusually, the end of the run, and as many of the
//! lines around them as fit.

use super::super::BEGIN;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::{Sort, SortedMap};
use std::fmt::{self, Write as _};

/// Maximum number of lines in an abridged history.
const LINES_MAX: usize = 40;
/// Number of lines that are shown on each side of the most important ones, if there is room.
const CONTEXT: usize = 6;
/// Number of lines of each rank that get their full importance. Later ones probably repeat them.
const FIRST: usize = 5;

/// How likely a line is to explain a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    Routine,
    /// An exception, a slow call or a wrong clock.
    Notable,
    /// A failed call, a timeout, or a write that may be based on an outdated read.
    Suspect,
    Fault,
}

/// A line of a history.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub at: Time,
    /// The time from which the line is certain.
    pub known: Time,
    pub rank: Rank,
    pub text: String,
    pub access: Option<Access>,
}

/// The way in which an executed call has used its server.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    pub caller: String,
    pub server: ServerId,
    /// The method with its arguments.
    pub call: String,
    pub has_written: bool,
    /// Whether it wrote a different value.
    pub has_changed: bool,
    /// Whether the method has lines of its own, such as calls to other servers.
    pub has_steps: bool,
}

impl Line {
    pub(super) fn new(at: Time, rank: Rank, text: String) -> Self {
        Self {
            at,
            known: at,
            rank,
            text,
            access: None,
        }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>8.3} s  {}", seconds(self.at), self.text)
    }
}

pub(super) fn seconds(time: Time) -> f64 {
    time.since(BEGIN).as_secs_f64()
}

impl Access {
    fn method(&self) -> &str {
        self.call.split(' ').next().unwrap_or_default()
    }
}

/// Marks each write whose caller had read the server before another caller changed it. That is the
/// pattern of a lost update, and of a check that no longer holds when the caller acts on it.
pub(super) fn mark_interleavings(lines: &mut [Line]) {
    // For each server and caller: the caller's last read, and who has changed the server since.
    let mut reads: SortedMap<ServerId, SortedMap<String, (Access, Option<String>)>> =
        SortedMap::new();
    for line in lines {
        let Some(access) = &line.access else { continue };
        let readers = reads.entry(access.server).or_default();
        if let Some((read, Some(other))) = readers.remove(&access.caller)
            && access.has_written
            && read.method() != access.method()
        {
            let _ = write!(
                line.text,
                "; {other} changed the server after this caller's {}",
                read.call
            );
            line.rank = Rank::Suspect;
        }
        if access.has_changed {
            for (_, other) in readers.values_mut() {
                *other = Some(access.caller.clone());
            }
        } else if !access.has_written {
            readers.insert(access.caller.clone(), (access.clone(), None));
        }
    }
}

/// Formats the most important lines, and says where others are left out.
pub(crate) fn abridge(lines: &[Line]) -> Vec<String> {
    let lines = without_repetitions(lines);
    let mut order: Vec<(usize, usize)> = distances(&lines).into_iter().zip(0..).collect();
    if lines.len() > LINES_MAX {
        order.retain(|(distance, _)| *distance <= CONTEXT);
        order.order();
        order.truncate(LINES_MAX);
        order.order_by_key(|(_, place)| *place);
    }
    let (mut shown, mut next) = (Vec::new(), 0);
    for (_, place) in order {
        match lines.get(next..place).unwrap_or_default() {
            gap @ ([] | [_] | [_, _]) => shown.extend(gap.iter().map(ToString::to_string)),
            gap => shown.push(format!("{:>8}    ({} lines left out)", "…", gap.len())),
        }
        shown.extend(lines.get(place).map(ToString::to_string));
        next = place + 1;
    }
    shown
}

/// Merges the repetitions of a call that neither changes its server nor sees a change, as in a
/// polling loop.
fn without_repetitions(lines: &[Line]) -> Vec<Line> {
    let mut kept: Vec<(Line, u64, Time)> = Vec::new();
    // The places in `kept` of the lines that a repetition can still be merged into.
    let mut repeatable: SortedMap<&str, (&Access, usize)> = SortedMap::new();
    for line in lines {
        match &line.access {
            Some(access) => {
                if access.has_changed {
                    repeatable.retain(|_, (other, _)| other.server != access.server);
                }
                let place = repeatable.get(&*line.text).map(|(_, place)| *place);
                if let Some((_, count, until)) = place.and_then(|place| kept.get_mut(place)) {
                    (*count, *until) = (*count + 1, line.at);
                    continue;
                }
                // A caller that does something between two reads is not polling.
                if access.has_written || access.has_steps {
                    repeatable.retain(|_, (other, _)| other.caller != access.caller);
                }
                // The line of a method with steps must stay after those steps.
                if !access.has_changed && !access.has_steps {
                    repeatable.insert(&line.text, (access, kept.len()));
                }
            }
            None if line.rank >= Rank::Suspect => repeatable.clear(),
            None => {}
        }
        kept.push((line.clone(), 1, line.at));
    }
    let counted = kept.into_iter().map(|(mut line, count, until)| {
        if count > 1 {
            let _ = write!(line.text, " ({count} times, until {:.3} s)", seconds(until));
        }
        line
    });
    counted.collect()
}

/// Returns each line's distance from an important line. A less important line counts as being some
/// lines away from itself.
fn distances(lines: &[Line]) -> Vec<usize> {
    let last_changes: SortedMap<ServerId, usize> = (lines.iter().zip(0..))
        .filter_map(|(line, place)| {
            Some((
                line.access.as_ref().filter(|it| it.has_changed)?.server,
                place,
            ))
        })
        .collect();
    let mut counts: SortedMap<Rank, usize> = SortedMap::new();
    let own = lines.iter().enumerate().map(|(place, line)| {
        let count = counts.entry(line.rank).or_default();
        *count += 1;
        let is_last_change = |access: &Access| last_changes.get(&access.server) == Some(&place);
        match line.rank {
            _ if place + 1 == lines.len() => 0,
            Rank::Fault | Rank::Suspect if *count <= FIRST => 0,
            Rank::Notable if *count <= FIRST => 2,
            Rank::Fault => 2,
            _ if place == 0 || line.access.as_ref().is_some_and(is_last_change) => 3,
            Rank::Suspect => 4,
            Rank::Notable => CONTEXT,
            Rank::Routine => CONTEXT + 1,
        }
    });
    let mut distances: Vec<usize> = own.collect();
    // Each pass lets the distance grow by at most one per line, in one direction.
    for _ in 0..2 {
        let mut previous = CONTEXT;
        for distance in &mut distances {
            *distance = (*distance).min(previous + 1);
            previous = *distance;
        }
        distances.reverse();
    }
    distances
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// Makes a line from `CALLER METHOD`. Every method except `read` changes the one server.
    fn call(second: u64, text: &str) -> Line {
        let (caller, method) = text.split_once(' ').unwrap();
        let at = BEGIN + Duration::from_secs(second);
        Line {
            access: Some(Access {
                caller: caller.to_owned(),
                server: ServerId(1),
                call: format!("{method} ()"),
                has_written: method != "read",
                has_changed: method != "read",
                has_steps: false,
            }),
            ..Line::new(at, Rank::Routine, text.to_owned())
        }
    }

    #[test]
    fn only_a_write_after_an_outdated_read_is_marked() {
        let calls = [
            "a read", "a write", "a read", "b read", "b write", "a write", "b write",
        ];
        let mut lines: Vec<Line> = (0..).zip(calls).map(|(at, text)| call(at, text)).collect();
        mark_interleavings(&mut lines);
        let marked = lines.iter().filter(|line| line.rank == Rank::Suspect);
        let marked: Vec<&str> = marked.map(|line| line.text.as_str()).collect();
        assert_eq!(
            marked,
            ["a write; b changed the server after this caller's read ()"]
        );
    }

    #[test]
    fn polling_is_merged_until_the_server_changes() {
        let calls = ["a read", "a read", "a read", "b write", "a read"];
        let lines: Vec<Line> = (0..).zip(calls).map(|(at, text)| call(at, text)).collect();
        let expected = [
            "   0.000 s  a read (3 times, until 2.000 s)",
            "   3.000 s  b write",
            "   4.000 s  a read",
        ];
        assert_eq!(abridge(&lines), expected);
    }

    #[test]
    fn reads_around_a_write_to_another_server_are_not_merged() {
        let mut lines: Vec<Line> = (0..)
            .zip(["a read", "a write", "a read"])
            .map(|(at, text)| call(at, text))
            .collect();
        lines[1].access.as_mut().unwrap().server = ServerId(2);
        assert_eq!(abridge(&lines).len(), 3);
    }

    #[test]
    fn calls_whose_methods_have_lines_are_not_merged() {
        let mut lines: Vec<Line> = (0..)
            .zip(["a read"; 2])
            .map(|(at, text)| call(at, text))
            .collect();
        for line in &mut lines {
            line.access.as_mut().unwrap().has_steps = true;
        }
        assert_eq!(abridge(&lines).len(), 2);
    }

    #[test]
    fn long_history_keeps_the_surroundings_of_a_fault_and_counts_the_rest() {
        let mut lines: Vec<Line> = (0..1000).map(|at| call(at, "a write")).collect();
        lines[500].rank = Rank::Fault;
        let shown = abridge(&lines);
        assert!(shown.len() <= LINES_MAX, "{shown:#?}");
        assert!(
            [499, 500, 501, 999]
                .iter()
                .all(|at| shown.contains(&lines[*at].to_string()))
        );
        assert_eq!(shown[4].trim(), "…    (490 lines left out)");
    }
}
