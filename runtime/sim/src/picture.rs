//! Draws the *picture* of a simulated run: a space-time diagram of its last seconds, in SVG. Hosts
//! are vertical lines, time runs downwards, and messages are arrows.
//!
//! The time axis is not linear: idle periods are compressed and close events are spread apart, so
//! that every arrow is distinguishable.

mod axis;
mod svg;

use super::BEGIN;
use super::fault_injection::InjectedFault;
use super::faults::{Kind, ScheduledFault};
use super::network::End;
use super::record::{Delivery, HostEvent, Mark, Record, RecordedMessage, Sort};
use axis::Axis;
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;
use std::time::Duration;
use svg::{Shape, Svg};

/// Maximum number of messages drawn. The most recent ones are chosen.
const MESSAGES_MAX: usize = 160;
/// Maximum time span drawn.
const SECONDS_MAX: Duration = Duration::from_secs(10);
/// Maximum number of earlier faults listed in the header. The most recent ones are chosen.
const EARLIER_FAULTS_MAX: usize = 8;
/// Horizontal distance between two hosts' lines.
const LANE: f64 = 190.0;
/// Left margin.
const MARGIN: f64 = 110.0;
/// Vertical space between the header and the start of the time axis.
const HEAD: f64 = 44.0;

/// The input for a picture.
pub(crate) struct Scene<'a> {
    pub record: Record,
    /// All faults of the run.
    pub injected: &'a [InjectedFault],
    /// The faults that have no band, one line each.
    pub other_faults: Vec<String>,
    pub hosts: u16,
    /// The end of the time axis.
    pub end: Time,
    pub title: String,
    /// The problem that the run found, if any.
    pub found: Option<String>,
}

impl Scene<'_> {
    /// Returns the picture as SVG.
    pub(crate) fn render(&self) -> String {
        let from = self.begin();
        let axis = Axis::new(self.moments(from), from, self.end);
        let mut svg = Svg::new(MARGIN + LANE * (f64::from(self.hosts) + 1.0));
        self.words(from, &mut svg);
        let top = svg.height() + HEAD;
        let place = Placed { axis, top };
        self.ticks(&place, &mut svg);
        self.bands(from, &place, &mut svg);
        self.lanes(&place, &mut svg);
        self.leaders(from, &place, &mut svg);
        self.incarnations(from, &place, &mut svg);
        for passed in self.drawn(from) {
            self.arrow(passed, &place, &mut svg);
        }
        for mark in self.record.marks.iter().filter(|mark| mark.at >= from) {
            self.mark(mark, &place, &mut svg);
        }
        if let Some(found) = &self.found {
            let y = place.y(self.end) + 6.0;
            svg.add(
                Shape::line("violation", (MARGIN - 60.0, y), (svg.width() - 20.0, y)),
                found,
            );
            svg.text("violation", (MARGIN - 60.0, y + 16.0), &cut(found, 110));
        }
        svg.finish(place.y(self.end) + 40.0)
    }

    /// Returns the start of the time axis.
    fn begin(&self) -> Time {
        let messages = &self.record.messages;
        let first = messages.len().saturating_sub(MESSAGES_MAX);
        let first = messages.get(first).map_or(BEGIN, |passed| passed.sent);
        first.max(BEGIN + self.end.since(BEGIN).saturating_sub(SECONDS_MAX))
    }

    fn drawn(&self, from: Time) -> impl Iterator<Item = &RecordedMessage> {
        self.record
            .messages
            .iter()
            .filter(move |passed| passed.sent >= from && passed.sent <= self.end)
    }

    /// Returns all times that need a position on the axis.
    fn moments(&self, from: Time) -> Vec<Time> {
        let mut moments = vec![from, self.end];
        for passed in self.drawn(from) {
            moments.push(passed.sent);
            if let Delivery::Arrived(at) | Delivery::Lost(at) = passed.fate {
                moments.push(at);
            }
        }
        moments.extend(self.record.marks.iter().map(|mark| mark.at));
        for injected in self.injected {
            moments.extend([BEGIN + injected.strike.since, BEGIN + injected.until]);
        }
        moments
    }

    fn words(&self, from: Time, svg: &mut Svg) {
        svg.say("title", &self.title);
        if let Some(found) = &self.found {
            svg.say("violation", &format!("found: {}", cut(found, 120)));
        }
        let before: Vec<&ScheduledFault> = self
            .injected
            .iter()
            .filter(|injected| BEGIN + injected.until < from)
            .map(|injected| &injected.strike)
            .collect();
        let skipped = before.len().saturating_sub(EARLIER_FAULTS_MAX);
        if skipped > 0 {
            svg.say("word", &format!("before: {skipped} other faults"));
        }
        for injection in before.iter().skip(skipped) {
            svg.say("word", &format!("before: {injection}"));
        }
        for fault in self
            .other_faults
            .iter()
            .rev()
            .take(EARLIER_FAULTS_MAX)
            .rev()
        {
            svg.say("word", &format!("not drawn: {fault}"));
        }
        svg.legend(&[
            ("call", "call"),
            ("reply", "reply"),
            ("vote", "votes and commands"),
            ("read", "reads"),
            ("election", "election"),
            ("catchup", "catching up"),
            ("struck", "delayed, lost or duplicated"),
        ]);
        svg.say(
            "word",
            "Time runs downwards, and idle periods are compressed. Heartbeats are not shown. Hover \
             over an item for details.",
        );
    }

    fn lanes(&self, place: &Placed, svg: &mut Svg) {
        let ends = (place.top - HEAD + 26.0, place.y(self.end));
        for end in std::iter::once(None).chain((0..self.hosts).map(|host| Some(HostId(host)))) {
            let name = crate::sockets::name_of(end);
            svg.text("lane", (x(end), ends.0 - 4.0), &name);
            svg.add(
                Shape::line("lane", (x(end), ends.0), (x(end), ends.1)),
                &name,
            );
        }
    }

    /// Marks the replicas that lead at the start of the picture.
    fn leaders(&self, from: Time, place: &Placed, svg: &mut Svg) {
        let mut leaders = SortedMap::new();
        for Mark { host, what, .. } in self.record.marks.iter().filter(|mark| mark.at < from) {
            match what {
                HostEvent::Leads(server, ballot) => {
                    leaders.insert((*host, *server), *ballot);
                }
                HostEvent::Follows(server, _) => {
                    leaders.remove(&(*host, *server));
                }
                HostEvent::Ended => leaders.retain(|(known, _), _| known != host),
                HostEvent::Joins(..) | HostEvent::Committed(..) | HostEvent::Started => {}
            }
        }
        let mut beside = SortedMap::new();
        for ((host, server), ballot) in leaders {
            let line: &mut f64 = beside.entry(host).or_default();
            let at = (x(Some(host)), place.y(from) - 12.0);
            let text = format!("{} leads", self.record.names.server(server));
            svg.text("leads", (at.0 + 9.0, at.1 + 3.0 + *line), &text);
            svg.add(
                Shape::disc("leads", at, 6.0),
                &format!("{text}, ballot {ballot}"),
            );
            *line -= 12.0;
        }
    }

    fn bands(&self, from: Time, place: &Placed, svg: &mut Svg) {
        for injected in self.injected {
            let InjectedFault {
                strike: injection,
                times,
                ..
            } = injected;
            let (begin, until) = (BEGIN + injection.since, BEGIN + injected.until);
            if until < from || begin > self.end {
                continue;
            }
            let (above, below) = (place.y(begin.max(from)), place.y(until.min(self.end)));
            let title = format!("{injection}; it had an effect {times} times");
            for host in injection.hosts() {
                let left = x(Some(host)) - 17.0;
                let size = (34.0, (below - above).max(3.0));
                svg.add(
                    Shape::rectangle(class_of(injection.fault.kind), (left, above), size),
                    &title,
                );
                svg.text(
                    "band",
                    (left + 38.0, above + 11.0),
                    injection.fault.kind.name(),
                );
            }
        }
    }

    /// Erases a host's line for the periods in which its kernel is down.
    fn incarnations(&self, from: Time, place: &Placed, svg: &mut Svg) {
        for host in (0..self.hosts).map(HostId) {
            let mut gone = None;
            let marks = self.record.marks.iter().filter(|mark| mark.host == host);
            let mut gaps = Vec::new();
            for mark in marks {
                match (&mark.what, gone) {
                    (HostEvent::Ended, _) => gone = Some(mark.at),
                    (HostEvent::Started, Some(since)) => {
                        gaps.push((since, mark.at));
                        gone = None;
                    }
                    _ => {}
                }
            }
            gaps.extend(gone.map(|since| (since, self.end)));
            for (since, until) in gaps.into_iter().filter(|(_, until)| *until >= from) {
                let (above, below) = (place.y(since.max(from)), place.y(until));
                let at = x(Some(host));
                let name = format!("the kernel of host{} is down", host.0 + 1);
                svg.add(Shape::line("gone", (at, above), (at, below)), &name);
            }
        }
    }

    fn ticks(&self, place: &Placed, svg: &mut Svg) {
        for (at, y) in place.axis.ticks() {
            let y = place.top + y;
            svg.text("tick", (8.0, y + 4.0), &seconds(at));
            svg.add(Shape::line("tick", (78.0, y), (svg.width() - 10.0, y)), "");
        }
    }

    fn arrow(&self, passed: &RecordedMessage, place: &Placed, svg: &mut Svg) {
        let begin = (x(passed.from), place.y(passed.sent));
        let (until, told) = match passed.fate {
            Delivery::Arrived(at) => (at.min(self.end), format!("arrived {}", seconds(at))),
            Delivery::Lost(at) => (at.min(self.end), "lost".to_owned()),
            Delivery::UnderWay => (self.end, "still in flight".to_owned()),
        };
        let end = (x(passed.to), place.y(until));
        let late = if passed.injected {
            ", affected by a fault"
        } else {
            ""
        };
        let title = format!(
            "{}\nsent {}, {told}{late}",
            passed.content.text,
            seconds(passed.sent)
        );
        let mut class = sort_of(passed.content.sort).to_owned();
        if passed.injected {
            class.push_str(" struck");
        }
        match passed.fate {
            Delivery::Arrived(at) if at <= self.end => {
                svg.add(Shape::arrow(&class, begin, end), &title);
            }
            Delivery::Lost(at) if at <= self.end => {
                let part = |a: f64, b: f64| a + (b - a) * 0.7;
                let end = (part(begin.0, end.0), part(begin.1, end.1));
                svg.add(Shape::line(&class, begin, end), &title);
                svg.add(Shape::cross("lost", end), &title);
            }
            _ => {
                class.push_str(" underway");
                svg.add(Shape::line(&class, begin, end), &title);
            }
        }
    }

    fn mark(&self, mark: &Mark, place: &Placed, svg: &mut Svg) {
        if mark.at > self.end {
            return;
        }
        let at = (x(Some(mark.host)), place.y(mark.at));
        let server = |server| self.record.names.server(server);
        let beside = (at.0 + 8.0, at.1 - 3.0);
        let time = seconds(mark.at);
        match &mark.what {
            HostEvent::Leads(of, ballot) => {
                let text = format!("{} leads", server(*of));
                svg.text("leads", beside, &text);
                svg.add(
                    Shape::disc("leads", at, 6.0),
                    &format!("{text}, ballot {ballot}, {time}"),
                );
            }
            HostEvent::Joins(of, epoch) => {
                let text = format!("{}, epoch {epoch}", server(*of));
                svg.text("leads", beside, &text);
                svg.add(Shape::disc("leads", at, 6.0), &format!("{text}, {time}"));
            }
            HostEvent::Follows(of, ballot) => {
                let text = format!("{} stops leading, ballot {ballot}, {time}", server(*of));
                svg.add(Shape::disc("follows", at, 6.0), &text);
            }
            HostEvent::Committed(of, first, last) => {
                let numbers = if first == last {
                    first.to_string()
                } else {
                    format!("{first} to {last}")
                };
                let text = format!("{}: committed {numbers}, {time}", server(*of));
                svg.add(Shape::disc("issued", at, 2.6), &text);
            }
            HostEvent::Ended => {
                svg.text("ended", beside, "stops");
                svg.add(
                    Shape::cross("ended", at),
                    &format!("the kernel stops, {time}"),
                );
            }
            HostEvent::Started => {
                svg.text("started", beside, "starts");
                svg.add(
                    Shape::disc("started", at, 4.0),
                    &format!("the kernel starts, {time}"),
                );
            }
        }
    }
}

/// Maps times to vertical positions in the picture.
struct Placed {
    axis: Axis,
    top: f64,
}

impl Placed {
    fn y(&self, at: Time) -> f64 {
        self.top + self.axis.y(at)
    }
}

fn x(end: End) -> f64 {
    let lane = end.map_or(0.0, |host| f64::from(host.0) + 1.0);
    MARGIN + LANE * (lane + 0.25)
}

/// Formats a time as seconds since the start of the run.
fn seconds(at: Time) -> String {
    format!("{:.4} s", at.since(BEGIN).as_secs_f64())
}

fn cut(text: &str, characters: usize) -> String {
    let mut short: String = text.chars().take(characters).collect();
    if short.len() < text.len() {
        short.push('…');
    }
    short
}

fn sort_of(sort: Sort) -> &'static str {
    match sort {
        Sort::Call => "call",
        Sort::Reply => "reply",
        Sort::Vote => "vote",
        Sort::Read => "read",
        Sort::Election => "election",
        Sort::CatchUp => "catchup",
        Sort::Down => "down",
    }
}

fn class_of(kind: Kind) -> &'static str {
    match kind {
        Kind::Crash | Kind::Power | Kind::Clock | Kind::Stop | Kind::Replaced => "band-end",
        Kind::Cut | Kind::Deaf | Kind::Mute | Kind::Apart(_) | Kind::Reset | Kind::Lossy => {
            "band-cut"
        }
        Kind::Pause | Kind::Slow => "band-pause",
        Kind::SlowDisk
        | Kind::BadDisk
        | Kind::FullDisk
        | Kind::Flip
        | Kind::Zeroed
        | Kind::Corrupt
        | Kind::Misdirected
        | Kind::LostDisk => "band-disk",
    }
}
