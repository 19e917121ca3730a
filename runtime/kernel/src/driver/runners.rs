//! The threads that run quick methods, other than those that the thread of their caller's connection runs.
//!
//! A *runner* takes the ready methods of all servers, and delivers their results in one round. The
//! messages and log records that they cause then share their system calls.
//!
//! Even a quick method may hang. So jobs and results stay in shared queues, and the timer thread
//! *dismisses* a runner whose method takes too long. Another one then continues with the queues.

use cmsl_base::mutex::Mutex;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Time in one method after which a runner is dismissed, and the interval at which that is checked.
pub(super) const METHOD_MAX: Duration = Duration::from_millis(2);
/// A runner delivers the results once the oldest is this old, even if further jobs are waiting.
const DELIVERY_DELAY_MAX: Duration = Duration::from_micros(200);
/// Another runner starts if each has more than this much work ahead.
const BACKLOG_MAX: Duration = Duration::from_millis(1);

/// The queues of jobs `J` and results `R`. The caller starts the threads.
pub(super) struct Runners<J, R>(Mutex<State<J, R>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RunnerId(u64);

/// A runner's next step.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next<J, R> {
    /// Run this job, after starting the other runner if there is one.
    Run(J, Option<RunnerId>),
    Deliver(Vec<R>),
    Exit,
}

struct State<J, R> {
    /// By descending priority, and then in the order of arrival.
    jobs: VecDeque<(i32, J)>,
    results: Vec<R>,
    oldest_result: Option<Instant>,
    /// Each runner, with the start of its current method.
    runners: Vec<(RunnerId, Option<Instant>)>,
    runners_max: usize,
    last_id: u64,
    /// The moving average of the methods' running times.
    usual_time: Duration,
    /// Whether a runner has started since the last check.
    has_started: bool,
}

impl<J, R> State<J, R> {
    fn add_runner(&mut self) -> RunnerId {
        self.last_id += 1;
        self.has_started = true;
        self.runners.push((RunnerId(self.last_id), None));
        RunnerId(self.last_id)
    }

    fn add_runner_if_none(&mut self) -> Option<RunnerId> {
        let has_work = !self.jobs.is_empty() || !self.results.is_empty();
        (has_work && self.runners.is_empty()).then(|| self.add_runner())
    }

    fn has_backlog(&self) -> bool {
        let work = self.usual_time.as_nanos() * self.jobs.len() as u128;
        let runners = self.runners.len();
        runners < self.runners_max && work > BACKLOG_MAX.as_nanos() * runners as u128
    }
}

impl<J, R> Runners<J, R> {
    pub fn new(runners_max: usize) -> Self {
        Self(Mutex::new(State {
            jobs: VecDeque::new(),
            results: Vec::new(),
            oldest_result: None,
            runners: Vec::new(),
            runners_max,
            last_id: 0,
            usual_time: Duration::ZERO,
            has_started: false,
        }))
    }

    /// Queues jobs with their priorities. Returns whether any job is waiting, and the runner to start.
    pub fn push(&self, jobs: impl Iterator<Item = (i32, J)>) -> (bool, Option<RunnerId>) {
        let mut state = self.0.lock();
        for (priority, job) in jobs {
            let before = state.jobs.iter().rposition(|it| it.0 >= priority);
            (state.jobs).insert(before.map_or(0, |it| it + 1), (priority, job));
        }
        (!state.jobs.is_empty(), state.add_runner_if_none())
    }

    /// Takes the result of a runner's last job, if it has just run one, and returns its next step.
    pub fn next(&self, id: RunnerId, result: Option<R>, now: Instant) -> Next<J, R> {
        let state = &mut *self.0.lock();
        let Some((_, began)) = state.runners.iter_mut().find(|it| it.0 == id) else {
            return result.map_or(Next::Exit, |result| Next::Deliver(vec![result]));
        };
        if let Some((result, began)) = result.zip(began.take()) {
            state.usual_time = (state.usual_time * 7 + (now - began).min(METHOD_MAX)) / 8;
            state.oldest_result.get_or_insert(now);
            state.results.push(result);
        }
        let is_due = (state.oldest_result).is_some_and(|it| now >= it + DELIVERY_DELAY_MAX);
        if let Some((_, job)) = state.jobs.pop_front_if(|_| !is_due) {
            *began = Some(now);
            return Next::Run(job, state.has_backlog().then(|| state.add_runner()));
        }
        if state.oldest_result.take().is_some() {
            return Next::Deliver(std::mem::take(&mut state.results));
        }
        state.runners.retain(|it| it.0 != id);
        Next::Exit
    }

    /// Dismisses the runners whose methods have taken too long. Returns whether there were any, and the
    /// runner to start.
    pub fn dismiss_overdue(&self, now: Instant) -> (bool, Option<RunnerId>) {
        let mut state = self.0.lock();
        let before = state.runners.len();
        (state.runners).retain(|it| it.1.is_none_or(|began| now < began + METHOD_MAX));
        (state.runners.len() < before, state.add_runner_if_none())
    }

    /// Whether the timer thread must check again after [`METHOD_MAX`]. It continues for as long as runners
    /// keep starting, so that they need not wake it.
    pub fn needs_check(&self) -> bool {
        let mut state = self.0.lock();
        std::mem::take(&mut state.has_started) || !state.runners.is_empty()
    }

    /// Drops the queued work of a kernel that has stopped.
    pub fn clear(&self) {
        let mut state = self.0.lock();
        state.oldest_result = None;
        let work = (std::mem::take(&mut state.jobs), state.results.split_off(0));
        drop((state, work));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started(jobs: &[(i32, u32)], runners_max: usize) -> (Runners<u32, u32>, RunnerId) {
        let runners = Runners::new(runners_max);
        let (_, id) = runners.push(jobs.iter().copied());
        (runners, id.unwrap())
    }

    #[test]
    fn jobs_run_by_priority_and_their_results_are_delivered_together() {
        let ((runners, id), now) = (started(&[(0, 1), (5, 2)], 2), Instant::now());
        assert_eq!(runners.push([(0, 3)].into_iter()), (true, None));
        assert_eq!(runners.next(id, None, now), Next::Run(2, None));
        assert_eq!(runners.next(id, Some(2), now), Next::Run(1, None));
        assert_eq!(runners.next(id, Some(1), now), Next::Run(3, None));
        assert_eq!(runners.next(id, Some(3), now), Next::Deliver(vec![2, 1, 3]));
        assert_eq!(runners.next(id, None, now), Next::Exit);
        assert!(runners.needs_check() && !runners.needs_check());
    }

    #[test]
    fn result_waits_only_briefly_for_further_jobs() {
        let ((runners, id), now) = (started(&[(0, 1), (0, 2), (0, 3)], 1), Instant::now());
        runners.next(id, None, now);
        runners.next(id, Some(1), now);
        let later = now + DELIVERY_DELAY_MAX;
        assert_eq!(runners.next(id, Some(2), later), Next::Deliver(vec![1, 2]));
        assert_eq!(runners.next(id, None, later), Next::Run(3, None));
    }

    #[test]
    fn hung_method_keeps_neither_jobs_nor_results() {
        for rest in [&[][..], &[(0, 3)]] {
            let ((runners, hung), now) = (started(&[(0, 1), (0, 2)], 1), Instant::now());
            runners.push(rest.iter().copied());
            runners.next(hung, None, now);
            assert_eq!(runners.next(hung, Some(1), now), Next::Run(2, None));
            assert_eq!(runners.dismiss_overdue(now), (false, None));
            let later = now + METHOD_MAX;
            let other = runners
                .dismiss_overdue(later)
                .1
                .expect("a runner takes over");
            assert_eq!(runners.next(other, None, later), Next::Deliver(vec![1]));
            let next = rest.first().map_or(Next::Exit, |it| Next::Run(it.1, None));
            assert_eq!(runners.next(other, None, later), next);
            assert_eq!(runners.next(hung, Some(2), later), Next::Deliver(vec![2]));
            assert_eq!(runners.next(hung, None, later), Next::Exit);
        }
    }

    #[test]
    fn backlog_adds_runners_up_to_the_limit() {
        let ((runners, id), now) = (started(&[(0, 1); 100], 2), Instant::now());
        runners.next(id, None, now);
        let later = now + Duration::from_micros(800);
        let Next::Run(_, Some(second)) = runners.next(id, Some(1), later) else {
            panic!("no runner was added");
        };
        assert_eq!(runners.next(second, None, later), Next::Run(1, None));
    }
}
