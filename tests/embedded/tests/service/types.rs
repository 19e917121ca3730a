//! Conversion of values and exceptions between Rust and CMSL.

use crate::bank::{self, AccountError, Grade, Node, TellerClient, TellerError};
use crate::values::{self, Colour, EchoClient, Item};
use crate::work::{self, Invoice, OfficeClient};
use crate::{SECOND, account};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

/// The match is exhaustive, which shows that exceptions caught inside the method get no variant.
fn shown(error: AccountError) -> String {
    match error {
        AccountError::Overdrawn(overdrawn) => format!("by {}", overdrawn.by),
        AccountError::Refused(refused) => refused.message,
        AccountError::Other_(_) => "the program's other".to_owned(),
        AccountError::PreconditionFailed(failure) => failure.position,
        AccountError::Other(failure) => failure.class,
        AccountError::ServerFailed(failure) | AccountError::OutcomeUnknown(failure) => {
            panic!("{failure}")
        }
    }
}

#[tokio::test]
async fn exceptions_are_variants_with_their_attributes() {
    let cluster = bank::testing::cluster(3).await;
    let account = account(&cluster).await;
    for (amount, expected) in [
        (7, "by 7"),
        (0, "nothing"),
        (1, "the program's other"),
        (i64::MIN, "arithmetic_error"),
    ] {
        assert_eq!(shown(account.take(amount).await.unwrap_err()), expected);
    }
    let position = shown(account.add(0).await.unwrap_err());
    assert!(
        position.starts_with("tests/service/bank.cmsl:34:"),
        "{position}"
    );
    let teller = TellerClient::create(&cluster).await.unwrap();
    let passed_on = teller.collect(&account, 3).await.unwrap_err();
    assert_eq!(passed_on.to_string(), "overdrawn: too much");
    assert!(matches!(passed_on, TellerError::Overdrawn(overdrawn) if overdrawn.by == 3));
}

#[tokio::test]
async fn times_convert_to_rust_types_or_raise_an_exception() {
    let cluster = bank::testing::cluster(3).await;
    let account = account(&cluster).await;
    let (before, after) = (UNIX_EPOCH - SECOND, UNIX_EPOCH + Duration::from_nanos(1));
    assert_eq!(
        account.between(before, after).await,
        Ok(Duration::new(1, 1))
    );
    assert_eq!(
        shown(account.between(after, before).await.unwrap_err()),
        "bad_cast"
    );
    let endless = account.add_slowly(1, Duration::MAX).await.unwrap_err();
    assert_eq!(
        endless.to_string(),
        "arithmetic_error: an interval must not exceed 292 years"
    );
    let node = Node {
        level: Grade::Gold,
        since: after,
        term: SECOND,
        bytes: vec![0, 255],
    };
    let json = serde_json::to_string(&account.same(&node).await.unwrap()).unwrap();
    assert_eq!(serde_json::from_str::<Node>(&json).unwrap(), node);
}

#[tokio::test]
async fn optionals_and_tuples_round_trip() {
    let cluster = values::testing::cluster(1).await;
    let echo = EchoClient::create(&cluster, "hello").await.unwrap();
    assert_eq!(echo.maybe(Some("")).await, Ok(Some(String::new())));
    assert_eq!(echo.maybe(None).await, Ok(None));
    let pair = Some((Colour::Blue, vec![1, 2]));
    assert_eq!(echo.pair(pair.clone()).await, Ok(pair));
    let table = BTreeMap::from([
        ((1, "a".to_owned()), None),
        ((1, "b".to_owned()), Some(0.5)),
    ]);
    assert_eq!(echo.table(&table).await, Ok(table));
    let one = Some(Box::new(Item {
        name: "one".to_owned(),
        ..Item::default()
    }));
    assert_eq!(echo.swapped((one.clone(), None)).await, Ok((None, one)));
}

#[tokio::test]
async fn times_in_optionals_and_tuples_are_text_in_json() {
    let cluster = work::testing::cluster(1).await;
    let office = OfficeClient::create(&cluster).await.unwrap();
    let given = json!({"paid": null, "last": [2, "1970-01-01T00:00:01Z"]});
    let reminder: work::Reminder = serde_json::from_value(given).unwrap();
    let reminder = office.paid(&reminder).await.unwrap();
    assert_eq!(
        serde_json::to_value(reminder).unwrap(),
        json!({"paid": "1970-01-01", "last": [2, "1970-01-01T00:00:01Z"]})
    );
    assert_eq!(work::Reminder::default().last, (0, UNIX_EPOCH));
}

#[tokio::test]
async fn collections_objects_and_servers_round_trip() {
    let cluster = values::testing::cluster(1).await;
    let echo = EchoClient::create(&cluster, "hello").await.unwrap();
    assert_eq!(echo.char_of('ß').await, Ok('ß'));
    assert_eq!(echo.r#type(1, 2, 3).await, Ok(6));
    assert_eq!(
        echo.timestamp_of(UNIX_EPOCH - SECOND).await,
        Ok(UNIX_EPOCH - SECOND)
    );
    let lists = vec![vec!["a".to_owned()], Vec::new()];
    assert_eq!(echo.lists(&lists).await, Ok(lists));
    let maps = BTreeMap::from([(Colour::Blue, vec![1.5]), (Colour::Green, Vec::new())]);
    assert_eq!(echo.maps(&maps).await, Ok(maps));
    let sets = BTreeSet::from(["x".to_owned(), "y".to_owned()]);
    assert_eq!(echo.sets(&sets).await, Ok(sets));
    assert_eq!(echo.bags(&[3, 1, 3]).await, Ok(vec![1, 3, 3]));
    let part = Item {
        prices: BTreeMap::from([("euro".to_owned(), 2.5)]),
        marks: BTreeSet::from(['a', 'b']),
        counts: vec![1, 1],
        ..Item::default()
    };
    // Large enough to trigger a garbage collection.
    let whole = Item {
        next: Some(Box::new(part.clone())),
        parts: vec![part.clone(); 10_000],
        ..Item::default()
    };
    assert_eq!(echo.both(&part, &whole).await, Ok(vec![part, whole]));
    assert_eq!(echo.first(None).await, Ok(None));
    let passed = echo.other(&echo).await.unwrap().unwrap();
    assert_eq!(passed.greet("you").await.unwrap(), "hello you");
    assert!(
        echo.local()
            .await
            .unwrap_err()
            .to_string()
            .contains("is not a server")
    );
    passed.delete().await.unwrap();
    assert!(matches!(
        echo.int_of(1).await,
        Err(values::EchoError::ServerFailed(_))
    ));
}

#[tokio::test]
async fn times_and_bytes_are_text_in_the_forms_for_an_api() {
    let given = json!({
        "total": "10.05", "sent": "1969-12-31T23:30:00.25-01:00", "at": "08:30:00", "term": "1.5s", "seal": "AP8=",
        "visits": { "2024-02-29": ["1969-07-20t20:17:40z"] }, "numbers": [1],
    });
    let invoice: Invoice = serde_json::from_value(given.clone()).unwrap();
    assert_eq!(invoice.sent, UNIX_EPOCH + Duration::from_millis(1_800_250));
    let cluster = work::testing::cluster(1).await;
    let office = OfficeClient::create(&cluster).await.unwrap();
    let taxed = office
        .taxed(&invoice, "0.1".parse().unwrap())
        .await
        .unwrap();
    let expected = json!({
        "total": "11.06", "sent": "1970-01-01T00:30:00.25Z", "at": "08:30:00", "term": "1.5s", "seal": "AP8=",
        "visits": { "2024-02-29": ["1969-07-20T20:17:40Z"] }, "numbers": [1],
    });
    assert_eq!(serde_json::to_value(taxed).unwrap(), expected);
    for (field, text) in [
        ("sent", "2024-01-01T10:00:00"),
        ("sent", "2023-02-29T10:00:00Z"),
        ("at", "24:00:00"),
        ("term", "-1s"),
        ("seal", "?"),
    ] {
        let mut wrong = given.clone();
        wrong[field] = text.into();
        let why = serde_json::from_value::<Invoice>(wrong)
            .unwrap_err()
            .to_string();
        assert!(
            why.starts_with("expected a value such as") && why.contains(text),
            "{why}"
        );
    }
}

#[tokio::test]
async fn a_reused_request_id_differs_from_a_failed_precondition() {
    let cluster = bank::testing::cluster(3).await;
    let account = account(&cluster).await;
    account.add(1).request_id("first").await.unwrap();
    for (amount, id, is_reused) in [(2, "first", true), (0, "second", false)] {
        let Err(AccountError::PreconditionFailed(failure)) =
            account.add(amount).request_id(id).await
        else {
            panic!("{id} was accepted");
        };
        assert_eq!(failure.is_reused_request_id(), is_reused);
    }
}

#[tokio::test]
async fn a_class_of_another_program_is_refused_at_once() {
    let cluster = bank::testing::cluster(1).await;
    let start = cluster.now();
    for refused in [
        OfficeClient::find_or_create(&cluster, "office")
            .await
            .unwrap_err(),
        OfficeClient::find(&cluster, "office").await.unwrap_err(),
    ] {
        assert!(refused.message.contains("`import` both"), "{refused}");
    }
    assert!(cluster.now() < start + SECOND);
}
