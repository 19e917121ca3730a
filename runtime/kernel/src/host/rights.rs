//! Enforces the rights of clients that do not have a host's key.

use super::Host;
use crate::effect::{Effect, to_client};
use crate::replica::ClientId;
use cmsl_base::identity::{Caller, ServerId, generation_of, is_of_reader};
use cmsl_base::wire::Wire;
use cmsl_client::blob::{COMMAND, Command};
use cmsl_client::call::atomic::STEP;
use cmsl_client::call::directory::DirectoryCall;
use cmsl_client::call::keyed::{HAS_KEY, LIST_KEYS};
use cmsl_client::call::load::{INSTALL, LOAD};
use cmsl_client::call::queued::DROP_TIMERS;
use cmsl_client::call::{
    Call, REFRESH, RESET_CLOCK, ROLL_BACK, SET_REQUEST_IDS, SETTLE, is_read_only,
};
use cmsl_client::message::{Question, Refusal, ServerRequest, ToClient, ToKernel};
use cmsl_net::transport::Rights;

/// Distance by which the session of a read-only client may be ahead of the known generations.
const GENERATION_LEAD_MAX: u64 = 1 << 16;

impl Host {
    /// Returns the rejection for a message that exceeds the client's rights, or `None` if the message is
    /// allowed. The call of a read-only client may be replaced by a harmless one.
    pub(super) fn restrict(&self, client: ClientId, message: &mut ToKernel) -> Option<Effect> {
        if let Some(byzantine) = &self.byzantine {
            return byzantine.refuses(client, message);
        }
        let rights = self.clients.restriction(client)?;
        let why = match rights {
            Rights::Reads => Refusal::ReadOnly,
            Rights::All | Rights::Calls | Rights::Joins(_) => Refusal::NotAllowed,
        };
        let request = match (message, rights) {
            (ToKernel::Request { request, .. } | ToKernel::Ask { request, .. }, Rights::Reads)
                if !is_of_reader(request.id.session) =>
            {
                *request
            }
            (ToKernel::Request { request, .. }, Rights::Reads) if self.is_far_ahead(*request) => {
                // An honest client may be ahead of a host that is catching up, so it is to try again.
                let message = ToClient::Unknown { request: *request };
                return Some(to_client(client, message));
            }
            (ToKernel::Request { request, call, .. }, _) => {
                (!self.may_call(rights, request.server, call)).then_some(*request)?
            }
            (ToKernel::Abandon { request } | ToKernel::AbandonMethod { request, .. }, _) => {
                *request
            }
            (ToKernel::Probe { .. }, _) | (_, Rights::Calls) => return None,
            (ToKernel::Ask { request, question }, Rights::Reads) => {
                (*question != Question::Locate).then_some(*request)?
            }
            (
                ToKernel::Status
                | ToKernel::ReplicaState { .. }
                | ToKernel::Backup { .. }
                | ToKernel::Capture(_),
                Rights::Reads,
            ) => return None,
            _ => return Some(Effect::DropClient(client)),
        };
        let message = ToClient::Refused { request, why };
        Some(to_client(client, message))
    }

    /// Whether a session's generation is so high that it could use up the generations of other clients.
    fn is_far_ahead(&self, request: ServerRequest) -> bool {
        let replicas = [ServerId::DIRECTORY, request.server].map(|it| self.replicas.get(&it));
        let known = replicas
            .iter()
            .flatten()
            .map(|it| it.next_generation(Caller::Program));
        let lead = generation_of(request.id.session).saturating_sub(known.max().unwrap_or(0));
        lead > GENERATION_LEAD_MAX && self.replicas.contains_key(&request.server)
    }

    fn may_call(&self, rights: Rights, server: ServerId, call: &mut Vec<u8>) -> bool {
        let asked = || DirectoryCall::from_bytes(Call::decode(call).ok()?.body).ok();
        match (rights, server) {
            (Rights::All, _) => true,
            (Rights::Calls, ServerId::DIRECTORY) => {
                asked().is_none_or(|call| call.is_allowed_for_programs())
            }
            (Rights::Calls, _) => !Call::decode(call).is_ok_and(|call| {
                [
                    RESET_CLOCK,
                    ROLL_BACK,
                    SET_REQUEST_IDS,
                    DROP_TIMERS,
                    STEP,
                    LOAD,
                    INSTALL,
                ]
                .contains(&call.method())
            }),
            (Rights::Reads, ServerId::DIRECTORY) => asked().is_none_or(|call| {
                matches!(
                    call,
                    DirectoryCall::Find { .. } | DirectoryCall::BackedUp(_)
                )
            }),
            (Rights::Reads, _) => self.may_read(server, call),
            (Rights::Joins(own), ServerId::DIRECTORY) => {
                matches!(asked(), Some(DirectoryCall::Join { host, .. }) if host == own)
            }
            (Rights::Joins(_), _) => false,
        }
    }

    fn may_read(&self, server: ServerId, call: &mut Vec<u8>) -> bool {
        let Some(replica) = self.replicas.get(&server) else {
            // The client is only told where to go.
            return true;
        };
        if let Some(substitute) = replica.entry.policy().for_reader(call) {
            *call = substitute;
            return true;
        }
        let call = Call::decode(call).ok().filter(|it| it.request_id.is_none());
        if let Some(command) = call
            .as_ref()
            .and_then(|it| it.body.strip_prefix(&COMMAND.to_le_bytes()))
        {
            return Command::from_bytes(command).is_ok_and(|it| it.is_for_readers());
        }
        // The client could mark any method as read-only, so only this host's program is believed.
        let is_known = |method| replica.class.calls.iter().any(|(_, it)| *it == method);
        call.is_some_and(|call| {
            let method = call.method();
            // With an argument, `SETTLE` would be a cancellation.
            call.body == SETTLE.to_le_bytes()
                || [REFRESH, HAS_KEY, LIST_KEYS].contains(&method)
                || (is_read_only(method) && is_known(method))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::first_of_four;
    use crate::host::{Kept, Stored};
    use cmsl_base::clock::Time;
    use cmsl_base::identity::{RequestId, marked};

    #[test]
    fn reader_can_use_neither_another_session_nor_a_distant_generation() {
        let (mut host, client, server) = (first_of_four(), ClientId(1), ServerId::DIRECTORY);
        host.opened(
            server,
            Stored::default(),
            Kept::All,
            Time::ZERO,
            &mut Vec::new(),
        )
        .unwrap();
        host.clients.add(client, None, Rights::Reads);
        let is_allowed = |session| {
            let id = RequestId {
                session,
                sequence: 1,
            };
            let mut message = ToKernel::Request {
                request: ServerRequest { server, id },
                acknowledged: 0,
                call: Call::encode(&[], &[&SETTLE.to_le_bytes()]),
                bookmark: None,
            };
            host.restrict(client, &mut message).is_none()
        };
        assert!(is_allowed(Caller::Program.session(1, marked(7, true))));
        assert!(!is_allowed(
            Caller::Program.session(1, marked(u64::MAX, false))
        ));
        assert!(!is_allowed(Caller::Server.session(1, marked(7, true))));
        assert!(!is_allowed(
            Caller::Program.session(u64::MAX, marked(7, true))
        ));
    }
}
