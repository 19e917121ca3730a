//! The things that happen to the cluster. Before each episode the store has its full tolerance.
//!
//! A write that misses some hosts has less redundancy until it is repaired. Data is therefore destroyed only while the
//! other faults stay within the tolerance. Without destruction, faults are not limited at all.

use super::audit::{self, await_health};
use super::clients::{self, BLOBS, Session};
use super::history::{Call, Outcome};
use super::{CLIENT_MACHINES, Run, Step, tags};
use crate::tagged_blob::TaggedBlob;
use cmsl_runtime::blob::{Command, Fragment, Name, Reply};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::kernel::backup::MemoryBackup;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::{Cluster, Fault, Invitation, Kind};
use cmsl_runtime::world;
use std::time::Duration;

/// Initial number of stripes in the blob that only episodes write.
const COLD_STRIPES: usize = 6;

type Episode = fn(&Run, &mut Random) -> Step;

const EPISODES: [(&str, Episode); 9] = [
    ("storms", storm),
    ("storms", storm),
    ("blackouts", blackout),
    ("stalled writers", stalled_writers),
    ("damaged disks", damage),
    ("replaced hosts", replace),
    ("removed hosts", remove),
    ("restarts", restart),
    ("pins", pin),
];

fn seconds(most: f64, random: &mut Random) -> Duration {
    random.between(Duration::from_millis(20), Duration::from_secs_f64(most))
}

fn client_machines(run: &Run) -> impl Iterator<Item = HostId> + use<> {
    (run.hosts..run.hosts + CLIENT_MACHINES).map(HostId)
}

/// Returns `count` machines with hosts.
fn some_hosts(run: &Run, count: usize, random: &mut Random) -> Vec<HostId> {
    let mut machines = Vec::from_iter(run.machines());
    machines.sort_by_cached_key(|_| random.bits());
    machines.truncate(count);
    machines
}

pub(super) fn play(run: &Run) -> Step {
    let random = &mut Random::new(world::random_bits());
    let content = (0..COLD_STRIPES * run.layout.stripe_bytes()).map(|_| random.bits() as u8);
    Session::new(run).perform(BLOBS, Call::Write(0, content.collect()), false);
    audit::watch(run);
    let tagged = TaggedBlob::new(&run.cluster, run.store);
    let mut previous = Duration::ZERO;
    for _ in 0..3 {
        let began = run.cluster.elapsed();
        clients::start(run, client_machines(run).chain(run.machines().take(2)));
        if run.uses_tags {
            tags::start(run, &tagged, client_machines(run));
        }
        world::sleep(seconds(0.6, random));
        let (name, episode) = EPISODES[random.below(EPISODES.len() as u64) as usize];
        run.note(name);
        run.count(name);
        episode(run, random)?;
        await_health(run)?;
        let members = Vec::from_iter(run.machines().map(|machine| run.cluster.id(machine)));
        let mut board = run.board();
        board
            .history
            .end_unknown(std::mem::replace(&mut previous, began));
        board.damaged.retain(|host| !members.contains(host));
        board.round += 1;
    }
    if run.uses_tags {
        tags::check(run, &tagged)?;
    }
    if random.one_in(3) {
        return restore(run);
    }
    run.board().clients.clear();
    audit::await_no_garbage(run)?;
    read_all(run)
}

fn read_all(run: &Run) -> Step {
    let mut session = Session::new(run);
    let mut read = |blob| match session.perform(blob, Call::Read(0, 1 << 20), false) {
        Outcome::Bytes(_) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    (0..=BLOBS).try_for_each(|blob| run.insist("read", || read(blob)))
}

/// Any number of transient faults of hosts and clients.
fn storm(run: &Run, random: &mut Random) -> Step {
    let machines = u64::from(run.hosts + CLIENT_MACHINES);
    for _ in 0..3 + random.below(8) {
        let [host, other] = [(); 2].map(|()| HostId(random.below(machines) as u16));
        let kinds = [
            Kind::Crash,
            Kind::Power,
            Kind::Power,
            Kind::Cut,
            Kind::Deaf,
            Kind::Mute,
            Kind::Apart(other),
            Kind::Reset,
            Kind::Pause,
            Kind::Slow,
            Kind::SlowDisk,
            Kind::BadDisk,
            Kind::FullDisk,
            Kind::Stop,
        ];
        let kind = kinds[random.below(kinds.len() as u64) as usize];
        // A long fault makes calls fail, or leaves their outcome unknown.
        let lasts = seconds(if random.one_in(8) { 14.0 } else { 3.0 }, random);
        if kind != Kind::Apart(host) {
            run.cluster.inject(Fault { host, kind, lasts });
        }
        world::sleep(seconds(0.5, random));
    }
    Ok(())
}

/// All hosts lose power at the same moment.
fn blackout(run: &Run, random: &mut Random) -> Step {
    for host in run.machines() {
        let lasts = seconds(if random.one_in(4) { 14.0 } else { 1.0 }, random);
        run.cluster.inject(Fault {
            host,
            kind: Kind::Power,
            lasts,
        });
    }
    Ok(())
}

fn pause_clients(run: &Run, most: f64, random: &mut Random) {
    for host in client_machines(run) {
        run.cluster.inject(Fault {
            host,
            kind: Kind::Pause,
            lasts: seconds(most, random),
        });
    }
}

/// Clients stand still in the middle of their writes, some until their epochs have been closed.
fn stalled_writers(run: &Run, random: &mut Random) -> Step {
    // The others would overwrite the stripes, and the stalled commits would be refused for that reason.
    run.board()
        .clients
        .retain(|machine, _| machine.0 >= run.hosts);
    for _ in 0..4 {
        let lasts = seconds(
            2.5 * run.layout.epoch_timeout.as_secs_f64().min(2.0),
            random,
        );
        stall_writer(run, lasts, random);
        pause_clients(run, lasts.as_secs_f64(), random);
        world::sleep(lasts + seconds(0.2, random));
    }
    Ok(())
}

/// Starts writes to the blob that the clients leave alone, and pauses their machine at a random point.
fn stall_writer(run: &Run, lasts: Duration, random: &mut Random) {
    let (host, before) = (HostId(run.hosts + 1), audit::files(run));
    for _ in 0..3 {
        let (writer, mut random) = (run.clone(), Random::new(random.bits()));
        run.cluster.spawn(host, move || {
            let mut session = Session::new(&writer);
            for _ in 0..8 {
                if writer.board().history.open_changes(BLOBS) < 3 {
                    session.perform(BLOBS, cold_write(&writer, &mut random), false);
                }
            }
        });
    }
    // A pause after the first new fragment usually comes before the commit.
    let is_new = |(_, name): &(HostId, Name)| name.key.blob > BLOBS as u64;
    let (is_aimed, deadline) = (
        !random.one_in(4),
        run.cluster.elapsed() + seconds(0.1, random),
    );
    while run.cluster.elapsed() < deadline
        && !(is_aimed && (&audit::files(run) - &before).iter().any(is_new))
    {
        world::sleep(Duration::from_micros(300));
    }
    run.cluster.inject(Fault {
        host,
        kind: Kind::Pause,
        lasts,
    });
}

fn cold_write(run: &Run, random: &mut Random) -> Call {
    let stripe = run.layout.stripe_bytes() as u64;
    let most = if random.one_in(3) { 2 * stripe } else { 8 };
    let (offset, count) = (
        random.below(2 * COLD_STRIPES as u64 * stripe),
        1 + random.below(most),
    );
    Call::Write(
        offset as usize,
        (0..count).map(|_| random.bits() as u8).collect(),
    )
}

/// Flips bits in the fragments of some hosts, or deletes them all, while other hosts lose power.
fn damage(run: &Run, random: &mut Random) -> Step {
    let victims = some_hosts(run, run.layout.check, random);
    let (damaged, down) = victims.split_at(1 + random.below(victims.len() as u64) as usize);
    for &host in down {
        run.cluster.inject(Fault {
            host,
            kind: Kind::Power,
            lasts: seconds(2.0, random),
        });
    }
    for &machine in damaged {
        let id = run.cluster.id(machine);
        run.board().damaged.insert(id);
        let flips = (!random.one_in(3)).then(|| 1 + random.below(12));
        run.note(format!(
            "{}: flipped bits: {flips:?}",
            Cluster::name(machine)
        ));
        match flips {
            Some(count) => (0..count).for_each(|_| run.cluster.flip_fragment_bit(machine)),
            None => run.cluster.erase_fragments(machine),
        }
    }
    // Small writes must not spread damage that no read has found yet.
    let mut session = Session::new(run);
    for stripe in 0..COLD_STRIPES {
        let offset = stripe * run.layout.stripe_bytes();
        session.perform(BLOBS, Call::Flip(offset, vec![1]), false);
    }
    world::sleep(seconds(1.5, random));
    Ok(())
}

/// As many hosts as the store tolerates lose their disks, and new hosts replace them.
fn replace(run: &Run, random: &mut Random) -> Step {
    let victims = some_hosts(run, run.layout.check, random);
    for &machine in &victims {
        let id = run.cluster.id(machine);
        run.board().damaged.insert(id);
        run.cluster.kill(machine);
        run.cluster.erase_folder(machine);
    }
    read_all(run)?;
    world::sleep(seconds(4.0, random));
    let replace = |machine| {
        run.insist("replace", || {
            run.cluster.invite(machine, Invitation::Replace)
        })
    };
    victims.into_iter().try_for_each(replace)
}

/// A host is removed while writers stall, and a new one joins. Without a spare host, the removal must be refused.
fn remove(run: &Run, random: &mut Random) -> Step {
    let machine = some_hosts(run, 1, random)[0];
    let (id, name) = (run.cluster.id(machine), Cluster::name(machine));
    let remove = || run.connector().with(|client| client.remove_host(&name));
    if usize::from(run.hosts) == run.layout.width() {
        return remove().map_or(Ok(()), |()| {
            Err(format!(
                "{name} may leave, although a stripe needs all hosts"
            ))
        });
    }
    stall_writer(
        run,
        Duration::from_millis(500) + seconds(1.5, random),
        random,
    );
    if remove().is_err() {
        return Ok(());
    }
    let is_listed = || {
        run.machines()
            .any(|other| other != machine && run.cluster.lists(other, id))
    };
    run.insist("remove", || {
        if is_listed() {
            Err(format!("{name} is still listed"))
        } else {
            Ok(())
        }
    })?;
    run.cluster.kill(machine);
    run.cluster.erase_folder(machine);
    run.insist("add", || run.cluster.invite(machine, Invitation::Add))
}

/// A host misses some writes. Once it is ready again, they must have been repaired.
fn restart(run: &Run, random: &mut Random) -> Step {
    let machine = some_hosts(run, 1, random)[0];
    run.cluster.stop(machine);
    let mut session = Session::new(run);
    for _ in 0..10 {
        session.perform(BLOBS, cold_write(run, random), false);
    }
    let before = run.ask("page", |client| audit::page(run, client))?;
    // The host must not conclude from its incomplete view that nothing can be repaired.
    let (kind, lasts) = (Kind::Apart(machine), seconds(2.0, random));
    let host = HostId((machine.0 + 1) % run.hosts);
    run.cluster.inject(Fault { host, kind, lasts });
    run.cluster.start(machine);
    let id = run.cluster.id(machine);
    run.insist("ready", || {
        run.cluster.status().lacks(id).map_or(Ok(()), Err)
    })?;
    let after = run.ask("page", |client| audit::page(run, client))?;
    let mut same = after
        .stripes
        .iter()
        .filter(|it| before.stripes.contains(it));
    match same.find(|it| it.entry.fragments.contains(&Fragment::Lost)) {
        Some(stripe) => Err(format!(
            "{id} is ready, but {stripe:?} has not been repaired"
        )),
        None => Ok(()),
    }
}

/// While the store is pinned, the hosts must keep the fragments that the map named when the pin began.
fn pin(run: &Run, _: &mut Random) -> Step {
    let connector = run.connector();
    let kept = connector.with_blobs(|client| {
        let epoch = client.open_epoch(run.store, true)?;
        let named = audit::named(run, &audit::page(run, client)?);
        for _ in 0..15 {
            world::sleep(Duration::from_millis(200));
            client.blob_command(run.store, &Command::RenewEpoch(epoch))?;
        }
        let deleted = &named - &audit::files(run);
        let closed = client.blob_command(
            run.store,
            &Command::CloseEpoch {
                epoch,
                is_pin: true,
            },
        )?;
        Ok(deleted
            .first()
            .copied()
            .filter(|_| closed != Reply::Conflict))
    });
    match kept.map_err(|why| format!("pin: {why:?}"))? {
        Some((host, name)) => Err(format!(
            "{host} has deleted {name} while the store was pinned"
        )),
        None => Ok(()),
    }
}

/// Takes a backup under load, destroys the cluster, and restores it. Each blob must have had its restored content at
/// some time during the backup.
fn restore(run: &Run) -> Step {
    run.note("restores");
    run.count("restores");
    let now = run.cluster.elapsed();
    let reads = Vec::from_iter(
        (0..=BLOBS).map(|blob| run.board().history.begin(blob, Call::Read(0, 1 << 20), now)),
    );
    let backup =
        MemoryBackup::take_with_blobs(&run.cluster.contact()?).map_err(|why| why.to_string())?;
    let backed_up = run.board().history.mark();
    run.board().is_over = true;
    run.board().clients.clear();
    world::sleep(Duration::from_millis(200));
    for machine in run
        .machines()
        .chain(client_machines(run))
        .chain([HostId(run.hosts + CLIENT_MACHINES)])
    {
        run.cluster.kill(machine);
        run.cluster.erase_folder(machine);
    }
    let mut old = std::mem::take(&mut run.board().history);
    run.cluster.restore(HostId(0), backup)?;
    let mut session = Session::new(run);
    for (blob, read) in reads.into_iter().enumerate() {
        let content = run.insist("read", || session.content(blob))?;
        old.end_at(read, Outcome::Bytes(content.clone()), backed_up);
        let write = run
            .board()
            .history
            .begin(blob, Call::Write(0, content), now);
        run.board().history.end(write, Outcome::Done);
    }
    old.check()?;
    clients::start(run, client_machines(run));
    for machine in run.machines().skip(1) {
        run.insist("add", || run.cluster.invite(machine, Invitation::Add))?;
    }
    await_health(run)?;
    run.board().clients.clear();
    audit::await_no_garbage(run)?;
    read_all(run)
}
