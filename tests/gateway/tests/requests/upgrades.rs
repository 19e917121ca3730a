//! Requests that are repeated after their method has changed.

use crate::client::Request;
use crate::hosts::{ZOO, Zoo};
use cmsl_harness::{Hosts, until};
use serde_json::json;

const LATER: &str = env!("CARGO_BIN_EXE_later-zoo");

fn request(zoo: &Zoo, host: usize, method: &str, key: &str) -> Request {
    let request = zoo.at(host, &format!("POST /shelf/main/{method}"));
    request.json(json!({})).key(key)
}

fn upgrade(zoo: &mut Zoo, host: usize) {
    zoo.hosts.kill(host);
    zoo.start_host(host, LATER);
    zoo.at(host, "GET /shelf/main/wrapped").repeat().result();
}

#[test]
fn result_that_was_stored_without_its_type_is_never_misread() {
    let mut hosts = Hosts::new(3);
    hosts.set_variable("CMSL_FINALIZE_SECONDS", "never");
    let mut zoo = Zoo::on(hosts, [ZOO; 3], "shelf");
    let stock = |zoo: &Zoo| request(zoo, 2, "stock", "same").json(json!({"value": {"count": 3}}));
    assert_eq!(stock(&zoo).repeat().result(), "1");
    assert_eq!(request(&zoo, 0, "price", "old").repeat().result(), 7);
    let check = |zoo: &Zoo| {
        assert_eq!(stock(zoo).repeat().result(), "1");
        let repeated = request(zoo, 2, "price", "old").send();
        repeated.says(500, "no_json_form", "was executed");
    };
    upgrade(&mut zoo, 2);
    check(&zoo);
    upgrade(&mut zoo, 1);
    let refused = request(&zoo, 2, "price", "new").send();
    refused.says(503, "unavailable", "new result type");
    // A host that is down may return with the previous program.
    zoo.hosts.kill(0);
    until("the host to be missed", || {
        let is_missed = zoo.hosts.log(2).contains("host1 is unreachable");
        is_missed.then_some(())
    });
    check(&zoo);
    let refused = request(&zoo, 2, "price", "new").send();
    refused.says(503, "unavailable", "new result type");
    zoo.start_host(0, LATER);
    assert_eq!(request(&zoo, 2, "price", "new").repeat().result(), 0.5);
    until("all hosts to answer", || {
        zoo.try_operate("finalize").status.success().then_some(())
    });
    check(&zoo);
    for _ in 0..2 {
        assert_eq!(request(&zoo, 2, "price", "typed").repeat().result(), 0.5);
    }
}

#[test]
fn host_that_has_missed_a_result_type_does_not_guess_it() {
    let mut hosts = Hosts::new(3);
    hosts.set_variable("CMSL_FINALIZE_SECONDS", "never");
    let mut zoo = Zoo::on(hosts, [ZOO; 3], "shelf");
    let stock = |zoo: &Zoo| request(zoo, 2, "stock", "same").json(json!({"value": {"count": 3}}));
    assert_eq!(stock(&zoo).repeat().result(), "1");
    assert_eq!(request(&zoo, 0, "price", "old").repeat().result(), 7);
    // Release 0.3.0 does not write this file.
    zoo.hosts.kill(2);
    std::fs::remove_file(zoo.hosts.data(2).join("exposed")).unwrap();
    zoo.start_host(2, LATER);
    for _ in 0..2 {
        for repeated in [request(&zoo, 2, "price", "old"), stock(&zoo)] {
            until("an answer", || {
                Some(repeated.send()).filter(|it| it.status != 503)
            })
            .says(500, "no_json_form", "was executed");
        }
        upgrade(&mut zoo, 2);
    }
    // New calls go on while a host still runs the previous program.
    upgrade(&mut zoo, 1);
    assert_eq!(stock(&zoo).key("new").repeat().result(), "3");

    zoo.hosts.set_variable("CMSL_SAME_RESULT_TYPES", "1");
    upgrade(&mut zoo, 2);
    assert_eq!(stock(&zoo).repeat().result(), "1");

    // A restored host has version 4, and no record either.
    until("all hosts to answer", || {
        zoo.try_operate("finalize").status.success().then_some(())
    });
    zoo.hosts.kill(2);
    std::fs::remove_file(zoo.hosts.data(2).join("exposed")).unwrap();
    zoo.start_host(2, LATER);
    assert_eq!(stock(&zoo).repeat().result(), "1");
}

#[test]
fn method_that_becomes_read_only_or_stops_being_so_runs_once() {
    let mut zoo = Zoo::with([ZOO; 3], "shelf");
    let answer = |zoo: &Zoo, host, method, key| request(zoo, host, method, key).repeat().result();
    assert_eq!(answer(&zoo, 0, "count", "first"), "1");
    assert_eq!(answer(&zoo, 0, "count", "second"), "2");
    upgrade(&mut zoo, 2);
    upgrade(&mut zoo, 1);
    until("the later version to lead", || {
        let response = zoo.at(2, "GET /shelf/main/added").send();
        (response.status == 200).then_some(())
    });
    for host in [0, 0, 1] {
        assert_eq!(answer(&zoo, host, "peek", "third"), "3");
    }
    upgrade(&mut zoo, 0);
    assert_eq!(answer(&zoo, 0, "count", "first"), "1");
    // A read is not refused for the key of another method.
    assert_eq!(answer(&zoo, 0, "count", "third"), "3");
}
