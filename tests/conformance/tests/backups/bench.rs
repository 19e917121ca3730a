//! A simulated cluster of four hosts with a teller `t`, its accounts `a` and `b`, and the counters `x` and `y`.

use crate::backed_up::program::client::{CODE, PROGRAM};
use crate::backed_up::program::{self as bank, Objects};
use cmsl_runtime::client::Connector;
use cmsl_runtime::identity::HostId;
use cmsl_runtime::kernel::backup::MemoryBackup;
use cmsl_runtime::kernel::commands::finalize;
use cmsl_runtime::object::{Context, Outcome};
use cmsl_runtime::sim::{Cluster, Invitation, Settings, run_script};
use cmsl_runtime::world;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

pub const SECOND: Duration = Duration::from_secs(1);
pub const HOSTS: u16 = 4;
pub const CLIENTS: HostId = HostId(HOSTS);
/// The protocols, as `create` in the program numbers them.
pub const EXECUTIVE: i32 = 0;
pub const LOGICAL: i32 = 1;
pub const TIMED: i32 = 2;

pub type Step<T = ()> = Result<T, String>;

#[derive(Clone)]
pub struct Bench {
    pub cluster: Cluster,
    is_restored: Arc<AtomicBool>,
}

/// Runs a script on a teller and accounts of these protocols.
pub fn simulate(
    seed: u64,
    protocols: [i32; 2],
    script: impl FnOnce(&Bench) -> Step + Send + 'static,
) {
    let settings = Settings {
        seed,
        machines: HOSTS + 2,
        balance_after: SECOND,
        replace_after: SECOND * 600,
        sessions: None,
        reply_bytes: None,
        at_most: SECOND * 400,
    };
    let (sender, outcome) = mpsc::channel();
    let report = run_script(PROGRAM, settings, move |cluster| {
        let bench = Bench {
            cluster,
            is_restored: Arc::default(),
        };
        let _ = sender.send(bench.set_up(protocols).and_then(|()| script(&bench)));
    });
    let found = report.expect("threads can be started").found;
    assert_eq!(
        (found, outcome.try_recv()),
        (None, Ok(Ok(()))),
        "seed {seed}, protocols {protocols:?}"
    );
}

fn context() -> Context<Objects> {
    let connector = Connector::new((0..HOSTS).map(HostId).map(Cluster::address).collect());
    Context::of_main(CODE, &[], connector, 0).with_store()
}

/// Runs a function of the program as a new client.
pub fn call<T>(function: impl FnOnce(&mut Context<Objects>) -> Outcome<T>) -> Step<T> {
    function(&mut context()).map_err(|why| why.to_string())
}

pub fn balance(account: &str) -> Step<i32> {
    call(|cx| bank::balance(account.into(), cx))
}

pub fn expect<T: PartialEq + std::fmt::Debug>(what: &str, found: T, expected: T) -> Step {
    match found == expected {
        true => Ok(()),
        false => Err(format!("{what} is {found:?}, not {expected:?}")),
    }
}

impl Bench {
    fn set_up(&self, [teller, accounts]: [i32; 2]) -> Step {
        (0..HOSTS).for_each(|it| self.cluster.start_with_peers(HostId(it), HOSTS));
        self.await_hosts();
        finalize(&self.cluster.contact()?).map_err(|why| why.to_string())?;
        call(|cx| {
            bank::create("t".into(), true, teller, cx)?;
            for (name, kind) in [
                ("a", accounts),
                ("b", accounts),
                ("x", EXECUTIVE),
                ("y", accounts),
            ] {
                bank::create(name.into(), false, kind, cx)?;
            }
            bank::connect(cx)
        })
    }

    pub fn await_hosts(&self) {
        while self.cluster.active_faults() > 0
            || (0..HOSTS).any(|it| self.cluster.status().lacks(HostId(it)).is_some())
        {
            world::sleep(SECOND / 20);
        }
    }

    /// Starts a client that repeats an action until the restore.
    pub fn repeat(&self, action: &'static str) {
        let is_restored = Arc::clone(&self.is_restored);
        self.cluster.spawn(CLIENTS, move || {
            let mut cx = context();
            while !is_restored.load(Ordering::SeqCst)
                && bank::perform(action.into(), &mut cx).is_ok()
            {}
        });
    }

    /// Starts an action that blocks its server, and lets it run for a while.
    pub fn block(&self, action: &'static str) {
        self.cluster.spawn(CLIENTS, move || {
            drop(call(|cx| bank::perform(action.into(), cx)))
        });
        world::sleep(SECOND * 2);
    }

    pub fn back_up(&self) -> Step<MemoryBackup> {
        MemoryBackup::take(&self.cluster.contact()?).map_err(|why| why.to_string())
    }

    /// Replaces the cluster and its clients with one host.
    pub fn restore(&self, backup: &MemoryBackup) -> Step {
        self.is_restored.store(true, Ordering::SeqCst);
        for machine in (0..=HOSTS).map(HostId) {
            self.cluster.kill(machine);
            self.cluster.erase_folder(machine);
        }
        self.cluster.restore(HostId(0), backup.clone())?;
        world::sleep(SECOND / 2);
        Ok(())
    }

    /// Adds two hosts to a restored cluster, waits for their replicas, and destroys the first host.
    pub fn leave_first_host(&self) -> Step {
        for machine in [1, 2].map(HostId) {
            self.cluster.invite(machine, Invitation::Add)?;
        }
        while self
            .cluster
            .status()
            .servers
            .iter()
            .any(|it| it.effective_tolerance < 1)
        {
            world::sleep(SECOND / 10);
        }
        self.cluster.compare_states();
        self.cluster.kill(HostId(0));
        Ok(())
    }

    /// Restores a backup, which must have all the money, and no call of a client without the one before.
    pub fn audit(&self, backup: &MemoryBackup) -> Step {
        self.restore(backup)?;
        expect("the total", call(bank::total)?, 0)?;
        let lead = balance("x")? - balance("y")?;
        expect("the lead of x over y", lead, lead.clamp(0, 1))?;
        expect(
            &format!("the consistency of {:?}", backup.remarks()),
            backup.is_consistent(),
            true,
        )
    }
}
