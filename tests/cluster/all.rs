//! Code shared by the cluster tests and the fault campaigns: real kernels, faulty networks, and
//! clients whose history is checked.

pub mod campaigns;
pub mod harness;
pub mod history;
pub mod load;
pub mod network;
pub mod tracer;
