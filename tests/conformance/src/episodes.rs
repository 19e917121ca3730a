//! The episodes of a run: things that happen to a cluster, each followed by the remedy that the
//! manual prescribes. An episode begins with a healthy cluster.

mod backups;
mod blocked;
pub(crate) mod byzantine;
pub(crate) mod clocks;
mod damage;
pub(crate) mod folders;
pub(crate) mod hosts;
mod idle;
pub(crate) mod load;
mod overlaps;
pub(crate) mod upgrades;

use crate::clients::{GATE, Habit};
use crate::operator::{KIOSK, MACHINES, OFFICE, Operator, SECOND, Step, Storage};
use crate::protocols::Protocol;
use crate::versions::Version;
use cmsl_runtime::world;

pub use backups::backups_during_faults;
pub use blocked::commands_behind_long_methods;
pub use idle::timer_on_a_fast_clock;

/// Number of episodes in a run.
const EPISODES_PER_RUN: usize = 3;
/// Number of clients that call the durable servers throughout a run.
const OLD_CLIENTS: usize = 3;

pub(crate) struct Episode {
    pub name: &'static str,
    is_possible: fn(&Operator) -> bool,
    play: fn(&mut Operator) -> Step,
}

const fn episode(
    name: &'static str,
    is_possible: fn(&Operator) -> bool,
    play: fn(&mut Operator) -> Step,
) -> Episode {
    Episode {
        name,
        is_possible,
        play,
    }
}

fn always(_: &Operator) -> bool {
    true
}

fn has_a_host_to_spare(operator: &Operator) -> bool {
    operator.members.len() > hosts::HOSTS_MIN
}

fn has_a_free_machine(operator: &Operator) -> bool {
    operator.members.len() < MACHINES.into()
}

fn is_original_cluster(operator: &Operator) -> bool {
    operator.clients.board().history.restored.is_none()
}

fn runs_first_version(operator: &Operator) -> bool {
    operator.version == Version::First
}

/// Returns the episodes for a protocol's kind of cluster.
pub(crate) fn episodes(protocol: &Protocol) -> impl Iterator<Item = &'static Episode> + use<> {
    COMMON
        .iter()
        .chain(if protocol.is_byzantine() {
            BYZANTINE
        } else {
            ORDINARY
        })
        .chain(if protocol.orders_times() { TIMED } else { &[] })
}

const COMMON: &[Episode] = &[
    episode("transient faults", always, load::transient_faults),
    episode("power failure of all hosts", always, load::blackout),
    episode("long outage", always, load::long_outage),
    episode(
        "crowd of callers",
        |it| it.settings.sessions.is_some(),
        load::crowd,
    ),
    episode("idle servers", always, idle::idle_servers),
    episode("replicas broken", always, damage::broken_replicas),
    episode("one wrong clock", always, clocks::one_wrong),
    episode("all clocks ahead", always, clocks::all_ahead),
];

const TIMED: &[Episode] = &[episode(
    "clocks slightly apart",
    always,
    clocks::slightly_apart,
)];

const BYZANTINE: &[Episode] = &[
    episode("host replaced", always, byzantine::replace),
    episode("stale copy of a folder", always, byzantine::stale_copy),
    episode("upgrade", runs_first_version, byzantine::upgrade),
    episode("rollback", always, byzantine::rollback),
    episode(
        "restore of a backup",
        is_original_cluster,
        byzantine::restore,
    ),
];

const ORDINARY: &[Episode] = &[
    episode("host added", has_a_free_machine, hosts::add),
    episode("hosts balanced", has_a_free_machine, hosts::balance),
    episode("host removed", has_a_host_to_spare, hosts::remove),
    episode("host replaced", always, hosts::replace),
    episode(
        "host replaced automatically",
        |it| has_a_host_to_spare(it) && it.settings.replace_after < SECOND * 60,
        hosts::abandon,
    ),
    episode("stale copy of a folder", always, folders::stale_copy),
    episode("folder of a replica lost", always, folders::lost_replica),
    episode("tolerance changed", always, hosts::change_tolerance),
    episode("overlapping changes", always, overlaps::changes),
    episode(
        "target of a move removed",
        has_a_free_machine,
        overlaps::target_removed,
    ),
    episode(
        "target of a move lost",
        has_a_free_machine,
        overlaps::target_lost,
    ),
    episode("stale copy during changes", always, overlaps::stale_copy),
    episode("folder lost during changes", always, overlaps::lost_replica),
    episode("rolling upgrade", runs_first_version, upgrades::rolling),
    episode(
        "upgrade of killed hosts",
        runs_first_version,
        upgrades::abrupt,
    ),
    episode(
        "upgrade of one host undone",
        runs_first_version,
        upgrades::trial,
    ),
    episode("rollback", always, upgrades::rollback),
    episode("restore of a backup", is_original_cluster, folders::restore),
];

/// Plays a whole run, with only the episode of this name if one is given.
pub(crate) fn play(operator: &mut Operator, only: Option<&str>) -> Step {
    clocks::set_all(operator, 0);
    bootstrap(operator)?;
    operator.renew_volatile()?;
    start_clients(operator);
    if operator.protocol.has_turns() {
        operator.create("turns", GATE, Storage::Durable)?;
        operator.clients.start_contenders(&operator.cluster);
    }
    operator.await_health()?;
    for _ in 0..EPISODES_PER_RUN {
        let possible: Vec<&Episode> = episodes(&operator.protocol)
            .filter(|it| (it.is_possible)(operator) && only.is_none_or(|name| name == it.name))
            .collect();
        if only.is_some_and(|name| episodes(&operator.protocol).all(|it| it.name != name)) {
            return Err("the protocol has no episode of this name".to_owned().into());
        }
        // If only one episode is wanted, its earlier repetitions may have made it impossible.
        if possible.is_empty() {
            break;
        }
        let episode = possible[operator.random.below(possible.len() as u64) as usize];
        operator.note(format!("EPISODE: {}", episode.name));
        (episode.play)(operator)?;
        operator.expect_recovery()?;
        operator.count(episode.name);
    }
    operator.finish()
}

/// Starts the protocol's kind of cluster, and creates the durable servers.
fn bootstrap(operator: &mut Operator) -> Step {
    match operator.protocol.is_byzantine() {
        true => byzantine::bootstrap(operator, None)?,
        false => hosts::bootstrap(operator)?,
    }
    operator.create_servers(Storage::Durable)
}

fn start_clients(operator: &mut Operator) {
    start_old_clients(operator);
    let (cluster, clients) = (operator.cluster.clone(), operator.clients.clone());
    if !operator.protocol.is_byzantine() {
        operator.volatile_client = clients.start(&cluster, OFFICE, Habit::Volatile, Vec::new());
    }
    let mut random = cmsl_runtime::random::Random::new(operator.random.bits());
    operator.cluster.spawn(OFFICE, move || {
        while !clients.board().is_over {
            clocks::set_any(&cluster, KIOSK, &mut random);
            if !clients.board().is_paused {
                clients.start(&cluster, KIOSK, Habit::Visit(2), Vec::new());
            }
            world::sleep(random.between(SECOND / 2, SECOND * 3));
        }
    });
}

fn start_old_clients(operator: &mut Operator) {
    let (cluster, clients) = (&operator.cluster, &operator.clients);
    let start = |_| clients.start(cluster, OFFICE, Habit::Durable, Vec::new());
    operator.old_clients = (0..OLD_CLIENTS).map(start).collect();
}
