//! A simulated host: a replica, its disk, and a service with one cell that holds a number.

use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Wire;
use cmsl_protocol::register::{
    Cell, Config, Epoch, Evaluation, Group, Origin, Register, State, Tag,
};
use cmsl_protocol::{
    Execute, Execution, Input, Output, Protocol, Recovered, ReplicaId, RequestId, Settings, Ticket,
    Verdict, WriteSequence,
};
use std::collections::VecDeque;

/// The call that reads the cell. Any other number is written to it.
pub const READ: u64 = 0;

#[derive(Clone)]
pub struct Host {
    id: ReplicaId,
    machine: Option<Register>,
    /// The directory's record, as far as the host has learnt it.
    pub group: Group,
    origin: Origin,
    stored: Recovered,
    /// The writes that are not durable yet.
    writes: VecDeque<Output>,
    cell: Option<Cell>,
    /// The result of the running query, which the replica has not received yet.
    pub executed: Option<(Ticket, Execution)>,
}

impl Host {
    pub fn new(id: u16, group: Group) -> Self {
        Self {
            id: ReplicaId(id),
            machine: None,
            group,
            origin: Origin::Whole,
            stored: Recovered::default(),
            writes: VecDeque::new(),
            cell: None,
            executed: None,
        }
    }

    pub fn machine(&mut self) -> &mut Register {
        self.machine.as_mut().unwrap()
    }

    pub fn lose_storage(&mut self) {
        (self.origin, self.stored) = (Origin::Lost, Recovered::default());
    }

    pub fn restart(&mut self, seed: u64, now: Time) -> Vec<Output> {
        let config = Config {
            me: self.id,
            group: self.group.clone(),
            origin: self.origin,
            host_incarnation: seed,
            construction: RequestId::construction(ServerId(1)),
            settings: Settings::default(),
        };
        let mut outputs = Vec::new();
        self.machine = Register::recover(config, seed, now, &self.stored, &mut outputs).ok();
        (self.writes, self.executed) = (VecDeque::new(), None);
        self.perform(outputs, now)
    }

    pub fn step(&mut self, input: Input<'_>, now: Time) -> Vec<Output> {
        let mut outputs = Vec::new();
        self.machine().step(input, now, &mut outputs);
        self.perform(outputs, now)
    }

    /// Returns the epoch and the tag with which the host would answer a read if it lost power now.
    pub fn answer_after_power_loss(&self, now: Time) -> Option<(Epoch, Tag)> {
        let mut host = self.clone();
        host.restart(u64::MAX, now);
        let status = host.machine().status();
        let tag = host.cell.map_or(Tag::default(), |cell| cell.tag);
        status.serves.then_some((host.group.active, tag))
    }

    /// Makes the oldest write durable, and returns its number if it has one.
    pub fn sync(&mut self) -> Option<WriteSequence> {
        match self.writes.pop_front()? {
            Output::Persist {
                write_sequence,
                records,
            } => {
                self.stored.records.extend(records);
                Some(write_sequence)
            }
            Output::SaveSnapshot { snapshot, .. } => {
                let bytes: Vec<u8> = snapshot.iter().flat_map(|part| part.to_vec()).collect();
                (self.stored.snapshot, self.stored.records) = (Some(bytes.into()), Vec::new());
                None
            }
            _ => None,
        }
    }

    /// Does the work of the service and the disk. Returns all outputs, including the ones that follow.
    fn perform(&mut self, mut outputs: Vec<Output>, now: Time) -> Vec<Output> {
        let mut inputs = Vec::new();
        for output in &outputs {
            match output {
                Output::Persist { .. } | Output::SaveSnapshot { .. } => {
                    self.writes.push_back(output.clone())
                }
                Output::Votes { .. } => self.origin = Origin::Whole,
                Output::Install { state, .. } => {
                    self.cell = State::decode(state).unwrap().cells.pop()
                }
                Output::Apply { delta, .. } => self.cell = Cell::from_bytes(delta).ok(),
                &Output::TakeSnapshot { log_index } => {
                    let state = State::encode(&[], self.cell.iter()).into();
                    inputs.push(Input::SnapshotTaken { log_index, state });
                }
                Output::Execute(Execute { ticket, call, .. }) => {
                    self.executed = Some((*ticket, self.execute(call)));
                }
                _ => {}
            }
        }
        outputs.extend(inputs.into_iter().flat_map(|input| self.step(input, now)));
        outputs
    }

    fn execute(&self, call: &[u8]) -> Execution {
        let mut cell = self.cell.clone().unwrap_or(Cell {
            name: "x".into(),
            tag: Tag::default(),
            value: [].into(),
        });
        let is_write = u64::from_bytes(call) != Ok(READ);
        if is_write {
            cell.value = call.into();
        }
        let (reply, is_usable) = ([&[0], &cell.value[..]].concat().into(), true);
        Execution {
            delta: Evaluation {
                cell,
                is_write,
                is_usable,
            }
            .to_bytes()
            .into(),
            reply,
            verdict: Verdict::Completed,
        }
    }
}
