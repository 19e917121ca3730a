//! Starts main, the process that runs the program's `main` function, on the local cluster of `cmsl
//! run`. Until main exits, handles signals, and kills and restarts hosts as requested by `--kill`,
//! `--restart` or main itself.

use super::{Cluster, control, lifeline};
use crate::failure::{Failure, STATUS_ENVIRONMENT};
use crate::schedule::{Step, Target, TimedTarget};
use crate::{say, status};
use cmsl_runtime::signals::is_ignored;
use lifeline::Lifeline;
use rustix::process::{Pid, Signal, getpid, kill_process};
use signal_hook::consts::signal::{SIGCHLD, SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::{Handle, Signals};
use std::collections::VecDeque;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// Maximum interval between checks of the child processes when no signal arrives.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// Polling interval while `--kill leader` waits for a leader.
const LEADER_POLL: Duration = Duration::from_millis(20);
/// Time after which `--kill leader` stops waiting for a leader.
const LEADER_WITHIN: Duration = Duration::from_secs(20);
/// Time limit for main to exit after a signal.
const MAIN_ENDS_WITHIN: Duration = Duration::from_secs(10);
/// Exit status of a program that did not catch an exception.
const STATUS_UNCAUGHT: u8 = 101;

/// A channel of the signals that this process receives.
struct SignalChannel {
    receiver: Receiver<i32>,
    handle: Handle,
}

impl SignalChannel {
    fn listen() -> Result<Self, Failure> {
        let mut wanted = vec![SIGTERM, SIGCHLD];
        // Leave ignored signals ignored, so that `nohup cmsl run …` survives a closed terminal.
        wanted.extend(
            [SIGINT, SIGHUP]
                .iter()
                .filter(|signal| !is_ignored(**signal)),
        );
        let mut signals = Signals::new(wanted)
            .map_err(|why| Failure::world(format!("cannot install signal handlers: {why}")))?;
        let handle = signals.handle();
        let (sender, receiver) = channel();
        std::thread::spawn(move || {
            for signal in signals.forever() {
                if sender.send(signal).is_err() {
                    return;
                }
            }
        });
        Ok(Self { receiver, handle })
    }
}

impl Drop for SignalChannel {
    fn drop(&mut self) {
        self.handle.close();
    }
}

/// A run in progress.
struct Supervisor {
    cluster: Cluster,
    main: Child,
    started: Instant,
    steps: VecDeque<Step>,
    /// Kills and restarts that main requests through the control socket.
    orders: Receiver<Step>,
    /// The host that was last killed as leader.
    last_leader: Option<String>,
    /// The signal that started the shutdown, and the deadline after which main is killed.
    ending: Option<(i32, Instant)>,
}

impl Cluster {
    /// Runs main, shuts the cluster down and returns main's exit status. `folder` is passed to main
    /// as `CMSL_FOLDER`, so that the program can find its own data files.
    pub fn run_main(
        mut self,
        arguments: &[String],
        folder: Option<&Path>,
        steps: Vec<Step>,
    ) -> Result<u8, Failure> {
        let arrivals = SignalChannel::listen()?;
        let lifeline = Lifeline::open()?;
        let (order, orders) = channel();
        let names = self
            .hosts
            .iter()
            .map(|host| host.name().to_owned())
            .collect();
        let control = control::open(names, move |step| {
            // SIGCHLD wakes the supervisor loop. Sending fails only if the run is over.
            let _ = order.send(step);
            let _ = kill_process(getpid(), Signal::CHILD);
        })
        .map_err(|why| Failure::world(format!("cannot listen on the loopback interface: {why}")))?;
        say::note("cluster", self.named());
        self.open_gateway()?;
        let main = Command::new(&self.executable)
            // Keep arguments such as `kernel` from being parsed as subcommands.
            .arg("--")
            .args(arguments)
            .env("CMSL_CLUSTER", self.named())
            .env(lifeline::VARIABLE, lifeline.address().to_string())
            .env(control::VARIABLE, control)
            .envs(folder.map(|folder| ("CMSL_FOLDER", folder)))
            .spawn();
        let main = match main {
            Ok(main) => main,
            Err(why) => {
                self.end(None);
                return Err(Failure::world(format!("cannot start main: {why}")));
            }
        };
        let mut watch = Supervisor {
            cluster: self,
            main,
            started: Instant::now(),
            steps: steps.into(),
            orders,
            last_leader: None,
            ending: None,
        };
        let outcome = watch.follow(&arrivals);
        if outcome.is_err() {
            watch.cluster.folder.keep_after_failure();
            let _ = watch.main.kill();
            let _ = watch.main.wait();
        }
        outcome
    }
}

impl Supervisor {
    fn follow(&mut self, arrivals: &SignalChannel) -> Result<u8, Failure> {
        loop {
            let lost = |why| Failure::world(format!("cannot wait for main: {why}"));
            if let Some(status) = self.main.try_wait().map_err(lost)? {
                if status.success() && self.ending.is_none() && self.cluster.gateway.is_some() {
                    return self.serve(arrivals);
                }
                return Ok(self.conclude(status, arrivals));
            }
            self.look_after_hosts()?;
            self.take_due_steps()?;
            match arrivals.receiver.recv_timeout(self.until_next()) {
                Ok(SIGCHLD) | Err(RecvTimeoutError::Timeout) => {}
                Ok(signal) if self.ending.is_none() => self.ask_main_to_end(signal),
                Ok(signal) => return Ok(self.end_at_once(signal)),
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Failure::world("the signal handler thread has stopped"));
                }
            }
            if let Some((signal, deadline)) = self.ending
                && Instant::now() >= deadline
            {
                return Ok(self.end_at_once(signal));
            }
        }
    }

    /// Keeps the hosts running for HTTP callers, until a signal arrives.
    fn serve(&mut self, arrivals: &SignalChannel) -> Result<u8, Failure> {
        say::note("serving", "main has ended; press Ctrl-C to stop the hosts");
        loop {
            self.look_after_hosts()?;
            self.take_due_steps()?;
            if let Ok(SIGCHLD) | Err(RecvTimeoutError::Timeout) =
                arrivals.receiver.recv_timeout(self.until_next())
            {
                continue;
            }
            self.cluster.end(Some(&arrivals.receiver));
            return Ok(0);
        }
    }

    fn until_next(&self) -> Duration {
        let next = self.steps.front().map(|step| self.started + step.after());
        let until = next.map(|at| at.saturating_duration_since(Instant::now()));
        match until {
            // A scheduled step can only be overdue if it is a `--kill leader` that is waiting for a
            // leader to be elected.
            Some(Duration::ZERO) => LEADER_POLL,
            Some(until) => until.min(POLL_INTERVAL_MAX),
            None => POLL_INTERVAL_MAX,
        }
    }

    fn look_after_hosts(&mut self) -> Result<(), Failure> {
        for host in &mut self.cluster.hosts {
            if let Some(status) = host.ended()? {
                let name = host.name();
                say::error(format!("{name} exited unexpectedly ({status})"));
                self.cluster.folder.keep_after_failure();
            }
        }
        Ok(())
    }

    fn take_due_steps(&mut self) -> Result<(), Failure> {
        for (place, step) in self.orders.try_iter().enumerate() {
            self.steps.insert(place, step);
        }
        while let Some(step) = self.steps.front().cloned() {
            if self.started.elapsed() < step.after() {
                break;
            }
            match &step {
                Step::Kill(act) if !self.kill(act) => break,
                Step::Kill(_) => {}
                Step::Restart(act) => self.restart(act)?,
            }
            self.steps.pop_front();
        }
        Ok(())
    }

    /// Kills the host that `act` refers to. Returns false if the kill must be retried because there
    /// is no leader yet.
    fn kill(&mut self, act: &TimedTarget) -> bool {
        let leader = match &act.who {
            Target::Host(_) => None,
            Target::Leader => status::leader(&self.cluster.contact()),
        };
        let name = match (&act.who, &leader) {
            (Target::Host(name), _) => name.clone(),
            (Target::Leader, Some(leader)) => leader.host.clone(),
            (Target::Leader, None) => {
                let given_up = self.started.elapsed() > act.after + LEADER_WITHIN;
                if given_up {
                    say::error(format!("`--kill {act}`: no replicated server has a leader"));
                }
                return given_up;
            }
        };
        let Some(host) = self.cluster.host_mut(&name) else {
            return true;
        };
        if host.is_running() {
            host.kill();
            let role = leader.as_ref().map_or_else(String::new, |leader| {
                format!(", {} of {}", leader.role, leader.server)
            });
            let seconds = self.started.elapsed().as_secs_f64();
            say::note("killed", format!("{name}{role}, at {seconds:.2} s"));
            if leader.is_some() {
                self.last_leader = Some(name);
            }
        } else {
            say::note("not killed", format!("{name}: it is not running"));
        }
        true
    }

    /// Restarts the host that `act` refers to.
    fn restart(&mut self, act: &TimedTarget) -> Result<(), Failure> {
        let name = match &act.who {
            Target::Host(name) => name.clone(),
            Target::Leader => match self.last_leader.take() {
                Some(name) => name,
                None => {
                    say::error(format!("`--restart {act}`: no leader has been killed"));
                    return Ok(());
                }
            },
        };
        let executable = self.cluster.executable.clone();
        let Some(host) = self.cluster.host_mut(&name) else {
            return Ok(());
        };
        if host.is_running() {
            say::note("not restarted", format!("{name}: it is already running"));
        } else {
            host.start(&executable)?;
            let seconds = self.started.elapsed().as_secs_f64();
            say::note("restarted", format!("{name}, at {seconds:.2} s"));
        }
        Ok(())
    }

    fn ask_main_to_end(&mut self, signal: i32) {
        self.ending = Some((signal, Instant::now() + MAIN_ENDS_WITHIN));
        // Main always gets SIGTERM, whichever signal we received.
        let _ = kill_process(Pid::from_child(&self.main), Signal::TERM);
    }

    fn end_at_once(&mut self, signal: i32) -> u8 {
        let _ = self.main.kill();
        let _ = self.main.wait();
        self.cluster.kill();
        status_of_signal(signal)
    }

    /// Shuts the kernels down after main has exited, and returns the exit status. Another signal
    /// during the shutdown kills them immediately.
    fn conclude(&mut self, status: ExitStatus, arrivals: &SignalChannel) -> u8 {
        let signal = self.ending.map(|(signal, _)| signal);
        let code = match (status.code(), signal, status.signal()) {
            (Some(code), _, _) => u8::try_from(code & 0xff).unwrap_or(STATUS_ENVIRONMENT),
            (None, Some(signal), _) | (None, None, Some(signal)) => status_of_signal(signal),
            (None, None, None) => STATUS_ENVIRONMENT,
        };
        if signal.is_none() && (status.code().is_none() || code == STATUS_UNCAUGHT) {
            self.cluster.folder.keep_after_failure();
        }
        self.cluster.name_wrong_hosts();
        // Discard signals that arrived before main exited, so that they do not rush the shutdown.
        while arrivals.receiver.try_recv().is_ok() {}
        self.cluster.end(Some(&arrivals.receiver));
        code
    }
}

/// Returns the status that shells report for a process killed by `signal`.
fn status_of_signal(signal: i32) -> u8 {
    u8::try_from(128 + signal).unwrap_or(STATUS_ENVIRONMENT)
}
