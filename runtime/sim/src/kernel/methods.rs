//! Runs the methods and the background tasks of a simulated kernel.

use super::super::events::ForKernel;
use super::super::shared::Shared;
use super::{SimulatedHost, Stop};
use cmsl_kernel::job::Job;
use cmsl_kernel::replica::BackgroundTask;
use std::sync::Arc;
use std::time::Duration;

impl SimulatedHost {
    /// Runs a method: on its own thread if it may block, and inline otherwise.
    pub(super) fn run(&mut self, job: Job, shared: &Arc<Shared>) -> Result<(), Stop> {
        let place = (self.machine, self.incarnation);
        let here = shared.inner().place(self.machine);
        if !job.may_wait() {
            {
                let mut inner = shared.inner();
                (inner.slept, inner.inline) = (Duration::ZERO, here);
            }
            let finished = Box::new(job.run_contained());
            let mut inner = shared.inner();
            inner.inline = None;
            let work = Duration::from_micros(2);
            let took = work + inner.slept + inner.random.between(Duration::ZERO, work * 20);
            let done = inner.now + took;
            inner.for_kernel(done, place, ForKernel::Executed { finished, took });
            return Ok(());
        }
        let post = Arc::clone(shared);
        job.post_with(move |server, ticket, step| {
            let mut inner = post.inner();
            let now = inner.now;
            inner.for_kernel(
                now,
                place,
                ForKernel::Journal {
                    server,
                    ticket,
                    step,
                },
            );
        });
        let after = Arc::clone(shared);
        shared
            .start(here, move || {
                let begun = after.inner().now;
                let finished = Box::new(job.run_contained());
                let mut inner = after.inner();
                let now = inner.now;
                let took = now.since(begun);
                inner.for_kernel(now, place, ForKernel::Executed { finished, took });
            })
            .map_err(|error| Stop::Fault(format!("cannot start a thread for a method: {error}")))
    }

    /// Runs a background task on this thread, and delivers its result after a delay. The caller
    /// must not hold the lock of the shared state, because the task may drop connections, which
    /// takes that lock.
    pub(super) fn run_task(&mut self, background: BackgroundTask, shared: &Shared) {
        let came = ForKernel::BackgroundTask(Box::new(background.run()));
        let mut inner = shared.inner();
        let done = inner.now + self.write_time(&mut inner);
        inner.for_kernel(done, (self.machine, self.incarnation), came);
    }
}

#[cfg(test)]
mod tests {
    use crate::{Faults, Options, run};
    use cmsl_client::ServerSpec;
    use cmsl_object::{BLOB_STORE, Damaged, Environment, Execution, Program, ServerClass, Service};

    struct Broken;

    impl Service for Broken {
        fn execute(&mut self, _: &[u8], _: &Environment) -> Execution {
            panic!("on purpose")
        }
        fn apply(&mut self, _: &[u8]) -> Result<(), Damaged> {
            Ok(())
        }
        fn undo(&mut self) {}
        fn discard_undo(&mut self) {}
        fn snapshot(&self) -> Vec<u8> {
            Vec::new()
        }
        fn restore(&mut self, _: &[u8]) -> Result<(), Damaged> {
            Ok(())
        }
        fn hash(&self) -> [u8; 32] {
            [0; 32]
        }
    }

    static PROGRAM: Program = Program {
        name: "p",
        fingerprint: "1",
        classes: &[ServerClass {
            name: "broken",
            calls_servers: true,
            blank: || Box::new(Broken),
            ..BLOB_STORE
        }],
        main: |start| {
            let spec = ServerSpec {
                class: "broken".to_owned(),
                ..ServerSpec::default()
            };
            start
                .connector
                .with(|client| client.create(&spec))
                .is_err()
                .into()
        },
    };

    #[test]
    fn panic_on_the_thread_of_a_method_ends_the_run_with_its_message() {
        let options = Options {
            seed: 1,
            hosts: 1,
            faults: Faults::None,
            beyond: false,
            at_most: std::time::Duration::from_secs(5),
            arguments: Vec::new(),
            draws_picture: false,
            outside: Default::default(),
            next: None,
            byzantine: None,
        };
        let report = run(&PROGRAM, &options, |_| {}, None).to_string();
        assert!(report.contains("internal error: on purpose"), "{report}");
    }
}
