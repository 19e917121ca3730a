//! A host for unit tests.

use super::Host;
use crate::driver::host_options;
use crate::options::KernelOptions;
use cmsl_base::clock::Time;
use cmsl_base::identity::JoinState;
use cmsl_object::Program;

static PROGRAM: Program = Program {
    name: "p",
    fingerprint: "1",
    classes: &[],
    main: |_| 0,
};

/// Returns host `a`, in incarnation 1, of a cluster with the hosts `a` to `d`.
pub(super) fn first_of_four() -> Host {
    let line = "--name a --listen 127.0.0.1:1 --data unused --peers \
                a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:3,d=127.0.0.1:4";
    let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    let options = KernelOptions::parse(&words).expect("the command line is valid");
    let options = host_options(&PROGRAM, &options, JoinState::Member(1), 1, 1);
    Host::new(options, Time::ZERO)
}
