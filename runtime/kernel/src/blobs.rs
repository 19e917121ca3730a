//! A host's part in blob stores: `fragment_server` stores and serves fragments, and `repair` rebuilds,
//! scrubs and deletes them.

pub mod fragment_server;
pub mod repair;
