//! Ballots: a ballot proposes at most one command for each log index, so no command id refers to
//! two commands.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Property;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::LogIndex;
use cmsl_runtime::protocol::executive::{Ballot, Command, Message};

/// Remembers the first proposal for each ballot and log index.
#[derive(Default)]
pub struct Ballots {
    proposed: BTreeMap<(Ballot, LogIndex), Arc<Command>>,
}

impl Property for Ballots {
    fn name(&self) -> &'static str {
        "ballots"
    }

    fn observe(&mut self, observation: &Observation<'_>, _history: &History) -> Result<(), String> {
        let Observation::Sent {
            message: Message::BeginBallot {
                ballot, command, ..
            },
            ..
        } = observation
        else {
            return Ok(());
        };
        let first = self
            .proposed
            .entry((*ballot, command.log_index()))
            .or_insert_with(|| Arc::clone(command));
        if first == command {
            Ok(())
        } else {
            Err(format!(
                "different commands {} and {} were proposed in ballot {ballot}",
                first.id, command.id
            ))
        }
    }
}
