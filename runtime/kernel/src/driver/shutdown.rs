//! The steps of a graceful shutdown, as a state machine that the production driver and the
//! simulator poll.

use crate::effect::Effect;
use crate::host::{Event, Host};
use cmsl_base::clock::Time;
use std::time::Duration;

/// Timeout for each shutdown phase after the first. For example, running methods get this long to
/// finish before the host stops, and as long again before the shutdown is reported as incomplete.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// Interval between two calls of [`Shutdown::advance`].
pub const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Timeout for the first phase, in which methods that call other servers finish.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// The second phase of a shutdown.
#[derive(Clone, Copy, Debug)]
pub enum Departure {
    /// The replicas save what another version of the program needs to continue, as on SIGTERM.
    Rest,
    /// The host also hands over the leadership of all servers, as an embedded host does.
    HandOver,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Requested,
    Draining { until: Time },
    Departing { until: Time },
}

/// A graceful shutdown in progress.
#[derive(Debug)]
pub struct Shutdown {
    departure: Departure,
    phase: Phase,
}

impl Shutdown {
    pub fn new(departure: Departure) -> Self {
        Self {
            departure,
            phase: Phase::Requested,
        }
    }

    /// Takes the next step. Returns true once the host may stop.
    pub fn advance(&mut self, host: &mut Host, now: Time, effects: &mut Vec<Effect>) -> bool {
        match self.phase {
            Phase::Requested => {
                let until = now + DRAIN_TIMEOUT;
                self.phase = Phase::Draining { until };
            }
            Phase::Draining { until } => {
                if !host.drain(now, effects) {
                    if now <= until {
                        return false;
                    }
                    effects.push(Effect::Note(
                        "stopping although a method that calls other servers is still running; \
                         only the same version of the program can finish it"
                            .to_owned(),
                    ));
                }
                let until = now + PATIENCE;
                self.phase = Phase::Departing { until };
            }
            Phase::Departing { until } => return self.depart(host, now, until, effects),
        }
        self.advance(host, now, effects)
    }

    fn depart(&self, host: &mut Host, now: Time, until: Time, effects: &mut Vec<Effect>) -> bool {
        match self.departure {
            Departure::Rest => {
                let rests = host.rest(now, effects);
                if !rests && now > until {
                    effects.push(Effect::Note(
                        "this process ends before its servers of protocol logical have saved their \
                         snapshots: only this version of the program can recover from their logs"
                            .to_owned(),
                    ));
                }
                rests || now > until
            }
            Departure::HandOver => {
                // Repeat the event, because more replicas may have started since the last one.
                host.handle(Event::HandOver, now, effects);
                !host.is_needed() || now > until
            }
        }
    }
}
