//! Measures the memory of request ids. It is alone in its process, whose resident size it reads.
#![expect(clippy::unwrap_used, reason = "it is a test")]

use cmsl_runtime::object::{Environment, append_names};
use gateway_tests::zoo::program::client::PROGRAM;

fn resident_bytes() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status
        .lines()
        .find_map(|it| it.strip_prefix("RssAnon:"))
        .unwrap();
    line.trim()
        .trim_end_matches(" kB")
        .parse::<usize>()
        .unwrap()
        << 10
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn request_id_with_a_small_reply_takes_at_most_64_bytes() {
    const COUNT: u128 = 100_000;
    let class = PROGRAM.class("farm::account").unwrap();
    let call = |name: &str, arguments: &[u8]| {
        let (_, number) = class.calls.iter().find(|it| it.0 == name).unwrap();
        let mut call = [&number.to_le_bytes(), arguments].concat();
        append_names(&mut call, None, *number);
        call
    };
    let (mut account, mut environment) = ((class.blank)(), Environment::isolated(0, 0));
    account.execute(&call("account", &[]), &environment);
    account.discard_undo();
    let (deposit, before) = (call("deposit", &1_i64.to_le_bytes()), resident_bytes());
    for number in 0..COUNT {
        environment.request_id =
            Some(number.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835));
        account.execute(&deposit, &environment);
        account.discard_undo();
    }
    let (bytes, usage) = (
        (resident_bytes() - before) as f64 / COUNT as f64,
        account.reply_usage(),
    );
    println!(
        "{bytes:.1} bytes for each id, of which {} count against the budget",
        usage.bytes / usage.count
    );
    assert_eq!(u128::from(usage.count), COUNT);
    assert!(bytes <= 64.0, "{bytes}");
}
