//! Compares the map with the files on the hosts' disks, and waits for full redundancy.

use super::{Run, Step};
use cmsl_runtime::blob::{Code, Fragment, Name, Page, Query, REED_SOLOMON, StripeKey};
use cmsl_runtime::client::{BlobError, Client, Scrubbed};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::world;
use std::collections::BTreeSet;
use std::time::Duration;

type Fragments = BTreeSet<(HostId, Name)>;

/// Starts a thread that checks two invariants throughout the run: an undamaged disk has every fragment that the map
/// names on it, and a host that has been drained never gets another fragment.
pub(super) fn watch(run: &Run) {
    let run = run.clone();
    run.cluster
        .clone()
        .spawn(HostId(run.hosts + super::CLIENT_MACHINES), move || {
            let (connector, mut drained) = (run.connector(), BTreeSet::new());
            while !run.board().is_over {
                let _ = connector.with_blobs(|client| audit(&run, client, &mut drained));
                world::sleep(Duration::from_millis(60));
            }
        });
}

fn audit(run: &Run, client: &mut Client, drained: &mut BTreeSet<HostId>) -> Result<(), BlobError> {
    let round = run.board().round;
    let before = page(run, client)?;
    let files = files(run);
    let after = page(run, client)?;
    let mut absent = &(&named(run, &before) & &named(run, &after)) - &files;
    for stripe in &after.stripes {
        let is_damaged = |(_, name): &(HostId, Name)| {
            matches!(stripe.entry.fragment(name.index), Fragment::Damaged(..))
        };
        absent.extend(stripe.stored(run.store).filter(is_damaged));
    }
    let is_sound =
        |host: &HostId| !run.board().damaged.contains(host) && run.board().round == round;
    if let Some((host, name)) = absent.iter().find(|(host, _)| is_sound(host)) {
        run.fail(format!(
            "fragment {name} is gone from the undamaged disk of {host}"
        ));
    }
    if let Some((host, name)) = named(run, &after)
        .iter()
        .find(|(host, _)| drained.contains(host))
    {
        run.fail(format!(
            "fragment {name} was placed on {host} after it had been drained"
        ));
    }
    if let Some(census) = client.blob_query(run.store, &Query::Census)?.census() {
        drained.extend(
            census
                .draining
                .iter()
                .filter(|host| census.is_drained(**host)),
        );
    }
    Ok(())
}

/// Returns the whole map, which fits into one page.
pub(super) fn page(run: &Run, client: &mut Client) -> Result<Page, BlobError> {
    client.blob_page(run.store, None, StripeKey::default())
}

pub(super) fn named(run: &Run, page: &Page) -> Fragments {
    page.stripes
        .iter()
        .flat_map(|it| it.stored(run.store))
        .collect()
}

pub(super) fn files(run: &Run) -> Fragments {
    let mut files = Fragments::new();
    for machine in run.machines() {
        let (host, names) = run.cluster.fragments(machine);
        files.extend(names.iter().filter_map(|it| Some((host, Name::parse(it)?))));
    }
    files
}

/// Waits until all hosts are ready and all servers have their full tolerance.
fn await_tolerance(run: &Run) -> Step {
    run.insist("full tolerance", || {
        let status = run.cluster.status();
        if run.cluster.active_faults() > 0 || status.hosts.len() != usize::from(run.hosts) {
            return Err("a fault has not ended, or a host has not joined".to_owned());
        }
        status
            .hosts
            .iter()
            .find_map(|host| status.lacks(host.id))
            .map_or(Ok(()), Err)?;
        let mut servers = status.servers.iter();
        let weak = servers.find(|it| {
            it.effective_tolerance < it.about.tolerance
                || it.store.as_ref().is_some_and(|it| it.pending_fragments > 0)
        });
        weak.map_or(Ok(()), |it| Err(format!("{} lacks redundancy", it.title())))
    })
}

/// Waits until every fragment has been verified and the store has its full tolerance.
pub(super) fn await_health(run: &Run) -> Step {
    let code = Code {
        layout: run.layout,
        coder: &REED_SOLOMON,
    };
    run.insist("scrub", || {
        await_tolerance(run)?;
        // Clients notice within this time that a host is back.
        world::sleep(Duration::from_millis(300));
        let findings = run.ask("scrub", |client| {
            let stripes = page(run, client)?.stripes;
            stripes
                .iter()
                .map(|it| client.scrub_stripe(run.store, &code, it))
                .collect::<Result<Vec<_>, _>>()
        })?;
        if findings.contains(&Scrubbed::Inconsistent) {
            run.fail("the fragments of a stripe contradict each other".to_owned());
        }
        let finding = findings.iter().find(|it| **it != Scrubbed::Intact);
        finding.map_or(Ok(()), |it| Err(format!("{it:?}")))
    })?;
    await_tolerance(run)
}

/// Waits until the hosts have exactly the fragments that the map names. No client may be writing.
pub(super) fn await_no_garbage(run: &Run) -> Step {
    run.insist("garbage", || {
        let (named, files) = (
            named(run, &run.ask("page", |client| page(run, client))?),
            files(run),
        );
        let differing = named.symmetric_difference(&files).next();
        differing.map_or(Ok(()), |(host, name)| {
            Err(format!("{name} on {host} is not both stored and named"))
        })
    })
}
