//! Salvage under `protocol register`. Each cell gets the value with the highest tag on any replica.

use super::cell::{State, Table};
use super::group::Group;
use super::storage::{Record, records_in};
use crate::salvage::{Driver, History, Remnant, Replayed, Salvage};
use crate::{LogIndex, Output};
use cmsl_base::wire::Part;

/// There is no log, so the whole state counts as one command.
const ONLY: LogIndex = LogIndex(1);

struct Merged(Part);

pub fn salvage(remnants: &[Remnant], group: &Group) -> Salvage {
    let (mut salvage, mut table) = (Salvage::default(), None::<Table>);
    for remnant in remnants {
        for record in salvage
            .accept(remnant, records_in(&remnant.stored))
            .unwrap_or_default()
        {
            let table = table.get_or_insert_default();
            if let Record::Cell(cell) = record {
                table.merge(&cell);
            }
        }
    }
    if let Some((table, base)) = table.zip(group.base.as_ref()) {
        let state = State::encode(&base.delta, table.since(0).map(|(_, cell)| cell));
        salvage.histories.push(Box::new(Merged(state.into())));
    }
    salvage
}

impl History for Merged {
    fn span(&self) -> (LogIndex, LogIndex) {
        (ONLY, ONLY)
    }

    fn replay(&self, _: LogIndex, driver: &mut dyn Driver) -> Result<Replayed, String> {
        let (log_index, state) = (ONLY, self.0.clone());
        driver.perform(&mut vec![Output::Install { log_index, state }])?;
        Ok(Replayed {
            log_index,
            parts: vec![self.0.clone()],
            obstacle: None,
        })
    }
}
