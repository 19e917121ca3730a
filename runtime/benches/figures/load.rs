//! The load that a generator offers, and the throughput and latency that it measures.

use std::sync::Barrier;
use std::time::{Duration, Instant};
use std::{fmt, thread};

use tokio::runtime::Runtime;

use crate::process::{Cpus, Running};

/// Time under load before a measurement begins, to establish connections and warm caches.
pub const WARM_UP: Duration = Duration::from_secs(1);

/// The work of a load generator. Each client has at most one call in flight.
#[derive(Clone, Copy, Debug)]
pub struct Offer {
    pub clients: usize,
    /// Calls per second of all clients together. `None` makes each call follow the previous reply.
    pub rate: Option<f64>,
    pub duration: Duration,
    /// Whether the clients are tasks of one thread, which share their connections.
    pub is_shared: bool,
}

impl Offer {
    pub fn closed(clients: usize, duration: Duration) -> Self {
        Self {
            clients,
            rate: None,
            duration,
            is_shared: false,
        }
    }

    pub fn shared(self) -> Self {
        Self {
            is_shared: true,
            ..self
        }
    }

    /// Starts this executable as a load generator, with the offer as its last argument.
    pub fn run(self, arguments: &[&str]) -> Result<Load, String> {
        let (rate, seconds) = (self.rate.unwrap_or(0.0), self.duration.as_secs_f64());
        let offer = format!(
            "{},{rate},{seconds},{}",
            self.clients,
            u8::from(self.is_shared)
        );
        let mut generator = Running::this(Cpus::Both, &[arguments, &[&offer]].concat())?;
        generator.numbers().map(Load::from_numbers)
    }

    pub fn parse(word: &str) -> Result<Self, String> {
        let numbers: Vec<f64> = word.split(',').flat_map(str::parse).collect();
        let [clients, rate, seconds, shared] = numbers[..] else {
            return Err(format!("{word} is not CLIENTS,RATE,SECONDS,SHARED"));
        };
        Ok(Self {
            clients: clients as usize,
            rate: (rate > 0.0).then_some(rate),
            duration: Duration::from_secs_f64(seconds),
            is_shared: shared > 0.0,
        })
    }

    /// Estimates the number of calls that a run has made.
    pub fn calls_with_warm_up(self, load: &Load) -> f64 {
        load.calls_a_second * (WARM_UP + self.duration).as_secs_f64()
    }

    /// Runs each client on a thread of its own, and prints the result. `connect` returns the function
    /// that makes one call for a client.
    pub fn on_threads<Call: FnMut() -> Result<(), String>>(
        self,
        connect: impl Fn(u64) -> Result<Call, String> + Sync,
    ) -> Result<(), String> {
        let connected = Barrier::new(self.clients);
        let client = |number: usize| {
            let call = connect(number as u64);
            connected.wait();
            let (mut call, mut pace) = (call?, Pace::new(self, number));
            while let Some(pause) = pace.pause() {
                thread::sleep(pause);
                let start = pace.start(pause);
                call()?;
                pace.finish(start);
            }
            Ok::<_, String>(pace.times)
        };
        let mut times = Vec::new();
        thread::scope(|scope| {
            let spawn = |number| scope.spawn(move || client(number));
            for thread in Vec::from_iter((0..self.clients).map(spawn)) {
                times.extend(thread.join().map_err(|_| "a client panicked")??);
            }
            Ok::<_, String>(())
        })?;
        Load::new(times, self.duration).print();
        Ok(())
    }

    /// Runs each client as a task of the current runtime, and prints the result. A client makes a call
    /// each time that it is called.
    pub async fn on_tasks(
        self,
        clients: Vec<impl AsyncFnMut() -> Result<(), String> + 'static>,
    ) -> Result<(), String> {
        let local = tokio::task::LocalSet::new();
        let spawn = |(number, mut call): (usize, _)| {
            local.spawn_local(async move {
                let mut pace = Pace::new(self, number);
                pace.follow(&mut call).await.map(|()| pace.times)
            })
        };
        let tasks = Vec::from_iter(clients.into_iter().enumerate().map(spawn));
        let mut times = Vec::new();
        for task in tasks {
            times.extend(
                local
                    .run_until(task)
                    .await
                    .map_err(|_| "a client panicked")??,
            );
        }
        Load::new(times, self.duration).print();
        Ok(())
    }
}

pub fn runtime() -> Result<Runtime, String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.map_err(|error| error.to_string())
}

/// The schedule of one client, and the latencies of its calls.
pub struct Pace {
    measured: std::ops::Range<Instant>,
    interval: Option<Duration>,
    /// The scheduled start of the next call, under a fixed rate.
    due: Instant,
    /// In microseconds.
    pub times: Vec<f64>,
}

impl Pace {
    pub fn new(offer: Offer, client: usize) -> Self {
        let now = Instant::now();
        let calls_take = |calls: usize| Some(Duration::from_secs_f64(calls as f64 / offer.rate?));
        Self {
            measured: now + WARM_UP..now + WARM_UP + offer.duration,
            interval: calls_take(offer.clients),
            due: now + calls_take(client).unwrap_or_default(),
            times: Vec::new(),
        }
    }

    async fn follow(
        &mut self,
        call: &mut impl AsyncFnMut() -> Result<(), String>,
    ) -> Result<(), String> {
        while let Some(pause) = self.pause() {
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            let start = self.start(pause);
            call().await?;
            self.finish(start);
        }
        Ok(())
    }

    /// Returns the time to wait before the next call, or `None` at the end of the measurement.
    pub fn pause(&self) -> Option<Duration> {
        let now = Instant::now();
        (now < self.measured.end).then(|| self.due.saturating_duration_since(now))
    }

    /// Returns the time from which the next call's latency counts. A call that a slow reply has
    /// delayed counts from its scheduled start, so that a stall shows in every call that it affects.
    pub fn start(&self, pause: Duration) -> Instant {
        match self.interval {
            Some(_) if pause.is_zero() => self.due,
            Some(_) | None => Instant::now(),
        }
    }

    pub fn finish(&mut self, start: Instant) {
        self.due += self.interval.unwrap_or_default();
        if self.measured.contains(&start) {
            self.times.push(start.elapsed().as_secs_f64() * 1e6);
        }
    }
}

/// The combined result of all clients of one load generator.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// Completed calls per second.
    pub calls_a_second: f64,
    /// Median latency.
    pub median_microseconds: f64,
    /// 99th percentile of the latency.
    pub slow_microseconds: f64,
}

impl Load {
    /// Computes the result from each call's latency in microseconds and the duration of the
    /// measurement.
    pub fn new(mut times: Vec<f64>, duration: Duration) -> Self {
        times.sort_by(f64::total_cmp);
        let at = |hundredths: usize| times.get(times.len() * hundredths / 100).copied();
        Self {
            calls_a_second: times.len() as f64 / duration.as_secs_f64(),
            median_microseconds: at(50).unwrap_or(f64::NAN),
            slow_microseconds: at(99).unwrap_or(f64::NAN),
        }
    }

    /// Prints the numbers that [`Load::from_numbers`] takes.
    pub fn print(&self) {
        let Self {
            calls_a_second,
            median_microseconds,
            slow_microseconds,
        } = self;
        println!("{calls_a_second} {median_microseconds} {slow_microseconds}");
    }

    /// Rebuilds a result from the output of [`Load::print`].
    pub fn from_numbers(numbers: [f64; 3]) -> Self {
        let [calls_a_second, median_microseconds, slow_microseconds] = numbers;
        Self {
            calls_a_second,
            median_microseconds,
            slow_microseconds,
        }
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:.0} per second, median {:.0} µs, 99 % within {:.0} µs",
            self.calls_a_second, self.median_microseconds, self.slow_microseconds
        )
    }
}
