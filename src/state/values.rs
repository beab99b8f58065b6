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

    /// Announces that a request has loaded `bytes` of keys or values.
    ///
    /// # Errors
    /// Fails only in a source that limits the size of a read.
    fn count(&self, _bytes: usize, _usage: ByteUse) -> Result<(), KvValueReadError> {
        Ok(())
    }
}

/// Size that a loaded key counts beside its own bytes and its value. It is about the memory that a response takes for it.
pub(crate) const KEY_BYTES: usize = 256;

/// The use that a request makes of loaded bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteUse {
    /// They stay in memory, in the response or in a write.
    Kept,
    /// They are dropped after a comparison or a filter.
    Examined,
}

/// Loads the value at `at`, and counts it.
pub(super) fn load(
    values: &dyn KvValueSource,
    at: KvRevision,
    usage: ByteUse,
) -> Result<Bytes, KvValueReadError> {
    let value = values.value(at)?;
    values.count(value.len(), usage).map(|()| value)
}

/// A source of values that ends a read once a function refuses what it has loaded.
pub(crate) struct MeteredValues<'a> {
    values: &'a dyn KvValueSource,
    admit: &'a dyn Fn(usize, ByteUse) -> bool,
}

impl<'a> MeteredValues<'a> {
    pub(crate) fn new(
        values: &'a dyn KvValueSource,
        admit: &'a dyn Fn(usize, ByteUse) -> bool,
    ) -> MeteredValues<'a> {
        MeteredValues { values, admit }
    }
}

impl KvValueSource for MeteredValues<'_> {
    fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError> {
        self.values.value(at)
    }

    fn count(&self, bytes: usize, usage: ByteUse) -> Result<(), KvValueReadError> {
        self.values.count(bytes, usage)?;
        ((self.admit)(bytes, usage).then_some(())).ok_or_else(|| KvValueReadError {
            at: KvRevision::default(),
            cause: "the read exceeds its limit".to_owned(),
        })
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
