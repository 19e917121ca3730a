//! Turns the story of a run into its *history*: lines in order of time that tell the calls, their
//! results and the faults between them.
//!
//! Each call appears once, with the execution that was confirmed. Executions that were rolled back
//! or repeated are left out, because the program cannot tell that they happened.

use super::super::BEGIN;
use super::super::record::{Execution, Executions, Step, Story};
use super::deadlock::{Waits, cycle};
use super::line::{Access, Line, Rank, mark_interleavings, seconds};
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::{Sort, SortedMap};
use cmsl_client::world::{BlockAttempt, BlockEnd, CallId, Ending, Finished, SentCall, Target};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

/// A call that takes longer than this gets separate lines for its beginning and its end.
const SLOW: Duration = Duration::from_millis(200);

/// The history of a run.
#[derive(Default)]
pub(crate) struct History {
    pub lines: Vec<Line>,
    /// The description of each call, such as `main → account 1: withdraw (3)`.
    pub calls: SortedMap<CallId, String>,
    /// The calls that have neither ended nor failed, with their positions.
    pub unfinished: Vec<(Time, String)>,
    /// The latest state of each server, and its time.
    pub states: SortedMap<ServerId, (Time, String)>,
    classes: SortedMap<ServerId, &'static str>,
    /// The time at which each call was committed. A read is never committed.
    committed: SortedMap<CallId, Time>,
    /// The calls that had to wait for their conditions.
    queued: BTreeSet<CallId>,
    waits: Waits,
}

/// The steps of `main` or of one call, each at the time at which it was first taken.
struct Caller<'a> {
    name: String,
    /// The server that executes the call. It is `None` for `main`, and for a call that has failed,
    /// whose method may no longer be running.
    server: Option<ServerId>,
    steps: Vec<(Time, &'a Step)>,
}

/// A call and what its caller has learnt about it.
struct Call<'a> {
    id: CallId,
    caller: &'a str,
    calling_server: Option<ServerId>,
    sent: &'a SentCall,
    at: Time,
    /// The checksum of the reply, and the time at which the caller read it.
    received: Option<(Time, u32)>,
    failures: Vec<(Time, &'a str)>,
}

impl Call<'_> {
    /// Whether the call was slow if it `ended` at this time. A creation always takes a while.
    fn is_slow(&self, ended: Time) -> bool {
        ended.since(self.at) > SLOW && self.sent.target != Target::Creation
    }
}

/// The execution of a call that counts.
struct Confirmed<'a> {
    execution: &'a Execution,
    finished: &'a Finished,
    at: Time,
    /// The time of the confirmation.
    known: Time,
}

impl History {
    pub(crate) fn of(story: &Story) -> Self {
        let mut history = Self::default();
        let steps = story.main.steps.iter().map(|(at, step)| (*at, step));
        let mut callers = vec![Caller {
            name: "main".to_owned(),
            server: None,
            steps: steps.collect(),
        }];
        callers.extend(history.tell_ticks(story));
        let mut remarks = Vec::new();
        while let Some(caller) = callers.pop() {
            for call in calls_of(&caller) {
                callers.extend(history.tell_call(&call, story));
            }
            remarks.push(caller);
        }
        // These lines name servers and calls, which are all known only now.
        for caller in &remarks {
            history.tell_remarks(caller);
        }
        history.tell_faults(story);
        history.lines.order_by_key(|line| line.at);
        history.unfinished.order();
        mark_interleavings(&mut history.lines);
        history
    }

    pub(crate) fn server(&self, server: ServerId) -> String {
        let class = self.classes.get(&server).unwrap_or(&"server");
        format!("{class} {}", server.0)
    }

    /// Describes a cycle of servers whose methods are blocked in calls to each other, if there is one.
    pub(super) fn deadlock(&self) -> Option<String> {
        let cycle = cycle(&self.waits)?;
        let names = cycle.iter().chain(cycle.first());
        let names: Vec<String> = names.map(|server| self.server(*server)).collect();
        let (first, others) = names.split_first()?;
        Some(format!(
            "deadlock: {first} waits for {}; a server executes no call while its method waits",
            others.join(", which waits for ")
        ))
    }

    /// Returns the remark on a call that its caller gave up `at` this time, if the call took effect.
    fn effect(&self, call: CallId, at: Time) -> Option<&'static str> {
        if self.queued.contains(&call) {
            return Some("");
        }
        Some(if *self.committed.get(&call)? <= at {
            "; in fact the call has been executed"
        } else {
            "; the call takes effect later"
        })
    }

    /// Adds the lines of the commands that ran timers, and returns the steps of their methods.
    fn tell_ticks<'a>(&mut self, story: &'a Story) -> Vec<Caller<'a>> {
        let mut callers = Vec::new();
        for (&(id, server), executions) in &story.calls {
            let Some(tick) =
                confirmed(executions, None).filter(|it| !it.finished.agenda.ran.is_empty())
            else {
                continue;
            };
            let Some(class) = tick.finished.agenda.tick_of else {
                continue;
            };
            self.classes.insert(server, class);
            let (name, target) = (self.server(server), Target::Call(server));
            let sent = &SentCall {
                target,
                class,
                text: tick.finished.agenda.ran.join("; "),
                position: "",
            };
            let call = Call {
                id,
                caller: &name,
                calling_server: None,
                sent,
                at: tick.at,
                received: None,
                failures: Vec::new(),
            };
            let title = format!("{name}: {}", sent.text);
            self.tell_end(&call, &title, &tick);
            self.calls.insert(id, title);
            let steps = first_times(tick.execution, executions);
            callers.push(Caller {
                name,
                server: Some(server),
                steps,
            });
        }
        callers
    }

    /// Adds the lines of a call, and returns the steps that its method has taken.
    fn tell_call<'a>(&mut self, call: &Call<'_>, story: &'a Story) -> Vec<Caller<'a>> {
        let all = (call.id, ServerId(0))..=(call.id, ServerId(u64::MAX));
        let SentCall { class, text, .. } = call.sent;
        let title = match call.sent.target {
            Target::Call(server) | Target::Invoke(server) => {
                self.classes.entry(server).or_insert(class);
                format!("{} → {}: {text}", call.caller, self.server(server))
            }
            Target::Creation => format!("{}: server {text}", call.caller),
        };
        let (mut callers, mut ended) = (Vec::new(), None);
        for ((_, server), executions) in story.calls.range(all) {
            self.classes.entry(*server).or_insert(class);
            let confirmed = confirmed(executions, call.received);
            let furthest = executions.all.iter().max_by_key(|it| it.steps.len());
            let shown = confirmed.as_ref().map(|it| it.execution).or(furthest);
            callers.extend(shown.filter(|it| !it.steps.is_empty()).map(|shown| Caller {
                name: self.server(*server),
                server: call.failures.is_empty().then_some(*server),
                steps: first_times(shown, executions),
            }));
            if let Some(confirmed) = confirmed {
                ended = Some((confirmed.at, confirmed.known));
                if confirmed.finished.agenda.is_queued {
                    self.queued.insert(call.id);
                    if call.received.is_none() && call.failures.is_empty() {
                        self.unfinished
                            .push((call.at, format!("{title}, which waited for its condition")));
                    }
                } else if executions.committed.is_some() || confirmed.finished.has_written {
                    self.committed.insert(call.id, confirmed.known);
                }
                self.tell_end(call, &title, &confirmed);
            }
        }
        self.tell_waiting(call, &title, ended, !callers.is_empty());
        self.calls.insert(call.id, title);
        callers
    }

    /// Adds the line with the result of a call, and the changes that it made.
    fn tell_end(&mut self, call: &Call<'_>, title: &str, confirmed: &Confirmed<'_>) {
        let Confirmed { finished, at, .. } = *confirmed;
        let server = finished.id.server;
        let (mut text, mut rank) = (title.to_owned(), Rank::Routine);
        let _ = match (&finished.ending, call.sent.target) {
            _ if finished.agenda.tick_of.is_some() => Ok(()),
            _ if finished.agenda.is_queued => write!(text, " waits"),
            (Ending::Raised(failure), _) => {
                rank = Rank::Notable;
                write!(text, " raises {}: {}", failure.class, failure.message)
            }
            (Ending::Returned(_), Target::Creation) => {
                write!(text, " creates {}", self.server(server))
            }
            (Ending::Returned(Some(result)), _) => write!(text, " returns {result}"),
            (Ending::Returned(None), _) => write!(text, " returns"),
        };
        for other in finished
            .agenda
            .ran
            .iter()
            .filter(|_| finished.agenda.tick_of.is_none())
        {
            let _ = write!(text, "; {other}");
        }
        let has_changed = finished.has_written && !finished.changes.is_empty();
        if has_changed {
            let _ = write!(text, "; {}", finished.changes.join(", "));
        }
        if call.is_slow(at) {
            let _ = write!(text, "; called at {:.3} s", seconds(call.at));
        }
        if confirmed.known.since(at) > SLOW && finished.has_written {
            rank = Rank::Notable;
            let _ = write!(
                text,
                "; committed only at {:.3} s",
                seconds(confirmed.known)
            );
        }
        if let Some(error) = confirmed.execution.clock_error {
            rank = Rank::Notable;
            let direction = if error > 0 { "ahead" } else { "behind" };
            let seconds = Duration::from_nanos(error.unsigned_abs()).as_secs_f64();
            let _ = write!(text, "; now () is {seconds:.1} s {direction}");
        }
        if let Some(state) = &finished.state
            && self
                .states
                .get(&server)
                .is_none_or(|(known, _)| *known <= at)
        {
            self.states.insert(server, (at, state.clone()));
        }
        // A method ends after its last step, although no time passes between the two.
        let has_steps = !confirmed.execution.steps.is_empty();
        let at = at + Duration::from_nanos(2 * u64::from(has_steps));
        self.lines.push(Line {
            known: confirmed.known,
            access: Some(Access {
                caller: call.caller.to_owned(),
                server,
                call: call.sent.text.clone(),
                has_written: finished.has_written,
                has_changed,
                has_steps,
            }),
            ..Line::new(at, rank, text)
        });
    }

    /// Adds the lines for a call that was not simply executed and answered at once. `ended` has the
    /// times of its execution and of the confirmation.
    fn tell_waiting(
        &mut self,
        call: &Call<'_>,
        title: &str,
        ended: Option<(Time, Time)>,
        has_steps: bool,
    ) {
        let position = match call.sent.position {
            "" => String::new(),
            position => format!(" at {position}"),
        };
        let is_slow = ended.is_none_or(|(at, _)| call.is_slow(at));
        if is_slow || has_steps {
            let rank = if has_steps {
                Rank::Routine
            } else {
                Rank::Notable
            };
            let text = format!("{title} is called{position}");
            // No time passes between a failure or a timeout and the call that reacts to it.
            let at = call.at + Duration::from_nanos(1);
            self.lines.push(Line {
                known: call.at,
                ..Line::new(at, rank, text)
            });
        }
        if ended.is_none() && call.failures.is_empty() && call.received.is_none() {
            self.unfinished
                .push((call.at, format!("{title}{position}")));
            // A method need not wait for a call that it made with `invoke`.
            if let (Some(from), Target::Call(to)) = (call.calling_server, call.sent.target) {
                self.waits.insert(from, to);
            }
        }
        for (at, exception) in &call.failures {
            let truth = match self.effect(call.id, *at) {
                Some(effect) => effect,
                None if exception.starts_with("outcome_unknown") => {
                    "; in fact the call has not taken effect"
                }
                None => "",
            };
            let text = format!("{title}{position} raises {exception}{truth}");
            self.lines.push(Line::new(*at, Rank::Suspect, text));
        }
        if let (Target::Call(_), Some((executed, _)), Some((at, _))) =
            (call.sent.target, ended, call.received)
            && at.since(executed) > SLOW
        {
            let text = format!(
                "{title} is answered after {:.3} s",
                at.since(call.at).as_secs_f64()
            );
            self.lines.push(Line::new(at, Rank::Notable, text));
        }
    }

    /// Adds the lines for the steps that are not calls.
    fn tell_remarks(&mut self, Caller { name, steps, .. }: &Caller<'_>) {
        for (at, step) in steps {
            let (rank, text) = match step {
                Step::Sent(..) | Step::Received(..) | Step::Failed(..) => continue,
                Step::TimedOut(calls, seconds) => {
                    let first = calls.first().and_then(|call| self.calls.get(call));
                    let first = first.and_then(|title| title.split_once(" → "));
                    let first = first.map_or("a call", |(_, call)| call);
                    let rest = match calls.as_slice() {
                        [] => String::new(),
                        [call] => self.effect(*call, *at).unwrap_or_default().to_owned(),
                        [_, others @ ..] => format!(" and {} more", others.len()),
                    };
                    let text =
                        format!("accept times out after {seconds} s, waiting for {first}{rest}");
                    (Rank::Suspect, text)
                }
                Step::Block(attempt) => self.tell_block(attempt, *at),
                Step::Settled(how) => (Rank::Suspect, format!("settle () {how}")),
                Step::Deleted(server) => {
                    self.waits.remove(server);
                    (Rank::Notable, format!("delete {}", self.server(*server)))
                }
                Step::Printed(text) => (Rank::Routine, format!("prints {text:?}")),
            };
            self.lines
                .push(Line::new(*at, rank, format!("{name}: {text}")));
        }
    }

    fn tell_block(&mut self, attempt: &BlockAttempt, at: Time) -> (Rank, String) {
        let (rank, end) = match &attempt.end {
            BlockEnd::Committed => (Rank::Routine, "commits".to_owned()),
            BlockEnd::Undone(class) => (Rank::Notable, format!("is undone by {class}")),
            BlockEnd::Failed(it) => (
                Rank::Suspect,
                format!("raises {}: {}", it.class, it.message),
            ),
            _ => (Rank::Routine, "has a conflict".to_owned()),
        };
        let mut calls = Vec::new();
        for (server, class, text) in &attempt.calls {
            self.classes.entry(*server).or_insert(class);
            calls.push(format!("{}: {text}", self.server(*server)));
            // The caller does not know the state that its block leaves.
            if attempt.end == BlockEnd::Committed
                && self.states.get(server).is_some_and(|it| it.0 <= at)
            {
                self.states.remove(server);
            }
        }
        (rank, format!("atomic {{ {} }} {end}", calls.join("; ")))
    }

    fn tell_faults(&mut self, story: &Story) {
        for (fault, servers) in &story.faults {
            let mut text = format!("FAULT: {}", fault.what());
            if !servers.is_empty() {
                let names: Vec<String> =
                    servers.iter().map(|server| self.server(*server)).collect();
                let _ = write!(text, "; it runs {}", names.join(", "));
            }
            self.lines
                .push(Line::new(BEGIN + fault.since(), Rank::Fault, text));
        }
        if let Some(since) = story.full_since {
            let text = "the history is full, and has no later calls".to_owned();
            self.lines.push(Line::new(since, Rank::Fault, text));
        }
    }
}

/// Collects a caller's calls, in the order in which they were sent.
fn calls_of<'a>(caller: &'a Caller<'_>) -> Vec<Call<'a>> {
    let mut calls: SortedMap<CallId, Call<'a>> = SortedMap::new();
    for (at, step) in caller.steps.iter().copied() {
        match step {
            Step::Sent(id, sent) => {
                let call = Call {
                    id: *id,
                    caller: &caller.name,
                    calling_server: caller.server,
                    sent,
                    at,
                    received: None,
                    failures: Vec::new(),
                };
                calls.insert(*id, call);
            }
            Step::Received(id, reply) => {
                calls
                    .entry(*id)
                    .and_modify(|call| call.received = Some((at, *reply)));
            }
            Step::Failed(id, exception) => {
                calls
                    .entry(*id)
                    .and_modify(|call| call.failures.push((at, exception)));
            }
            Step::TimedOut(..)
            | Step::Block(_)
            | Step::Settled(_)
            | Step::Deleted(_)
            | Step::Printed(_) => {}
        }
    }
    let mut calls: Vec<Call<'a>> = calls.into_values().collect();
    calls.order_by_key(|call| call.at);
    calls
}

/// Returns the first execution that was committed, or else the first whose reply was `received`.
fn confirmed(executions: &Executions, received: Option<(Time, u32)>) -> Option<Confirmed<'_>> {
    executions.all.iter().find_map(|execution| {
        let (at, finished) = execution.end.as_ref()?;
        let (known, _) = match executions.committed {
            Some(committed) => Some(committed).filter(|(_, digest)| *digest == finished.id.digest),
            None => received.filter(|(_, reply)| *reply == finished.reply),
        }?;
        Some(Confirmed {
            execution,
            finished,
            at: *at,
            known,
        })
    })
}

/// Returns the steps of an execution. A replay takes the steps of an earlier execution again, so
/// each gets the earliest time at which any execution took it.
fn first_times<'a>(shown: &'a Execution, executions: &Executions) -> Vec<(Time, &'a Step)> {
    let steps = shown.steps.iter().enumerate().map(|(place, (at, step))| {
        let others = executions.all.iter().filter_map(|it| it.steps.get(place));
        let same = others.filter(|(_, other)| other == step);
        (same.map(|(at, _)| *at).min().unwrap_or(*at), step)
    });
    steps.collect()
}

#[cfg(test)]
mod tests;
