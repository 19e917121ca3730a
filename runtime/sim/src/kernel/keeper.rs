//! Runs the keeper and the caretaker of a simulated host.

use super::super::events::ForKernel;
use super::super::shared::Shared;
use super::{SimulatedHost, Stop};
use crate::kernel::send::note;
use cmsl_base::wire::Wire;
use cmsl_client::message::{ToClient, ToKernel};
use cmsl_kernel::blobs::fragment_server::Keeper;
use cmsl_kernel::blobs::repair::Caretaker;
use std::sync::Arc;

impl SimulatedHost {
    fn keeper(&mut self) -> Arc<Keeper> {
        let (id, disk) = (self.id, self.folder.drives.fragments());
        let new = || Arc::new(Keeper::new(id, Box::new(disk), Box::new(|| Ok(true))));
        Arc::clone(self.keeper.get_or_insert_with(new))
    }

    pub(super) fn start_caretaker(
        &mut self,
        caretaker: Caretaker,
        shared: &Arc<Shared>,
    ) -> Result<(), Stop> {
        let (keeper, place) = (self.keeper(), shared.inner().place(self.machine));
        let started = shared.start(place, move || caretaker.run(&keeper));
        started.map_err(|error| Stop::Fault(format!("cannot start the caretaker: {error}")))
    }

    /// Handles an event if it is for the keeper, and otherwise returns it.
    pub(super) fn offer_to_keeper(
        &mut self,
        what: ForKernel,
        shared: &Arc<Shared>,
    ) -> Option<ForKernel> {
        match what {
            ForKernel::ClientMessage {
                client,
                ref message,
                sent,
            } if ToKernel::is_for_keeper(message) => {
                let Ok(ToKernel::Fragment { to, tag, request }) = ToKernel::from_bytes(message)
                else {
                    return Some(what);
                };
                note(shared, sent, true);
                let mut inner = shared.inner();
                self.keeper_until.retain(|_, until| *until > inner.now);
                let start = self.keeper_until.get(&client).copied().unwrap_or(inner.now);
                let until = start + self.write_time(&mut inner);
                self.keeper_until.insert(client, until);
                let done = ForKernel::Fragment {
                    client,
                    to,
                    tag,
                    request,
                };
                inner.for_kernel(until, (self.machine, self.incarnation), done);
            }
            ForKernel::Fragment {
                client,
                to,
                tag,
                request,
            } => {
                let now = self.clock.local(shared.inner().now);
                let answer = self.keeper().handle(to, request, now)?;
                self.tell(
                    client,
                    ToClient::Fragment { tag, answer },
                    &mut shared.inner(),
                );
            }
            _ => return Some(what),
        }
        None
    }
}
