//! The interface through which the state machine reads values, which it does not keep in memory, and the errors of such
//! reads.

use super::outcome::ApplyError;
use super::record::KvRevision;
use bytes::Bytes;

/// Source of the values of keys: the store, including the writes of the batch that is being applied.
pub trait Values {
    /// Returns the value that was written at revision `at`.
    ///
    /// # Errors
    /// Returns an error if the store fails or lacks the record. The member must then stop.
    fn value(&self, at: KvRevision) -> Result<Bytes, ValueError>;
}

/// Error returned when a value that should be in the store cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("value of revision {}.{} cannot be read: {cause}", at.main, at.sub)]
pub struct ValueError {
    /// Revision of the value.
    pub at: KvRevision,
    /// Error message from the store.
    pub cause: String,
}

/// Reason why a read failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The request was rejected, for example for lack of permission.
    #[error(transparent)]
    Refused(#[from] ApplyError),
    /// The store failed.
    #[error(transparent)]
    Value(#[from] ValueError),
}
