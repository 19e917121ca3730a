//! Whole programs in the simulator.

mod bugs;
mod programs;
mod versions;
