//! Whole programs in the simulator.

mod bugs;
mod nested_reads;
mod programs;
mod versions;
