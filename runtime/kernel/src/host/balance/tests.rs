//! Tests that the planned moves end in an even placement that respects every affinity.

use super::*;
use crate::directory::{Affinity, Change, Moves};
use crate::host::failure_detector::{FailureDetector, ProgramId};
use crate::memory::Room;
use crate::replication::ProtocolRecord;
use cmsl_base::clock::Time;
use cmsl_base::identity::{Reads, Replication};
use cmsl_client::call::directory::ServerSpec;
use cmsl_object::ServerClass;
use std::sync::Arc;
use std::time::Duration;

const PLAIN: ServerClass = ServerClass {
    name: "plain",
    was: &[],
    calls_servers: false,
    calls_rust: false,
    code: 0,
    unreplicable: false,
    blank: || unreachable!("no replica starts"),
    queries: &[],
    calls: &[],
    first_calls: &[],
};
const CLASSES: &[ServerClass] = &[
    PLAIN,
    ServerClass {
        name: "holder",
        unreplicable: true,
        ..PLAIN
    },
];

fn ids(hosts: &[u16]) -> Vec<HostId> {
    hosts.iter().copied().map(HostId).collect()
}

/// Returns a durable server on these hosts. `catalogue` gives it an id.
fn server(hosts: &[u16]) -> Entry {
    Entry {
        id: ServerId(1),
        class: PLAIN.name.to_owned(),
        args: Vec::new(),
        name: None,
        owner: None,
        tolerance: 1,
        priority: 0,
        durable: true,
        hosts: ids(hosts),
        protocol: ProtocolRecord::default(),
        reads: Reads::Latest,
        affinity: Some(Affinity::default()),
        coordination: None,
    }
}

/// Returns the first `count` servers of the cluster, as an array on these hosts.
fn array(hosts: &[u16], count: u32, layout: Layout) -> Vec<Entry> {
    let array = Some(Array {
        first: ServerId(1),
        count,
        layout,
    });
    let affinity = Some(Affinity {
        array,
        ..Affinity::default()
    });
    vec![
        Entry {
            affinity,
            ..server(hosts)
        };
        count as usize
    ]
}

fn catalogue(servers: Vec<Entry>) -> Catalogue {
    let numbered = servers.into_iter().zip((1..).map(ServerId));
    let begin = numbered.map(|(entry, id)| Arc::new(Entry { id, ..entry }));
    let mut catalogue = Catalogue::default();
    catalogue.apply(&Change {
        begin: begin.collect(),
        ..Change::default()
    });
    catalogue
}

fn moves(catalogue: &Catalogue, hosts: u16) -> Vec<DirectoryCall> {
    moves_within(Room::unlimited(), catalogue, hosts)
}

fn moves_within(room: &Room, catalogue: &Catalogue, hosts: u16) -> Vec<DirectoryCall> {
    let hosts: Vec<HostId> = (0..hosts).map(HostId).collect();
    next_moves(&ClusterView {
        detector: &FailureDetector::new(
            HostId(0),
            hosts.clone(),
            1,
            ProgramId::default(),
            Time::ZERO,
        ),
        catalogue,
        hosts,
        room,
        classes: CLASSES,
        replace_after: Duration::MAX,
        now: Time::ZERO,
    })
}

/// Performs the planned moves until there are none. Returns the hosts of each server, in order.
fn balanced(servers: Vec<Entry>, hosts: u16) -> Vec<Vec<u16>> {
    let mut catalogue = catalogue(servers);
    for _ in 0..1000 {
        let calls = moves(&catalogue, hosts);
        if calls.is_empty() {
            let sorted = |it: &Arc<Entry>| BTreeSet::from_iter(it.hosts.iter().map(|host| host.0));
            return catalogue
                .entries()
                .map(sorted)
                .map(Vec::from_iter)
                .collect();
        }
        let mut busy = BTreeSet::new();
        for call in calls {
            let DirectoryCall::Move {
                server,
                hosts,
                instead_of: Some(from),
            } = call
            else {
                panic!("{call:?}");
            };
            assert!(
                busy.insert(from) && busy.insert(hosts[0]),
                "a host has two moves"
            );
            let mut entry = Entry::clone(catalogue.entry(server).unwrap());
            entry.hosts.retain(|host| *host != from);
            entry.hosts.extend(hosts);
            catalogue.apply(&Change {
                begin: vec![Arc::new(entry)],
                end: vec![server],
                ..Change::default()
            });
        }
    }
    panic!("the moves do not end");
}

fn loads(placement: &[Vec<u16>], hosts: u16) -> Vec<usize> {
    let load = |host| placement.iter().filter(|it| it.contains(&host)).count();
    (0..hosts).map(load).collect()
}

#[test]
fn new_hosts_take_their_share() {
    for (hosts, expected) in [(4, 15), (5, 12), (6, 10)] {
        let placement = balanced(vec![server(&[0, 1, 2]); 20], hosts);
        assert_eq!(loads(&placement, hosts), vec![expected; hosts.into()]);
    }
    assert_eq!(balanced(vec![server(&[0, 1, 2])], 6), [[0, 1, 2]]);
}

#[test]
fn partitions_and_their_leaders_are_even_whatever_else_the_hosts_run() {
    for (count, hosts) in [(16, 6), (6, 4), (7, 5), (2, 6)] {
        let mut servers = array(&[0, 1, 2], count, Layout::Keyed);
        let pinned = Entry {
            class: "holder".to_owned(),
            ..server(&[3])
        };
        servers.extend(vec![pinned; 30]);
        let placement = &balanced(servers, hosts)[..count as usize];
        let spread = |it: Vec<usize>| it.iter().max().unwrap() - it.iter().min().unwrap();
        assert!(spread(loads(placement, hosts)) <= 1, "{placement:?}");

        let partitions = array(&[], count, Layout::Keyed).into_iter().zip(placement);
        let partitions = partitions.map(|(entry, hosts)| Entry {
            hosts: ids(hosts),
            ..entry
        });
        let leaders = partition_leaders(&catalogue(partitions.collect()));
        let leaders = Vec::from_iter(leaders.values().map(|host| vec![host.0]));
        assert!(spread(loads(&leaders, hosts)) <= 1, "{leaders:?}");
    }
}

#[test]
fn leaders_of_partitions_are_even_if_that_takes_a_chain_of_handovers() {
    let placement = [[3, 4, 5]; 5].into_iter().chain([[1, 3, 5], [0, 2, 4]]);
    let placement = placement.chain([[1, 2, 0], [2, 0, 1], [0, 1, 2], [1, 2, 0], [2, 0, 1]]);
    let partitions = array(&[], 12, Layout::Keyed).into_iter().zip(placement);
    let partitions = partitions.map(|(entry, hosts)| Entry {
        hosts: ids(&hosts),
        ..entry
    });
    let leaders = partition_leaders(&catalogue(partitions.collect()));
    let leaders = Vec::from_iter(leaders.values().map(|host| vec![host.0]));
    assert_eq!(loads(&leaders, 6), [2; 6]);
}

#[test]
fn some_servers_never_move() {
    let legacy = Entry {
        affinity: None,
        ..server(&[0])
    };
    let holder = Entry {
        class: "holder".to_owned(),
        ..server(&[0])
    };
    let volatile = Entry {
        durable: false,
        ..server(&[0])
    };
    for entry in [legacy, holder, volatile] {
        assert_eq!(balanced(vec![entry; 4], 2), [[0]; 4]);
    }
    assert_eq!(loads(&balanced(vec![server(&[0]); 4], 2), 2), [2, 2]);
}

#[test]
fn replicas_stay_on_preferred_hosts_and_return_to_them() {
    let preferring = |preferred: &[u16]| Entry {
        affinity: Some(Affinity {
            preferred: ids(preferred),
            array: None,
        }),
        ..server(&[0, 1, 2])
    };
    assert_eq!(
        balanced(vec![preferring(&[2, 1, 0, 3]); 6], 6),
        [[0, 1, 2]; 6]
    );
    assert_eq!(
        loads(&balanced(vec![preferring(&[0]); 10], 6), 6),
        [10, 4, 4, 4, 4, 4]
    );
    assert_eq!(balanced(vec![preferring(&[9, 4, 2])], 5), [[0, 2, 4]]);
}

#[test]
fn array_moves_as_a_whole_or_not_at_all() {
    assert_eq!(
        balanced(array(&[0, 1, 2], 5, Layout::Together), 6),
        [[0, 1, 2]; 5]
    );
    let legacy = Entry {
        affinity: None,
        ..server(&[0])
    };
    let placement = balanced(
        [array(&[0, 1, 2], 5, Layout::Together), vec![legacy]].concat(),
        4,
    );
    assert_eq!(placement[..5], [[1, 2, 3]; 5]);
}

#[test]
fn array_returns_to_its_preferred_host() {
    let mut servers = array(&[0, 1, 2], 3, Layout::Together);
    for affinity in servers.iter_mut().filter_map(|it| it.affinity.as_mut()) {
        affinity.preferred = ids(&[3]);
    }
    assert_eq!(balanced(servers, 4), [[0, 1, 3]; 3]);
}

#[test]
fn disjoint_servers_move_apart_and_never_together() {
    assert_eq!(balanced(array(&[0], 2, Layout::Spread), 2), [[1], [0]]);
    let mut servers = array(&[0], 2, Layout::Spread);
    servers[1].hosts = ids(&[1]);
    let legacy = Entry {
        affinity: None,
        ..server(&[0])
    };
    servers.extend(vec![legacy; 5]);
    assert_eq!(balanced(servers, 2)[..2], [[0], [1]]);
}

/// Returns a `disjoint` array whose servers have these hosts.
fn disjoint<const N: usize>(sets: &[[u16; N]], layout: Layout) -> Vec<Entry> {
    let mut servers = array(&[], sets.len().try_into().unwrap(), layout);
    for (entry, hosts) in servers.iter_mut().zip(sets) {
        entry.hosts = ids(hosts);
    }
    servers
}

/// Returns the sizes of the groups in ascending order, and checks that no two share a host.
fn group_sizes(placement: &[Vec<u16>]) -> Vec<usize> {
    let groups = BTreeSet::from_iter(placement);
    let hosts = Vec::from_iter(groups.iter().copied().flatten());
    assert_eq!(
        BTreeSet::from_iter(&hosts).len(),
        hosts.len(),
        "{placement:?}"
    );
    let size = |group| placement.iter().filter(|it| *it == group).count();
    let mut sizes = Vec::from_iter(groups.into_iter().map(size));
    sizes.sort_unstable();
    sizes
}

#[test]
fn disjoint_array_splits_only_when_a_whole_set_of_hosts_is_free() {
    let servers = || disjoint(&[[0, 1, 2]; 5], Layout::Partitioned);
    assert_eq!(balanced(servers(), 5), [[0, 1, 2]; 5]);
    for (hosts, sizes) in [(6, &[2, 3][..]), (11, &[1, 2, 2]), (20, &[1; 5])] {
        assert_eq!(group_sizes(&balanced(servers(), hosts)), sizes);
    }
}

#[test]
fn overlapping_array_of_an_earlier_release_stays_where_it_is() {
    let sets = [[0, 1, 2], [0, 3, 4], [1, 2, 3]];
    assert_eq!(balanced(disjoint(&sets, Layout::Spread), 5), sets);
    assert_eq!(
        balanced(disjoint(&sets, Layout::Partitioned), 5),
        [[0, 1, 2]; 3]
    );
}

#[test]
fn group_moves_as_a_whole_to_an_emptier_or_preferred_host() {
    let mut servers = disjoint(&[[0, 1], [2, 3], [0, 1], [2, 3]], Layout::Partitioned);
    let legacy = Entry {
        affinity: None,
        ..server(&[3])
    };
    let placement = balanced([servers.clone(), vec![legacy]].concat(), 5);
    assert_eq!(placement[..4], [[0, 1], [2, 4], [0, 1], [2, 4]]);
    for affinity in servers.iter_mut().filter_map(|it| it.affinity.as_mut()) {
        affinity.preferred = ids(&[4, 0]);
    }
    assert_eq!(balanced(servers, 5), [[0, 4], [2, 3], [0, 4], [2, 3]]);
}

#[test]
fn disjoint_array_does_not_move_while_a_server_lacks_a_replica() {
    let servers = disjoint(&[[0, 1, 2]; 3], Layout::Partitioned);
    let mut catalogue = catalogue(servers);
    assert_eq!(moves(&catalogue, 6).len(), 1);
    let mut entry = Entry::clone(catalogue.entry(ServerId(2)).unwrap());
    entry.hosts.pop();
    catalogue.apply(&Change {
        begin: vec![Arc::new(entry)],
        end: vec![ServerId(2)],
        moves: vec![(ServerId(2), Some(Moves::begin(ids(&[0, 1, 2]))))],
        ..Change::default()
    });
    assert_eq!(moves(&catalogue, 6), []);
}

#[test]
fn any_placement_of_a_disjoint_array_ends_in_even_groups() {
    let mut state = 1_u64;
    let mut below = |limit: u16| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        u16::try_from((state >> 33) % u64::from(limit)).unwrap()
    };
    for _ in 0..2000 {
        let (replicas, count) = (1 + below(4), 2 + below(8));
        let hosts = replicas + below(10);
        let (others, preferred) = (below(6), below(hosts.min(3) + 1));
        let mut choose = |count: u16| {
            let mut all = Vec::from_iter(0..hosts);
            let chosen = (0..count).map(|taken| all.remove(below(hosts - taken).into()));
            ids(&Vec::from_iter(chosen))
        };
        let mut servers = array(&[], count.into(), Layout::Partitioned);
        let preferred = choose(preferred);
        for entry in &mut servers {
            entry.hosts = choose(replicas);
            entry
                .affinity
                .as_mut()
                .unwrap()
                .preferred
                .clone_from(&preferred);
        }
        servers.extend((0..others).map(|_| server(&[choose(1)[0].0])));
        let sizes = group_sizes(&balanced(servers, hosts)[..count.into()]);
        assert_eq!(sizes.len(), usize::from(count.min(hosts / replicas)));
        assert!(sizes[sizes.len() - 1] - sizes[0] <= 1, "{sizes:?}");
    }
}

#[test]
fn host_waits_for_its_current_move() {
    let spec = ServerSpec {
        protocol: Replication::Logical,
        ..ServerSpec::default()
    };
    let logical = Entry {
        protocol: ProtocolRecord::first(&spec, &[(HostId(0), 1)]),
        ..server(&[0])
    };
    let mut servers = vec![logical; 6];
    let expected = DirectoryCall::Place(ServerId(1), ids(&[1]));
    assert_eq!(moves(&catalogue(servers.clone()), 2), [expected]);
    servers[0].hosts = ids(&[1]);
    assert_eq!(moves(&catalogue(servers), 2), []);
}

#[test]
fn host_with_little_memory_gets_no_replica() {
    let catalogue = catalogue(vec![server(&[0]); 4]);
    for (bytes, count) in [(100 << 10, 0), (1 << 20, 1)] {
        let room = Room::new(&[(HostId(1), None)], bytes, &catalogue);
        assert_eq!(moves_within(&room, &catalogue, 2).len(), count);
    }
}
