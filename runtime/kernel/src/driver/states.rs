//! Hashes the states of replicas on background threads, for comparisons between replicas and for
//! `status` responses.

use super::Driver;
use super::replies::send_client;
use crate::host::Event;
use crate::replica::{ClientId, HashJob, Hashed};
use crate::stopping;
use cmsl_base::sorted::Sort;
use cmsl_base::thread;
use cmsl_client::message::ToClient;
use cmsl_net::status::{HostStatus, MEMORY_VERSION, StopPhase};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

/// Time after which a status is sent without the missing hashes. Clients treat a host as dead if it
/// does not respond within a second.
const PATIENCE: Duration = Duration::from_millis(500);
/// Interval at which finished hashes are cached, so that further requests do not repeat them.
const BATCH: Duration = Duration::from_millis(50);

impl Driver {
    pub(super) fn hash(self: &Arc<Self>, job: HashJob) {
        let driver = Arc::clone(self);
        self.encode_in_background(move || {
            driver.report_hashes(vec![thread::at_low_priority(|| job.run())])
        });
    }

    fn hash_all(self: &Arc<Self>, jobs: Vec<HashJob>, results: &Sender<Hashed>) {
        let mut jobs = jobs.into_iter();
        while jobs.len() > 0 {
            let results = results.clone();
            let (rest, batch) = thread::at_low_priority(move || {
                let (began, mut batch) = (Instant::now(), Vec::new());
                while began.elapsed() < BATCH
                    && let Some(job) = jobs.next()
                {
                    let hashed = job.run();
                    // The receiver may have timed out.
                    let _ = results.send(hashed.clone());
                    batch.push(hashed);
                }
                (jobs, batch)
            });
            jobs = rest;
            self.report_hashes(batch);
        }
    }

    /// Must not be called at low priority. The caller may come to serve the core, and the threads that it
    /// starts would inherit its priority for good.
    fn report_hashes(self: &Arc<Self>, hashes: Vec<Hashed>) {
        self.dispatch_outcome(move |host, now, effects| {
            for hashed in hashes {
                host.handle(Event::Hashed(hashed), now, effects);
            }
        });
    }

    /// Sends the status with the hashes that finish in time. The remaining hashes are cached for
    /// the next request.
    pub(super) fn answer_status(
        self: &Arc<Self>,
        to: ClientId,
        mut status: Box<HostStatus>,
        mut jobs: Vec<HashJob>,
    ) {
        jobs.order_by_key(HashJob::effort);
        let (sender, hashes) = channel();
        let hashing = Arc::clone(self);
        let has_jobs = !jobs.is_empty();
        // Without jobs, the sender is dropped here, and the answer waits for no other encoding.
        let task = has_jobs.then_some(move || hashing.hash_all(jobs, &sender));
        if let Some(task) = task {
            self.encode_in_background(task);
        }
        let driver = Arc::clone(self);
        self.in_background(move || {
            let deadline = Instant::now() + PATIENCE;
            let left = || deadline.saturating_duration_since(Instant::now());
            while let Ok(hashed) = hashes.recv_timeout(left()) {
                hashed.fill_in(&mut status);
            }
            status.disk = driver.disk_space();
            status.initial_hosts.clone_from(&driver.initial_hosts);
            status.main = driver.main_status();
            status.process = driver.report.get().and_then(|it| it.process.lock().clone());
            let folder = driver.folder.as_ref();
            let is_announced = folder.is_some_and(|it| stopping::is_announced(it.path()));
            let client = {
                let core = driver.core.lock();
                status.carriers = core.carriers.chosen();
                if let Some(process) = &mut status.process {
                    process.stop = match (core.host.is_shutting_down(), is_announced) {
                        (true, _) => StopPhase::ShuttingDown,
                        (false, true) => StopPhase::Announced,
                        (false, false) => StopPhase::Running,
                    };
                }
                core.clients.get(&to).cloned()
            };
            if let Some(client) = client {
                if client.peer().version < MEMORY_VERSION {
                    (status.memory, status.health, status.process) = (None, None, None);
                }
                send_client(&client, &ToClient::Status(status));
            }
        });
    }
}
