//! Tests of a client's rounds, against real acceptors.

use super::*;
use crate::client::methods::offer_methods;
use crate::message::ToKernel;
use cmsl_base::identity::{Configuration, HostInfo, RequestId};
use cmsl_protocol::backoff::Acceptor;
use std::sync::Arc;

const SERVER: ServerId = ServerId(7);

/// A build whose methods overwrite the state with the id of the build.
struct Build(u8);

impl Methods for Build {
    fn build(&self) -> u64 {
        self.0.into()
    }

    fn execute(&self, batch: Batch) -> Result<Executed, String> {
        Ok(Executed {
            state: vec![self.0].into(),
            replies: batch.calls,
        })
    }
}

fn configuration(epoch: u64, build: &Build) -> Arc<Configuration> {
    Arc::new(Configuration {
        cluster: 1,
        epoch,
        tolerance: 1,
        hosts: Vec::new(),
        build: build.build(),
        backup: None,
    })
}

/// Returns a session with seven hosts.
fn session_in(configuration: Arc<Configuration>) -> Session {
    let mut session = Session::new(1 << 64, Duration::from_secs(10), Time::ZERO);
    let host = |id| HostInfo {
        id: HostId(id),
        name: format!("host{id}"),
        address: ([10, 0, 0, 1], id).into(),
        dns_name: None,
        alive: true,
        key: None,
        next_key: None,
    };
    session.update_hosts(&(0..7).map(host).collect::<Vec<_>>());
    session.common.configuration = Some(configuration);
    session
}

/// Returns the question in the last message, if there is one.
fn asked(out: &mut Vec<Outgoing>) -> Option<(ServerRequest, backoff::Question)> {
    match std::mem::take(out).pop()?.1 {
        ToKernel::Ask {
            request,
            question: Question::Round(bytes),
        } => Some((request, Wire::from_bytes(&bytes).unwrap())),
        other => panic!("{other:?} is not a question of a round"),
    }
}

/// Begins a round in one configuration, and receives the answers in another. Returns the snapshot
/// that the client then proposes.
fn proposal(begun_in: Arc<Configuration>, answered_in: Arc<Configuration>) -> Option<Vec<u8>> {
    let (mut session, mut out) = (session_in(begun_in), Vec::new());
    let mut ordering = Ordering::new(&session.common, SERVER, "journal".to_owned(), Time::ZERO);
    ordering.won = Some(Time::ZERO);
    ordering.advance(&session.common, SERVER, Time::ZERO, &mut out);
    session
        .coordinators
        .orderings
        .servers
        .insert(SERVER, ordering);
    let (request, get) = asked(&mut out).unwrap();

    session.common.configuration = Some(answered_in);
    let first = State::first(0, Default::default(), vec![0].into());
    let pending = Request {
        id: RequestId {
            session: 2 << 64,
            sequence: 1,
        },
        acknowledged: 0,
        call: Call::encode(&[], &[b"call"]).into(),
    };
    let got = Acceptor::first(0).answer(get, &first, Time::ZERO, || vec![pending]);
    for host in session.common.all_hosts() {
        session.coordinators.orderings.handle_ordering(
            &mut session.common,
            host,
            request,
            got.to_bytes(),
            Time::ZERO,
            &mut out,
        );
    }
    match asked(&mut out)?.1 {
        backoff::Question::Propose(.., state) => Some(state.service().to_vec()),
        other => panic!("{other:?} is not a proposal"),
    }
}

/// The replicas accept proposals until their term is sealed. A state from the new build would be
/// unreadable for them, and would remain so if the upgrade were cancelled.
#[test]
fn round_ends_with_its_epoch() {
    offer_methods(&Build(1));
    offer_methods(&Build(2));
    let (old, new) = (configuration(1, &Build(1)), configuration(2, &Build(2)));
    assert_eq!(proposal(old.clone(), old.clone()), Some(vec![1]));
    assert_eq!(proposal(old, new.clone()), None);
    assert_eq!(proposal(new.clone(), new), Some(vec![2]));
}
