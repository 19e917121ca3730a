//! The simulated operating system: the clock, threads, files and connections that the program's
//! code uses in a simulation.

use super::BEGIN;
use super::files::SimulatedFiles;
use super::links::{ClientLinks, Simulated};
use super::network::end;
use super::scheduler::{Actor, Scheduler};
use super::shared::{Place, Shared};
use super::sockets::SimulatedNetwork;
use cmsl_base::clock::Time;
use cmsl_client::Links;
use cmsl_client::message::session_of;
use cmsl_client::world::{CallId, Observation, Observer, Parker, SentCall, World};
use cmsl_object::outside::{Files, Network as OutsideNetwork};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Virtual time that one read of the clock takes.
const LOOK: Duration = Duration::from_nanos(50);

/// The simulated operating system of the threads at one location.
#[derive(Clone)]
pub(crate) struct SimulatedWorld {
    pub shared: Arc<Shared>,
    pub place: Place,
}

impl World for SimulatedWorld {
    fn now(&self) -> Time {
        // Reading the clock advances it, so that a busy wait terminates.
        let mut inner = self.shared.inner();
        inner.now = inner.now + LOOK;
        // An inline method is ahead of the simulation by the time that it has slept.
        let now = inner.now + inner.inline.map_or(Duration::ZERO, |_| inner.slept);
        inner.skew(inner.inline.or(self.place)).local(now)
    }

    fn monotonic(&self) -> Duration {
        let mut inner = self.shared.inner();
        inner.now = inner.now + LOOK;
        inner.now.since(BEGIN) + inner.clocks.skipped()
    }

    fn random_bits(&self) -> u64 {
        self.shared.inner().random.bits()
    }

    fn sleep(&self, pause: Duration) {
        if Scheduler::me() == Actor::DIRECTOR {
            // The director is running a method inline and cannot block. Delay the method's result
            // instead.
            let mut inner = self.shared.inner();
            inner.slept = inner.slept.saturating_add(pause);
            return;
        }
        let now = || {
            let inner = self.shared.inner();
            (inner.now, inner.clocks.skipped())
        };
        let (began, skipped) = now();
        let outer = self.shared.inner().wakes.get(&Scheduler::me()).copied();
        self.limit_skip(Some(pause));
        loop {
            let (now, all_skipped) = now();
            let until = began + pause.saturating_sub(all_skipped - skipped);
            if now >= until {
                break;
            }
            self.shared.wait(Some(until));
        }
        if self.place.is_none() {
            self.shared
                .inner()
                .wakes
                .insert(Scheduler::me(), outer.flatten());
        }
    }

    fn limit_skip(&self, most: Option<Duration>) {
        if self.place.is_none() && Scheduler::me() != Actor::DIRECTOR {
            let mut inner = self.shared.inner();
            let now = inner.clocks.of_main().local(inner.now);
            inner
                .wakes
                .insert(Scheduler::me(), most.map(|most| now + most));
        }
    }

    fn spawn(&self, run: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        self.shared.start(self.place, run)
    }

    fn links(&self, name: &str) -> Box<dyn Links> {
        let mut inner = self.shared.inner();
        let number = inner.number();
        let ends = ClientLinks::new(self.place, session_of(name));
        inner.ends.insert(number, ends);
        Box::new(Simulated::new(Arc::clone(&self.shared), number))
    }

    fn observer(self: Arc<Self>) -> Option<Arc<dyn Observer>> {
        let has_story = self.shared.inner().record.story.is_some();
        has_story.then_some(self)
    }

    fn parker(&self) -> Arc<dyn Parker> {
        Arc::new(Waiting {
            shared: Arc::clone(&self.shared),
            actor: Scheduler::me(),
            called: AtomicBool::new(false),
        })
    }

    fn files(&self) -> Arc<dyn Files> {
        let world = self.clone();
        Arc::new(SimulatedFiles { world })
    }

    fn network(&self) -> Arc<dyn OutsideNetwork> {
        let world = self.clone();
        Arc::new(SimulatedNetwork { world })
    }
}

impl Observer for SimulatedWorld {
    fn send(&self, call: SentCall) -> CallId {
        let mut inner = self.shared.inner();
        let now = inner.now;
        inner
            .record
            .story
            .get_or_insert_default()
            .send(Scheduler::me(), call, now)
    }

    fn observe(&self, mut observation: Observation) {
        let mut inner = self.shared.inner();
        // The story compares a clock with the true time, which leaves out the skipped time.
        if let Observation::Clock(nanos) = &mut observation {
            let skipped = i64::try_from(inner.clocks.skipped().as_nanos()).unwrap_or(i64::MAX);
            *nanos = nanos.saturating_sub(skipped);
        }
        if let Observation::Uncaught(failure) = &observation {
            inner.uncaught = Some(failure.class.clone());
        }
        let (now, host) = (inner.now, end(inner.inline.or(self.place)));
        let story = inner.record.story.get_or_insert_default();
        story.observe(Scheduler::me(), host, observation, now);
    }
}

/// Blocks a simulated thread until another thread wakes it.
struct Waiting {
    shared: Arc<Shared>,
    actor: Actor,
    called: AtomicBool,
}

impl Parker for Waiting {
    fn park(&self) {
        while !self.called.swap(false, Ordering::SeqCst) {
            self.shared.wait(None);
        }
    }

    fn park_for(&self, most: Duration) {
        let now = || self.shared.inner().now;
        let until = now() + most;
        while !self.called.swap(false, Ordering::SeqCst) && now() < until {
            self.shared.wait(Some(until));
        }
    }

    fn unpark(&self) {
        self.called.store(true, Ordering::SeqCst);
        self.shared.inner().wake(self.actor);
    }
}
