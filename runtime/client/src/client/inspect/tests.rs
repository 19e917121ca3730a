//! Tests of the survey, over links that answer at once.

use super::*;
use crate::client::{LinkId, Links};
use crate::world::{Clock, Pinned};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostInfo;
use cmsl_net::transport::Endpoint;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};

const NEW_HOST: HostId = HostId(1);

/// Returns a lost host and the new one, which have the same address.
fn hosts() -> Vec<HostInfo> {
    let info = |id: HostId| HostInfo {
        id,
        name: format!("h{}", id.0),
        address: ([127, 0, 0, 1], 1).into(),
        dns_name: None,
        alive: id == NEW_HOST,
        key: None,
        next_key: None,
    };
    [HostId(0), NEW_HOST].map(info).into()
}

/// Links that all lead to the new host.
#[derive(Default)]
struct TakenOver {
    dialed: u32,
    events: VecDeque<(LinkId, LinkEvent)>,
}

impl Links for TakenOver {
    fn dial(&mut self, _: Endpoint) -> LinkId {
        self.dialed += 1;
        let link = LinkId(self.dialed);
        let greeting = LinkEvent::Message(ToClient::Hosts {
            me: NEW_HOST,
            hosts: hosts(),
            generation: 0,
        });
        self.events
            .extend([(link, LinkEvent::Up), (link, greeting)]);
        link
    }

    fn dial_pinned(&mut self, _: Pinned) -> LinkId {
        unreachable!()
    }

    fn hang_up(&mut self, _: LinkId) {}

    fn send(&mut self, link: LinkId, message: &ToKernel) {
        let &ToKernel::ReplicaState { server, .. } = message else {
            return;
        };
        let state = Some(StatePiece {
            class: "account".to_owned(),
            committed: 1,
            hash: [0; 32],
            total: 1,
            offset: 0,
            piece: vec![7],
        });
        let answer = LinkEvent::Message(ToClient::ReplicaState { server, state });
        self.events.push_back((link, answer));
    }

    fn take(&mut self) -> VecDeque<(LinkId, LinkEvent)> {
        std::mem::take(&mut self.events)
    }

    fn wait(&mut self, _: Option<Time>) {}

    fn poll_wait(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }
}

#[test]
fn state_of_a_new_host_does_not_count_for_the_lost_host_at_its_address() {
    let links = Box::<TakenOver>::default();
    let mut client = Client::unconnected(1, links, Clock::here(), Arc::default());
    client.start_with_hosts(hosts());
    let states = client.replica_states(ServerId(1)).unwrap();
    let found: Vec<_> = states.iter().map(|it| it.host.id).collect();
    assert_eq!(found, [NEW_HOST]);
}
