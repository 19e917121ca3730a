//! The decisions of a host that compares its fragment files with the map.

use super::{Layout, Name, Page, StripeKey};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::random::Random;
use std::ops::Range;

/// Sorts out the files of `host` that the page does not name. Returns those that can be deleted, and those that a
/// writer may still commit.
///
/// The files must lie in the page's range, and must have been listed before the page was requested. Their epochs were
/// then opened before the page's state, so an epoch that is not open in that state is closed for ever.
#[must_use]
pub fn garbage(files: &[Name], host: HostId, page: &Page) -> (Vec<Name>, Vec<Name>) {
    let is_named = |file: &Name| {
        let at = page.stripes.binary_search_by_key(&file.key, |it| it.key);
        let stripe = at.ok().and_then(|at| page.stripes.get(at));
        stripe.and_then(|it| it.locate(file.store, file.index)) == Some((host, *file))
    };
    let unnamed = files
        .iter()
        .filter(|file| !page.is_pinned && !is_named(file));
    unnamed.partition(|file| page.epochs.binary_search(&file.id.epoch).is_err())
}

/// Whether a stripe's turn to be scrubbed falls into `interval`. Each stripe has a fixed, pseudo-random time in the
/// scrub period, so the load is even and no progress has to be stored.
#[must_use]
pub fn is_due_for_scrub(layout: &Layout, key: StripeKey, interval: &Range<Time>) -> bool {
    let period = i64::try_from(layout.scrub_period.as_nanos()).unwrap_or(i64::MAX);
    let phase = Random::new(key.blob.rotate_left(32) ^ key.stripe).below(period.unsigned_abs());
    let round = |time: Time| {
        time.nanos()
            .saturating_sub_unsigned(phase)
            .div_euclid(period)
    };
    round(interval.start) < round(interval.end)
}
