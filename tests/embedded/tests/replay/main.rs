//! Checks that a call from a log of release 0.2.0 has the same outcome as it had then. Under
//! `protocol logical`, a restarted replica executes such calls again.

cmsl_runtime::include!("replayed");

use cmsl_runtime::limits::CallLimits;
use cmsl_runtime::object::{Environment, Execution, Verdict};
use cmsl_runtime::wire::checksum;

/// For each case of `replayed.cmsl`, as release 0.2.0 executed it: the most rounds that stay within a
/// limit of 1 MiB, and for 20 rounds the size of the delta and the checksum of the delta and the reply.
const RELEASED: [(i32, usize, u32); 32] = [
    (991, 0, 0x5674b2c2),
    (692, 0, 0x5674b2c2),
    (17178, 0, 0x5674b2c2),
    (130972, 0, 0x5674b2c2),
    (65486, 0, 0x5674b2c2),
    (16119, 0, 0x5674b2c2),
    (10691, 0, 0x5674b2c2),
    (6164, 0, 0x5674b2c2),
    (6164, 0, 0x5674b2c2),
    (3676, 0, 0x5674b2c2),
    (52388, 0, 0x5674b2c2),
    (13097, 0, 0x8e0001da),
    (43658, 0, 0xf31f391b),
    (10143, 0, 0x5674b2c2),
    (1569, 0, 0x5674b2c2),
    (4077, 0, 0xf31f391b),
    (5953, 0, 0x5674b2c2),
    (3358, 0, 0x5674b2c2),
    (6176, 0, 0x194fd381),
    (26853, 267, 0x84effdbc),
    (130904, 427, 0x61c10ab0),
    (65452, 687, 0xabfedb46),
    (1978, 2327, 0x92832d17),
    (10686, 307, 0xd6dc24b5),
    (991, 547, 0x69f87296),
    (1940, 567, 0x7bee3f39),
    (23791, 707, 0x2d2c5041),
    (4075, 7, 0x1399e4d9),
    (130904, 427, 0x61c10ab0),
    (11900, 1447, 0xb36bbfe1),
    (130972, 0, 0x5674b2c2),
    (130872, 7, 0x86327282),
];

/// Executes a call without the parameter names that later releases append.
fn replay(case: i32, rounds: i32) -> Execution {
    let class = &replayed::program::client::PROGRAM.classes[0];
    let (mut server, mut environment) = ((class.blank)(), Environment::isolated(0, 0));
    environment.limits = CallLimits {
        memory_bytes: 1 << 20,
        ..CallLimits::DETERMINISTIC
    };
    let [constructor, work] = [0, 1].map(|place| class.calls[place].1.to_le_bytes());
    server.execute(&constructor, &environment);
    server.discard_undo();
    let call = [&work[..], &case.to_le_bytes(), &rounds.to_le_bytes()].concat();
    server.execute(&call, &environment)
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn replayed_call_reaches_its_memory_limit_in_the_same_round() {
    let is_right = |&(case, (most, ..)): &(i32, (i32, usize, u32))| {
        [most, most + 1].map(|rounds| replay(case, rounds).verdict)
            == [Verdict::Completed, Verdict::Raised]
    };
    let wrong: Vec<_> = (0..).zip(RELEASED).filter(|case| !is_right(case)).collect();
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[test]
fn replayed_call_has_the_same_delta_and_reply() {
    for (case, (_, bytes, sum)) in (0..).zip(RELEASED) {
        let Execution { delta, reply, .. } = replay(case, 20);
        assert_eq!(
            (delta.len(), checksum(&[&delta, &reply])),
            (bytes, sum),
            "case {case}"
        );
    }
}

#[test]
fn borrowed_queue_logs_each_write() {
    for rounds in [0, 1, 2, 500] {
        let [borrowed, plain] = [32, 33].map(|case| replay(case, rounds));
        assert_eq!(borrowed.verdict, Verdict::Completed);
        assert_eq!(borrowed.delta, plain.delta, "{rounds} rounds");
    }
}
