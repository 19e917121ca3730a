//! The life of a deployment: stopped hosts, new and retired machines, a restore, and the removal.

use crate::machines::{ALL, Machines};
use crate::{build, expect, steps, versions};
use cmsl_tests::Cmsl;
use cmsl_tests::cluster::harness::{all, append, ledger};
use std::fs;

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn machines_are_started_replaced_retired_and_added_again() {
    let mut machines = Machines::new(4);
    let [former, later] = versions(machines.folder.path());
    let again = |more: &[&str]| Cmsl::new(["deploy"]).arg(&former).args(more).run();
    expect(&again(&[]), 2, "--to is missing");
    let key = machines.key();
    expect(
        &machines.deploy(&former, ALL, &["--client", key.to_str().unwrap()]),
        0,
        "deployed",
    );
    let server = machines.client().create(&ledger(3)).unwrap()[0];
    append(&mut machines.client(), server, 1);

    machines.ask(2, "systemctl stop cmsl-ledger");
    let outcome = again(&["--metrics", "4001"]);
    expect(&outcome, 0, "reusing: --to m1,m2,m3");
    assert_eq!(steps(&outcome)[3], "m3: start the stopped host");
    (0..3).for_each(|host| drop(machines.ask(host, "systemctl stop cmsl-ledger")));
    assert_eq!(steps(&again(&[]).expect_status(0)).len(), 3);

    // The replacement comes first, because the upgrade needs it.
    machines.kill(2);
    let outcome = machines.deploy(&later, "m1,m2,m4", &[]);
    expect(
        &outcome,
        0,
        "m4: join the cluster of m1, in place of the lost host m3",
    );
    let refused = machines.deploy(&later, "m1", &["--remove"]);
    expect(&refused, 125, "no other host can take over");
    machines.boot(2);
    let outcome = machines.deploy(&later, "m1,m2,m3,m4", &[]);
    expect(&outcome, 0, "m3: move the data of its former host aside");

    expect(
        &machines.deploy(&later, "m1", &["--remove"]),
        0,
        "kept: the old data of m1",
    );
    assert_eq!(
        machines.ask(0, "ls /opt/cmsl /var/lib/cmsl/ledger | grep -c ledger"),
        "1\n"
    );
    let rest = Cmsl::new(["deploy"]).arg(&later).run();
    expect(&rest, 0, "reusing: --to m2,m3,m4");
    expect(&rest, 0, "unchanged");
    machines.kill(3);
    assert_eq!(all(&mut machines.client(), server), [1]);
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn a_backup_replaces_the_data_and_a_removal_keeps_it() {
    let machines = Machines::new(3);
    let program = build(&machines, "former", include_str!("ledger.cmsl"));
    let key = machines.key();
    let deploy = |more: &[&str]| {
        machines.deploy(
            &program,
            ALL,
            &[&["--client", key.to_str().unwrap()], more].concat(),
        )
    };
    expect(&deploy(&[]), 0, "deployed");
    assert_eq!(machines.says(&program, &["book"]), "1\n");
    machines.kernel(1, "program", "backup /root/saved");
    assert_eq!(machines.says(&program, &["book"]), "2\n");

    let (saved, cut) = (
        machines.file(1, "/root/saved"),
        machines.folder.path().join("cut"),
    );
    fs::write(&cut, &fs::read(&saved).unwrap()[..100]).unwrap();
    let [saved, cut] = [&saved, &cut].map(|it| it.to_str().unwrap());
    let before = machines.pids("program");
    expect(
        &deploy(&["--restore", cut, "--yes"]),
        125,
        "cannot restore the backup",
    );
    expect(&deploy(&["--restore", saved]), 125, "add --yes");
    assert_eq!(machines.pids("program"), before);
    expect(
        &deploy(&["--restore", saved, "--yes"]),
        0,
        "kept: the old data of m3",
    );
    assert_eq!(machines.says(&program, &["book"]), "2\n");

    expect(&deploy(&["--remove"]), 0, "kept: the data of m3");
    assert_eq!(
        machines.ask(
            0,
            "ls /opt/cmsl; systemctl list-units --all --no-legend 'cmsl*'"
        ),
        ""
    );
    expect(&deploy(&[]), 0, "deployed");
    machines.kill(0);
    assert_eq!(machines.says(&program, &["book"]), "3\n");
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn the_cluster_may_use_names_that_ssh_does_not() {
    let machines = Machines::new(3);
    let program = build(&machines, "former", include_str!("ledger.cmsl"));
    // Each name also has a loopback address, at which every machine finds its own host.
    let addresses = machines.network.addresses(3);
    let line = |host: usize| format!("::1 c{host}\n{} c{host}\n", addresses[host].ip());
    let lines: String = (0..3).map(line).collect();
    (0..3).for_each(|host| drop(machines.ask(host, &format!("echo '{lines}' >> /etc/hosts"))));
    // Because of root's umask, the service's user cannot read the new file.
    let deploy = || machines.deploy(&program, "m1=c0,m2=c1,m3=c2", &[]);
    let refusal = "m1 cannot reach c1:7000 (the name does not resolve)";
    expect(&deploy(), 125, refusal);
    (0..3).for_each(|host| drop(machines.ask(host, "chmod a+r /etc/hosts")));
    machines.network.cut(&[(1, 2)]);
    expect(&deploy(), 125, "m2 cannot reach c2:7000");
    machines.network.heal();
    expect(&deploy(), 0, "CMSL_CLUSTER=c0:7000,c1:7000,c2:7000");
    let book = "CMSL_CLUSTER=c0:7000,c1:7000,c2:7000 /opt/cmsl/program/current/program book";
    for host in 0..3 {
        assert_eq!(machines.ask(host, book), format!("{}\n", host + 1));
    }
    expect(
        &machines.deploy(&program, ALL, &[]),
        0,
        "CMSL_CLUSTER=c0:7000,",
    );
    machines.kill(0);
    assert_eq!(machines.ask(2, book), "4\n");
}

#[test]
#[ignore = "needs root, debootstrap and systemd-nspawn"]
fn interrupted_steps_are_resumed() {
    let machines = Machines::new(3);
    let [former, later] = versions(machines.folder.path());
    expect(&machines.deploy(&former, ALL, &[]), 0, "deployed");
    // A folder in the place of the new unit file makes the upgrade fail after it has switched the link.
    let obstacle = "/etc/systemd/system/cmsl-ledger.service.new";
    machines.ask(2, &format!("mkdir {obstacle}"));
    expect(&machines.deploy(&later, ALL, &[]), 125, "m3: ");
    machines.ask(2, &format!("rmdir {obstacle}"));
    let resumed = machines.deploy(&later, ALL, &[]).expect_status(0);
    assert_eq!(
        steps(&resumed),
        ["m3: restart the host with the new version"]
    );

    // This is left by a move of the data folder that was interrupted.
    machines.ask(
        2,
        "systemctl stop cmsl-ledger; rm /var/lib/cmsl/ledger/cluster",
    );
    expect(
        &machines.deploy(&later, ALL, &[]),
        0,
        "kept: the old data of m3",
    );

    machines.network.cut(&[(0, 2), (1, 2)]);
    expect(
        &machines.deploy(&later, "m3", &["--remove"]),
        125,
        "m3 cannot leave its cluster",
    );
}
