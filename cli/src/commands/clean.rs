//! `cmsl clean`: empties the cache.

use crate::cache::Cache;
use crate::failure::Failure;
use crate::say;

/// Empties the cache. Fails if another command is using it.
pub fn clean() -> Result<(), Failure> {
    let folder = Cache::empty()?;
    say::note("emptied", folder.display());
    Ok(())
}
