//! `timer`: the id of a timer of one server.

use super::Value;
use crate::{Damaged, Decoder, Encoder};
use std::fmt;

/// A server numbers its timers from 1, and never uses a number again. The default is no timer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timer(pub(crate) u64);

impl fmt::Display for Timer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "timer {}", self.0)
    }
}

impl Value for Timer {
    fn write(&self, out: &mut Encoder) {
        out.out().varint(self.0);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Timer, Damaged> {
        Ok(Timer(from.reader().varint()?))
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
