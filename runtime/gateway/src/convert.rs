//! Converts between JSON and the encoding of calls, which `cmsl_runtime::object::graph` defines.
//!
//! In that encoding the top-level values come first, with enumerators by name. The objects follow in
//! the order of their first references, with enumerators by index. Each object names its class by the
//! number of a *definition*, whose text accompanies the first use.
//!
//! Conversions never wait, so only one for each thread is in progress, which bounds their memory.

mod arguments;
mod json;
mod message;
mod results;
mod scalar;

use cmsl_runtime::object::reference_tag::{GROUP, KEY, KEYED, NULL, OBJECT, SERVER};

pub use arguments::{Arguments, Source, encode, fingerprint_of, home_of};
pub use json::{Json, shown};
pub use results::{Outcome, decode};

/// Maximum nesting of arrays and objects, in requests and in responses.
const DEPTH_MAX: usize = 64;

/// The place of a value in a message.
#[derive(Clone, Copy, PartialEq)]
enum Level {
    Top,
    Attribute,
}

/// Appends a segment to a JSON Pointer.
fn push_segment(pointer: &mut String, segment: &str) {
    pointer.push('/');
    pointer.push_str(&segment.replace('~', "~0").replace('/', "~1"));
}
