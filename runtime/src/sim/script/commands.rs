//! The operator's commands that need the data folder of a simulated host. The other commands of
//! `BIN kernel` need only a [`Contact`], and a script calls them directly.

use super::super::kernel::Command;
use super::super::replacement::Invitation;
use super::Cluster;
use crate::contact::Contact;
use crate::identity::HostId;

impl Cluster {
    /// Runs `kernel init` on the first machine. The host restarts with `kernel run`.
    pub fn init(&self) {
        self.on(HostId(0), |host, shared| {
            host.command = Command::Peers(1);
            host.start(None, shared);
            host.command = Command::Run;
        });
    }

    /// Runs `kernel invite` on a running host, and then `kernel join` on `machine`, with an empty
    /// data folder.
    ///
    /// # Errors
    /// Returns the message of `kernel invite` if it fails.
    pub fn invite(&self, machine: HostId, invitation: Invitation) -> Result<(), String> {
        self.shared.invite(machine, invitation)
    }

    /// Returns the contact that a command finds in the data folder of a random running host.
    ///
    /// # Errors
    /// Fails if no host is running.
    pub fn contact(&self) -> Result<Contact, String> {
        let member = self.shared.order(|simulation| Ok(simulation.member(None)));
        let (identity, _) = member.ok_or("no host is running")?;
        Ok(Contact::of(identity.me.0, &identity.known, None))
    }
}
