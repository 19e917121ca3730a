//! Passes the directory's decisions to the replicas, and their proposals and reports to the
//! directory and the log.

use super::Host;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::replica::ForHost;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Wire;
use cmsl_client::call::directory::DirectoryCall;
use cmsl_protocol::{Input, ReplicaId};

impl Host {
    /// Passes the directory's decision on a server's membership to its local replica.
    pub(super) fn tell_group(
        &mut self,
        server: ServerId,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        self.visit(server, now, effects, |replica, cx| {
            let entry = &replica.entry;
            let Some(decision) = entry.policy().decision() else {
                return Ok(());
            };
            let replica_ids = entry.hosts.iter().map(|host| ReplicaId(host.0)).collect();

            replica.step(Input::Members { replica_ids }, cx)?;
            replica.step(Input::Directory(&decision), cx)
        })
    }

    /// Performs the tasks that replicas have passed to the host.
    pub(super) fn serve_replicas(
        &mut self,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        for (server, what) in std::mem::take(&mut self.for_host) {
            match what {
                ForHost::Proposal(proposal) => {
                    let call = DirectoryCall::Regroup(server, proposal.to_vec());
                    self.ask_directory(call.to_bytes(), now, effects)?;
                }
                ForHost::Directory(call) => self.ask_directory(call.to_bytes(), now, effects)?,
                ForHost::Block(message) => {
                    self.send_block_message(server, *message, now, effects)?
                }
                ForHost::Damaged(why) => self.note_damage(server, why, effects),
                ForHost::DirectoryVotes { again } => self.has_directory_recovered = again,
                ForHost::Wrong(host, log_index) => {
                    let name = self.name_of(host).to_owned();
                    let (whose, advice) = match host == self.options.me {
                        true => ("this host".to_owned(), "this host fetches the right state"),
                        false => (
                            format!("host {name}"),
                            "if this happens again, replace that host",
                        ),
                    };
                    effects.push(Effect::Note(format!(
                        "{server}: the state on {whose} differs from the certified checkpoint at \
                         log index {log_index}; {advice}"
                    )));
                    *self
                        .seen
                        .counters
                        .wrong_checkpoints
                        .entry(name)
                        .or_default() += 1;
                }
                ForHost::Repaired(log_index) => {
                    self.seen.counters.repairs += 1;
                    effects.push(Effect::Note(format!(
                        "{server}: repaired the state from the certified checkpoint at log index \
                         {log_index}"
                    )));
                }
                ForHost::Differs(host, number, methods) => {
                    let (host, methods) =
                        (self.name_of(host), Vec::from_iter(methods).join(" or "));
                    // `methods` is empty if the commands whose results differ arrived in a
                    // snapshot, which does not record the methods that produced them.
                    let methods = if methods.is_empty() {
                        "a method"
                    } else {
                        &methods
                    };
                    effects.push(Effect::Note(format!(
                        "{server}: {methods} produced a different result or state on host {host} \
                         than on this host, at or before log index {number}. If a majority agrees \
                         on one result, the server continues. Otherwise it stops responding until \
                         you restart the host whose state should be discarded"
                    )));
                }
            }
        }
        Ok(())
    }
}
