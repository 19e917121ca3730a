//! A job queue with leases. Its state is the class in `queue.cmsl`; [`web`] offers it over HTTP.

cmsl_runtime::include!("queue");

pub mod web;
