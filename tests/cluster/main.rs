//! Tests of kernels as real processes, which are killed, restarted and misused.

mod backup;
mod byzantine;
mod cables;
mod campaign;
mod carriers;
mod clocks;
mod compiled;
mod disks;
mod faults;
mod garbage;
mod greedy;
mod hanging;
mod histories;
mod keys;
mod large;
mod limits;
mod logical;
mod lost;
mod members;
mod mistakes;
mod nested;
mod private;
mod prometheus;
mod reads;
mod register;
mod rollback;
mod rude;
mod seeing;
mod servers;
mod sessions;
mod shortages;
mod slow;
mod space;
mod unknown;
mod upgrades;

use cmsl_tests::cluster::{campaigns, harness, history, network};
