//! Finds the deadlocks among blocked methods, and chooses their victims.
//!
//! A method continues when any call that it awaits is answered. A deadlock is therefore a *knot*: a set
//! of methods that all reach each other, and that await no call outside the set.

use cmsl_base::identity::{HostId, RequestId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{Wire, checksum};
use cmsl_client::message::{Awaited, Blocked};
use std::collections::VecDeque;

pub(super) struct Deadlock<'a> {
    /// Each method waits for the next, and the last for the first. The first has made the victim.
    pub cycle: Vec<&'a Blocked>,
    /// The call to refuse, if any can be refused.
    pub victim: Option<RequestId>,
    /// The replica that runs the second method.
    pub server: ServerId,
    pub host: HostId,
}

/// An awaited call, between the indices of two methods.
#[derive(Clone, Copy)]
struct Edge {
    from: usize,
    to: usize,
    refusable: Option<RequestId>,
}

type Graph = SortedMap<usize, Vec<Edge>>;

pub(super) fn deadlocks<'a>(methods: &[(HostId, &'a Blocked)]) -> Vec<Deadlock<'a>> {
    let (mut graph, mut found) = (edges(methods), Vec::new());
    while let Some(start) = graph.keys().next().copied() {
        let reached = search(&graph, start);
        // A method on the way into a knot does not reach itself, or is not reached by all the others.
        let is_knot = reached.contains_key(&start) && all_reach(&graph, &reached, start);
        if !is_knot {
            graph.remove(&start);
            continue;
        }
        found.extend(choose(methods, &graph, &reached));
        graph.retain(|index, _| !reached.contains_key(index));
    }
    found
}

/// Returns the methods whose awaited calls are all held by blocked methods.
fn edges(methods: &[(HostId, &Blocked)]) -> Graph {
    let mut by_server: SortedMap<ServerId, Vec<(usize, &Blocked)>> = SortedMap::new();
    for (index, (_, method)) in methods.iter().enumerate() {
        by_server
            .entry(method.server)
            .or_default()
            .push((index, method));
    }
    let edge = |from, (server, call): &(ServerId, Awaited)| {
        by_server.get(server)?.iter().find_map(|&(to, holder)| {
            let held = match *call {
                Awaited::Behind(first, _) => Awaited::Request(first),
                call => call,
            };
            let at = holder
                .holds
                .binary_search_by_key(&held, |(it, _)| *it)
                .ok()?;
            let refusable = match *call {
                Awaited::Request(id) => holder.holds.get(at)?.1.then_some(id),
                Awaited::Behind(first, sequence) => holder
                    .can_decline
                    .then_some(RequestId { sequence, ..first }),
                _ => None,
            };
            Some(Edge {
                from,
                to,
                refusable,
            })
        })
    };
    let all_edges = |(from, (_, method)): (usize, &(HostId, &Blocked))| {
        let edges: Option<Vec<Edge>> = method.awaits.iter().map(|it| edge(from, it)).collect();
        Some((from, edges?))
    };
    methods.iter().enumerate().filter_map(all_edges).collect()
}

/// Returns the methods that `start` reaches, each with its predecessor on a shortest path.
fn search(graph: &Graph, start: usize) -> SortedMap<usize, usize> {
    let (mut reached, mut next) = (SortedMap::new(), VecDeque::from([start]));
    while let Some(from) = next.pop_front() {
        for edge in graph.get(&from).into_iter().flatten() {
            if !reached.contains_key(&edge.to) {
                reached.insert(edge.to, from);
                next.push_back(edge.to);
            }
        }
    }
    reached
}

fn edges_of<'g>(
    graph: &'g Graph,
    methods: &'g SortedMap<usize, usize>,
) -> impl Iterator<Item = &'g Edge> {
    methods
        .keys()
        .filter_map(|index| graph.get(index))
        .flatten()
}

fn all_reach(graph: &Graph, methods: &SortedMap<usize, usize>, goal: usize) -> bool {
    let mut reversed = Graph::new();
    for edge in edges_of(graph, methods) {
        let (from, to) = (edge.to, edge.from);
        reversed
            .entry(from)
            .or_default()
            .push(Edge { from, to, ..*edge });
    }
    search(&reversed, goal).len() == methods.len()
}

/// Prefers a call whose method has changed no other server, because such changes are not rolled back. A
/// hash decides ties, so that the same server does not always lose.
fn choose<'a>(
    methods: &[(HostId, &'a Blocked)],
    graph: &Graph,
    knot: &SortedMap<usize, usize>,
) -> Option<Deadlock<'a>> {
    let method = |index: usize| methods.get(index).map(|(_, method)| *method);
    let edge = edges_of(graph, knot).min_by_key(|edge| {
        let has_changed = method(edge.from).is_some_and(|it| !it.changed.is_empty());
        (
            edge.refusable.is_none(),
            has_changed,
            checksum(&[&edge.refusable.to_bytes()]),
        )
    })?;
    let before = search(graph, edge.to);
    let back = |index: &usize| before.get(index).copied().filter(|_| *index != edge.to);
    let mut cycle = Vec::from_iter(std::iter::successors(Some(edge.from), back).filter_map(method));
    cycle.get_mut(1..)?.reverse();
    let (host, holder) = methods.get(edge.to)?;
    Some(Deadlock {
        cycle,
        victim: edge.refusable,
        server: holder.server,
        host: *host,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call_of(server: u64) -> Awaited {
        Awaited::Request(RequestId {
            session: server.into(),
            sequence: 1,
        })
    }

    /// Returns the methods of servers 0, 1, …, each waiting for any of the listed servers.
    fn waiting(callees: &[&[u64]]) -> Vec<Blocked> {
        let method = |(server, awaited): (u64, &&[u64])| Blocked {
            server: ServerId(server),
            method: String::new(),
            awaits: awaited
                .iter()
                .map(|it| (ServerId(*it), call_of(server)))
                .collect(),
            holds: (0..)
                .zip(callees)
                .filter(|(_, it)| it.contains(&server))
                .map(|(it, _)| (call_of(it), true))
                .collect(),
            can_decline: true,
            changed: Vec::new(),
        };
        (0..).zip(callees).map(method).collect()
    }

    /// Returns each cycle, and whether it has a victim.
    fn cycles(methods: &[Blocked]) -> Vec<(Vec<u64>, bool)> {
        let found = deadlocks(&Vec::from_iter(methods.iter().map(|it| (HostId(0), it))));
        let servers = |it: &Deadlock<'_>| it.cycle.iter().map(|it| it.server.0).collect();
        found
            .iter()
            .map(|it| (servers(it), it.victim.is_some()))
            .collect()
    }

    #[test]
    fn victim_is_in_the_cycle_and_has_changed_nothing() {
        let mut methods = waiting(&[&[1], &[2], &[3], &[1], &[5], &[4]]);
        for index in [1, 3, 4] {
            methods[index].changed.push(ServerId(9));
        }
        assert_eq!(
            cycles(&methods),
            [(vec![2, 3, 1], true), (vec![5, 4], true)]
        );
    }

    #[test]
    fn wait_with_a_way_out_is_no_deadlock() {
        assert_eq!(cycles(&waiting(&[&[1, 7], &[0]])), []);
        assert_eq!(cycles(&waiting(&[&[1, 2], &[0], &[7]])), []);
        assert_eq!(cycles(&waiting(&[&[1, 2], &[0], &[0]])).len(), 1);
        let downstream = cycles(&waiting(&[&[1, 2], &[0], &[3], &[2]]));
        assert!(
            matches!(&*downstream, [(cycle, _)] if cycle.contains(&3)),
            "{downstream:?}"
        );
    }

    #[test]
    fn call_that_is_no_longer_held_does_not_count() {
        let mut methods = waiting(&[&[1], &[0]]);
        methods[1].holds = vec![(call_of(5), true)];
        assert_eq!(cycles(&methods), []);
    }

    #[test]
    fn call_that_a_full_queue_holds_back_is_the_victim() {
        let mut methods = waiting(&[&[1], &[0]]);
        let id = |sequence| RequestId {
            session: 0,
            sequence,
        };
        methods[0].awaits[0].1 = Awaited::Behind(id(1), 20_000);
        methods[0].holds[0].1 = false;
        let found = deadlocks(&Vec::from_iter(methods.iter().map(|it| (HostId(0), it))));
        assert_eq!(
            Vec::from_iter(found.iter().map(|it| it.victim)),
            [Some(id(20_000))]
        );
    }

    #[test]
    fn only_a_refusable_call_becomes_the_victim() {
        let mut methods = waiting(&[&[1], &[0]]);
        methods[1].holds[0].1 = false;
        methods[1].changed.push(ServerId(9));
        assert_eq!(cycles(&methods), [(vec![1, 0], true)]);
        methods[0].holds[0].1 = false;
        assert_eq!(cycles(&methods), [(vec![0, 1], false)]);
    }
}
