//! The sensors' tables of aircraft, which must not grow with the length of a feed.

use crate::addresses::Addresses;
use crate::recent::Recent;
use std::rc::Rc;

const SECOND: i64 = 1_000_000;

#[test]
fn aircraft_that_are_no_longer_heard_are_dropped() {
    let (mut table, alive) = (Recent::<Option<Rc<()>>>::default(), Rc::new(()));
    // A new aircraft appears every second for an hour, and one aircraft stays.
    *table.renew(0, 0) = Some(Rc::clone(&alive));
    for address in 1..=3600 {
        let time = i64::from(address) * SECOND;
        *table.renew(time, address) = Some(Rc::clone(&alive));
        assert!(table.renew(time, 0).is_some());
        assert!(Rc::strong_count(&alive) < 130);
    }
    assert!(table.find(3600 * SECOND, 3540).is_some());
    assert!(table.find(3600 * SECOND, 3539).is_none());
    assert!(table.renew(3600 * SECOND, 3539).is_none());
}

#[test]
fn each_address_is_counted_once() {
    let mut addresses = Addresses::default();
    for address in (0..10_000).chain(5_000..15_000).chain([(1 << 25) - 1]) {
        addresses.insert(address);
    }
    assert_eq!(addresses.count(), 15_001);
}
