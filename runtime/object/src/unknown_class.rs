//! The placeholder for the state of a server whose class the running version of the program does
//! not have, for example during an upgrade. Its replica only votes and stores commands.

use super::{Damaged, Environment, Execution, Service, raised};

/// A service that rejects every state and call. The string is the reason to report.
pub struct UnknownClassService(pub String);

impl Service for UnknownClassService {
    fn execute(&mut self, _call: &[u8], _environment: &Environment) -> Execution {
        Execution::raised(raised(&self.0))
    }

    fn apply(&mut self, _delta: &[u8]) -> Result<(), Damaged> {
        self.review()
    }

    fn review(&mut self) -> Result<(), Damaged> {
        Err(Damaged::unfit(self.0.as_str()))
    }

    fn undo(&mut self) {}

    fn discard_undo(&mut self) {}

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _snapshot: &[u8]) -> Result<(), Damaged> {
        self.review()
    }

    fn hash(&self) -> [u8; 32] {
        [0; 32]
    }
}
