//! Entity tags, conditional requests and ranges, as RFC 9110 defines them.

use crate::problem::{self, Problem};
use crate::routes::headers::number;
use axum::http::header::{
    CONTENT_RANGE, IF_MATCH, IF_NONE_MATCH, IF_RANGE, IF_UNMODIFIED_SINCE, RANGE,
};
use axum::http::{HeaderMap, HeaderName};
use cmsl_runtime::blob::{Condition, Tag, Tags};
use std::ops::Range;

pub fn entity_tag(tag: Tag) -> String {
    format!("\"{tag:016x}\"")
}

/// Accepts a tag without its quotes, which shells remove.
fn parse(text: &str) -> Option<Tag> {
    Tag::from_str_radix(text.trim_matches('"'), 16).ok()
}

/// Returns the listed tags, without those that no blob can have. `If-Match` does not accept weak tags.
fn tags(headers: &HeaderMap, name: &HeaderName) -> Option<Tags> {
    let lines = headers
        .get_all(name)
        .into_iter()
        .filter_map(|it| it.to_str().ok());
    let listed = Vec::from_iter(lines.flat_map(|it| it.split(',')).map(str::trim));
    let tag = |text: &&str| {
        parse(
            text.strip_prefix("W/")
                .filter(|_| name == IF_NONE_MATCH)
                .unwrap_or(text),
        )
    };
    headers
        .contains_key(name)
        .then(|| match listed.contains(&"*") {
            true => Tags::Any,
            false => Tags::Listed(listed.iter().filter_map(tag).collect()),
        })
}

pub fn condition(headers: &HeaderMap) -> Condition {
    Condition {
        among: tags(headers, &IF_MATCH),
        not_among: tags(headers, &IF_NONE_MATCH),
    }
}

/// Whether the tags of a condition include that of an existing blob, which has none before cluster version 4.
pub fn includes(tags: &Tags, tag: Option<Tag>) -> bool {
    tag.map_or(*tags == Tags::Any, |tag| tags.contains(tag))
}

pub fn failed() -> Problem {
    Problem::new(
        problem::CONDITION_FAILED,
        "the blob does not satisfy `If-Match` or `If-None-Match`",
    )
}

/// Returns the condition of a write. Refuses the headers that the write would have to ignore.
pub fn of_write(headers: &HeaderMap, has_tags: bool) -> Result<Option<Condition>, Problem> {
    let refused = |detail: String| Err(Problem::new(problem::BAD_REQUEST, detail));
    if let Some(name) = [CONTENT_RANGE, IF_UNMODIFIED_SINCE]
        .iter()
        .find(|it| headers.contains_key(*it))
    {
        return refused(format!(
            "the header `{name}` is not supported: a write affects the whole blob, and blobs have no dates"
        ));
    }
    match Some(condition(headers)).filter(|it| *it != Condition::default()) {
        Some(_) if !has_tags => refused(
            "`if-match` and `if-none-match` need cluster version 4; finish the upgrade first"
                .to_owned(),
        ),
        condition => Ok(condition),
    }
}

/// Returns the part of a blob that the request asks for, or `None` for the whole blob. As RFC 9110 permits, that is
/// also the answer to several ranges or an invalid one.
pub fn range(
    headers: &HeaderMap,
    size: u64,
    tag: Option<Tag>,
) -> Result<Option<Range<u64>>, Problem> {
    let is_current = headers
        .get(IF_RANGE)
        .is_none_or(|it| tag.is_some() && it.to_str().ok().and_then(parse) == tag);
    let asked = || {
        let (unit, range) = headers.get(RANGE)?.to_str().ok()?.split_once('=')?;
        (unit.eq_ignore_ascii_case("bytes") && is_current).then_some(())?;
        Some(match range.trim().split_once('-')? {
            ("", count) => size.saturating_sub(number(count)?)..size,
            (first, "") => number(first)?..size,
            (first, last) => {
                let (first, last) = (number(first)?, number(last)?);
                (first <= last).then_some(first..last.saturating_add(1).min(size))?
            }
        })
    };
    match asked() {
        Some(range) if range.is_empty() => {
            let problem = Problem::new(
                problem::RANGE_NOT_SATISFIABLE,
                format!("the blob has {size} bytes"),
            );
            Err(problem.with_header(CONTENT_RANGE, &format!("bytes */{size}")))
        }
        range => Ok(range),
    }
}
