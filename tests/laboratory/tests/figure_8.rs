//! Tests a leader change on three replicas p, q and r, which move goods between the warehouses A, B
//! and C. The example is FIG. 8 of the patent US 10,135,929 B2. The tests follow its numbered steps
//! and compare each message.
//!
//! The patent sends a proposal only to one chosen quorum. Our protocol sends it to all replicas, so
//! the tests drop the message to the replica outside that quorum.

use cmsl_runtime::protocol::executive::{Announce, Config, Message, Record};

use crate::lab::{Lab, ballot};

fn settings(config: &mut Config) {
    config.announce = Announce::InFull;
    config.settings.batch_max = 1;
}

/// Prepares the figure's ballots. p leads first, in ballot 17. After p crashes, r is informed of a
/// ballot 20 and so leads in ballot 21.
fn laboratory() -> Lab {
    let mut lab = Lab::new(&["p", "q", "r"], settings);
    lab.write("p", &Record::Tried(ballot(16, 0)));
    lab.write("q", &Record::Promised(ballot(1, 0)));
    lab.write("r", &Record::Promised(ballot(1, 0)));
    lab.start();
    lab
}

/// Steps 1 to 8: p becomes the leader and commits the first command.
fn until_first_commit(lab: &mut Lab) {
    // Steps 1 to 3: p starts ballot 17, and q and r promise to follow it.
    lab.run_until_sends("p");
    assert_eq!(lab.deliver("p", "q"), "NextBallot(17, 1)");
    assert_eq!(lab.deliver("p", "r"), "NextBallot(17, 1)");
    assert_eq!(lab.deliver("q", "p"), "BallotInfo(17, {}, {}, frontier 0)");
    assert_eq!(lab.deliver("r", "p"), "BallotInfo(17, {}, {}, frontier 0)");
    // Steps 4 and 5: p executes a call that adds 500 to A, and proposes the result. Only q receives
    // the proposal.
    lab.request("p", 1, "inbound A 500");
    assert_eq!(lab.deliver("p", "q"), "BeginBallot(1, 17, <A=500>)");
    lab.lose_the_rest_but("q", "p");
    // Steps 6 to 8: q votes, and p announces that the command is committed.
    assert_eq!(lab.deliver("q", "p"), "Voted(1, 17)");
    assert_eq!(lab.deliver("p", "q"), "Success(1, <A=500>)");
    assert_eq!(lab.deliver("p", "r"), "Success(1, <A=500>)");
    lab.lose_the_rest();
    for replica_id in ["p", "q", "r"] {
        assert_eq!(lab.goods(replica_id), [500, 0, 0]);
    }
}

/// Steps 9 to 19: p crashes with an uncommitted command, and r takes over and commits it.
fn until_r_leads(lab: &mut Lab) {
    // Steps 9 and 10: p proposes a transfer of 100 from A to B. Only q receives the proposal.
    lab.request("p", 2, "transfer A B 100");
    assert_eq!(lab.deliver("p", "q"), "BeginBallot(2, 17, <A=400 B=100>)");
    // Steps 11 and 12: q votes, and p crashes before the vote arrives.
    lab.crash("p");
    lab.lose_the_rest();
    assert_eq!(lab.goods("q"), [500, 0, 0]);
    // Step 13: r starts ballot 21.
    let ballot_20 = Message::MyNextBallot {
        ballot: ballot(20, 2),
        alive: false,
    };
    lab.tell("q", "r", &ballot_20);
    lab.run_until_sends("r");
    assert_eq!(lab.deliver("r", "q"), "NextBallot(21, 2)");
    // Step 14: r receives a second transfer during the election, and q reports its vote for the
    // first.
    lab.request("r", 3, "transfer A B 100");
    assert_eq!(
        lab.deliver("q", "r"),
        "BallotInfo(21, {}, {(2, 17, <A=400 B=100>)}, frontier 1)"
    );
    // Step 15: r proposes the first transfer again at index 2, and the second at index 3.
    assert_eq!(
        lab.deliver("r", "q"),
        "BeginBallot(2, 21, <A=400 B=100>), BeginBallot(3, 21, <A=300 B=200>)"
    );
    lab.lose_the_rest_but("q", "r");
    // Steps 16 to 19: q votes for both, p restarts, and r announces that both are committed.
    assert_eq!(lab.deliver("q", "r"), "Voted(2, 21), Voted(3, 21)");
    lab.restart("p");
    let both = "Success(2, <A=400 B=100>), Success(3, <A=300 B=200>)";
    assert_eq!(lab.deliver("r", "q"), both);
    assert_eq!(lab.deliver("r", "p"), both);
    for replica_id in ["p", "q", "r"] {
        assert_eq!(lab.goods(replica_id), [300, 200, 0], "{replica_id}");
    }
}

#[test]
fn supply_chain_matches_the_figure() {
    let mut lab = laboratory();
    until_first_commit(&mut lab);
    until_r_leads(&mut lab);
    // Steps 20 to 22: the transfer of 500 from A to C fails at first, because A has only 300. It
    // succeeds after the transfer of 200 from B to A.
    lab.request("r", 4, "transfer A C 500");
    lab.request("r", 5, "transfer B A 200");
    lab.pass_time();
    lab.pass_time();
    let begin = "BeginBallot(4, 21, <B=0 A=500>), BeginBallot(5, 21, <A=0 C=500>)";
    assert_eq!(lab.deliver("r", "q"), begin);
    // Steps 23 to 25: q votes for both, and r announces that both are committed.
    assert_eq!(lab.deliver("q", "r"), "Voted(4, 21), Voted(5, 21)");
    let success = "Success(4, <B=0 A=500>), Success(5, <A=0 C=500>)";
    assert_eq!(lab.deliver("r", "q"), success);
    assert!(lab.deliver("r", "p").ends_with(success));
    for replica_id in ["p", "q", "r"] {
        assert_eq!(lab.goods(replica_id), [0, 0, 500], "{replica_id}");
        assert_eq!(lab.committed(replica_id).len(), 5);
    }
    assert_eq!(lab.answers(), 5);
}

#[test]
fn a_transfer_is_never_committed_without_the_one_it_depends_on() {
    let mut lab = laboratory();
    until_first_commit(&mut lab);
    until_r_leads(&mut lab);
    lab.request("r", 4, "transfer A C 500");
    lab.request("r", 5, "transfer B A 200");
    lab.pass_time();
    lab.pass_time();
    // r crashes after q has received the proposal for index 5 (A to C), but not the one for index 4
    // (B to A), on which it depends.
    lab.deliver_matching("r", "q", |text| text.starts_with("BeginBallot(5"));
    lab.lose_the_rest();
    lab.crash("r");
    // p starts the next ballot. Whichever replica leads, the transfer from A to C must not be
    // committed.
    lab.run_until_sends("p");
    assert_eq!(lab.deliver("p", "q"), "NextBallot(22, 4)");
    lab.deliver("q", "p");
    lab.lose_the_rest();
    lab.restart("r");
    for replica_id in ["p", "q", "r"] {
        assert_eq!(lab.last(replica_id).0, 3);
        assert_eq!(
            lab.goods(replica_id),
            [300, 200, 0],
            "0/200/500 must never occur"
        );
    }
}
