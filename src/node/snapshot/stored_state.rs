//! Reads the whole state from a disk, so that tests and the simulator can inspect a restored store.

use crate::node::failure::MemberError;
use crate::node::open_store::open_as;
use crate::platform::Disk;
use crate::state::{KvValueSource as _, PersistedStateRecords, State, Version};

/// Returns the state in the store on `disk`, including the values of its keys. Log entries that the store has not
/// applied are ignored.
///
/// # Errors
/// Returns the errors that starting a member on this disk would return.
pub async fn stored_state(disk: &Disk) -> Result<PersistedStateRecords, MemberError> {
    let (storage, loaded, _) = open_as((0, 0), (&[], Version::OLDEST), false, disk).await?;
    let (mut records, values) = (State::restore(loaded.image).image(), storage.reader()?);
    for (at, record) in records.history.iter_mut().filter(|(_, it)| !it.tombstone) {
        record.value = values.value(*at).map_err(MemberError::Value)?;
    }
    Ok(records)
}
