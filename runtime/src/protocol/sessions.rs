//! The exactly-once table: what was answered to whom. It is part of the replicated state.
//!
//! Only issued commands enter it, in order, so it is equal on all replicas at equal number. A
//! session's requests are executed in the order of their numbers without gaps (a number that the
//! client gave up is one that it acknowledged), so one highest number says what was executed;
//! replies are kept until the client acknowledges them. When the replies are too
//! large, those of the idlest sessions are dropped, and the sessions go on. When there are too many
//! sessions, the idlest are forgotten, and their ids can never be opened again.

use std::collections::{BTreeMap, VecDeque};

use crate::identity::{Caller, generation_of};
use crate::protocol::{Bytes, LogIndex, RequestId};
use crate::wire::{Reader, Wire, WireError, Writer};

/// The part of the sessions that is forgotten at once is one over this.
const EVICTED_PART: usize = 8;
/// A restore skips this many generations: more than the old cluster can have used since the backup.
const GENERATIONS_SKIPPED: u64 = 1 << 40;
/// The `acknowledged` of a server's session that a restore has ended.
const RETIRED: u64 = u64::MAX;
/// Precedes the watermarks. In the tables of earlier releases, an option byte stands here.
const WITH_WATERMARKS: u8 = 2;

/// What the table may hold; beyond it, sessions are forgotten.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionLimits {
    /// Maximum number of sessions: of programs, and again of servers.
    pub count: usize,
    /// At most so many bytes of answers that nobody has acknowledged, besides those of the latest
    /// session.
    pub bytes: usize,
}

/// The way in which the table makes room for replies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Eviction {
    /// It drops the replies of the idlest sessions.
    Replies,
    /// It forgets those sessions. Release 0.2.0 did that, so the replay of its calls must.
    Sessions,
}

/// An execution that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// Whose request it was.
    pub id: RequestId,
    /// Up to where the session's replies may be forgotten.
    pub acknowledged: u64,
    /// What the request gets, and every repetition of it.
    pub reply: Bytes,
}

/// The table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Sessions {
    sessions: BTreeMap<u128, Session>,
    /// The highest id of a forgotten session, for each kind of [`Caller`].
    forgotten: [Option<u128>; 3],
    /// Number of sessions that belong to servers.
    servers: usize,
    /// How many bytes the kept answers have.
    bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Session {
    /// The highest number executed.
    executed: u64,
    /// Everything up to here is done with at the client.
    acknowledged: u64,
    /// The replies above `acknowledged`, ascending.
    replies: VecDeque<(u64, Bytes)>,
    /// The last command with one of its requests.
    last_used: LogIndex,
}

/// What the table says about a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Known {
    /// It was executed, and this is the answer.
    Answered(Bytes),
    /// It is done with: acknowledged or given up.
    Trimmed,
    /// The session cannot be used (any more).
    UnknownSession,
    /// It was not executed. `executed` is the highest number of its session that was.
    New {
        /// That number; 0 if there is none.
        executed: u64,
    },
}

impl Session {
    /// How many bytes its answers have.
    fn bytes(&self) -> usize {
        self.replies.iter().map(|(_, reply)| reply.len()).sum()
    }

    /// Forgets its oldest answer; how many bytes that had.
    fn pop_reply(&mut self) -> usize {
        let oldest = self.replies.pop_front();
        oldest.map_or(0, |(_, reply)| reply.len())
    }
}

impl Sessions {
    /// What is known about this request.
    #[must_use]
    pub fn lookup(&self, id: RequestId, acknowledged: u64) -> Known {
        if id.sequence == 0 || id.sequence <= acknowledged {
            return Known::Trimmed;
        }
        let Some(session) = self.sessions.get(&id.session) else {
            // One with an identifier above all forgotten ones was never here: nothing of it was
            // executed.
            let opens = self.watermark(Caller::of(id.session)) < Some(id.session);
            return if opens {
                Known::New { executed: 0 }
            } else {
                Known::UnknownSession
            };
        };
        if session.acknowledged == RETIRED {
            return Known::UnknownSession;
        }
        if id.sequence <= session.acknowledged {
            return Known::Trimmed;
        }
        if id.sequence > session.executed {
            return Known::New {
                executed: session.executed,
            };
        }
        match session
            .replies
            .binary_search_by_key(&id.sequence, |(sequence, _)| *sequence)
        {
            Ok(at) => match session.replies.get(at) {
                Some((_, reply)) => Known::Answered(Bytes::clone(reply)),
                None => Known::Trimmed,
            },
            Err(_) => Known::Trimmed,
        }
    }

    /// A generation above those of all sessions of this kind that the table has seen.
    #[must_use]
    pub fn next_generation(&self, caller: Caller) -> u64 {
        let all = caller.session(0, 0)..=caller.session(u64::MAX, u64::MAX);
        let newest = self.sessions.range(all).next_back().map(|(id, _)| *id);
        newest.max(self.watermark(caller)).map_or(0, generation_of) + 1
    }

    fn watermark(&self, caller: Caller) -> Option<u128> {
        self.forgotten.get(caller as usize).copied().flatten()
    }

    fn raise_watermark(&mut self, id: u128) {
        if let Some(watermark) = self.forgotten.get_mut(Caller::of(id) as usize) {
            *watermark = (*watermark).max(Some(id));
        }
    }

    /// Enters an issued execution of the command with this number.
    pub fn enter(
        &mut self,
        number: LogIndex,
        entry: &Answer,
        limits: SessionLimits,
        eviction: Eviction,
    ) {
        let (reply, id) = (&entry.reply, entry.id.session);
        if !self.sessions.contains_key(&id) {
            if self.count_like(id) >= limits.count {
                self.forget_idle(id);
            }
            self.servers += usize::from(is_server(id));
        }
        let session = self.sessions.entry(entry.id.session).or_default();
        session.acknowledged = session.acknowledged.max(entry.acknowledged);
        while let Some((sequence, _)) = session.replies.front() {
            if *sequence > session.acknowledged {
                break;
            }
            self.bytes -= session.pop_reply();
        }
        if entry.id.sequence > session.executed {
            session.executed = entry.id.sequence;
            self.bytes += reply.len();
            session
                .replies
                .push_back((entry.id.sequence, Bytes::clone(reply)));
        }
        session.last_used = session.last_used.max(number);
        while self.bytes > limits.bytes {
            let has_made_room = match eviction {
                Eviction::Replies => self.drop_idle_replies(id),
                Eviction::Sessions => self.sessions.len() > 1 && self.forget_idle(id),
            };
            if !has_made_room {
                break;
            }
        }
    }

    /// Ends all sessions, for a restore: their callers may have gone on since the backup. Programs
    /// are admitted again far above `generation`, which is the next one of the backup's directory.
    pub fn end_all(&mut self, generation: u64) {
        // These are the sessions by which servers were constructed.
        let is_kept = |id: u128| id <= u128::from(u64::MAX) || is_server(id);
        let ended: Vec<u128> = self.sessions.keys().copied().collect();
        let ended = ended.into_iter().filter(|id| !is_kept(*id));
        ended.for_each(|id| self.forget(id));
        // The generation of a server says nothing about when its session began.
        for (_, session) in self.sessions.range_mut(Caller::Server.session(0, 0)..) {
            self.bytes -= session.bytes();
            session.replies.clear();
            session.acknowledged = RETIRED;
        }
        let skipped = generation.saturating_add(GENERATIONS_SKIPPED);
        self.raise_watermark(Caller::Program.session(skipped, u64::MAX));
    }

    /// The number of sessions that share a limit with this one.
    fn count_like(&self, id: u128) -> usize {
        if is_server(id) {
            self.servers
        } else {
            self.sessions.len() - self.servers
        }
    }

    /// The idlest part of the sessions that match; at least one, if any does.
    fn idlest(&self, matches: impl Fn(u128, &Session) -> bool) -> Vec<u128> {
        let all = self
            .sessions
            .iter()
            .filter(|(id, session)| matches(**id, session));
        let mut idle: Vec<(LogIndex, u128)> =
            all.map(|(id, session)| (session.last_used, *id)).collect();
        idle.sort_unstable();
        idle.truncate((idle.len() / EVICTED_PART).max(1));
        idle.into_iter().map(|(_, id)| id).collect()
    }

    /// Forgets the idlest sessions that share a limit with this one; returns whether there were
    /// any.
    fn forget_idle(&mut self, like: u128) -> bool {
        let idle = self.idlest(|id, _| is_server(id) == is_server(like));
        idle.iter().for_each(|id| self.forget(*id));
        !idle.is_empty()
    }

    fn forget(&mut self, id: u128) {
        if let Some(session) = self.sessions.remove(&id) {
            self.bytes -= session.bytes();
            self.servers -= usize::from(is_server(id));
            self.raise_watermark(id);
        }
    }

    /// Drops the replies of the idlest other sessions; returns whether there were any.
    fn drop_idle_replies(&mut self, latest: u128) -> bool {
        let idle = self.idlest(|id, session| id != latest && !session.replies.is_empty());
        for id in &idle {
            if let Some(session) = self.sessions.get_mut(id) {
                self.bytes -= session.bytes();
                session.replies = VecDeque::new();
            }
        }
        !idle.is_empty()
    }
}

fn is_server(session: u128) -> bool {
    Caller::of(session) == Caller::Server
}

impl Wire for Sessions {
    const BYTES_MIN: usize = 2;

    fn write(&self, to: &mut Writer) {
        to.u8(WITH_WATERMARKS);
        for watermark in self.forgotten {
            to.option(watermark, |to, id| to.u128(id));
        }
        to.sequence(&self.sessions, |to, (id, session)| {
            to.u128(*id);
            to.varint(session.executed);
            to.varint(session.acknowledged);
            to.varint(session.last_used.0);
            to.sequence(&session.replies, |to, (sequence, reply)| {
                to.varint(*sequence);
                to.bytes(reply);
            });
        });
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let forgotten = match from.u8()? {
            0 => [None; 3],
            1 => [Some(from.u128()?), None, None],
            WITH_WATERMARKS => {
                let mut watermark = || from.option(Reader::u128);
                [watermark()?, watermark()?, watermark()?]
            }
            _ => return Err(WireError::BadTag("session table")),
        };
        let sessions = from.sequence(20, |from| {
            let id = from.u128()?;
            let session = Session {
                executed: from.varint()?,
                acknowledged: from.varint()?,
                last_used: LogIndex(from.varint()?),
                replies: from
                    .sequence(2, |from| Ok((from.varint()?, Bytes::from(from.bytes()?))))?
                    .into(),
            };
            Ok((id, session))
        })?;
        let sessions: BTreeMap<u128, Session> = sessions.into_iter().collect();
        Ok(Sessions {
            bytes: sessions.values().map(Session::bytes).sum(),
            servers: sessions.keys().filter(|id| is_server(**id)).count(),
            sessions,
            forgotten,
        })
    }
}

#[cfg(test)]
mod tests;
