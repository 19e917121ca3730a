//! A job queue with leases. The class in `queue.cmsl` holds its state, and [`web`] exposes it over
//! HTTP.

cmsl_runtime::include!("queue");

pub mod web;
