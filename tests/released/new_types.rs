//! A host of the last release meets attributes of types that it does not know.

use crate::depot::Model;
use crate::upgrade::built_by_release;
use cmsl_harness::{Hosts, until};
use cmsl_tests::{beside_tests, build, copy_folder, repository};
use std::fs;

const SOURCE: &str = "tests/released/remainders";

#[test]
#[ignore = "builds the last release"]
fn last_release_stores_optionals_and_tuples_without_reading_them() {
    let folder = beside_tests("remainders-with-new-types");
    copy_folder(&repository().join(SOURCE), &folder);
    let main = folder.join("main.cmsl");
    let text = fs::read_to_string(&main).unwrap().replace(
        "  private:\n",
        "  private:\n    attribute optional<tuple<int, decimal>> last;\n",
    );
    let text = text.replace(
        "are_right.append (dividend % one == 0);",
        "are_right.append (last != null); last = (1, dividend + one);",
    );
    let text = text.replace("\"executive\", \"logical\", \"timed\"", "\"executive\"");
    fs::write(&main, text).unwrap();
    let (old, new) = (built_by_release(SOURCE), build(folder.to_str().unwrap()));

    let mut hosts = Hosts::running(3, &old, &[("CMSL_FINALIZE_SECONDS", "never")]);
    Model::Crash.client(&old, &hosts, "create");
    for host in 0..2 {
        hosts.kill(host);
        hosts.start(host, &new);
    }
    // The previous program always appends `false`, and so does the first call of the new one.
    let results = until("two calls of the new program", || {
        Some(Model::Crash.client(&new, &hosts, "compute")).filter(|it| it.ends_with("true]\n"))
    });
    // From here on, every commit needs the host of the last release.
    hosts.kill(0);
    let expected = results.replace(']', ", true]");
    assert_eq!(Model::Crash.client(&new, &hosts, "compute"), expected);
    hosts.kill_all();
    hosts.start(0, &new);
    hosts.start(2, &new);
    assert_eq!(Model::Crash.client(&new, &hosts, "read"), expected);
}
