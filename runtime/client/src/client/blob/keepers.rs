//! A client's data connections to the keepers, and one round of requests on them.
//!
//! A host is given up for the round if it cannot be dialed, or if it stays silent while the other hosts answer. Its
//! connection is then opened again, and it is not used until that has succeeded.

use super::super::{CallError, Client, LinkEvent, LinkId, Links};
use crate::blob::{Answer, Name, Request};
use crate::message::{ToClient, ToKernel};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, HostInfo};
use cmsl_base::sorted::SortedMap;
use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

/// No further request is sent to a host while this many bytes are unanswered.
const WINDOW_BYTES: usize = 3 << 20;
/// Interval at which silence is measured.
const TICK: Duration = Duration::from_millis(50);
/// Time for which a host with a full disk is sent no more fragments.
const FULL_FOR: Duration = Duration::from_secs(2);

/// The data connections of a client.
#[derive(Default)]
pub(in crate::client) struct Keepers {
    links: SortedMap<HostId, Link>,
    last_tag: u64,
    /// The answers of the current round, by the tags of their requests.
    answers: SortedMap<u64, Answer>,
    /// The longest recent wait for an answer. It makes the client more patient on a slow network.
    usual: Duration,
}

struct Link {
    id: LinkId,
    address: SocketAddr,
    state: State,
    unsent: VecDeque<(u64, Request)>,
    sent: SortedMap<u64, Request>,
    /// Time for which the client has waited since the last answer.
    silence: Duration,
    full_until: Time,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Connecting,
    Up,
    Down,
}

/// The limits on waiting for silent hosts.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    /// The time after which silent hosts are given up, if there are at most `spare` of them.
    pub time: Duration,
    pub spare: usize,
}

impl Link {
    fn is_busy(&self) -> bool {
        !self.unsent.is_empty() || !self.sent.is_empty()
    }

    fn send_more(&mut self, to: HostId, links: &mut dyn Links) {
        while self.state == State::Up
            && self.sent.values().map(Request::bytes).sum::<usize>() < WINDOW_BYTES
            && let Some((tag, request)) = self.unsent.pop_front()
        {
            self.sent.insert(tag, request.clone());
            links.send(self.id, &ToKernel::Fragment { to, tag, request });
        }
    }

    fn abandon(&mut self) {
        self.unsent.clear();
        self.sent.clear();
        self.silence = Duration::ZERO;
    }
}

impl Keepers {
    /// Handles an event. Those of other links are ignored.
    pub(in crate::client) fn handle(&mut self, id: LinkId, event: LinkEvent, now: Time) {
        let Some(link) = self.links.values_mut().find(|link| link.id == id) else {
            return;
        };
        match event {
            LinkEvent::Up => link.state = State::Up,
            LinkEvent::Down => {
                link.state = State::Connecting;
                link.unsent.extend(std::mem::take(&mut link.sent));
            }
            LinkEvent::Unreachable(_) => {
                link.state = State::Down;
                link.abandon();
            }
            LinkEvent::Message(ToClient::Fragment { tag, answer }) => {
                if link.sent.remove(&tag).is_none() {
                    return;
                }
                if answer == Answer::Full {
                    link.full_until = now + FULL_FOR;
                }
                self.answers.insert(tag, answer);
                self.usual = std::mem::take(&mut link.silence).max(self.usual * 15 / 16);
            }
            LinkEvent::Message(_) => {}
        }
    }

    /// Closes the links to hosts that have left the cluster or have moved.
    fn follow(&mut self, hosts: &[HostInfo], links: &mut dyn Links) {
        self.links.retain(|id, link| {
            let is_current = |host: &HostInfo| {
                host.id == *id && (host.address == link.address || link.state == State::Up)
            };
            let stays = hosts.iter().any(is_current);
            if !stays {
                links.hang_up(link.id);
            }
            stays
        });
    }

    fn dial(&mut self, host: &HostInfo, links: &mut dyn Links) -> &mut Link {
        self.links.entry(host.id).or_insert_with(|| Link {
            id: links.dial_keeper(host.into()),
            address: host.address,
            state: State::Connecting,
            unsent: VecDeque::new(),
            sent: SortedMap::new(),
            silence: Duration::ZERO,
            full_until: Time::ZERO,
        })
    }

    /// Counts one tick of silence, and returns the hosts to give up.
    fn tick(&mut self, patience: Patience, limit: Duration) -> Vec<HostId> {
        let busy = self.links.iter_mut().filter(|(_, link)| link.is_busy());
        // Counting ticks instead of reading the clock does not blame the hosts for a pause of this process.
        let silences = Vec::from_iter(busy.map(|(host, link)| {
            link.silence += TICK;
            (*host, link.silence)
        }));
        let after = |time: Duration| silences.iter().filter(move |(_, it)| *it >= time);
        let time = patience.time.max(self.usual * 3).min(limit);
        let time = if after(time / 2).count() <= patience.spare {
            time
        } else {
            limit
        };
        after(time).map(|(host, _)| *host).collect()
    }
}

impl Client {
    /// Returns the hosts that are not known to be unreachable.
    pub(super) fn reachable_keepers(&mut self) -> BTreeSet<HostId> {
        self.keepers.follow(&self.hosts, self.links.as_mut());
        let is_down = |host: &HostId| {
            self.keepers
                .links
                .get(host)
                .is_some_and(|it| it.state == State::Down)
        };
        let hosts = self.hosts.iter().map(|host| host.id);
        hosts.filter(|host| !is_down(host)).collect()
    }

    /// Returns the hosts that have recently refused a fragment for lack of space.
    pub(super) fn full_keepers(&self) -> BTreeSet<HostId> {
        let now = self.clock.now();
        let full = self
            .keepers
            .links
            .iter()
            .filter(|(_, it)| now < it.full_until);
        full.map(|(host, _)| *host).collect()
    }

    /// Sends the requests, and returns their answers in the same order. The answer of a host that was given up is
    /// `Failed`.
    pub(super) fn exchange(
        &mut self,
        requests: Vec<(HostId, Request)>,
        patience: Patience,
    ) -> Result<Vec<Answer>, CallError> {
        self.leave_host_links()?;
        let first = self.keepers.last_tag + 1;
        self.keepers.last_tag += requests.len() as u64;
        for (tag, (to, request)) in (first..).zip(requests) {
            if let Some(host) = self.hosts.iter().find(|host| host.id == to) {
                let link = self.keepers.dial(host, self.links.as_mut());
                link.unsent
                    .extend((link.state != State::Down).then_some((tag, request)));
            }
        }
        let waited = self.await_answers(patience);
        self.keepers.links.values_mut().for_each(Link::abandon);
        let mut answers = std::mem::take(&mut self.keepers.answers);
        let answer = |tag| answers.remove(&tag).unwrap_or(Answer::Failed);
        waited.map(|()| (first..=self.keepers.last_tag).map(answer).collect())
    }

    fn await_answers(&mut self, patience: Patience) -> Result<(), CallError> {
        loop {
            let tick = self.clock.now() + TICK;
            let is_done = |client: &mut Self| {
                for (host, link) in &mut client.keepers.links {
                    link.send_more(*host, client.links.as_mut());
                }
                Ok((!client.keepers.links.values().any(Link::is_busy)).then_some(()))
            };
            if self.drive_until(Some(tick), is_done)?.is_some() {
                return Ok(());
            }
            for silent in self.keepers.tick(patience, self.unavailable_after) {
                if let Some(link) = self.keepers.links.remove(&silent) {
                    self.links.hang_up(link.id);
                }
                if let Some(host) = self.hosts.iter().find(|host| host.id == silent) {
                    self.keepers.dial(host, self.links.as_mut()).state = State::Down;
                }
            }
        }
    }

    /// Tells the hosts that no entry will name these fragments again. A host that does not get the message finds that
    /// out by itself.
    pub(super) fn free(&mut self, fragments: &[(HostId, Name)]) {
        for (to, link) in &self.keepers.links {
            let own = fragments.iter().filter(|(host, _)| host == to);
            let names = Vec::from_iter(own.map(|(_, name)| *name));
            if !names.is_empty() {
                let (to, request) = (*to, Request::Free(names));
                self.links.send(
                    link.id,
                    &ToKernel::Fragment {
                        to,
                        tag: 0,
                        request,
                    },
                );
            }
        }
    }
}
