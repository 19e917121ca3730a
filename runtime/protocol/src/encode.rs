//! Macros for encodings that simply concatenate their fields.

/// Implements `Wire` for a struct, given its minimum encoded size in bytes and its fields in
/// encoding order.
macro_rules! fields {
    ($name:ty, $bytes_min:expr, { $($field:ident),+ $(,)? }) => {
        impl cmsl_base::wire::Wire for $name {
            const BYTES_MIN: usize = $bytes_min;
            fn write(&self, to: &mut cmsl_base::wire::Writer) {
                $(to.value(&self.$field);)+
            }
            fn read(from: &mut cmsl_base::wire::Reader<'_>) -> Result<Self, cmsl_base::wire::WireError> {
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
