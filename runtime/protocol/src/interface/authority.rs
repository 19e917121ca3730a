//! Signed requests, and the keys that may sign them. Only a Byzantine cluster has these.

use cmsl_base::wire_struct;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::{Request, RequestId};
use cmsl_base::identity::{Configuration, PublicKey, ServerId, Signature, Signer};
use cmsl_base::wire::Writer;

/// A replica reports that a client's session has expired only once it has known that for this long.
///
/// The leader may have passed the request on before the client's own copy arrived. The delay tells a
/// client that its recent request was created after the expiry, and so cannot have been executed.
pub const SESSION_EXPIRY_DELAY: Duration = Duration::from_secs(2);

/// The signature of a request, and the key that made it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Endorsement {
    /// The key of a client program, of the operator, or of a host whose replica calls a server.
    pub key: PublicKey,
    /// Covers the cluster, the server and the whole request.
    pub signature: Signature,
}

wire_struct!(Endorsement, 96, { key, signature });

impl Endorsement {
    /// Signs a request to a server of a cluster.
    #[must_use]
    pub fn new(signer: &Signer, cluster: u128, server: ServerId, request: &Request) -> Self {
        let call = blake3::hash(&request.call).into();
        let text = request_text(cluster, server, request.id, request.acknowledged, call);
        Self {
            key: signer.key(),
            signature: signer.sign(&text),
        }
    }
}

/// Returns the text that the sender of a request signs. `call` is the hash of the call.
pub(crate) fn request_text(
    cluster: u128,
    server: ServerId,
    id: RequestId,
    acknowledged: u64,
    call: [u8; 32],
) -> Vec<u8> {
    let mut text = Writer::with_capacity(128);
    text.raw(b"cmsl request");
    text.u128(cluster);
    text.u64(server.0);
    text.u128(id.session);
    text.u64(id.sequence);
    text.u64(acknowledged);
    text.raw(&call);
    text.into_bytes()
}

/// The decisions of the operator, as far as a host knows them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authority {
    /// The operator key, which may sign any request.
    pub operator: PublicKey,
    /// The keys of the client programs.
    pub clients: BTreeSet<PublicKey>,
    /// The configurations that the directory has committed, and to which servers may switch.
    pub configurations: Vec<Arc<Configuration>>,
    /// The latest configuration that the operator has signed. It may be newer than all others, if
    /// the host's replica of the directory lags.
    pub newest: Arc<Configuration>,
}

/// The key and the build that a call needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Privilege {
    /// Any client program or server may make the call.
    Ordinary,
    /// Only the operator may make the call.
    Operator,
    /// Only the operator may make the call, and every build executes it in the same way.
    Configuration,
}
