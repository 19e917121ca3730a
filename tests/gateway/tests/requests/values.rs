//! The JSON form of every type, in arguments and in results.

use crate::hosts::Zoo;
use serde_json::{Value, json};

fn echo(zoo: &Zoo, method: &str, value: &Value) -> Value {
    zoo.post(&format!("echo/main/{method}"), json!({"value": value}))
        .repeat()
        .result()
}

#[test]
fn extreme_values_come_back_unchanged() {
    let zoo = Zoo::start();
    let cases = json!([
        ["of_numbers", {"yes": true, "o": 255, "s": 32767, "i": 2147483647, "l": "9223372036854775807", "us": 65535,
            "ui": 4294967295_u32, "ul": "18446744073709551615", "f": 3.4028235e38, "real": 1.7976931348623157e308,
            "money": "79228162514264337593543950335"}],
        ["of_numbers", {"yes": false, "o": 0, "s": -32768, "i": -2147483648, "l": "-9223372036854775808", "us": 0,
            "ui": 0, "ul": "0", "f": 1e-45, "real": 2.225073858507201e-308, "money": "-0.0000000000000000000000000010"}],
        ["of_others", {"c": "\u{10ffff}", "text": "\0\"\\\n</script>é😀", "data": "AP8=", "octets": "+/8=", "rank": "high",
            "day": "9999-12-31", "clock": "23:59:59.999999999", "moment": "2262-04-11T23:47:16.854775807Z",
            "span": "9223372036.854775807s", "place": "host2", "fault": {"code": -7, "message": "x"}, "alarm": "12"}],
        ["of_others", {"c": "\0", "text": "", "data": "", "octets": "", "rank": "low", "day": "0000-01-01",
            "clock": "00:00:00", "moment": "1677-09-21T00:12:43.145224192Z", "span": "-9223372036.854775808s",
            "place": "", "fault": {"code": 0, "message": ""}, "alarm": "0"}],
        ["of_containers", {"words": ["b", "a", "b"], "unique": [-1, 5], "ranks": ["low", "low", "high"], "triple": [1, 2, 3],
            "by_name": {"": "1", "@ref": "2"}, "by_number": {"-7": ["high"], "10": []}, "by_rank": {"high": true},
            "by_day": {"2030-01-31": "1.50"}, "by_price": {"1.50": 1, "10": 2, "100": 3},
            "by_shape": [{"key": {"@class": "square", "label": "s", "side": 2}, "value": 1}, {"key": null, "value": 2}]}],
        ["of_shapes", [{"@class": "shape", "label": "a"}, null, {"@class": "circle", "label": "b", "radius": "NaN"},
            {"@class": "circle", "label": "c", "radius": "-Infinity"}]],
        ["of_levels", {"low": ["high", "low"], "high": []}],
        ["of_server", {"@class": "farm::savings", "name": "<img src=x onerror=alert(1)> ü/&"}],
        ["of_server", null],
        ["of_blob", null],
        ["of_composites", {"count": "0", "data": "", "triple": ["high", "null", {"@class": "square", "label": "s", "side": 2}],
            "by_pair": [{"key": [1, "low"], "value": null}, {"key": [1, "high"], "value": "NaN"}],
            "by_choice": [{"key": null, "value": 1}, {"key": 0, "value": 2}]}],
        ["of_pair", ["high", "-1"]],
        ["of_pair", null],
    ]);
    for case in cases.as_array().unwrap() {
        assert_eq!(echo(&zoo, case[0].as_str().unwrap(), &case[1]), case[1]);
    }
    for (method, zeros) in [("of_others", 3), ("of_containers", 4)] {
        let (zero, other) = (echo(&zoo, method, &json!({})), &cases[zeros][1]);
        assert_eq!(echo(&zoo, method, &zero), zero);
        assert_eq!(
            zero.as_object().unwrap().len(),
            other.as_object().unwrap().len()
        );
    }
    assert_eq!(
        echo(&zoo, "of_containers", &json!({}))["triple"],
        json!([0, 0, 0])
    );
}

#[test]
fn omitted_optionals_are_null_and_tuples_are_described_by_position() {
    let zoo = Zoo::start();
    assert_eq!(
        echo(&zoo, "of_composites", &json!({})),
        json!({"count": null, "data": null, "triple": ["low", null, null], "by_pair": [], "by_choice": []})
    );
    let posted = |json| zoo.post("echo/main/choices", json).send().result();
    assert_eq!(posted(json!({})), "null 5");
    assert_eq!(posted(json!({"rank": "high", "count": null})), "high null");
    let got = |query| {
        zoo.get(&format!("echo/main/choices{query}"))
            .send()
            .result()
    };
    assert_eq!([got(""), got("?rank=low&count=-1")], ["null 5", "low -1"]);

    let document = zoo.get("openapi.json").send().result();
    let level = json!({"$ref": "#/components/schemas/level"});
    let rank = &document["paths"]["/echo/{server}/choices"]["get"]["parameters"];
    let rank = rank
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["name"] == "rank")
        .unwrap();
    assert_eq!(
        (&rank["required"], &rank["schema"]),
        (&json!(false), &level)
    );
    let triple = &document["components"]["schemas"]["composites"]["properties"]["triple"];
    assert_eq!([&triple["minItems"], &triple["maxItems"]], [3, 3]);
    assert_eq!(triple["prefixItems"][0], level);
    assert_eq!(
        triple["prefixItems"][1],
        json!({"anyOf": [{"type": "string"}, {"type": "null"}]})
    );
}

#[test]
fn other_spellings_give_the_same_values() {
    let zoo = Zoo::start();
    let shown = "-5 0.1 true a b+ü high 2030-01-31T07:30:00.25Z";
    let body = r#"{"moment": "2030-01-31 08:30:00.25+01:00", "rank": "high", "text": "a b+\u00fc", "yes": true, "d": 1e-1, "l": -5.0}"#;
    let post = zoo.post(
        "echo/main/show",
        format!("\u{feff}{}", body.replace(", ", ",\r\n\t")),
    );
    assert_eq!(
        post.header("Content-Type", "Application/JSON; charset=\"UTF-8\"")
            .repeat()
            .result(),
        shown
    );
    let get = zoo.get("echo/main/show?l=-5&d=.1&yes=true&text=a+b%2B%C3%BC&rank=high&moment=2030-01-31t07:30:00.250z").send();
    assert_eq!(
        (get.result(), get.header("cache-control")),
        (shown.into(), Some("no-store"))
    );
    let others = echo(
        &zoo,
        "of_others",
        &json!({"data": "-_8", "octets": "AAEC\r\nAw==\n"}),
    );
    assert_eq!([&others["data"], &others["octets"]], ["+/8=", "AAECAw=="]);
    let defaults = |json| zoo.post("echo/main/defaults", json).send().result();
    assert_eq!(
        defaults(json!({"first": 1})),
        r#"1 6 -1.50 0.25s [high] {1: "a\"b"} true"#
    );
    assert_eq!(
        defaults(json!({"first": 1, "price": 3, "names": {}})),
        "1 6 3 0.25s [high] {} true"
    );
}

#[test]
fn invalid_arguments_are_refused_with_a_pointer() {
    let zoo = Zoo::start();
    let cases = json!([
        ["of_numbers", {"o": 256}, "/o", "an integer from 0 to 255"],
        ["of_numbers", {"i": "1"}, "/i", "found the string \"1\""],
        ["of_numbers", {"i": 1.5}, "/i", "found the number 1.5"],
        ["of_numbers", {"l": 9007199254740992_u64}, "/l", "as a string"],
        ["of_numbers", {"ul": "-1"}, "/ul", "from 0 to 18446744073709551615"],
        ["of_numbers", {"f": 1e39}, "/f", "at most 3.4e38"],
        ["of_numbers", {"real": "inf"}, "/real", "\"Infinity\""],
        ["of_numbers", {"money": 0.1}, "/money", "a string such as"],
        ["of_numbers", {"yes": null}, "/yes", "true or false, found null"],
        ["of_numbers", {"a/b~": 1}, "/a~1b~0", "unknown member"],
        ["of_numbers", [], "", "an object or null"],
        ["of_others", {"c": "ab"}, "/c", "one character"],
        ["of_others", {"data": "*"}, "/data", "Base64"],
        ["of_others", {"rank": "mid"}, "/rank", "[\"low\", \"high\"]"],
        ["of_others", {"day": "2030-02-30"}, "/day", "a date"],
        ["of_others", {"moment": "2030-01-31T08:30:00"}, "/moment", "with an offset"],
        ["of_others", {"moment": "2300-01-01T00:00:00Z"}, "/moment", "to 2261"],
        ["of_others", {"span": "--1s"}, "/span", "an interval"],
        ["of_others", {"place": "z"}, "/place", "a host"],
        ["of_others", {"fault": {"code": 1}}, "/fault", "\"message\" is missing"],
        ["of_containers", {"triple": [1]}, "/triple", "length 3"],
        ["of_containers", {"by_number": {"x": []}}, "/by_number/x", "a key that is an integer"],
        ["of_containers", {"by_number": {"1": ["low", 2]}}, "/by_number/1/1", "found the number 2"],
        ["of_composites", {"count": true}, "/count", "found true"],
        ["of_composites", {"triple": ["low", null]}, "/triple", "an array of length 3"],
        ["of_composites", {"triple": null}, "/triple", "an array of length 3"],
        ["of_pair", ["mid", "1"], "/0", "[\"low\", \"high\"]"],
        ["of_shapes", [{"@class": "team"}], "/0/@class", "\"circle\""],
        ["of_shapes", [{"radius": 1}], "/0/radius", "unknown member"],
        ["of_team", {"players": [{"plays_for": {}}]}, "/players/0/plays_for", "inverse"],
        ["of_booking", {}, "", "\"code\" is missing"],
        ["of_team", {"@ref": ""}, "/@ref", "unknown member"],
        ["of_server", {"name": "nobody"}, "", "no farm::account is named"],
        ["of_blob", {"store": "files", "name": "none"}, "", "has no blob"],
    ]);
    for case in cases.as_array().unwrap() {
        let text = |place: usize| case[place].as_str().unwrap();
        let response = zoo
            .post(&format!("echo/main/{}", text(0)), json!({"value": case[1]}))
            .repeat();
        response.says(400, "bad_arguments", text(3));
        assert_eq!(response.json()["pointer"], format!("/value{}", text(2)));
    }
    for (body, text) in [
        (&b"{}"[..], "\"value\" is missing"),
        (b"[1]", "expected an object"),
        (b"{\"value\": null} x", "trailing characters"),
        (b"{\"value\": null, \"value\": null}", "given twice"),
        (
            b"{\"value\": {\"by_number\": {\"1\": [], \"01\": []}}}",
            "same value",
        ),
        (
            b"{\"value\": {\"by_price\": {\"1.5\": 1, \"1.50\": 2}}}",
            "same value",
        ),
        (b"{\"value\": {\"words\": [\"\\ud800\"]}}", "invalid JSON"),
        (b"{\"value\": {\"words\": [\"\xe9\"]}}", "not in UTF-8"),
        (b"\xff\xfe{\0}\0", "UTF-16"),
    ] {
        zoo.post("echo/main/of_containers", "")
            .body(body)
            .send()
            .says(400, "bad_arguments", text);
    }
    zoo.get("echo/main/chain?length=1&length=2")
        .send()
        .says(400, "bad_arguments", "given twice");
    zoo.get("echo/main/chain?length=%ff")
        .send()
        .says(400, "bad_arguments", "UTF-8");
    zoo.post("echo/main/chain?length=1", "{}")
        .send()
        .says(400, "bad_request", "POST in the body");
}

#[test]
fn objects_keep_their_cycles_and_their_secrets() {
    let zoo = Zoo::start();
    let team = echo(
        &zoo,
        "of_team",
        &json!({"name": "t", "players": [{"name": "p"}]}),
    );
    assert_eq!(
        team,
        json!({"name": "t", "players": [{"name": "p", "plays_for": {"@ref": ""}}]})
    );
    let player = echo(
        &zoo,
        "of_player",
        &json!({"name": "p", "plays_for": {"players": [{"name": "q"}]}}),
    );
    let players = json!([{"name": "q", "plays_for": {"@ref": "/plays_for"}}, {"@ref": ""}]);
    assert_eq!(player["plays_for"]["players"], players);
    let shared = json!({"@class": "shape", "label": "shared"});
    assert_eq!(
        zoo.get("echo/main/twice").send().result(),
        json!([shared, shared])
    );
    assert_eq!(
        zoo.get("echo/main/with_secrets").send().result(),
        json!({"before": 1, "after": 2})
    );
    assert!(
        zoo.get("echo/main/chain?length=64")
            .send()
            .result()
            .is_object()
    );

    let hidden = zoo
        .get("echo/main/lookup?key=7")
        .send()
        .problem(422, "no_such_element");
    assert!(!hidden.to_string().contains("secret"), "{hidden}");
    zoo.hosts
        .wait_for_log("gateway: echo.lookup raised no_such_element");
    zoo.get("echo/main/chain?length=65")
        .send()
        .says(422, "precondition_failed", "length <= 64");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn result_without_a_json_form_is_an_error_of_the_server() {
    let zoo = Zoo::start();
    for (call, why) in [
        ("too_deep", "64 levels"),
        ("several", "several objects"),
        ("large?mebibytes=17&is_shared=true", "16 MiB"),
    ] {
        zoo.get(&format!("shelf/main/{call}"))
            .send()
            .says(500, "no_json_form", why);
    }
    zoo.get("shelf/main/large?mebibytes=5&is_shared=false")
        .send()
        .says(422, "resource_exhausted", "4 MiB");
}

#[test]
#[cfg(feature = "slow")]
fn gateway_of_a_later_version_converts_to_its_own_classes() {
    use crate::hosts::ZOO;
    let zoo = Zoo::with([ZOO, ZOO, env!("CARGO_BIN_EXE_later-zoo")], "shelf");
    let item = json!({"value": {"rank": "high", "count": 3, "weight": 2.5}});
    let same = zoo
        .at(2, "POST /shelf/main/same")
        .json(item)
        .repeat()
        .result();
    assert_eq!(
        same,
        json!({"rank": "high", "name": "", "count": "3", "weight": 0.0})
    );
    let stock = |host| {
        let request = zoo.at(host, "POST /shelf/main/stock");
        let request = request.json(json!({"value": {"count": 3}}));
        request.key("one").repeat().result()
    };
    assert_eq!([stock(0), stock(2)], ["1", "1"]);
    let parcel = zoo.at(2, "GET /shelf/main/wrapped").repeat().result();
    assert_eq!(parcel["note"], "");
    zoo.at(2, "GET /shelf/main/added")
        .send()
        .says(503, "unavailable", "no such method");
    // The later version has changed the result, has added a parameter, and lacks the third method.
    for (method, arguments, first) in [
        ("price", json!({}), json!(7)),
        ("pay", json!({"amount": 5}), json!(5)),
        ("clear", json!({}), json!(["done"])),
    ] {
        let path = format!("POST /shelf/main/{method}");
        let request = |host, key| zoo.at(host, &path).json(arguments.clone()).key(key);
        assert_eq!(request(0, method).repeat().result(), first);
        assert_eq!(request(2, method).send().result(), first);
        request(2, "unused")
            .send()
            .says(503, "unavailable", "program");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn malformed_and_long_texts_are_answered_for_every_type() {
    let zoo = Zoo::start();
    let long = ["0", "_", "9"].map(|it| format!("0{}1", it.repeat(100_000)));
    let mut short = [1, 30]
        .into_iter()
        .flat_map(cmsl_harness::distorted_texts)
        .step_by(7);
    for method in ["of_numbers", "of_others", "of_containers"] {
        for (name, zero) in echo(&zoo, method, &json!({})).as_object().unwrap() {
            let unit = if name == "span" { "s" } else { "" };
            let long = long.iter().map(|it| format!("{it}{unit}"));
            for text in long.chain(short.by_ref().take(15)) {
                let value = match zero {
                    Value::Array(_) => json!([text]),
                    Value::Object(_) => json!({text: 1}),
                    _ => json!(text),
                };
                let request = zoo.post(
                    &format!("echo/main/{method}"),
                    json!({"value": {name: value}}),
                );
                let status = request.repeat().status;
                assert!([200, 400].contains(&status), "{name}: {status}");
            }
        }
    }
}

#[test]
fn constant_initial_values_fill_gaps_and_decimals_may_have_exponents() {
    let zoo = Zoo::start();
    let echo = |value| {
        zoo.post("echo/main/of_booking", json!({"value": value}))
            .repeat()
    };
    assert_eq!(
        echo(json!({"code": "c"})).result(),
        json!({"seats": 1, "price": "-1.50", "ranks": ["high"], "note": "", "code": "c"})
    );
    for (given, expected) in [
        ("0E-8", "0.00000000"),
        ("1E+3", "1000"),
        ("-1.25e1", "-12.5"),
        ("1.25e2", "125"),
        ("12e-3", "0.012"),
    ] {
        assert_eq!(
            echo(json!({"code": "c", "price": given})).result()["price"],
            expected
        );
    }
    for wrong in ["1e29", "1e-29", "1e", "e1", "1e1e1", "1e999999999999"] {
        echo(json!({"code": "c", "price": wrong})).problem(400, "bad_arguments");
    }
}
