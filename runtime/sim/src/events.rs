//! The events of a simulated run, which the simulator processes in order of virtual time.
//!
//! In these events, `ends` is the id of a client and `link` is the client's id for one of its
//! connections. `sent` identifies a message in the *record*, the history that is kept for
//! diagrams and the step debugger. It is 0 if the message is not recorded.

use super::Simulation;
use super::faults::ScheduledFault;
use super::scheduler::Actor;
use super::sockets::ForSocket;
use cmsl_base::identity::{HostId, JoinState, PublicKey, ServerId};
use cmsl_client::blob::Request;
use cmsl_client::{LinkEvent, LinkId};
use cmsl_kernel::job::{Finished, Job};
use cmsl_kernel::replica::{ClientId, Done, Hashed};
use cmsl_net::status::DiskSpace;
use cmsl_protocol::{Step, Ticket};
use std::time::Duration;

/// An entry of the event queue.
pub(crate) enum Event {
    /// Resumes a blocked thread. Each wait of a thread has its own number, and the event is ignored
    /// unless the thread is still in the wait numbered `wait`.
    Resume { actor: Actor, wait: u64 },
    /// An event for a host's kernel, dropped if the kernel has restarted since. Incarnation 0
    /// matches any.
    Kernel {
        host: HostId,
        incarnation: u64,
        what: ForKernel,
    },
    /// The kernels on two machines try to connect.
    Join { pair: (HostId, HostId) },
    /// A client tries to connect.
    Dial { ends: u64, link: LinkId },
    /// An event for a client's connection `link`. `connection` is the id under which the kernel at
    /// the other end knows that connection, or `None` for events about attempts to connect.
    Client {
        ends: u64,
        link: LinkId,
        connection: Option<ClientId>,
        what: LinkEvent,
        /// The message's number in the record.
        sent: u64,
    },
    /// An event for the connections of Rust code behind `extern`.
    Socket(ForSocket),
    /// Generates the next random fault.
    FaultInjection,
    /// Injects this fault, if the tolerances allow it.
    ScheduledFault(ScheduledFault),
    /// Checks whether the program is still making progress.
    Look,
    /// Repairs the fault with this index.
    Mend(usize),
    /// An action that a simulated thread has asked for.
    Order(Order),
}

/// An action of the director. An error ends the run.
pub(crate) type Order = Box<dyn FnOnce(&mut Simulation) -> Result<(), String> + Send>;

impl ForKernel {
    /// Returns the message's number in the record, or 0 if the event is not a message.
    pub(crate) fn sent(&self) -> u64 {
        match self {
            Self::Message { sent, .. } | Self::ClientMessage { sent, .. } => *sent,
            _ => 0,
        }
    }
}

/// An event for a kernel.
pub(crate) enum ForKernel {
    /// A message from the kernel that has the id `from` in the cluster, on the connection with this
    /// id.
    Message {
        from: HostId,
        connection: u64,
        message: Vec<u8>,
        /// The message's number in the record.
        sent: u64,
    },
    /// The last message on a connection that the kernel `from` has rejected.
    Rejected { from: HostId, message: Vec<u8> },
    /// The kernel `from` closed `connection`.
    PeerLost { from: HostId, connection: u64 },
    /// A client has connected.
    ClientJoined {
        client: ClientId,
        session: Option<u128>,
        key: Option<PublicKey>,
    },
    /// A message from a client.
    ClientMessage {
        client: ClientId,
        message: Vec<u8>,
        /// The message's number in the record.
        sent: u64,
    },
    /// The disk has done the work for a client's request to the keeper.
    Fragment {
        client: ClientId,
        to: HostId,
        tag: u64,
        request: Request,
    },
    /// A client has disconnected.
    ClientLeft(ClientId),
    /// The kernel's timer has expired.
    Tick,
    /// A disk write for this server may have completed.
    Disk(ServerId),
    /// The host has measured its free disk space.
    Space(DiskSpace),
    /// Opens a replica's store.
    Open(ServerId),
    /// Runs a method.
    Run(Box<Job>),
    /// A method has finished.
    Executed {
        finished: Box<Finished>,
        took: Duration,
    },
    /// A background task has finished.
    BackgroundTask(Box<Done>),
    /// A running method is about to call other servers.
    Journal {
        server: ServerId,
        ticket: Ticket,
        step: Step,
    },
    /// A background task has computed the hash of a replica's state.
    Hashed(Hashed),
    /// This join state has become durable.
    Stored(JoinState),
    /// This cluster version has become durable.
    VersionStored(u16),
    /// Continues a graceful shutdown.
    ShutDown,
}
