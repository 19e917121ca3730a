//! Lets clients share their connections and lanes, as the tasks of a Rust service do.

use super::{JOURNAL, RELAY};
use cmsl_runtime::client::{Client, Connector, Lanes, Loan, Multiplexer, Template};
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::mutex::Mutex;
use std::sync::Arc;

/// The state of the one process in which all such clients run.
#[derive(Clone, Default)]
pub(crate) struct Sharing(Arc<Mutex<Option<Shared>>>);

struct Shared {
    template: Template,
    multiplexer: Multiplexer,
    lanes: Vec<(ServerId, Lanes)>,
}

/// One client's use of the lanes.
pub(crate) struct Borrower {
    sharing: Sharing,
    pub connector: Connector,
    loans: Vec<Option<Loan>>,
}

impl std::fmt::Debug for Sharing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Sharing")
    }
}

impl Sharing {
    /// Returns a new client on the shared connections. The first one needs `own` to reach the cluster, and
    /// fails if the cluster is Byzantine or unavailable.
    pub(crate) fn join(&self, own: &Connector) -> Option<Borrower> {
        if self.0.lock().is_none() && !own.is_byzantine() {
            let shared = own.separate().with(|client| Ok(Shared::new(client)));
            let shared = shared.ok()??;
            self.0.lock().get_or_insert(shared);
        }
        let shared = self.0.lock();
        let client = shared
            .as_ref()
            .map(|it| it.template.client(&it.multiplexer))?;
        Some(Borrower {
            sharing: self.clone(),
            connector: own.separate().starting_with(client),
            loans: Vec::new(),
        })
    }
}

impl Shared {
    fn new(client: &mut Client) -> Option<Self> {
        let mut lanes = Vec::new();
        for name in [JOURNAL, RELAY] {
            let found = client.find(&["journal", "relay", "board"], name).ok()?;
            lanes.extend(found.map(|(_, server)| (server, Lanes::default())));
        }
        let template = client.take_template()?;
        let (multiplexer, pump) = template.multiplexer().ok()?;
        pump.spawn().ok()?;
        Some(Self {
            template,
            multiplexer,
            lanes,
        })
    }
}

impl Borrower {
    /// Borrows a lane of each server for the next call.
    pub(crate) fn borrow(&mut self) {
        self.with_lanes(|client, lanes, loans| {
            let borrow = |(server, lanes): &mut (_, _)| client.borrow_lane(*server, lanes);
            loans.extend(lanes.iter_mut().map(borrow));
        });
    }

    pub(crate) fn give_back(&mut self) {
        self.with_lanes(|client, lanes, loans| {
            for (loan, (_, lanes)) in loans.drain(..).zip(lanes) {
                loan.into_iter()
                    .for_each(|it| client.return_lane(it, lanes));
            }
        });
    }

    fn with_lanes(
        &mut self,
        act: impl FnOnce(&mut Client, &mut [(ServerId, Lanes)], &mut Vec<Option<Loan>>),
    ) {
        let acted = self.connector.with(|client| {
            client.catch_up();
            let mut shared = self.sharing.0.lock();
            let shared = shared.as_mut().expect("a borrower has joined");
            shared.template = client.take_template().unwrap_or(shared.template.clone());
            act(client, &mut shared.lanes, &mut self.loans);
            Ok(())
        });
        acted.expect("the client is connected");
    }
}
