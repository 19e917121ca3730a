//! A host that runs a later version of the test program.

include!(concat!(env!("OUT_DIR"), "/later.rs"));

fn main() {
    zoo::host_if_asked();
}
