//! Measures a host's memory for its [reserve](crate::memory), and encodes states one at a time
//! when there is no room for more.

mod system;

use super::Driver;
use super::space::size_variable;
use crate::host::Event;
use crate::memory::{MemoryReading, UNLIMITED};
use crate::options::KernelOptions;
use cmsl_base::mutex::Mutex;
use cmsl_base::thread;
use cmsl_net::status::{MemorySource, MemorySpace};
use cmsl_object::limits::SpareMemory;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use system::{Limit, System};

/// Environment variable that replaces `--memory-mib`.
const LIMIT_VARIABLE: &str = "CMSL_MEMORY_MIB";
/// Environment variable that sets the fixed part of the reserve. 0 turns refusals off.
const MARGIN_VARIABLE: &str = "CMSL_MEMORY_RESERVE_MIB";
/// The default margin is an eighth of the limit, up to this size.
const MARGIN_BYTES_MAX: u64 = 256 << 20;
/// The next measurement is due when growth at this rate would reach the reserve.
const GROWTH_BYTES_PER_MILLISECOND: u64 = 4 << 20;
const INTERVAL_MIN: Duration = Duration::from_millis(50);
const INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The settings and the files from which a host learns about its memory.
pub(super) struct Gauge {
    limit_bytes: Option<u64>,
    margin_bytes: Option<u64>,
    /// `None` in an embedded host, whose process belongs to its application.
    system: Option<Mutex<System>>,
}

/// The tasks that wait to encode a state. Each replica has at most one of each kind.
#[derive(Default)]
pub(super) struct Encodings(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    tasks: VecDeque<Box<dyn FnOnce() + Send>>,
    is_running: bool,
    /// The host's memory at the last measurement.
    space: Option<MemorySpace>,
}

impl Encodings {
    fn next(&self) -> Option<Box<dyn FnOnce() + Send>> {
        let mut queue = self.0.lock();
        queue.is_running = !queue.tasks.is_empty();
        queue.tasks.pop_front()
    }

    fn interval(&self) -> Duration {
        let Some(space) = self.0.lock().space else {
            return INTERVAL_MAX;
        };
        let room = space.free_bytes.saturating_sub(space.reserve_bytes);
        Duration::from_millis(room / GROWTH_BYTES_PER_MILLISECOND).clamp(INTERVAL_MIN, INTERVAL_MAX)
    }
}

/// Runs the queued tasks. Dropping it discards the rest, which would keep a stopped host alive.
struct Worker(Arc<Driver>);

impl Worker {
    fn run(self) {
        while !self.0.ending.is_over()
            && let Some(task) = self.0.encodings.next()
        {
            task();
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if self.0.ending.is_over() || std::thread::panicking() {
            while self.0.encodings.next().is_some() {}
        }
    }
}

impl Gauge {
    /// # Errors
    /// A message that names an invalid environment variable.
    pub(super) fn new(options: &KernelOptions, ending: &super::Ending) -> Result<Self, String> {
        let limit_bytes = options.memory_bytes.or(size_variable(LIMIT_VARIABLE)?);
        if limit_bytes == Some(0) {
            return Err(format!("{LIMIT_VARIABLE} must be above 0"));
        }
        Ok(Self {
            limit_bytes,
            margin_bytes: size_variable(MARGIN_VARIABLE)?,
            system: (!ending.is_embedded())
                .then(|| System::open(Path::new("/")))
                .flatten()
                .map(Mutex::new),
        })
    }

    fn read(&self) -> Option<MemoryReading> {
        let system = self.system.as_ref();
        let mut system = system.map(|it| it.lock());
        let limits = match &mut system {
            Some(system) => system.limits(self.limit_bytes)?,
            None => vec![Limit::own(
                MemorySource::Setting,
                self.limit_bytes.unwrap_or(UNLIMITED),
                0,
            )],
        };
        let readings = limits.into_iter().map(|limit| MemoryReading {
            source: limit.source,
            limit_bytes: limit.bytes,
            used_bytes: self.system.is_some().then_some(limit.used_bytes),
            free_bytes: limit.free_bytes,
            resident_bytes: system.as_ref().map_or(0, |it| it.resident_bytes),
            margin_bytes: self
                .margin_bytes
                .unwrap_or((limit.bytes / 8).min(MARGIN_BYTES_MAX)),
            is_encoding: false,
        });
        readings.min_by_key(|it| i128::from(it.free_bytes) - i128::from(it.margin_bytes))
    }
}

impl SpareMemory for Gauge {
    fn spare_bytes(&self, held: usize) -> usize {
        let Some(reading) = self.read().filter(|it| it.margin_bytes > 0) else {
            return usize::MAX;
        };
        let unmeasured = reading.used_bytes.map_or(held as u64, |_| 0);
        let spare = reading
            .free_bytes
            .saturating_sub(unmeasured + reading.margin_bytes / 2);
        usize::try_from(spare).unwrap_or(usize::MAX)
    }
}

impl Driver {
    /// Reports the memory to the `Host` state machine, now and then periodically.
    pub(super) fn watch_memory(self: &Arc<Self>) {
        let mut pause = self.measure_memory();
        let driver = Arc::downgrade(self);
        self.runtime.spawn(async move {
            loop {
                tokio::time::sleep(pause).await;
                let Some(driver) = driver.upgrade() else {
                    return;
                };
                pause = driver.measure_memory();
            }
        });
    }

    /// Like `in_background`, for work that holds an encoded state.
    pub(super) fn encode_in_background(self: &Arc<Self>, task: impl FnOnce() + Send + 'static) {
        let mut queue = self.encodings.0.lock();
        let has_room = queue.space.is_none_or(|it| {
            it.source != MemorySource::Rlimit
                && it.free_bytes > 2 * it.reserve_bytes + it.used_bytes
        });
        if has_room {
            drop(queue);
            return self.in_background(task);
        }
        queue.tasks.push_back(Box::new(task));
        if !std::mem::replace(&mut queue.is_running, true) {
            drop(queue);
            let worker = Worker(Arc::clone(self));
            self.in_background(move || worker.run());
        }
    }

    /// Returns the time until the next measurement.
    fn measure_memory(self: &Arc<Self>) -> Duration {
        let _guard = thread::PanicGuard;
        let was_encoding = self.encodings.0.lock().is_running;
        if let Some(mut reading) = self.gauge.read() {
            reading.is_encoding = was_encoding || self.encodings.0.lock().is_running;
            let encodings = Arc::clone(&self.encodings);
            self.dispatch(move |host, now, effects| {
                host.handle(Event::Memory(reading), now, effects);
                encodings.0.lock().space = host.memory_space();
            });
        }
        self.encodings.interval()
    }
}
