//! Deployments that must be refused before a host is stopped, or must not be reported as a success.

use crate::machines::{ALL, Machines, PORT};
use crate::{build, expect, versions};
use cmsl_runtime::identity::Facts;
use cmsl_tests::Cmsl;
use cmsl_tests::cluster::harness::ledger;
use std::fs;

const SOURCE: &str = include_str!("ledger.cmsl");

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn a_version_that_cannot_read_the_data_stops_no_host() {
    let machines = Machines::new(3);
    let former = build(&machines, "former", SOURCE);
    let misfit = build(
        &machines,
        "misfit",
        &SOURCE.replace("long spare", "string spare"),
    );
    let later = build(
        &machines,
        "later",
        &SOURCE.replace("long spare", "long spare; attribute long more"),
    );
    let key = machines.key();
    expect(
        &machines.deploy(&former, ALL, &["--client", key.to_str().unwrap()]),
        0,
        "deployed",
    );
    assert_eq!(machines.says(&former, &["book"]), "1\n");

    let before = machines.pids("program");
    for more in [&["--dry-run"][..], &[]] {
        expect(
            &machines.deploy(&misfit, ALL, more),
            125,
            "was stored with `long spare`",
        );
    }
    assert_eq!(machines.pids("program"), before);

    // Going back past an added attribute needs a flag, and dropping it needs another.
    expect(&machines.deploy(&later, ALL, &[]), 0, "deployed");
    assert_eq!(machines.says(&later, &["book"]), "2\n");
    expect(&machines.deploy(&former, ALL, &[]), 125, "add --rollback");
    expect(
        &machines.deploy(&former, ALL, &["--rollback"]),
        125,
        "long ledger::more",
    );
    expect(
        &machines.deploy(&former, ALL, &["--rollback", "--yes"]),
        0,
        "dropped",
    );
    assert_eq!(machines.says(&former, &["book"]), "3\n");
    assert!(
        !machines
            .ask(0, "systemctl cat cmsl-program")
            .contains("PREVIOUS")
    );

    // A later release has finalized its version.
    let file = "/var/lib/cmsl/program/cluster";
    let text = machines.ask(1, &format!("cat {file}"));
    let (_, facts) = text
        .rsplit_once("checksum ")
        .unwrap()
        .0
        .split_once('\n')
        .unwrap();
    let text = Facts::text(format!("format 99\n{facts}"));
    machines.ask(1, &format!("printf %s '{text}' > {file}"));
    expect(
        &machines.deploy(&later, ALL, &[]),
        125,
        "has finalized version 99",
    );
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn a_migration_is_rehearsed_and_its_backup_is_the_way_back() {
    let machines = Machines::new(3);
    let migrating = |version, body: &str| {
        let migration = format!("drop spare; migration m (long entries) {{ {body} }}");
        build(
            &machines,
            version,
            &SOURCE.replace("attribute long spare;", &migration),
        )
    };
    let former = build(&machines, "former", SOURCE);
    let faulty = migrating("faulty", "this->entries = 1 / (entries - 1);");
    let later = migrating("later", "this->entries = 10 * entries;");
    let key = machines.key();
    expect(
        &machines.deploy(&former, ALL, &["--client", key.to_str().unwrap()]),
        0,
        "deployed",
    );
    assert_eq!(machines.says(&former, &["book"]), "1\n");

    let before = machines.pids("program");
    expect(
        &machines.deploy(&faulty, ALL, &[]),
        125,
        "`ledger::m` raised arithmetic_error",
    );
    assert_eq!(machines.pids("program"), before);

    let deployed = machines.deploy(&later, ALL, &[]);
    expect(
        &deployed,
        0,
        "rehearsed the migrations ledger::m on a copy of 1 server",
    );
    expect(
        &deployed,
        0,
        "`drop spare` in class `ledger` discards 1 stored value",
    );
    assert_eq!(machines.says(&later, &["book"]), "11\n");
    expect(
        &machines.deploy(&former, ALL, &[]),
        125,
        "restore a backup from before the migration",
    );

    let backup = machines.ask(0, "ls /var/lib/cmsl/program.backups/*");
    let backup = machines.file(0, backup.trim());
    let restore = [
        "--restore",
        backup.to_str().unwrap(),
        "--yes",
        "--client",
        key.to_str().unwrap(),
    ];
    expect(&machines.deploy(&former, ALL, &restore), 0, "deployed");
    assert_eq!(machines.says(&former, &["book"]), "2\n");
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn a_main_that_keeps_failing_is_rolled_back() {
    let machines = Machines::new(3);
    let program = build(&machines, "former", SOURCE);
    let serve = ["--metrics", "4001", "--service", "--", "serve"];
    expect(&machines.deploy(&program, ALL, &serve), 0, "deployed");
    let crashed = machines.deploy(&program, ALL, &["--service", "--", "crash"]);
    expect(&crashed, 125, "switches the metrics off");
    expect(&crashed, 125, "`main` does not stay up");
    expect(&crashed, 125, "a mistake at the start");
    expect(
        &crashed,
        125,
        "the previous version runs again on m1, m2, m3",
    );
    expect(&machines.deploy(&program, ALL, &serve), 0, "unchanged");
    expect(
        &machines.deploy(&program, ALL, &["--dry-run"]),
        0,
        "switches `main` off",
    );
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn a_host_is_not_restarted_while_another_is_below_its_disk_reserve() {
    let machines = Machines::new(3);
    let program = build(&machines, "former", SOURCE);
    expect(&machines.deploy(&program, ALL, &[]), 0, "deployed");
    let reserve = "systemctl set-environment CMSL_DISK_RESERVE_MIB=100000000";
    machines.ask(1, &format!("{reserve} && systemctl restart cmsl-program"));
    let before = machines.pids("program");
    let refused = machines.deploy(&program, ALL, &["--metrics", "4001"]);
    expect(&refused, 125, "m1 was not restarted");
    expect(&refused, 125, "disk space is low on m2");
    let after = machines.pids("program");
    assert_eq!((&after[0], &after[2]), (&before[0], &before[2]));

    let remedy = ["--env", "CMSL_DISK_RESERVE_MIB=1"];
    expect(&machines.deploy(&program, ALL, &remedy), 0, "deployed");
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn wrong_machines_ports_and_executables_are_refused() {
    let machines = Machines::new(4);
    let [former, later] = versions(machines.folder.path());
    machines.network.cut(&[(1, 2)]);
    let third = machines.network.addresses(3)[2];
    expect(
        &machines.deploy(&former, ALL, &[]),
        125,
        &format!("m2 cannot reach {}", third.ip()),
    );
    assert_eq!(
        machines.ask(0, "ls /etc/systemd/system | grep cmsl; true"),
        ""
    );
    machines.network.heal();
    let key = machines.key();
    expect(
        &machines.deploy(&former, ALL, &["--client", key.to_str().unwrap()]),
        0,
        "deployed",
    );
    machines.client().create(&ledger(3)).unwrap();
    let before = machines.pids("ledger");

    expect(
        &machines.deploy(&later, "m1,m2", &[]),
        125,
        "leaves out running hosts of the cluster: m3",
    );
    let other_port = Cmsl::new(["deploy"])
        .arg(&former)
        .args(["--port", "4100"])
        .run();
    expect(
        &other_port,
        2,
        &format!(":{PORT}, and a deployment cannot change"),
    );
    expect(&machines.deploy(&former, "m4", &[]), 0, "deployed");
    let both = machines.deploy(&later, "m1,m2,m3,m4", &[]);
    expect(&both, 125, "belong to different clusters");

    // This stands for an executable that needs a library which only the builder has.
    let needy = machines.folder.path().join("ledger");
    fs::write(
        &needy,
        format!("#!/bin/sh\nexec {} \"$@\"\n", later.display()),
    )
    .unwrap();
    fs::set_permissions(&needy, fs::metadata(&later).unwrap().permissions()).unwrap();
    let outcome = machines.deploy(&needy, ALL, &[]);
    expect(&outcome, 125, "the program does not start on m1");
    expect(&outcome, 125, "cmsl build --static");
    assert_eq!(machines.pids("ledger"), before);

    // Without a replacement for a lost machine, no host can be spared, and the service lacks its tolerance.
    machines.lose(2);
    expect(
        &machines.deploy(&later, "m1,m2", &[]),
        125,
        "m1 was not restarted",
    );
    expect(
        &machines.deploy(&former, "m1,m2", &[]),
        125,
        "tolerates 0 failures instead of 1",
    );
}
