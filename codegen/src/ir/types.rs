//! Types and ids.
//!
//! A [`Type`] is a small `Copy` value that is cheap to compare. Nested types, such as the element
//! type of a list, are ids into the program's interner, [`Types`], so equal types have equal ids.

use std::collections::BTreeMap;

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident;)*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
            pub struct $name(pub u32);

            impl $name {
                #[must_use]
                pub fn index(self) -> usize {
                    self.0 as usize
                }

                /// Returns the id for a table index. The limit on source size keeps every table
                /// well below 2³² entries.
                #[must_use]
                pub fn at(index: usize) -> Self {
                    Self(u32::try_from(index).unwrap_or(u32::MAX))
                }
            }
        )*
    };
}

ids! {
    /// An index into `Program::classes`.
    ClassId;
    /// An index into `Program::enums`.
    EnumId;
    /// An index into `Program::functions`.
    FunctionId;
    /// An index into `Program::methods`.
    MethodId;
    /// An index into `Program::constructors`.
    ConstructorId;
    /// An index into `Program::fields`.
    FieldId;
    /// An index into `Program::globals`.
    GlobalId;
    /// An index into `Body::locals`, which includes the parameters.
    LocalId;
    /// An index into `Program::modules`. Index 0 is the unnamed root module.
    ModuleId;
    /// An index into [`Types`].
    TypeId;
    /// An index into the tuples of [`Types`].
    TupleId;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub enum Type {
    /// The type of a call that returns no value.
    #[default]
    Void,
    Boolean,
    /// A Unicode scalar value.
    Char,
    /// An unsigned 8-bit integer.
    Octet,
    /// A signed 16-bit integer.
    Short,
    /// A signed 32-bit integer.
    Int,
    /// A signed 64-bit integer.
    Long,
    UnsignedShort,
    UnsignedInt,
    UnsignedLong,
    /// A signed 128-bit integer, in which an `unsigned long` meets a signed integer. No variable has
    /// this type.
    Wide,
    /// An exact decimal number. It does not count as a [number](Type::is_number).
    Decimal,
    /// The id of a timer.
    Timer,
    /// A 32-bit IEEE floating-point number.
    Float,
    /// A 64-bit IEEE floating-point number.
    Double,
    String,
    /// An immutable sequence of octets.
    Bytes,
    /// A nullable reference to a blob in a blob store.
    Blob,
    Date,
    /// A time of day.
    Time,
    /// A point in time, in UTC with nanosecond resolution.
    Timestamp,
    /// A duration.
    Interval,
    /// A host of the cluster.
    Host,
    /// The predefined value type with the members `code` and `message`.
    Error,
    Enum(EnumId),
    /// A nullable reference to one or more objects of the class or its subclasses. If
    /// [`Class::may_be_server`](super::Class) is set, it may also refer to a server.
    Class(ClassId),
    /// A nullable reference to a keyed server of this server class or of a subclass.
    Keyed(ClassId),
    Set(TypeId),
    Bag(TypeId),
    List(TypeId),
    Map(TypeId, TypeId),
    /// The type of a variable declared as `T name[n]`, which holds its n elements by value. The
    /// length belongs to the declaration and is not part of the type.
    Array(TypeId),
    /// `future<T>`, where T is `void` if the method returns no value. Look up T with
    /// [`Types::element`], because it may be inferred after this type is created.
    Future(TypeId),
    /// A value of the type, or `null`. The type has no `null` of its own. Like a tuple, it contains no future
    /// and no `extern` object.
    Optional(TypeId),
    /// Look up the types of its elements with [`Types::tuple`].
    Tuple(TupleId),
    /// The type of an erroneous expression during checking. Never occurs in a checked program.
    Poison,
    /// The type of `null` or of a collection literal until its context determines another. In `Types`, it also marks a
    /// future's result type that has yet to be inferred. Never occurs in a checked program.
    Null,
}

impl Type {
    /// Whether this is an integer type. Integer arithmetic is checked for overflow.
    #[must_use]
    pub fn is_integer(self) -> bool {
        matches!(
            self,
            Self::Octet
                | Self::Short
                | Self::Int
                | Self::Long
                | Self::UnsignedShort
                | Self::UnsignedInt
                | Self::UnsignedLong
                | Self::Wide
        )
    }

    #[must_use]
    pub fn is_number(self) -> bool {
        self.is_integer() || matches!(self, Self::Float | Self::Double)
    }

    #[must_use]
    pub fn is_unsigned(self) -> bool {
        matches!(
            self,
            Self::Octet | Self::UnsignedShort | Self::UnsignedInt | Self::UnsignedLong
        )
    }

    /// Whether `null` is a value of this type.
    #[must_use]
    pub fn is_nullable(self) -> bool {
        matches!(
            self,
            Self::Class(_) | Self::Keyed(_) | Self::Blob | Self::Optional(_)
        )
    }

    /// Returns the minimum and maximum value of an integer type.
    #[must_use]
    pub fn integer_range(self) -> Option<(i128, i128)> {
        Some(match self {
            Self::Octet => (0, u8::MAX.into()),
            Self::Short => (i16::MIN.into(), i16::MAX.into()),
            Self::Int => (i32::MIN.into(), i32::MAX.into()),
            Self::Long => (i64::MIN.into(), i64::MAX.into()),
            Self::UnsignedShort => (0, u16::MAX.into()),
            Self::UnsignedInt => (0, u32::MAX.into()),
            Self::UnsignedLong => (0, u64::MAX.into()),
            Self::Wide => (i128::MIN, i128::MAX),
            _ => return None,
        })
    }
}

/// The interner for types nested in other types.
#[derive(Clone, Debug, Default)]
pub struct Types {
    types: Vec<Type>,
    ids: BTreeMap<Type, TypeId>,
    /// The nesting depth of each entry in `types`.
    depths: Vec<usize>,
    tuples: Vec<Vec<Type>>,
    tuple_ids: BTreeMap<Vec<Type>, TupleId>,
}

impl Types {
    /// Returns the id of `ty`. Equal types get the same id.
    pub fn intern(&mut self, ty: Type) -> TypeId {
        if let Some(&id) = self.ids.get(&ty) {
            return id;
        }
        let id = TypeId::at(self.types.len());
        self.depths.push(self.depth(ty));
        self.types.push(ty);
        self.ids.insert(ty, id);
        id
    }

    /// Returns the type of the tuples with these elements.
    pub fn tuple_of(&mut self, elements: Vec<Type>) -> Type {
        let next = TupleId::at(self.tuples.len());
        let id = *self.tuple_ids.entry(elements.clone()).or_insert(next);
        if id == next {
            self.tuples.push(elements);
        }
        Type::Tuple(id)
    }

    /// Allocates a placeholder for a type that has yet to be inferred: the result type of a
    /// `future` that is declared without a type argument.
    pub fn unknown(&mut self) -> TypeId {
        let id = TypeId::at(self.types.len());
        self.depths.push(1);
        self.types.push(Type::Null);
        id
    }

    /// Returns the nesting depth of `ty`, which is 1 if it contains no other type.
    pub(crate) fn depth(&self, ty: Type) -> usize {
        let inner = |id: TypeId| self.depths.get(id.index()).copied().unwrap_or_default();
        match ty {
            Type::Map(key, value) => inner(key).max(inner(value)) + 1,
            Type::Set(id)
            | Type::Bag(id)
            | Type::List(id)
            | Type::Array(id)
            | Type::Future(id)
            | Type::Optional(id) => inner(id) + 1,
            Type::Tuple(id) => {
                let depths = self.tuple(id).iter().map(|it| self.depth(*it));
                depths.max().unwrap_or_default() + 1
            }
            _ => 1,
        }
    }

    /// Returns the maximum nesting depth of all interned types.
    pub(crate) fn depth_max(&self) -> usize {
        let tuples = self
            .tuple_ids
            .values()
            .map(|id| self.depth(Type::Tuple(*id)));
        self.depths
            .iter()
            .copied()
            .chain(tuples)
            .max()
            .unwrap_or_default()
    }

    /// Fills in a placeholder allocated by [`Types::unknown`].
    pub fn resolve(&mut self, id: TypeId, ty: Type) {
        if let Some(slot) = self.types.get_mut(id.index()) {
            *slot = ty;
        }
    }

    /// Whether any placeholder is still unresolved.
    pub(crate) fn has_unknown(&self) -> bool {
        self.types.contains(&Type::Null)
    }

    /// Resolves all remaining placeholders to `void`. They belong to futures that are never
    /// assigned.
    pub fn settle(&mut self) {
        for slot in &mut self.types {
            if *slot == Type::Null {
                *slot = Type::Void;
            }
        }
    }

    #[must_use]
    pub fn at(&self, id: TypeId) -> Type {
        self.types.get(id.index()).copied().unwrap_or(Type::Poison)
    }

    /// Returns the element type of a collection or array, the value type of a map, or the result
    /// type of a future.
    #[must_use]
    pub fn element(&self, ty: Type) -> Option<Type> {
        match ty {
            Type::Set(id)
            | Type::Bag(id)
            | Type::List(id)
            | Type::Map(_, id)
            | Type::Array(id)
            | Type::Future(id) => Some(self.at(id)),
            _ => None,
        }
    }

    #[must_use]
    pub fn tuple(&self, id: TupleId) -> &[Type] {
        self.tuples.get(id.index()).map_or(&[], Vec::as_slice)
    }

    /// Returns the type arguments of any generic type but `keyed`, or the element type of an array.
    #[must_use]
    pub fn parts(&self, ty: Type) -> Vec<Type> {
        match ty {
            Type::Optional(id) => vec![self.at(id)],
            Type::Tuple(id) => self.tuple(id).to_vec(),
            _ => self.key(ty).into_iter().chain(self.element(ty)).collect(),
        }
    }

    /// Whether `ty` or one of its parts, at any depth, passes the test.
    pub fn any(&self, ty: Type, test: &dyn Fn(Type) -> bool) -> bool {
        test(ty) || self.parts(ty).into_iter().any(|part| self.any(part, test))
    }

    /// Returns the key type of a map.
    #[must_use]
    pub fn key(&self, ty: Type) -> Option<Type> {
        match ty {
            Type::Map(id, _) => Some(self.at(id)),
            _ => None,
        }
    }
}
