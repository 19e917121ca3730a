//! Macros that implement `Wire` by encoding the fields of a type in the order listed.
//!
//! The second argument of each is `BYTES_MIN`. A field has the encoding of its type, unless it is listed as
//! `NAME as FORM`; see `forms`. Decoders that read older formats are written by hand.

/// With `TYPE as FORM` in place of the type, this defines another encoding of it.
///
/// Fields that are not encoded follow a semicolon, with their values. `check WHAT: CONDITION` rejects a
/// decoded value for which the closure returns false.
#[macro_export]
macro_rules! wire_struct {
    ($name:ident as $own:ty, $bytes_min:expr, { $($field:tt $(as $form:ty)?),+ $(,)? }) => {
        impl $crate::wire::forms::Form<$name> for $own {
            const BYTES_MIN: usize = $bytes_min;
            fn write(value: &$name, to: &mut $crate::wire::Writer) {
                $($crate::wire_field!(write to, &value.$field $(, $form)?);)+
            }
            fn read(from: &mut $crate::wire::Reader<'_>) -> Result<$name, $crate::wire::WireError> {
                Ok($name { $($field: $crate::wire_field!(read from $(, $form)?)),+ })
            }
        }
    };
    (
        $name:ty, $bytes_min:expr,
        { $($field:tt $(as $form:ty)?),+ $(,)? $(; $($other:ident: $value:expr),+ $(,)?)? }
        $(, check $what:literal: $is_valid:expr)?
    ) => {
        impl $crate::wire::Wire for $name {
            const BYTES_MIN: usize = $bytes_min;
            fn write(&self, to: &mut $crate::wire::Writer) {
                $($crate::wire_field!(write to, &self.$field $(, $form)?);)+
            }
            fn read(from: &mut $crate::wire::Reader<'_>) -> Result<Self, $crate::wire::WireError> {
                let read = Self {
                    $($field: $crate::wire_field!(read from $(, $form)?),)+
                    $($($other: $value,)+)?
                };
                $(let is_valid: fn(&Self) -> bool = $is_valid;
                if !is_valid(&read) {
                    return Err($crate::wire::WireError::BadValue($what));
                })?
                Ok(read)
            }
        }
    };
}

/// Each variant begins with a tag of one byte. `$what` names the type in the error for an unknown tag.
#[macro_export]
macro_rules! wire_enum {
    ($name:ty, $bytes_min:expr, $what:literal {$(
        $tag:tt => $variant:ident
            $(($($item:ident $(as $item_form:ty)?),+))?
            $({ $($field:ident $(as $form:ty)?),+ $(,)? })?,
    )+}) => {
        impl $crate::wire::Wire for $name {
            const BYTES_MIN: usize = $bytes_min;
            fn write(&self, to: &mut $crate::wire::Writer) {
                match self {$(
                    Self::$variant $(($($item),+))? $({ $($field),+ })? => {
                        to.u8($tag);
                        $($($crate::wire_field!(write to, $item $(, $item_form)?);)+)?
                        $($($crate::wire_field!(write to, $field $(, $form)?);)+)?
                    }
                )+}
            }
            fn read(from: &mut $crate::wire::Reader<'_>) -> Result<Self, $crate::wire::WireError> {
                match from.u8()? {
                    $($tag => {
                        $($(let $item = $crate::wire_field!(read from $(, $item_form)?);)+)?
                        $($(let $field = $crate::wire_field!(read from $(, $form)?);)+)?
                        Ok(Self::$variant $(($($item),+))? $({ $($field),+ })?)
                    })+
                    _ => Err($crate::wire::WireError::BadTag($what)),
                }
            }
        }
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! wire_field {
    (write $to:ident, $value:expr) => {
        $crate::wire::Wire::write($value, $to)
    };
    (write $to:ident, $value:expr, $form:ty) => {{
        use $crate::wire::forms::*;
        <$form as Form<_>>::write($value, $to)
    }};
    (read $from:ident) => {
        $crate::wire::Wire::read($from)?
    };
    (read $from:ident, $form:ty) => {{
        use $crate::wire::forms::*;
        <$form as Form<_>>::read($from)?
    }};
}

/// Writes a tag followed by the values, for encodings that are written by hand.
#[macro_export]
macro_rules! tagged {
    ($to:ident, $tag:expr, $($value:expr),+) => {{
        $to.u8($tag);
        $($to.value($value);)+
    }};
}
