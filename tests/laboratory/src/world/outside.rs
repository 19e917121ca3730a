//! The external server that payouts call. It executes each call id once, and returns the same reply
//! to every retry.

use super::*;

/// The time after which an unanswered call is retried.
const TIMEOUT: Duration = Duration::from_millis(90);

/// Maximum duration of a slow call.
const SLOW_MAX: Duration = Duration::from_millis(900);

impl World {
    /// Sends a nested call from a host and schedules its retry.
    pub(super) fn call_outside(&mut self, host: usize, post: NestedCall) {
        let Some(incarnation) = self.hosts.get(host).map(|host| host.incarnation) else {
            return;
        };
        let arrivals = self.network.pass(self.now, &mut self.random);
        for at in arrivals.into_iter().flatten() {
            self.at(
                at,
                Event::Call {
                    host,
                    incarnation,
                    post,
                },
            );
        }
        self.at(
            self.now + TIMEOUT,
            Event::CallAgain {
                host,
                incarnation,
                post,
            },
        );
    }

    /// Retries a call if the method is still waiting for its reply.
    pub(super) fn call_again(&mut self, host: usize, post: NestedCall) {
        if self.hosts.get(host).is_some_and(|host| host.calls(&post)) {
            self.call_outside(host, post);
        }
    }

    /// Handles a call at the external server, and checks that a retry has the same arguments.
    pub(super) fn outside_is_called(&mut self, host: usize, incarnation: u64, post: NestedCall) {
        let fresh = self.random.below(1_000) as i64;
        let (known, receipt) = *self
            .history
            .nested_calls
            .entry(post.id)
            .or_insert((post, fresh));
        if known != post {
            let property = "nested calls";
            let what = format!("{known:?} was retried as {post:?}");
            self.violation = Some(Violation { property, what });
            return;
        }
        let id = post.id;
        // Some calls are slow, so that faults can occur while the method waits.
        let slow = self.random.one_in(6) && self.healed.is_none();
        let longest = if slow { SLOW_MAX } else { Duration::ZERO };
        let begin = self.now + self.random.between(Duration::ZERO, longest);
        let arrivals = self.network.pass(begin, &mut self.random);
        for at in arrivals.into_iter().flatten() {
            let event = Event::Called {
                host,
                incarnation,
                id,
                receipt,
            };
            self.at(at, event);
        }
    }

    /// Handles the arrival of a reply at the calling host.
    pub(super) fn outside_answered(&mut self, index: usize, id: RequestId, receipt: i64) {
        let random = &mut self.random;
        let host = self.hosts.get_mut(index);
        let done = host.and_then(|host| host.called(id, receipt, random));
        self.resume_method(index, done);
    }

    /// Performs the next action of a resumed method.
    pub(super) fn resume_method(&mut self, index: usize, done: Option<Done>) {
        match done {
            Some(Done::Input(input)) => self.drive(index, input),
            Some(Done::Call(post)) => self.call_outside(index, post),
            Some(Done::StateHashed(..) | Done::Damaged(_)) | None => {}
        }
    }
}
