//! Tests of when a candidate becomes leader, resends its request or gives up.

use super::*;
use crate::Input;
use crate::executive::Role;
use crate::executive::harness::{Harness, command, frontier, receivers, up_to};
use std::time::Duration;

/// Advances the clock one millisecond at a time until `is_so` holds. Returns the elapsed
/// milliseconds.
fn until(bench: &mut Harness, is_so: impl Fn(&Harness) -> bool) -> u64 {
    let before = bench.now;
    while !is_so(bench) {
        bench.now = bench.now + Duration::from_millis(1);
        assert!(bench.now.since(before) < Duration::from_secs(1));
        bench.step(Input::Tick);
    }
    bench.now.since(before).as_millis() as u64
}

#[test]
fn candidate_resends_to_replicas_that_have_not_promised() {
    let mut bench = Harness::trying(5);
    bench.promises(3, frontier());
    bench.now = bench.now + Duration::from_millis(50);
    let again = bench.step(Input::Tick);
    let asked = receivers(&again, |message| {
        matches!(message, Message::NextBallot { .. })
    });
    assert_eq!(asked, [1, 2, 4]);
}

/// The candidate gives up after a randomised timeout, but not within the minimum timeout of its
/// last progress.
#[test]
fn a_candidate_without_a_quorum_gives_up() {
    let is_following = |bench: &Harness| bench.replica.role() == Role::Following;
    let mut bench = Harness::trying(5);
    let took = until(&mut bench, is_following);
    assert!((150..=300).contains(&took), "{took} ms");
    let mut bench = Harness::trying(5);
    bench.now = bench.now + Duration::from_millis(145);
    bench.promises(1, frontier());
    let took = until(&mut bench, is_following);
    assert!((150..=155).contains(&took), "{took} ms");
    let mut bench = Harness::trying(5);
    bench.promises(1, up_to(2));
    bench.promises(2, up_to(2));
    bench.now = bench.now + Duration::from_millis(145);
    let (commands, frontier) = (vec![command(1)], up_to(2));
    bench.deliver(1, &Message::Commands { commands, frontier });
    let took = until(&mut bench, is_following);
    assert!((150..=155).contains(&took), "{took} ms");
}

fn is_question(message: &Message) -> bool {
    matches!(message, Message::CatchUp { .. })
}

#[test]
fn candidate_leads_once_it_has_caught_up_with_its_quorum() {
    let mut bench = Harness::trying(5);
    assert_eq!(bench.promises(1, up_to(2)), []);
    let out = bench.promises(3, up_to(3));
    assert_eq!(receivers(&out, is_question), [3]);
    let commands = vec![command(1), command(2)];
    let frontier = up_to(3);
    let out = bench.deliver(3, &Message::Commands { commands, frontier });
    assert_eq!(receivers(&out, is_question), [3]);
    assert_eq!(bench.replica.role(), Role::Trying);
    let commands = vec![command(3)];
    bench.deliver(3, &Message::Commands { commands, frontier });
    assert_eq!(bench.replica.role(), Role::Leading);
    assert_eq!(bench.replica.last_committed(), command(3).log_index());
}

#[test]
fn promises_of_other_ballots_do_not_count() {
    let mut bench = Harness::trying(3);
    let ballot = bench.ballot();
    for other in [Ballot::ZERO.above(ReplicaId(1)), ballot.above(ReplicaId(0))] {
        let promise = Message::BallotInfo {
            ballot: other,
            committed: Vec::new(),
            votes: Vec::new(),
            frontier: frontier(),
        };
        bench.deliver(1, &promise);
        assert_eq!(bench.replica.role(), Role::Trying);
    }
    bench.promises(1, frontier());
    assert_eq!(bench.replica.role(), Role::Leading);
}

/// A replica that promises receives the committed commands that it lacks, and no others.
#[test]
fn promising_replica_receives_the_commands_it_lacks() {
    let tells = |message: &Message| matches!(message, Message::Commands { .. });
    let mut bench = Harness::trying(5);
    let (commands, frontier) = (vec![command(1), command(2)], up_to(2));
    bench.deliver(3, &Message::Commands { commands, frontier });
    let out = bench.promises(1, up_to(2));
    assert_eq!(receivers(&out, tells), [] as [u16; 0]);
    let out = bench.promises(2, up_to(1));
    let told = crate::executive::harness::messages(out, tells);
    let commands = vec![command(2)];
    assert_eq!(told, [Message::Commands { commands, frontier }]);
}

/// A replica that sees a higher ballot yields to its owner, or starts an even higher ballot if the
/// owner is inactive.
#[test]
fn higher_ballot_deposes_candidate_and_leader() {
    for begin in [|| Harness::trying(3), Harness::leading as fn() -> Harness] {
        let mut bench = begin();
        let own = bench.ballot();
        let mut told = |ballot, alive| {
            bench.deliver(1, &Message::MyNextBallot { ballot, alive });
            (bench.replica.role(), bench.ballot())
        };
        let role = told(own, true).0;
        assert_ne!(role, Role::Following);
        let higher = own.above(ReplicaId(2));
        assert_eq!(told(higher, true), (Role::Following, own));
        // A follower has no ballot to abandon.
        assert_eq!(told(higher, false), (Role::Following, own));
        let mut bench = begin();
        let (ballot, alive) = (higher, false);
        bench.deliver(1, &Message::MyNextBallot { ballot, alive });
        assert_eq!(bench.replica.role(), Role::Trying);
        assert_eq!(bench.ballot(), higher.above(ReplicaId(0)));
    }
    // Without a quorum, a higher ballot would be pointless.
    let mut bench = Harness::trying(5);
    bench.now = bench.now + bench.replica.config.election_min;
    let (ballot, alive) = (bench.ballot().above(ReplicaId(2)), false);
    bench.deliver(1, &Message::MyNextBallot { ballot, alive });
    assert_eq!(bench.replica.role(), Role::Following);
}

#[test]
fn new_leader_announces_itself_immediately() {
    let mut bench = Harness::trying(3);
    let out = bench.promises(1, frontier());
    let leads = |message: &Message| {
        let stands = crate::executive::Candidacy::Leads;
        matches!(message, Message::Heartbeat(heartbeat) if heartbeat.stands == stands)
    };
    assert_eq!(receivers(&out, leads), [1, 2]);
}
