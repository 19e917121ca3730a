//! Tests of `review` on a state in which an owner refers to a pet that does not refer back.

use super::*;
use crate::class::{Attribute, Class};
use crate::definition::Classes;
use crate::heap::Writes;
use crate::reference::Ref;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Writer;

#[derive(Clone, Default)]
struct Keeper {
    pet: Ref<Pet>,
}

impl Class for Keeper {
    const INFO: ClassInfo = ClassInfo::of::<Keeper>("keeper")
        .with(&[("pet", "pet")])
        .formerly(&[("animal", "pet")])
        .with_inverses(&[(0, "keeper::pet", "pet::of")]);

    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        each(&self.pet);
    }
}

#[derive(Clone, Default)]
struct Owner {
    base: Keeper,
}

impl Class for Owner {
    const INFO: ClassInfo = ClassInfo::of::<Owner>("owner")
        .with(Keeper::INFO.attributes)
        .formerly(Keeper::INFO.former)
        .with_inverses(Keeper::INFO.inverses);

    fn base(&self) -> Option<&dyn Object> {
        Some(&self.base)
    }

    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        self.base.attributes(each);
    }
}

#[derive(Clone, Default)]
struct Pet {
    of: Ref<Keeper>,
}

impl Class for Pet {
    const INFO: ClassInfo = ClassInfo::of::<Pet>("pet")
        .with(&[("of", "keeper")])
        .with_inverses(&[(0, "pet::of", "keeper::pet")]);

    fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
        each(&self.of);
    }
}

/// Whether `review` accepts such a state if its recorded rules name `relation` as the inverse of
/// the attribute `pet::of`.
fn is_accepted(relation: &str) -> bool {
    const CLASSES: &[ClassInfo] = &[Keeper::INFO, Owner::INFO, Pet::INFO];
    let heap: &mut Heap = &mut Heap::<()>::new(Classes::of(CLASSES));
    let pet = Ref::local(heap.create(Box::new(Pet::default())));
    let base = Keeper { pet };
    let root = heap.create(Box::new(Owner { base }));
    heap.set_own(root);
    let recorded =
        format!("{RULES_MARK}\nowner inverse {relation} pet::of\npet inverse pet::of {relation}");
    heap.definitions
        .write_rules(0, &recorded, &mut Writer::new());
    heap.review(&of(&Owner::INFO, CLASSES)).is_ok()
}

#[test]
fn an_inverse_is_not_new_when_its_relation_is_moved_or_renamed() {
    for relation in [
        "keeper::pet",
        "owner::pet",
        "keeper::animal",
        "owner::animal",
    ] {
        assert!(is_accepted(relation), "{relation}");
    }
}

#[test]
fn an_inverse_of_another_relation_is_new() {
    assert!(!is_accepted("owner::toy"));
}

#[test]
fn new_inverse_must_also_hold_after_the_abort_of_a_prepared_block() {
    const CLASSES: &[ClassInfo] = &[Keeper::INFO, Owner::INFO, Pet::INFO];
    let is_accepted = |block| {
        let heap: &mut Heap = &mut Heap::<()>::new(Classes::of(CLASSES));
        heap.start(Some(RULES_MARK), Writes::Logged);
        let pet = Ref::local(heap.create(Box::new(Pet::default())));
        let root = heap.create(Box::new(Owner {
            base: Keeper { pet },
        }));
        heap.set_own(root);
        assert!(heap.complete().is_ok());
        heap.definitions
            .write_rules(0, RULES_MARK, &mut Writer::new());
        heap.keep_images(block);
        heap.start(None, Writes::Compared);
        let owner: &mut dyn std::any::Any = heap.change(root).unwrap();
        *owner.downcast_mut().unwrap() = Owner::default();
        assert!(heap.complete().is_ok());
        heap.review(&of(&Owner::INFO, CLASSES)).is_ok()
    };
    assert!(is_accepted(None));
    assert!(!is_accepted(Some((ServerId(1), 1))));
}
