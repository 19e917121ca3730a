//! References whose declared class this program may lack, or may have given other bases.

use crate::graph::tag;
use crate::reference::{Handle, Ref, Target};
use crate::remote::keyed::KeyedServer;
use crate::value::collection::lexicographic;
use crate::value::order::Insertion;
use crate::value::{Key, Value};
use crate::{Damaged, Decoder, Encoder, Tracer};
use std::cmp::Ordering;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// The handle of an object. Without a declared class, it is known only once the object has been decoded.
pub(crate) type LateHandle = Arc<OnceLock<Handle>>;

#[derive(Clone)]
enum Element {
    Object(u64, LateHandle),
    /// Null, a server or a key.
    Other(Ref<()>),
}

impl Element {
    fn read(tag: u8, from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        match tag {
            tag::OBJECT => from.late_handle().map(|(id, it)| Self::Object(id, it)),
            _ => from.element(tag, None).map(Self::Other),
        }
    }

    fn resolved(&self) -> Ref<()> {
        match self {
            Self::Object(_, handle) => handle.get().copied().map_or_else(Ref::null, Ref::local),
            Self::Other(other) => other.clone(),
        }
    }

    fn order(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Object(one, _), Self::Object(other, _)) => one.cmp(other),
            (Self::Other(one), Self::Other(other)) => one.cmp(other),
            (Self::Object(..), Self::Other(_)) => Ordering::Less,
            (Self::Other(_), Self::Object(..)) => Ordering::Greater,
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct AnyReference {
    elements: Vec<Element>,
    is_group: bool,
}

impl AnyReference {
    fn resolved(&self) -> Ref<()> {
        let mut all = self.elements.iter().map(Element::resolved);
        match self.is_group {
            true => Ref::of(Target::many(all.map(|it| it.target).collect())),
            false => all.next().unwrap_or_default(),
        }
    }
}

impl PartialEq for AnyReference {
    fn eq(&self, other: &Self) -> bool {
        self.order(other).is_eq()
    }
}

impl Value for AnyReference {
    const REFERENCES: bool = true;

    fn write(&self, out: &mut Encoder) {
        out.reference(&self.resolved());
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        let tag = from.reader().u8()?;
        let is_group = tag == tag::GROUP;
        let elements = match is_group {
            true => (0..from.reader().count(1)?)
                .map(|_| Element::read(from.reader().u8()?, from))
                .collect::<Result<_, _>>()?,
            false => vec![Element::read(tag, from)?],
        };
        Ok(Self { elements, is_group })
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        tracer.reference(&self.resolved());
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.resolved().target.write(f)
    }
}

impl Key for AnyReference {
    type Order = Insertion;

    fn order(&self, other: &Self) -> Ordering {
        lexicographic(&self.elements, &other.elements, Element::order)
    }
}

#[derive(Clone, Default)]
pub(super) struct AnyKeyed(Option<KeyedServer>);

impl PartialEq for AnyKeyed {
    fn eq(&self, other: &Self) -> bool {
        self.order(other).is_eq()
    }
}

impl Value for AnyKeyed {
    fn write(&self, out: &mut Encoder) {
        out.keyed(self.0);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        from.unchecked_keyed().map(Self)
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl Key for AnyKeyed {
    type Order = Insertion;

    fn order(&self, other: &Self) -> Ordering {
        let [own, other] = [self, other].map(|it| it.0.map(|server| server.partitions));
        own.cmp(&other)
    }
}
