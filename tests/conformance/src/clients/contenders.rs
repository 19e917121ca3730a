//! The programs that contend for turns at one server throughout a run.

use super::Clients;
use crate::operator::{OFFICE, SECOND};
use cmsl_runtime::call::CONTEND;
use cmsl_runtime::client::{CallError, Client};
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::Cluster;
use cmsl_runtime::world;
use std::time::Duration;

/// The name of the server.
pub(crate) const GATE: &str = "gate";
/// The length of its turns. A host can restart within one.
pub(crate) const TURN: Duration = Duration::from_millis(400);
const CONTENDERS: usize = 4;
/// Number of turns after which a program starts again, so that few pauses grow long.
const TURNS_PER_PROGRAM: usize = 3;

impl Clients {
    pub(crate) fn start_contenders(&self, cluster: &Cluster) {
        for _ in 0..CONTENDERS {
            let (clients, own) = (self.clone(), cluster.clone());
            cluster.spawn(OFFICE, move || {
                let mut random = Random::new(world::random_bits());
                while !clients.board().is_over {
                    let connector = super::connector(&own, &mut random);
                    // The next program tries again.
                    let _ = connector.with(|client| clients.take_turns(client, &own));
                    world::sleep(random.between(Duration::ZERO, SECOND / 4));
                }
            });
        }
    }

    fn take_turns(&self, client: &mut Client, cluster: &Cluster) -> Result<(), CallError> {
        let Some((_, gate)) = client.find(&["turns"], GATE)? else {
            return Ok(());
        };
        for _ in 0..TURNS_PER_PROGRAM {
            let ticket = client.invoke(gate, CONTEND, &[])?;
            if client.wait_any(&[ticket], Some(SECOND * 2))?.is_none() {
                break;
            }
            client.reply(ticket)?;
            self.board().history.turns.push(cluster.elapsed());
        }
        Ok(())
    }
}
