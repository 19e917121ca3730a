//! Tests of the request that `find` sends.

use super::searched_classes;
use crate::class::{Class, ClassInfo};
use crate::context::{Code, Context};

#[derive(Clone, Default)]
struct Shop;

impl Class for Shop {
    const INFO: ClassInfo = ClassInfo::of::<Shop>("shop");
}

#[test]
fn find_ignores_the_order_of_declarations_except_in_legacy_calls() {
    static CODE: Code = Code {
        classes: &[
            ClassInfo::of::<Shop>("kiosk"),
            Shop::INFO,
            ClassInfo::of::<Shop>("store").renamed(&["bakery"]),
        ],
        positions: &[],
    };
    let mut cx = Context::of_replica(&CODE);
    let sorted = ["shop", "bakery", "store", "kiosk"];
    assert_eq!(
        searched_classes(Shop::INFO.name, ClassInfo::derives_from::<Shop>, &cx),
        sorted
    );
    cx.is_legacy_call = true;
    let declared = ["shop", "kiosk", "bakery", "store"];
    assert_eq!(
        searched_classes(Shop::INFO.name, ClassInfo::derives_from::<Shop>, &cx),
        declared
    );
}
