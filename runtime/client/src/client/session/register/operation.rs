//! One call to a register: the phases of the ABD algorithm, without timers or connections.
//!
//! Only answers from the same epoch form a quorum, and a restored server uses its numbers again, so the
//! members are compared too. The epoch need not be the latest that the client has
//! heard of, because a quorum of a sealed epoch cannot answer any more.

use super::{Continuation, members_of};
use crate::client::Reply;
use crate::client::session::failure::outcome_of;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;
use cmsl_protocol::register::{Answer, Cell, Epoch, Evaluation, Quorums, Response, Store, Tag};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The origin of an operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Writer {
    pub session: u128,
    /// The number of the operation within the session.
    pub write: u64,
    /// Whether a write must only be prepared, because the caller has to record it first.
    pub has_journal: bool,
}

pub(super) struct Operation {
    /// The call, which is also the query.
    call: Vec<u8>,
    pub writer: Writer,
    /// `None` during the query.
    storing: Option<Storing>,
    /// The cell, once a member has named it.
    cell: Option<Arc<str>>,
    /// The cells of the earlier operations that have finished since the query began. Only those that
    /// finished before the cell was known are listed.
    preceded_by: BTreeSet<Arc<str>>,
    /// Whether the query must be repeated, because it may have missed an earlier operation.
    is_outdated: bool,
    /// The responses in the current phase.
    responses: SortedMap<HostId, Response>,
}

struct Storing {
    store: Store,
    /// Whether the value is new, as opposed to one that a read has found.
    is_write: bool,
    /// `None` if the query must be repeated afterwards.
    reply: Option<Reply>,
}

/// The next step of an operation.
pub(super) enum Next {
    Wait,
    /// A new phase begins.
    Send,
    /// With the reply, and the store that announces a completed tag, if that helps later reads.
    Finish(Reply, Option<Store>),
}

fn quorums(response: &Response) -> Quorums {
    Quorums::of(response.epoch.members.len(), response.tolerance)
}

impl Operation {
    /// Starts with the query, unless the call stores a prepared write.
    pub fn new(call: Vec<u8>, writer: Writer) -> Self {
        let storing = Store::in_call(&call).map(|store| Storing {
            store,
            is_write: true,
            reply: Some(Reply {
                raised: false,
                body: Arc::default(),
            }),
        });
        Self {
            cell: storing.as_ref().map(|it| Arc::clone(&it.store.cell.name)),
            call,
            writer,
            storing,
            preceded_by: BTreeSet::new(),
            is_outdated: false,
            responses: SortedMap::new(),
        }
    }

    /// Returns the call for the current phase.
    pub fn request(&self) -> Vec<u8> {
        let store = self.storing.as_ref().map(|it| it.store.to_call());
        store.unwrap_or_else(|| self.call.clone())
    }

    pub fn cell(&self) -> Option<Arc<str>> {
        self.cell.clone()
    }

    /// Whether a member may have stored a new value.
    pub fn is_in_doubt(&self) -> bool {
        self.storing.as_ref().is_some_and(|it| it.is_write)
    }

    /// Records that an earlier operation on this cell has finished.
    pub fn follows(&mut self, cell: Option<Arc<str>>) {
        match &self.cell {
            Some(_) => self.is_outdated |= self.cell == cell && self.storing.is_none(),
            None => self.preceded_by.extend(cell),
        }
    }

    /// Records a response. Returns the hosts that must be asked again, because their epoch is over.
    pub fn record(&mut self, from: HostId, response: Response) -> Vec<HostId> {
        match (&response.answer, &self.storing) {
            (Answer::Value { evaluation, .. }, None) => {
                let cell = self
                    .cell
                    .get_or_insert_with(|| Arc::clone(&evaluation.cell.name));
                self.is_outdated |= std::mem::take(&mut self.preceded_by).contains(cell);
            }
            (Answer::Stored, Some(_)) => {}
            _ => return vec![from],
        }
        self.responses.insert(from, response);
        let latest = self.responses.values().map(|it| it.epoch.number).max();
        let outdated = self
            .responses
            .iter()
            .filter(|(_, it)| Some(it.epoch.number) != latest);
        outdated.map(|(host, _)| *host).collect()
    }

    /// Explains, for an error message, what the operation is waiting for.
    pub fn explain(&self) -> String {
        let Some(quorums) = self.responses.values().next().map(quorums) else {
            return "no member has answered".to_owned();
        };
        let needed = self
            .storing
            .as_ref()
            .map_or(quorums.read, |_| quorums.write);
        match self.responses.len() {
            count if count < needed => {
                format!("{needed} members must answer, and only {count} did")
            }
            _ => "no version of the program runs on most of the members that answer".to_owned(),
        }
    }

    /// Acts on the responses so far. Sets `members` to those of the epoch in which it finds a quorum.
    pub fn next(&mut self, members: &mut Vec<HostId>) -> Next {
        if std::mem::take(&mut self.is_outdated) {
            return self.begin(None);
        }
        let needed = |it: &Response| {
            self.storing
                .as_ref()
                .map_or(quorums(it).read, |_| quorums(it).write)
        };
        let mut responses = self.responses.values();
        let Some(one) = responses.find(|it| self.of_epoch(&it.epoch).count() >= needed(it)) else {
            return Next::Wait;
        };
        *members = members_of(one).collect();
        let Some(storing) = &self.storing else {
            return match self.after_query(&Vec::from_iter(self.of_epoch(&one.epoch))) {
                Some(Ok(reply)) => Next::Finish(reply, None),
                Some(Err(storing)) => self.begin(Some(storing)),
                None => Next::Wait,
            };
        };
        let Some(reply) = storing.reply.clone() else {
            return self.begin(None);
        };
        let complete = (quorums(one).read < quorums(one).write).then(|| Store {
            cell: Cell {
                value: Arc::default(),
                ..storing.store.cell.clone()
            },
            is_complete: true,
            ..storing.store
        });
        Next::Finish(reply, complete)
    }

    fn of_epoch<'a>(&'a self, epoch: &'a Epoch) -> impl Iterator<Item = &'a Response> {
        self.responses.values().filter(move |it| it.epoch == *epoch)
    }

    fn begin(&mut self, storing: Option<Storing>) -> Next {
        self.storing = storing;
        self.responses.clear();
        Next::Send
    }

    /// Returns the reply or the store that follows from a read quorum, or `None` if more members must
    /// answer first.
    fn after_query(&self, quorum: &[&Response]) -> Option<Result<Reply, Storing>> {
        let values = || {
            quorum.iter().filter_map(|response| match &response.answer {
                Answer::Value {
                    evaluation,
                    is_complete,
                    reply,
                } => Some((evaluation, *is_complete, reply)),
                Answer::IsRegister | Answer::Stored => None,
            })
        };
        // The best answer that the current version of the program has given.
        let usable = values().filter(|(it, ..)| it.is_usable);
        let (best, _, reply) = usable.max_by_key(|(it, ..)| (it.is_write, it.cell.tag))?;
        let (reply, (base, quorums)) = (
            outcome_of(reply.clone())?.ok()?,
            quorum.first().map(|it| (it.base, quorums(it)))?,
        );
        // Another version may use another cell for this call.
        let same = || values().filter(|(it, ..)| it.cell.name == best.cell.name);
        let newest: &Evaluation = same()
            .map(|(it, ..)| it)
            .max_by_key(|it| (it.cell.tag, !it.is_write))?;
        let store = |cell| Store {
            base,
            cell,
            is_complete: false,
        };
        if same().count() < quorums.read || (newest.is_write && !best.is_write) {
            return None;
        }
        if best.is_write {
            let tag = Tag {
                count: newest.cell.tag.count + 1,
                session: self.writer.session,
                write: self.writer.write,
            };
            let store = store(Cell {
                tag,
                ..best.cell.clone()
            });
            if self.writer.has_journal {
                return Some(Ok(Continuation::reply(store.to_call(), Some(&reply.body))));
            }
            let (is_write, reply) = (true, Some(reply));
            return Some(Err(Storing {
                store,
                is_write,
                reply,
            }));
        }
        let tag = newest.cell.tag;
        let holders = || same().filter(|(it, ..)| it.cell.tag == tag);
        let is_complete = tag == Tag::default()
            || holders().count() >= quorums.write
            || holders().any(|(_, is_complete, _)| is_complete);
        Some(match Some(reply).filter(|_| best.cell.tag == tag) {
            Some(reply) if is_complete => Ok(reply),
            reply => Err(Storing {
                store: store(newest.cell.clone()),
                is_write: false,
                reply,
            }),
        })
    }
}
