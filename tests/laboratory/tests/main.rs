//! The replication protocol among simulated faults, and against the examples that define it.

mod campaign;
mod crashes;
mod exhaustive;
mod figure_6;
mod figure_8;
mod forgotten;
mod founding;
mod lab;
mod logical;
mod recovery;
mod second_opinion;
mod seeds;
mod slow;
mod two_leaders;
