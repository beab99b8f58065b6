//! The interface through which the state machine reads the values of keys, and its errors. The state machine keeps only
//! keys and their metadata in memory.

use super::outcome::ApplyError;
use super::record::KvRevision;
use bytes::Bytes;

/// Source from which the state machine reads the values of keys. It must also serve values written by log entries that
/// are applied but not yet on disk.
pub trait KvValueSource {
    /// Returns the value that was written at revision `at`.
    ///
    /// # Errors
    /// Returns an error if the store fails or lacks the record. The member must then stop.
    fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError>;

    /// Returns the length of that value. A store finds it without reading a large value.
    ///
    /// # Errors
    /// Fails in the same cases as [`KvValueSource::value`].
    fn value_len(&self, at: KvRevision) -> Result<usize, KvValueReadError> {
        self.value(at).map(|value| value.len())
    }

    /// Announces that a read keeps `bytes` of keys.
    ///
    /// # Errors
    /// Fails only in a source that limits the size of a read.
    fn count(&self, _bytes: usize) -> Result<(), KvValueReadError> {
        Ok(())
    }
}

/// Error returned when a value that should be in the store cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("value of revision {}.{} cannot be read: {cause}", at.main, at.sub)]
pub struct KvValueReadError {
    /// Revision of the value that could not be read.
    pub at: KvRevision,
    /// Error message from the store.
    pub cause: String,
}

/// Reason why a read failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KvReadRejectionOrFailure {
    /// The request was rejected, for example for lack of permission.
    #[error(transparent)]
    Refused(#[from] ApplyError),
    /// A value could not be read from the store.
    #[error(transparent)]
    Value(#[from] KvValueReadError),
}
