//! The schedule of two leaders that step 4's rule, to vote only in order, forbids.
//!
//! p, in ballot 1, gets q's vote for number 1 and, without the rule, those of r, s and t for
//! number 2. s, in ballot 2, sees a 2 without a 1 and drops it; its own 2 overwrites those votes
//! while its 1 reaches nobody. q, in ballot 3, finds p's 1, drops s's 2 and issues a 2 of its own.
//! Then p learns that its 1 is issued, and still holds a quorum for its own 2.

use cmsl_runtime::protocol::executive::{Announce, Config};

use crate::lab::Lab;

/// Plays the schedule; gives what p and q issued as number 2, if they did.
fn play() -> (Option<String>, Option<String>) {
    let settings = |config: &mut Config| {
        config.announce = Announce::InFull;
        config.batch_max = 1;
    };
    let mut lab = Lab::new(&["p", "q", "r", "s", "t"], settings);
    for (name, replica_id) in [("p", 0), ("q", 0), ("r", 0), ("s", 0), ("t", 0)] {
        let promised = crate::lab::ballot(1, replica_id);
        lab.write(
            name,
            &cmsl_runtime::protocol::executive::Record::Promised(promised),
        );
    }
    lab.start();
    elect(&mut lab, "p", &["q", "r", "s", "t"]);
    lab.request("p", 1, "inbound A 1");
    lab.request("p", 2, "inbound A 10");
    lab.deliver_matching("p", "q", |text| text.starts_with("BeginBallot(1"));
    for voter in ["r", "s", "t"] {
        lab.deliver_matching("p", voter, |text| text.starts_with("BeginBallot(2"));
        lab.deliver(voter, "p");
    }
    lab.lose_the_rest();
    lab.pause("p");
    elect(&mut lab, "s", &["r", "t"]);
    lab.request("s", 3, "inbound B 1");
    lab.request("s", 4, "inbound B 10");
    for voter in ["r", "t"] {
        lab.deliver_matching("s", voter, |text| text.starts_with("BeginBallot(2"));
    }
    lab.lose_the_rest();
    lab.pause("s");
    elect(&mut lab, "q", &["r", "t"]);
    lab.request("q", 5, "inbound C 10");
    for voter in ["r", "t"] {
        lab.deliver("q", voter);
        lab.deliver(voter, "q");
    }
    lab.deliver_matching("q", "p", |text| text.starts_with("Success(1"));
    let second = |name: &str| {
        lab.committed(name)
            .get(1)
            .map(|command| format!("{:?}", command.id))
    };
    (second("p"), second("q"))
}

/// Lets a device become leader by these others' promises.
fn elect(lab: &mut Lab, leader: &str, others: &[&str]) {
    lab.run_until_sends(leader);
    for other in others {
        lab.deliver(leader, other);
    }
    for other in others {
        lab.deliver(other, leader);
    }
    lab.lose_the_rest_from_others(leader);
}

#[test]
fn with_the_rule_no_second_command_is_committed() {
    let (p, q) = play();
    assert_eq!(p, None);
    assert!(q.is_some());
}
