//! Tests of the replication protocols, under simulated faults and against the examples that define
//! them.

mod bft;
mod bootstrap;
mod campaign;
mod crashes;
mod exhaustive;
mod figure_6;
mod figure_8;
mod forgotten;
mod lab;
mod linearizability;
mod logical;
mod recovery;
mod seeds;
mod slow;
mod two_leaders;
