//! Tests of `cmsl deploy` that need no remote machine: generated manifests and rejected input.

use cmsl_tests::Cmsl;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

/// A program with two servers: one needs five hosts, and the other tolerates only one host failure.
const PROGRAM: &str = "
server class store {
  public:
    void put (long value) { last = value; }
  private:
    attribute long last;
}
int main () {
    store large = server store tolerance (2) model crash;
    store small = server store tolerance (1) model crash;
    large->put (1);
    small->put (2);
    return 0;
}
";

#[test]
fn kubernetes_manifest_has_named_hosts_and_a_disruption_budget() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("My_store.cmsl");
    fs::write(&program, PROGRAM).unwrap();
    let words = ["--write", "kubernetes", "--image", "registry.example/a:1"];
    let write = |more: &[&str]| {
        Cmsl::new(["deploy"])
            .arg(&program)
            .args(words)
            .args(more)
            .run()
    };
    let written = write(&["--service", "--", "<name>", "$(POD)", "a\n\"b"]).expect_status(0);
    assert!(
        written
            .stderr
            .contains("kubectl create secret generic my-store")
    );
    let restore = write(&["--restore", "/backups/monday.backup"]).expect_status(0);
    insta::assert_snapshot!("kubernetes_restore", restore.stdout);
    let keeping = write(&["--restore", "monday.backup", "--keep-tokens"]).expect_status(0);
    assert!(
        keeping
            .stdout
            .contains("secret\n            - --keep-tokens\n")
    );
    for wrong in [
        &["--", "argument"][..],
        &["--metrics", "0.0.0.0:9"],
        &["--metrics", "4000"],
    ] {
        assert_eq!(write(wrong).expect_status(2).stdout, "");
    }
    insta::assert_snapshot!("kubernetes", written.stdout);
}

#[test]
fn file_that_is_not_a_program_is_rejected() {
    for (file, why) in [
        (
            "/bin/true",
            "`/bin/true` was not built by this release of `cmsl build`",
        ),
        (
            "/nowhere/store",
            "there is no file or folder `/nowhere/store`",
        ),
    ] {
        let refused = Cmsl::new(["deploy", file, "--to", "h1", "--ssh", "false"]).run();
        assert!(refused.expect_status(2).stderr.contains(why));
    }
}

/// A replacement for ssh that runs scripts locally. Each machine has a folder of fake commands,
/// whose `uname` prints the machine's name as its architecture.
const MACHINE: &str = "#!/bin/sh
[ \"$1\" = -G ] && { echo 'hostname 127.0.0.1'; exit; }
while [ \"$1\" != -- ]; do shift; done
machine=$2
shift 2
PATH=$(dirname \"$0\")/$machine:$PATH exec sh -c \"$1\"
";

#[test]
fn other_architecture_needs_its_own_build() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("store.cmsl");
    fs::write(&program, PROGRAM).unwrap();
    let place = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    };
    let ssh = place("ssh", MACHINE);
    for name in ["vax", "riscv64"] {
        place(
            &format!("{name}/uname"),
            &format!("#!/bin/sh\necho {name}\n"),
        );
        place(&format!("{name}/id"), "#!/bin/sh\necho 0\n");
        place(
            &format!("{name}/systemctl"),
            "#!/bin/sh\necho systemd 252\n",
        );
    }
    let deploy = |to: &str| {
        let to = ["--to", to, "--dry-run", "--ssh", ssh.to_str().unwrap()];
        let refused = Cmsl::new(["deploy"]).arg(&program).args(to).run();
        refused.expect_status(125).stderr
    };
    let said = deploy("vax");
    assert!(said.contains("cannot build programs for vax"), "{said}");
    let said = deploy("riscv64");
    let help = "run `rustup target add riscv64gc-unknown-linux-gnu`";
    assert!(said.contains(help), "{said}");
}
