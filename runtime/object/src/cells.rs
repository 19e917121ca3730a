//! The state of a server with `protocol register`: independent *cells*, each of which is an attribute or
//! one key of a map attribute.
//!
//! The compiler has proved that each method either reads one cell or overwrites it. The server's object
//! therefore stays in its *base* state, which the constructor has left. The value of a cell is the delta
//! of its last write on that state. A write runs on the base, and a read on the base with that one delta.
//! Both are then rolled back.

use super::value::{Show, show};
use super::{
    Call, Damaged, Environment, Execution, Executors, Frozen, Predefined, ServerClass, Service,
    Summary, Verdict, observe,
};
use cmsl_base::wire::Wire;
use cmsl_client::call::RESET_CLOCK;
use cmsl_protocol::register::{Cell, Evaluation, State, Tag};
use imbl::OrdMap;
use std::collections::VecDeque;
use std::fmt::Write as _;
use std::sync::Arc;

/// Maximum size of the constructor's delta, which the directory stores.
const BASE_BYTES_MAX: usize = 64 << 10;
/// Maximum number of cells in a description.
const DESCRIBED_MAX: usize = 20;

pub(crate) const NOT_ANALYSED: &str = "the class is no longer a valid register; `cmsl check` gives the reason if the program creates it \
     with `protocol register`";

/// The cell that a call uses. Generated code determines it from the arguments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CellAccess {
    name: String,
    is_write: bool,
}

/// The stored names of a class's attributes, or the reason why it cannot have `protocol register`.
pub type CellAttributes = Result<&'static [&'static str], &'static str>;

impl Call<'_> {
    /// Declares that this call reads the attribute with this stored name.
    #[must_use]
    pub fn reads(&self, attribute: &str) -> CellAccess {
        CellAccess::new(attribute, false)
    }

    /// Declares that this call overwrites the attribute with this stored name.
    #[must_use]
    pub fn writes(&self, attribute: &str) -> CellAccess {
        CellAccess::new(attribute, true)
    }

    #[must_use]
    pub fn uses_no_cell(&self) -> CellAccess {
        CellAccess::default()
    }
}

impl CellAccess {
    #[must_use]
    pub fn new(attribute: &str, is_write: bool) -> Self {
        let name = attribute.to_owned();
        Self { name, is_write }
    }

    /// Narrows the access to one key. The name holds the key's text, which stays the same if a later
    /// program widens the key's type or reorders its enumerators.
    #[must_use]
    pub fn key(mut self, key: &impl Show) -> Self {
        let _ = write!(self.name, "[{}]", show(key));
        self
    }
}

/// The service of a register server.
pub struct Cells {
    blank: fn() -> Box<dyn Service>,
    /// The server's object, in the base state.
    object: Box<dyn Service>,
    base: Option<Arc<[u8]>>,
    cells: OrdMap<Arc<str>, Cell>,
    /// For each undo record, the cell that it stores once it is committed.
    uncommitted: VecDeque<Option<Cell>>,
    arrival: Arrival,
    warnings: Vec<String>,
    has_met_unreadable: bool,
}

/// The relation between a program and the data that it loads. It decides what happens to *surplus*:
/// stored attributes that the program lacks. Skipping them loses nothing, because a read writes nothing
/// back, but they may also show that a `was` is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// The program has run on this data before, so it skips surplus without a check.
    Known,
    /// The program replaces another, and is rejected if there is surplus.
    Upgrade,
    /// The data is restored or new to the host. Surplus may remain from an upgrade that was rolled back,
    /// so it only causes a warning.
    First,
}

impl Cells {
    /// Returns a service without state.
    #[must_use]
    pub fn boxed(class: &ServerClass, arrival: Arrival) -> Box<dyn Service> {
        Box::new(Self {
            blank: class.blank,
            object: (class.blank)(),
            base: None,
            cells: OrdMap::new(),
            uncommitted: VecDeque::new(),
            arrival,
            warnings: Vec::new(),
            has_met_unreadable: false,
        })
    }

    /// Returns an object in this base state.
    fn object_in(&self, base: &[u8], skips_surplus: bool) -> Result<Box<dyn Service>, Damaged> {
        let mut object = (self.blank)();
        // A cell must keep the written value even if that equals the base.
        object.log_every_write();
        if skips_surplus {
            object.ignore_surplus();
        }
        object.apply(base)?;
        object.discard_undo();
        object.review().map(|()| object)
    }

    /// Checks that this program can read a state.
    fn check(&self, state: &State, skips_surplus: bool) -> Result<(), Damaged> {
        let mut object = self.object_in(&state.base, skips_surplus)?;
        let unfit = |why| Damaged::unfit(format!("the server has protocol register, but {why}"));
        let attributes = object.cell_attributes().map_err(unfit)?;
        for cell in &state.cells {
            let attribute = cell.name.split('[').next().unwrap_or_default();
            if !skips_surplus && !attributes.contains(&attribute) {
                return Err(Damaged::unfit(format!(
                    "the register has cells of the attribute `{attribute}`; keep that name as the last \
                     one after `was`, or write `drop {attribute};`"
                )));
            }
            object.apply(&cell.value)?;
            object.review()?;
            object.undo();
        }
        Ok(())
    }

    fn construct(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let execution = (self.blank)().execute(call, environment);
        if execution.delta.len() <= BASE_BYTES_MAX {
            return execution;
        }
        let why = format!(
            "the constructor of a register has stored {} bytes, and the limit is {} KiB",
            execution.delta.len(),
            BASE_BYTES_MAX >> 10
        );
        raising(Predefined::ResourceExhausted, &why)
    }

    /// Returns the exception for a cell that another version of the program has written. Logs the first.
    fn unreadable(&mut self, cell: &Cell, why: &Damaged) -> Execution {
        let why = format!(
            "the program on the hosts cannot read the cell `{}`; overwrite it, or start the version that \
             wrote it ({why})",
            cell.name
        );
        if !std::mem::replace(&mut self.has_met_unreadable, true) {
            self.warnings.push(why.clone());
        }
        raising(Predefined::ServerFailed, &why)
    }

    fn evaluate(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let access = match self.object.cell_of(call, environment) {
            Ok(access) => access,
            Err(raised) => return *raised,
        };
        if access.is_write && environment.request_id.is_some() {
            let why = "a register cannot recognise a repeated write, so it takes no request id";
            return raising(Predefined::PreconditionFailed, why);
        }
        let mut cell = self
            .cells
            .get(&*access.name)
            .cloned()
            .unwrap_or_else(|| Cell {
                name: access.name.into(),
                tag: Tag::default(),
                value: Arc::default(),
            });
        let before = if access.is_write {
            &[][..]
        } else {
            &cell.value
        };
        let mut execution = match self.object.apply(before) {
            Ok(()) => {
                let execution = self.object.execute(call, environment);
                self.object.undo();
                self.object.undo();
                execution
            }
            Err(why) => self.unreadable(&cell, &why),
        };
        let is_write = access.is_write && execution.verdict == Verdict::Completed;
        if is_write {
            cell.value = execution.delta.into();
        }
        let is_usable = true;
        execution.delta = Evaluation {
            cell,
            is_write,
            is_usable,
        }
        .to_bytes();
        execution
    }
}

fn raising(kind: Predefined, why: &str) -> Execution {
    Execution::raised(super::call::described(kind, why))
}

impl Service for Cells {
    /// Returns an [`Evaluation`] in place of the delta, unless the call has not reached a cell. Before
    /// the base is known, runs the call as a constructor.
    fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution {
        self.uncommitted.push_back(None);
        // Cells share no history, so `now ()` has no bound, and no program is the last to have written.
        let mut environment = environment.clone();
        (environment.timing.executors, environment.program) = (Executors::Any, None);
        match &self.base {
            _ if call.starts_with(&RESET_CLOCK.to_le_bytes()) => {
                Execution::completed(Vec::new(), Vec::new())
            }
            None => self.construct(call, &environment),
            Some(_) => self.evaluate(call, &environment),
        }
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        let cell = (!delta.is_empty()).then(|| Cell::from_bytes(delta));
        self.uncommitted.push_back(cell.transpose()?);
        Ok(())
    }

    fn undo(&mut self) {
        self.uncommitted.pop_back();
    }

    fn discard_undo(&mut self) {
        if let Some(cell) = self.uncommitted.pop_front().flatten() {
            observe::stored(&cell.value);
            self.cells.insert(Arc::clone(&cell.name), cell);
        }
    }

    fn take_warnings(&mut self) -> Vec<String> {
        self.warnings.append(&mut self.object.take_warnings());
        std::mem::take(&mut self.warnings)
    }

    /// No program is the last to have written, so each waits until most hosts run it.
    fn has_same_classes(&self) -> bool {
        false
    }

    fn snapshot(&self) -> Vec<u8> {
        self.freeze()()
    }

    fn freeze(&self) -> Frozen {
        let (base, cells) = (self.base.clone().unwrap_or_default(), self.cells.clone());
        Box::new(move || State::encode(&base, cells.values()))
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
        let state = State::decode(snapshot)?;
        if self.arrival != Arrival::Known
            && let Err(why) = self.check(&state, false)
        {
            self.check(&state, self.arrival == Arrival::First)?;
            self.warnings.push(format!("stored data is ignored: {why}"));
        }
        let State { base, cells } = state;
        let object = self.object_in(&base, true)?;
        let cells = cells.into_iter().map(|cell| (Arc::clone(&cell.name), cell));
        (self.object, self.base, self.cells) = (object, Some(base.into()), cells.collect());
        self.uncommitted.clear();
        Ok(())
    }

    fn summary(&self) -> Option<Summary> {
        Some(super::summary_of(self.freeze()))
    }

    fn into_portable(self: Box<Self>) -> Result<Option<crate::dump::Portable>, Damaged> {
        let mut state = self.object.into_portable()?;
        if let Some(state) = &mut state {
            state.merge(&mut self.cells.values().map(|cell| &*cell.value))?;
        }
        Ok(state)
    }

    fn describe(&self) -> String {
        let mut text = format!("{} written cells", self.cells.len());
        for cell in self.cells.values().take(DESCRIBED_MAX) {
            let object = self.object_in(self.base.as_deref().unwrap_or_default(), true);
            let state = object.and_then(|mut object| {
                object.apply(&cell.value)?;
                object.discard_undo();
                Ok(object.describe())
            });
            let state = state.unwrap_or_else(|why| why.what);
            let _ = write!(
                text,
                "\n{} after write {}: {state}",
                cell.name, cell.tag.count
            );
        }
        text
    }
}

impl ServerClass {
    /// Returns a service without state that can restore this snapshot of a server of the class.
    #[must_use]
    pub fn blank_for(&self, snapshot: &[u8]) -> Box<dyn Service> {
        match snapshot.starts_with(&State::PREFIX) {
            true => Cells::boxed(self, Arrival::First),
            false => (self.blank)(),
        }
    }
}
