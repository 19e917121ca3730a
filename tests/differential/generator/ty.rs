//! The types of generated programs, and random choices among them.

use super::Generator;
use std::rc::Rc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ty {
    Void,
    Boolean,
    Char,
    Octet,
    Short,
    Int,
    Long,
    UnsignedShort,
    UnsignedInt,
    UnsignedLong,
    Float,
    Double,
    Decimal,
    Text,
    Error,
    Enum(usize),
    Class(usize),
    List(Rc<Ty>),
    Set(Rc<Ty>),
    Bag(Rc<Ty>),
    Map(Rc<Ty>, Rc<Ty>),
    /// An array with the given element type and length.
    Array(Rc<Ty>, usize),
    Optional(Rc<Ty>),
    Tuple(Vec<Ty>),
}

pub const INTEGERS: [Ty; 7] = [
    Ty::Int,
    Ty::Long,
    Ty::Octet,
    Ty::Short,
    Ty::UnsignedShort,
    Ty::UnsignedInt,
    Ty::UnsignedLong,
];

impl Ty {
    pub fn is_integer(&self) -> bool {
        INTEGERS.contains(self)
    }

    pub fn is_number(&self) -> bool {
        self.is_integer() || matches!(self, Ty::Float | Ty::Double)
    }

    /// Returns whether values of the type can be printed and compared with `<`.
    pub fn is_simple(&self) -> bool {
        self.is_number() || matches!(self, Ty::Char | Ty::Decimal | Ty::Text | Ty::Enum(_))
    }

    /// Returns number types that widen to this type, chosen so that the common type of any two of
    /// them also widens to it.
    pub fn narrower(&self) -> &'static [Ty] {
        match self {
            Ty::Int => &[Ty::Octet, Ty::Short, Ty::UnsignedShort],
            Ty::Long => &[Ty::Int, Ty::UnsignedInt, Ty::Octet, Ty::Short],
            Ty::UnsignedInt => &[Ty::UnsignedShort, Ty::Octet],
            Ty::UnsignedLong => &[Ty::UnsignedInt, Ty::UnsignedShort, Ty::Octet],
            Ty::Short | Ty::UnsignedShort | Ty::Float => &[Ty::Octet],
            Ty::Double => &[Ty::Int, Ty::Float, Ty::Short],
            _ => &[],
        }
    }

    /// Returns the minimum and maximum value of an integer type.
    pub fn range(&self) -> (i128, i128) {
        match self {
            Ty::Octet => (0, 255),
            Ty::Short => (-32_768, 32_767),
            Ty::UnsignedShort => (0, 65_535),
            Ty::Long => (i64::MIN.into(), i64::MAX.into()),
            Ty::UnsignedInt => (0, u32::MAX.into()),
            Ty::UnsignedLong => (0, u64::MAX.into()),
            _ => (i32::MIN.into(), i32::MAX.into()),
        }
    }
}

impl Generator {
    /// Returns the type's name in source code, without the length of an array.
    pub fn name_of(&self, ty: &Ty) -> String {
        match ty {
            Ty::Void => "void".to_owned(),
            Ty::Boolean => "boolean".to_owned(),
            Ty::Char => "char".to_owned(),
            Ty::Octet => "octet".to_owned(),
            Ty::Short => "short".to_owned(),
            Ty::Int => "int".to_owned(),
            Ty::Long => "long".to_owned(),
            Ty::UnsignedShort => "unsigned short".to_owned(),
            Ty::UnsignedInt => "unsigned int".to_owned(),
            Ty::UnsignedLong => "unsigned long".to_owned(),
            Ty::Float => "float".to_owned(),
            Ty::Double => "double".to_owned(),
            Ty::Decimal => "decimal".to_owned(),
            Ty::Text => "string".to_owned(),
            Ty::Error => "error".to_owned(),
            Ty::Enum(id) => self.enums[*id].0.clone(),
            Ty::Class(id) => self.classes[*id].name.clone(),
            Ty::List(of) => format!("list<{}>", self.name_of(of)),
            Ty::Set(of) => format!("set<{}>", self.name_of(of)),
            Ty::Bag(of) => format!("bag<{}>", self.name_of(of)),
            Ty::Map(key, of) => format!("map<{}, {}>", self.name_of(key), self.name_of(of)),
            Ty::Array(of, _) => self.name_of(of),
            Ty::Optional(of) => format!("optional<{}>", self.name_of(of)),
            Ty::Tuple(of) => {
                let names = Vec::from_iter(of.iter().map(|it| self.name_of(it)));
                format!("tuple<{}>", names.join(", "))
            }
        }
    }

    /// Returns the declaration of a variable of type `ty`, such as `int name[3]`.
    pub fn declared(&self, ty: &Ty, name: &str) -> String {
        match ty {
            Ty::Array(of, size) => format!("{} {name}[{size}]", self.name_of(of)),
            _ => format!("{} {name}", self.name_of(ty)),
        }
    }

    /// Picks a number, string, character or enumeration type.
    pub fn simple(&mut self) -> Ty {
        match self.random.below(21) {
            20 => Ty::Decimal,
            0..5 => Ty::Int,
            5..7 => Ty::Long,
            7..11 => self.random.of(&INTEGERS).clone(),
            11 => Ty::Float,
            12..14 => Ty::Double,
            14..17 => Ty::Text,
            17 => Ty::Char,
            _ => Ty::Enum(self.random.below(self.enums.len())),
        }
    }

    /// Picks a type for set elements and map keys.
    fn key(&mut self) -> Ty {
        match self.random.below(9) {
            8 => Ty::Tuple(vec![Ty::Int, Ty::Text]),
            0..3 => Ty::Int,
            3..5 => Ty::Text,
            5 => Ty::Char,
            6 => Ty::Enum(self.random.below(self.enums.len())),
            _ => self.random.of(&INTEGERS).clone(),
        }
    }

    /// Picks any value or reference type.
    pub fn any(&mut self) -> Ty {
        match self.random.below(23) {
            0..9 => self.simple(),
            9 => Ty::Boolean,
            10 => Ty::Error,
            11..14 if !self.classes.is_empty() => self.class_type(),
            11..15 => Ty::List(Rc::new(self.element())),
            15 => Ty::Set(Rc::new(self.key())),
            16 => Ty::Bag(Rc::new(self.element())),
            17..19 => {
                let key = self.key();
                Ty::Map(Rc::new(key), Rc::new(self.element()))
            }
            19 => Ty::Array(Rc::new(self.simple()), 2 + self.random.below(3)),
            _ => self.composite(),
        }
    }

    /// Picks a type for a parameter or result, which excludes arrays.
    pub fn passed(&mut self) -> Ty {
        match self.any() {
            Ty::Array(..) => Ty::Int,
            ty => ty,
        }
    }

    fn element(&mut self) -> Ty {
        match self.random.below(11) {
            10 => self.composite(),
            0..7 => self.simple(),
            7 if !self.classes.is_empty() => self.class_type(),
            7 | 8 => Ty::List(Rc::new(Ty::Int)),
            _ => Ty::Boolean,
        }
    }

    /// Picks one of the generated classes, which excludes exceptions.
    pub fn class_type(&mut self) -> Ty {
        Ty::Class(self.random.below(self.classes.len()))
    }
}
