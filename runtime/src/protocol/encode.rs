//! Macros for encodings that simply concatenate their fields.

/// Implements `Wire` for a struct, given its minimum encoded size in bytes and its fields in
/// encoding order.
macro_rules! fields {
    ($name:ty, $bytes_min:expr, { $($field:ident),+ $(,)? }) => {
        impl $crate::wire::Wire for $name {
            const BYTES_MIN: usize = $bytes_min;
            fn write(&self, to: &mut $crate::wire::Writer) {
                $(to.value(&self.$field);)+
            }
            fn read(from: &mut $crate::wire::Reader<'_>) -> Result<Self, $crate::wire::WireError> {
                Ok(Self { $($field: from.value()?),+ })
            }
        }
    };
}

/// Writes a tag followed by the values.
macro_rules! tagged {
    ($to:ident, $tag:literal, $($value:expr),+) => {{
        $to.u8($tag);
        $($to.value($value);)+
    }};
}
