//! A host's diagnostic log and metrics, and the options that configure them.

pub mod counters;
pub mod log;
pub mod metrics;
pub mod options;
