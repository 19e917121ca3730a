//! The calls of one attempt of a block, and their trials.

use super::{Home, Reply, Retries};
use crate::parameters::key_of;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Wire;
use cmsl_client::call::RESULT;
use cmsl_client::call::atomic::{
    Age, BYTES_MAX, Begin, CALLS_MAX, Expected, InnerCall, PARTS_MAX, Part, TRIAL, TRIAL_AT_LEADER,
    Trial, Tried, arguments_of,
};
use cmsl_client::call::queued::Standing;
use cmsl_client::{CallError, Connector};

/// The size with which a call counts in addition to its arguments. It covers the header of its part.
const CALL_BYTES: usize = 64;

/// The reason why an attempt cannot commit.
pub(super) enum End {
    Conflict,
    Failed(CallError),
    /// A server has answered a trial with this exception.
    Refused(Vec<u8>),
}

pub(super) struct Attempt {
    age: Age,
    seed: u128,
    /// Whether an earlier attempt has had a conflict, perhaps because a call without a trial has raised.
    is_cautious: bool,
    /// In the order of their first calls.
    parts: Vec<Part>,
    calls: usize,
    bytes: usize,
    pub end: Option<End>,
}

fn exhausted(what: impl std::fmt::Display) -> CallError {
    CallError::ResourceExhausted(format!("an atomic block can {what}, not more"))
}

fn too_large() -> CallError {
    exhausted("have 1 MiB of arguments and results")
}

impl Attempt {
    pub fn new(retries: &Retries) -> Box<Self> {
        Box::new(Self {
            age: retries.age(),
            seed: retries.seed(),
            is_cautious: retries.conflicts() > 0,
            parts: Vec::new(),
            calls: 0,
            bytes: 0,
            end: None,
        })
    }

    /// Notes a call, and returns its reply if it has had a trial. Returns `None` if the attempt has ended.
    pub fn call(
        &mut self,
        server: ServerId,
        call: Vec<u8>,
        reply: Reply,
        connector: &Connector,
    ) -> Option<Option<Vec<u8>>> {
        if self.end.is_some() {
            return None;
        }
        let noted = self.note(server, call, reply, connector);
        let end = |end| match end {
            // An earlier call without a trial may have ended the block before it reached the limit.
            End::Failed(CallError::ResourceExhausted(_)) if !self.is_cautious && self.calls > 1 => {
                End::Conflict
            }
            end => end,
        };
        noted.map_err(end).map_err(|end| self.end = Some(end)).ok()
    }

    fn note(
        &mut self,
        server: ServerId,
        bytes: Vec<u8>,
        reply: Reply,
        connector: &Connector,
    ) -> Result<Option<Vec<u8>>, End> {
        (self.calls, self.bytes) = (self.calls + 1, self.bytes + CALL_BYTES + bytes.len());
        let place = self.parts.iter().position(|it| it.server == server);
        let place = place.unwrap_or(self.parts.len());
        if self.calls > CALLS_MAX {
            return Err(End::Failed(exhausted(format_args!(
                "make {CALLS_MAX} calls"
            ))));
        } else if place >= PARTS_MAX {
            let what = format_args!("call {PARTS_MAX} servers and partitions");
            return Err(End::Failed(exhausted(what)));
        } else if self.bytes > BYTES_MAX {
            return Err(End::Failed(too_large()));
        } else if place == self.parts.len() {
            self.parts.push(Part {
                server,
                ..Part::default()
            });
        }
        let mut call = InnerCall {
            bytes,
            expected: match reply {
                Reply::Returned => Expected::Returned,
                Reply::Used | Reply::Ignored | Reply::IgnoredInTry => Expected::NoException,
            },
            seed: super::retries::derived(self.seed, self.calls as u64),
        };
        let (part, mut tried) = (&mut self.parts[place], None);
        if self.is_cautious || matches!(reply, Reply::Used | Reply::IgnoredInTry) {
            let (time, answer) = try_call(part, &call, self.is_cautious, connector)?;
            part.time.get_or_insert(time);
            if reply == Reply::Used || answer.first() != Some(&RESULT) {
                call.expected = Expected::reply(&answer);
            }
            tried = Some(answer);
        }
        part.calls.push(call);
        Ok(tried)
    }

    /// Whether the result of the block is the reply to one of its calls.
    pub fn returns(&self) -> bool {
        let mut calls = self.parts.iter().flat_map(|it| &it.calls);
        calls.any(|it| it.expected == Expected::Returned)
    }

    pub fn untried_servers(&self) -> Vec<ServerId> {
        let untried = self.parts.iter().filter(|it| it.time.is_none());
        untried.map(|it| it.server).collect()
    }

    /// Returns `None` if there is nothing to certify or to store. All attempts with one request id get the
    /// same home.
    pub fn into_begin(
        mut self,
        home: Home,
        request: Option<(u128, &str)>,
        discards: bool,
        outcome: Vec<u8>,
    ) -> Result<Option<Begin>, CallError> {
        if self.bytes + outcome.len() + request.map_or(0, |it| it.1.len()) > BYTES_MAX {
            return Err(too_large());
        }
        let is_called = |server| self.parts.iter().any(|it| it.server == server);
        let home = match (home, request) {
            (Home::Server(server), _) if request.is_some() || is_called(server) => Some(server),
            (Home::Among(partitions), Some((id, _))) => Some(partitions.of_key(&format!("{id:x}"))),
            (Home::Any, Some(_)) => {
                let why = "the first server among the arguments of an atomic function is null";
                return Err(CallError::Invalid(why.to_owned()));
            }
            _ => self.parts.first().map(|it| it.server),
        };
        let Some(server) = home else {
            return Ok(None);
        };
        let own = self.parts.extract_if(.., |it| it.server == server).next();
        Ok(Some(Begin {
            result_type: request.map(|it| it.1.to_owned()).unwrap_or_default(),
            age: self.age,
            discards,
            outcome,
            home: own.unwrap_or(Part {
                server,
                ..Part::default()
            }),
            participants: self.parts,
        }))
    }
}

/// Has the server execute the earlier calls to the same key, and then `call`. A cautious trial includes the
/// calls to other keys, because the keys of a partition share the numbers of their timers.
fn try_call(
    part: &Part,
    call: &InnerCall,
    is_cautious: bool,
    connector: &Connector,
) -> Result<Tried, End> {
    let key = key_of(&call.bytes);
    let earlier = part
        .calls
        .iter()
        .filter(|it| is_cautious || key_of(&it.bytes) == key);
    let method = if is_cautious { TRIAL_AT_LEADER } else { TRIAL };
    let tried = InnerCall {
        expected: Expected::Anything,
        ..call.clone()
    };
    let trial = Trial {
        calls: earlier.cloned().chain([tried]).collect(),
        ..*part
    };
    let reply = connector.with(|client| {
        let ticket = client.invoke(part.server, method, &arguments_of(&trial))?;
        let reply = client.reply(ticket);
        client.forget(ticket);
        reply
    });
    let reply = reply.map_err(|error| match error {
        CallError::OutcomeUnknown { why, .. } => End::Failed(CallError::ServerFailed(why)),
        error => End::Failed(error),
    })?;
    match reply.body.split_first() {
        Some((&RESULT, tried)) => Tried::from_bytes(tried)
            .map_err(|why| End::Failed(CallError::Invalid(format!("the reply to a trial: {why}")))),
        _ if Standing::of(&reply.body).is_some() => Err(End::Conflict),
        _ => Err(End::Refused(reply.body.to_vec())),
    }
}
