//! The conversions of text behind `parse_…`, serde and the gateway, on malformed and long input.

use cmsl_harness::distorted_texts;
use cmsl_runtime::embed::generated::api::{self, Form};
use cmsl_runtime::value::{Decimal, Text};

/// A parser that calls itself for each byte of a long text overflows this stack.
const STACK_BYTES: usize = 128 << 10;

fn parse(text: String) {
    let string = Text::from(text.as_str());
    drop((string.to_integer(), string.to_double()));
    if let Ok(number) = string.to_decimal() {
        assert_eq!(number.to_string().parse(), Ok(number));
        assert_eq!(number.to_string().parse::<f64>(), text.trim().parse());
    }
    drop(api::Timestamp::read(text.clone()));
    drop(api::Date::read(text.clone()));
    drop(api::Time::read(text.clone()));
    drop(api::Interval::read(text.clone()));
    drop(api::Base64::read(text));
}

#[test]
fn no_text_panics_or_overflows_the_stack() {
    let texts = [1, 2, 9, 29, 300, 5000]
        .into_iter()
        .flat_map(distorted_texts);
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread
        .spawn(|| texts.for_each(parse))
        .unwrap()
        .join()
        .unwrap();
}

#[test]
fn decimal_can_have_any_number_of_leading_zeros() {
    let zeros = "0".repeat(1 << 20);
    for (sign, digits, expected) in [("-", "1.50", "-1.50"), ("+", ".5", "0.5"), ("", "", "0")] {
        let number: Decimal = format!("{sign}{zeros}{digits}").parse().unwrap();
        assert_eq!(number.to_string(), expected);
    }
    for invalid in ["0-1", "--1", "-+1", "-", ".", "0_1"] {
        assert!(invalid.parse::<Decimal>().is_err(), "{invalid}");
    }
}
