//! Follows the migrations of a server's state, which ticks carry out.

use crate::effect::Effect;
use crate::monitoring::log::Level;
use crate::replica::{HostContext, Replica};
use cmsl_object::{MigrationFailure, Service};

impl Replica {
    pub(super) fn note_migration(&mut self, service: &dyn Service, cx: &mut HostContext<'_>) {
        let has_ticks = self.entry.properties().has_log && !self.entry.protocol.is_run_by_callers();
        let (attendant, is_needed) = (&mut self.attendant, has_ticks && service.needs_migration());
        if std::mem::replace(&mut attendant.needs_migration, is_needed) != is_needed {
            let is_paused = attendant.agenda.as_ref().is_some_and(|it| it.is_paused());
            attendant.ticks.reconsider(is_paused, cx.now);
            attendant.has_migrated = !is_needed;
        }
    }

    /// Returns the failure of this program's migrations, which has the time of the next attempt, if any.
    pub(in crate::replica) fn migration_failure(&self) -> Option<&MigrationFailure> {
        let agenda = self.attendant.agenda.as_ref();
        (agenda.filter(|_| self.attendant.needs_migration)?).migration_failure(self.class.code)
    }

    pub(in crate::replica) fn needs_migration(&self) -> bool {
        self.attendant.needs_migration
    }

    /// Whether calls wait for a migration.
    pub(crate) fn is_migrating(&self) -> bool {
        self.attendant.needs_migration && self.migration_failure().is_none()
    }

    /// Logs the progress of migrations in the latest execution.
    pub(in crate::replica) fn log_migrations(
        &self,
        service: &mut dyn Service,
        cx: &mut HostContext<'_>,
    ) {
        let (server, class) = (self.entry.id, &self.entry.class);
        for note in service.take_migration_notes() {
            let line = format!("{server} ({class}): {note}");
            cx.effects.push(Effect::Log(Level::Info, line));
        }
    }
}
