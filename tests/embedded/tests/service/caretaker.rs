//! The background work for blob stores, on simulated hosts and virtual time.

use crate::SECOND;
use crate::files::program::client::PROGRAM;
use cmsl_runtime::blob::{Command, Edit, Layout, TUNED};
use cmsl_runtime::client::{BlobId, Connector, Model, ServerSpec};
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::sim::{Cluster, Settings, run_script};
use cmsl_runtime::status::ServerView;
use cmsl_runtime::wire::Wire;
use cmsl_runtime::world;

const HOSTS: u16 = 4;

fn hosts() -> impl Iterator<Item = HostId> {
    (0..HOSTS).map(HostId)
}

fn simulate(script: fn(&Cluster, &Connector)) {
    let settings = Settings {
        seed: 1,
        machines: HOSTS + 1,
        balance_after: 600 * SECOND,
        replace_after: SECOND,
        sessions: None,
        reply_bytes: None,
        at_most: 600 * SECOND,
    };
    let report = run_script(PROGRAM, settings, move |cluster| {
        hosts().for_each(|host| cluster.start_with_peers(host, HOSTS));
        within(30, "the start", || {
            hosts().all(|host| cluster.status().lacks(host).is_none())
        });
        script(
            &cluster,
            &Connector::new(hosts().map(Cluster::address).collect()),
        );
    });
    assert_eq!(report.unwrap().found, None);
}

#[track_caller]
fn within(seconds: u32, what: &str, condition: impl Fn() -> bool) {
    let has_happened = (0..2 * seconds).any(|_| {
        world::sleep(SECOND / 2);
        condition()
    });
    assert!(has_happened, "{what} takes more than {seconds} s");
}

/// Creates a store with the blob `file`.
fn store(connector: &Connector, tolerance: u32, stripes: usize) -> ServerId {
    let layout = Layout {
        fragment_bytes: 64,
        ..Layout::new(1, tolerance as usize)
    };
    let spec = ServerSpec {
        class: "blob_store".to_owned(),
        args: [&TUNED.to_le_bytes()[..], &layout.to_bytes()].concat(),
        count: 1,
        tolerance,
        model: Model::Crash,
        durable: true,
        ..ServerSpec::default()
    };
    let created = connector.with_blobs(|client| {
        let store = client.create(&spec)?[0];
        let reply = client.blob_command(store, &Command::Create("file".to_owned()))?;
        let number = reply.number().unwrap();
        let edit = Edit::Write(0, vec![1; stripes * layout.stripe_bytes()].into());
        client.edit_blob(BlobId { store, number }, &edit, PROGRAM.coder().unwrap())?;
        Ok(store)
    });
    created.unwrap()
}

fn view(cluster: &Cluster, store: ServerId) -> ServerView {
    let mut servers = cluster.status().servers.into_iter();
    servers.find(|it| it.about.server == store).unwrap()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn lost_store_does_not_delay_the_rebuild_of_another() {
    simulate(|cluster, connector| {
        let (lost, good) = (store(connector, 0, 1), store(connector, 1, 150));
        cluster.kill(view(cluster, lost).leader.unwrap());
        let survives = || view(cluster, good).store.map(|it| it.survives);
        within(2, "the loss", || survives() == Some(0));
        within(7, "the rebuild", || survives() == Some(1));
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn idle_store_becomes_quiet_and_is_still_rebuilt() {
    simulate(|cluster, connector| {
        let store = store(connector, 1, 8);
        let is_quiet = || view(cluster, store).replicas.iter().all(|it| it.1.is_quiet);
        within(40, "a quiet period of 5 s", || {
            (0..10).all(|_| {
                world::sleep(SECOND / 2);
                is_quiet()
            })
        });
        cluster.kill(HostId(0));
        let survives = || view(cluster, store).store.map(|it| it.survives);
        within(2, "the loss", || survives() == Some(0));
        within(4, "the rebuild", || survives() == Some(1));
    });
}
