//! Encodings that are nothing but their parts, one after another.

/// Implements `Wire` for a struct of at least so many bytes, with its fields in this order.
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

/// Writes a tag and these values. Tags begin at 0x80, where the other protocol has none.
macro_rules! tagged {
    ($to:ident, $tag:literal, $($value:expr),+) => {{
        $to.u8($tag);
        $($to.value($value);)+
    }};
}
