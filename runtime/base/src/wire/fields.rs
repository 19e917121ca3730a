//! Macros that implement `Wire` by encoding the fields of a type in the order listed.

#[macro_export]
macro_rules! wire_struct {
    ($name:ident { $($field:ident),* }) => {
        impl $crate::wire::Wire for $name {
            // Every field takes at least one byte.
            const BYTES_MIN: usize = [$(stringify!($field)),*].len();
            fn write(&self, to: &mut $crate::wire::Writer) {
                $(to.value(&self.$field);)*
            }
            fn read(from: &mut $crate::wire::Reader<'_>) -> Result<Self, $crate::wire::WireError> {
                Ok(Self { $($field: from.value()?),* })
            }
        }
    };
}

#[macro_export]
macro_rules! wire_enum {
    ($name:ident, $what:literal {
        $($tag:literal => $variant:ident $(($($item:ident),*))? $({ $($field:ident),* })?,)*
    }) => {
        impl $crate::wire::Wire for $name {
            const BYTES_MIN: usize = 1;
            fn write(&self, to: &mut $crate::wire::Writer) {
                match self {$(
                    Self::$variant $(($($item),*))? $({ $($field),* })? => {
                        to.u8($tag);
                        $($(to.value($item);)*)?
                        $($(to.value($field);)*)?
                    }
                )*}
            }
            fn read(from: &mut $crate::wire::Reader<'_>) -> Result<Self, $crate::wire::WireError> {
                match from.u8()? {
                    $($tag => {
                        $($(let $item = from.value()?;)*)?
                        $($(let $field = from.value()?;)*)?
                        Ok(Self::$variant $(($($item),*))? $({ $($field),* })?)
                    })*
                    _ => Err($crate::wire::WireError::BadTag($what)),
                }
            }
        }
    };
}
