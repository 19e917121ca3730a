//! The invariants that hold between the events of a host.
//!
//! Only tests and simulations assert these invariants, because the check visits every replica and a
//! failed assertion would end the whole host.

use super::Host;

impl Host {
    /// A host with more servers is checked less often, so that the cost per event is constant.
    pub(super) fn assert_invariants(&mut self) {
        if let Some(left) = self.unchecked.checked_sub(1) {
            return self.unchecked = left;
        }
        let servers = self.shared().committed.entries().count();
        self.unchecked = self.replicas.len() + servers;

        assert!(self.for_host.is_empty(), "the tasks from replicas are done");
        self.replicas.assert_invariants();
        let shared = self.shared();
        shared.committed.assert_invariants();
        for server in self.replicas.keys() {
            assert!(
                !self.incidents.is_stopped(*server),
                "the stopped replica of {server} does not run"
            );
            let is_deleted =
                shared.generation == self.generation && shared.committed.is_gone(*server);
            assert!(!is_deleted, "the deleted {server} has no replica");
        }
    }
}
