//! What a message says, in a few words.

use super::Names;
use crate::call::Call;
use crate::client::LinkEvent;
use crate::message::{ServerRequest, ToClient, ToKernel, ToPeer};
use crate::protocol::RequestId;
use crate::protocol::executive::{Answered, Message};
use crate::protocol::multicast;
use crate::wire::Wire;

/// Sorts of messages, as they are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sim::program) enum Sort {
    /// A client asks.
    Call,
    /// It is answered.
    Reply,
    /// A command is voted on and issued.
    Vote,
    /// A read is confirmed.
    Read,
    /// Somebody wants to lead.
    Election,
    /// Somebody learns what he missed.
    CatchUp,
    /// A connection is over.
    Down,
}

/// What a message says.
#[derive(Clone, Debug)]
pub(in crate::sim::program) struct Content {
    pub sort: Sort,
    pub text: String,
    /// The request that it is, and the method that is called.
    pub request: Option<(ServerRequest, String)>,
}

fn content(sort: Sort, text: String) -> Option<Content> {
    Some(Content {
        sort,
        text,
        request: None,
    })
}

/// A request: its server and its number in its session.
fn told(request: &ServerRequest, names: &Names) -> String {
    let number = request.id.sequence & (RequestId::READS - 1);
    let sort = if request.id.sequence > RequestId::READS {
        "read"
    } else {
        "request"
    };
    let server = names.server(request.server);
    format!("{server}, {sort} {number} of {}", short(request.id.session))
}

/// Enough of a session to tell it from others.
pub(super) fn short(session: u128) -> String {
    let text = format!("{session:032x}");
    let begin = text.len().saturating_sub(4);
    format!("session …{}", text.get(begin..).unwrap_or(""))
}

/// What one kernel says to another; nothing for heartbeats.
pub(in crate::sim::program) fn of_peer(message: &[u8], names: &Names) -> Option<Content> {
    let Ok((_, ToPeer::Group { server, message })) = ToPeer::with_sender(message) else {
        return None;
    };
    if let Ok(messages) = multicast::Message::all(message) {
        let (sort, text) = super::logical::told(&messages)?;
        return content(sort, format!("{}: {text}", names.server(server)));
    }
    let message = Message::from_bytes(message).ok()?;
    let text = format!("{}: {}", names.server(server), text_of(&message)?);
    content(sort_of(&message), text)
}

fn sort_of(message: &Message) -> Sort {
    match message {
        Message::BeginBallot { .. } | Message::Voted { .. } | Message::Success { .. } => Sort::Vote,
        Message::Confirm { .. } | Message::Confirmed { .. } => Sort::Read,
        Message::Commands { .. }
        | Message::CatchUp { .. }
        | Message::Snapshot { .. }
        | Message::MoreSnapshot { .. } => Sort::CatchUp,
        _ => Sort::Election,
    }
}

fn text_of(message: &Message) -> Option<String> {
    Some(match message {
        Message::Heartbeat(_) => return None,
        Message::NextBallot { ballot, first } => {
            format!("next ballot {ballot}, who knows command {first} or later?")
        }
        Message::BallotInfo {
            ballot,
            committed,
            votes,
            ..
        } => format!(
            "ballot {ballot} is promised; {} issued, {} votes",
            committed.len(),
            votes.len()
        ),
        Message::MyNextBallot { ballot, .. } => format!("ballot {ballot} was promised"),
        Message::BeginBallot {
            ballot, command, ..
        } => format!("vote in ballot {ballot} for command {}", command.id),
        Message::Voted { ballot, id } => format!("voted in ballot {ballot} for command {id}"),
        Message::Success { frontier } => format!("issued up to command {}", frontier.log_index),
        Message::Commands { commands, .. } => format!("{} issued commands", commands.len()),
        Message::Confirm { ballot, round } => {
            format!("is ballot {ballot} the highest? (question {round})")
        }
        Message::Confirmed { ballot, round } => {
            format!("ballot {ballot} is the highest (question {round})")
        }
        Message::CatchUp { first } => format!("what is issued from {first} on?"),
        Message::StaleRecovery => "what do you hold?".to_owned(),
        Message::PeerState(peer_state) => format!("ballot {}, all issued", peer_state.promised),
        Message::Answered(Answered { ballot, .. }) => format!("you promised ballot {ballot}"),
        Message::Snapshot {
            log_index: number,
            offset,
            ..
        } => {
            format!("snapshot after command {number}, from byte {offset}")
        }
        Message::MoreSnapshot {
            log_index: number,
            offset,
            ..
        } => {
            format!("more of snapshot {number}, from byte {offset}")
        }
    })
}

/// What a client says to a kernel.
pub(in crate::sim::program) fn of_client(message: &ToKernel, names: &Names) -> Option<Content> {
    match message {
        ToKernel::Request { request, call, .. } => {
            let number = Call::decode(call).map_or(0, |call| call.method());
            let method = names.method(request.server, number).unwrap_or("call");
            Some(Content {
                sort: Sort::Call,
                text: format!("{method}: {}", told(request, names)),
                request: Some((*request, method.to_owned())),
            })
        }
        ToKernel::Probe { request } => {
            content(Sort::Call, format!("still there? {}", told(request, names)))
        }
        ToKernel::Status
        | ToKernel::ReplicaState { .. }
        | ToKernel::Backup { .. }
        | ToKernel::Compact
        | ToKernel::Abandon { .. } => None,
    }
}

/// What happens on a client's connection.
pub(in crate::sim::program) fn of_link(what: &LinkEvent, names: &Names) -> Option<Content> {
    match what {
        LinkEvent::Message(message) => of_kernel(message, names),
        LinkEvent::Down => content(Sort::Down, "the connection is over".to_owned()),
        LinkEvent::Up | LinkEvent::Unreachable(_) => None,
    }
}

/// What a kernel says to a client; nothing of what it says to all.
fn of_kernel(message: &ToClient, names: &Names) -> Option<Content> {
    let said = |text: &str, request: &ServerRequest| {
        let request = told(request, names);
        content(Sort::Reply, format!("{text}: {request}"))
    };
    match message {
        ToClient::Reply { request, .. } => said("reply", request),
        ToClient::Redirect {
            request, leader, ..
        } => match leader {
            Some(leader) => said(&format!("host{} leads", leader.0 + 1), request),
            None => said("not here", request),
        },
        ToClient::Refused { request, .. }
        | ToClient::TooLarge { request, .. }
        | ToClient::Expired { request, .. } => said("refused", request),
        ToClient::Working { request } => said("in work", request),
        ToClient::Unknown { request } => said("unknown", request),
        ToClient::Hosts { .. }
        | ToClient::Status(_)
        | ToClient::ReplicaState { .. }
        | ToClient::Backup { .. }
        | ToClient::Compacted { .. } => None,
    }
}
