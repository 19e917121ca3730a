//! A register on real hosts, whose program is edited.

use crate::compiled::{CompiledCluster, built, output_of};
use cmsl_harness::{Process, Signal};
use std::path::Path;
use std::process::Stdio;

const SOURCE: &str = include_str!("register.cmsl");

fn says(hosts: &CompiledCluster, program: &Path, words: &str) -> String {
    output_of(Process::spawn(
        hosts.client_of(program, words).stdout(Stdio::piped()),
    ))
}

fn restart(hosts: &mut CompiledCluster, program: &Path) {
    hosts.stop(&[0, 1, 2], Signal::TERM);
    hosts.start_all(program);
}

#[test]
#[ignore = "takes long"]
fn renamed_attribute_needs_was_and_the_previous_version_names_what_it_cannot_read() {
    let renamed = SOURCE.replace("level", "height");
    let first = built("register/first/panel.cmsl", SOURCE);
    let careless = built("register/careless/panel.cmsl", &renamed);
    let second = built(
        "register/second/panel.cmsl",
        &renamed.replace("int height;", "int height was level;"),
    );
    let mut hosts = CompiledCluster::prepare(3);
    hosts.start_all(&first);
    assert_eq!(says(&hosts, &first, "create"), "");
    assert_eq!(says(&hosts, &first, "title old"), "old 3");
    let status = hosts.status().to_text();
    assert!(
        status.contains("durable, protocol register") && status.contains("member"),
        "{status}"
    );

    hosts.stop(&[0], Signal::TERM);
    let mut refused = hosts.command(0, &careless);
    hosts.spawn(0, &mut refused);
    assert!(!hosts.wait_for_exit(0).success());
    assert!(
        hosts.log(0).contains("`level`") || hosts.log(0).contains("was level"),
        "{}",
        hosts.log(0)
    );
    hosts.start(0, &first);

    restart(&mut hosts, &second);
    assert_eq!(says(&hosts, &first, "title new"), "new 3");

    restart(&mut hosts, &first);
    let failed = says(&hosts, &first, "title");
    assert!(
        failed.contains("cannot read the cell `title`") && failed.contains("height"),
        "{failed}"
    );
    hosts.wait_for_log("cannot read the cell `title`");
    assert_eq!(says(&hosts, &first, "title again"), "again 3");
}
