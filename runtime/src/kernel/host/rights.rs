//! Enforces the rights of clients that do not have a host's key.

use super::{Effect, Host};
use crate::call::directory::DirectoryCall;
use crate::call::{Call, REFRESH, RESET_CLOCK, ROLL_BACK, SETTLE, is_read_only};
use crate::identity::ServerId;
use crate::kernel::replica::ClientId;
use crate::message::{Question, Refusal, ToClient, ToKernel};
use crate::transport::Rights;
use crate::wire::Wire;

impl Host {
    /// Returns the rejection for a message that exceeds the client's rights, or `None` if the message is
    /// allowed. The call of a read-only client may be replaced by a harmless one.
    pub(super) fn restrict(&self, client: ClientId, message: &mut ToKernel) -> Option<Effect> {
        if let Some(byzantine) = &self.byzantine {
            return byzantine.refuses(client, message);
        }
        let rights = *self.limited.get(&client)?;
        let why = match rights {
            Rights::Reads => Refusal::ReadOnly,
            Rights::All | Rights::Calls | Rights::Joins(_) => Refusal::NotAllowed,
        };
        let request = match (message, rights) {
            (ToKernel::Request { request, call, .. }, _) => {
                (!self.may_call(rights, request.server, call)).then_some(*request)?
            }
            (ToKernel::Abandon { request }, _) => *request,
            (ToKernel::Probe { .. }, _) | (_, Rights::Calls) => return None,
            (ToKernel::Ask { request, question }, Rights::Reads) => {
                (*question != Question::Locate).then_some(*request)?
            }
            (
                ToKernel::Status | ToKernel::ReplicaState { .. } | ToKernel::Backup { .. },
                Rights::Reads,
            ) => return None,
            _ => return Some(Effect::DropClient(client)),
        };
        let message = ToClient::Refused { request, why };
        Some(Effect::ToClient {
            to: client,
            message,
        })
    }

    fn may_call(&self, rights: Rights, server: ServerId, call: &mut Vec<u8>) -> bool {
        let asked = || DirectoryCall::from_bytes(Call::decode(call).ok()?.body).ok();
        match (rights, server) {
            (Rights::All, _) => true,
            (Rights::Calls, ServerId::DIRECTORY) => {
                asked().is_none_or(|call| call.is_allowed_for_programs())
            }
            (Rights::Calls, _) => !Call::decode(call)
                .is_ok_and(|call| [RESET_CLOCK, ROLL_BACK].contains(&call.method())),
            (Rights::Reads, ServerId::DIRECTORY) => {
                asked().is_none_or(|call| matches!(call, DirectoryCall::Find { .. }))
            }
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
        // The client could mark any method as read-only, so only this host's program is believed.
        let is_known = |method| replica.class.calls.iter().any(|(_, it)| *it == method);
        call.map(|call| call.method()).is_some_and(|method| {
            [SETTLE, REFRESH].contains(&method) || (is_read_only(method) && is_known(method))
        })
    }
}
