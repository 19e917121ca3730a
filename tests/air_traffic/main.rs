//! The air-traffic-control example, whole: what it decodes, what its tracks are, and that they are
//! the same whichever host is killed.

mod browser;
mod clocks;
mod crowds;
mod feeds;
mod files;
mod harness;
mod kills;
mod page;
mod peer;
mod run;
mod scene;
mod sent;
mod simulated;
mod squitters;
mod takeover;

// What of the example needs nothing but bytes.
#[path = "../../examples/air-traffic-control/src/externs/avr.rs"]
mod avr;
#[path = "../../examples/air-traffic-control/src/externs/beast.rs"]
mod beast;
#[path = "../../examples/air-traffic-control/src/externs/date.rs"]
mod date;
#[path = "../../examples/air-traffic-control/src/externs/frame.rs"]
mod frame;
#[path = "../../examples/air-traffic-control/src/externs/position.rs"]
mod position;
#[path = "../../examples/air-traffic-control/src/externs/pulses.rs"]
mod pulses;
#[path = "../../examples/air-traffic-control/src/externs/sbs.rs"]
mod sbs;
#[path = "../../examples/air-traffic-control/src/externs/squitter.rs"]
mod squitter;
