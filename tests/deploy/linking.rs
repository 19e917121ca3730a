//! Static executables, which must not depend on the libraries of the machine that runs them.

use cmsl_tests::{Cmsl, run};
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

#[test]
#[ignore = "needs root"]
fn only_a_static_executable_runs_without_a_c_library() {
    let root = tempfile::tempdir().unwrap();
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/ledger.cmsl");
    let etc = root.path().join("etc");
    fs::create_dir(&etc).unwrap();
    fs::write(etc.join("hosts"), "127.0.0.1 peer\n").unwrap();
    // The executable must not try to load this module.
    fs::write(
        etc.join("nsswitch.conf"),
        "hosts: mdns4 [UNAVAIL=return] files\n",
    )
    .unwrap();
    let peer = TcpListener::bind("127.0.0.1:0").unwrap();
    let peer = format!("peer:{}", peer.local_addr().unwrap().port());
    for (flags, status) in [(&["--static"][..], 0), (&[], 127)] {
        let build = Cmsl::new(["build", "-o"]).arg(root.path().join("ledger"));
        let _ = build.arg(&source).args(flags).run().expect_status(0);
        let mut inside = Command::new("chroot");
        inside
            .arg(root.path())
            .args(["/ledger", "kernel", "probe", &peer]);
        let _ = run(inside).expect_status(status);
    }
}
