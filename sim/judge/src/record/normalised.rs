//! One form for each operation that has two variants in [`Op`], one with further options and one without.

use super::op::Op;
use super::options::{GetOptions, PutOptions, WatchOptions};
use crate::text::Text;

/// The arguments of [`Op::Put`] or [`Op::PutWith`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct NormalisedPut<'o> {
    /// Key to write.
    pub key: &'o Text,
    /// Value to write, unless the options keep the current one.
    pub value: &'o Text,
    /// Whether to return the previous key-value pair.
    pub prev_kv: bool,
    /// Lease to attach the key to, or 0 for none.
    pub lease: i64,
    /// The defaults for [`Op::Put`].
    pub options: PutOptions,
}

/// The arguments that [`Op::Get`] and [`Op::GetWith`] share, except for the limit.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct NormalisedGet<'o> {
    /// First key of the range.
    pub key: &'o Text,
    /// End of the range, or empty for a single key.
    pub range_end: &'o Text,
    /// Whether to read the member's local state, without a ReadIndex.
    pub serializable: bool,
    /// Key-value revision to read at, or 0 for the latest.
    pub revision: i64,
}

/// The arguments of [`Op::Watch`] or [`Op::WatchWith`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct NormalisedWatch<'o> {
    /// First key of the range.
    pub key: &'o Text,
    /// End of the range, or empty for a single key.
    pub range_end: &'o Text,
    /// First revision to watch, or 0 to start with the next change.
    pub start_revision: i64,
    /// Time for which the client keeps the stream open, in milliseconds.
    pub for_ms: u64,
    /// The defaults for [`Op::Watch`].
    pub options: WatchOptions,
}

impl Op {
    /// Returns the arguments of a put, or `None` for any other operation.
    pub fn as_put(&self) -> Option<NormalisedPut<'_>> {
        let (Op::Put {
            key,
            value,
            prev_kv,
            lease,
        }
        | Op::PutWith {
            key,
            value,
            prev_kv,
            lease,
            ..
        }) = self
        else {
            return None;
        };
        Some(NormalisedPut {
            key,
            value,
            prev_kv: *prev_kv,
            lease: *lease,
            options: match self {
                Op::PutWith { options, .. } => *options,
                _ => PutOptions::default(),
            },
        })
    }

    /// Returns the arguments of a range read, or `None` for any other operation.
    pub fn as_get(&self) -> Option<NormalisedGet<'_>> {
        let (Op::Get {
            key,
            range_end,
            serializable,
            revision,
            ..
        }
        | Op::GetWith {
            key,
            range_end,
            serializable,
            revision,
            ..
        }) = self
        else {
            return None;
        };
        Some(NormalisedGet {
            key,
            range_end,
            serializable: *serializable,
            revision: *revision,
        })
    }

    /// Returns the arguments of a watch, or `None` for any other operation.
    pub fn as_watch(&self) -> Option<NormalisedWatch<'_>> {
        let (Op::Watch {
            key,
            range_end,
            start_revision,
            for_ms,
        }
        | Op::WatchWith {
            key,
            range_end,
            start_revision,
            for_ms,
            ..
        }) = self
        else {
            return None;
        };
        Some(NormalisedWatch {
            key,
            range_end,
            start_revision: *start_revision,
            for_ms: *for_ms,
            options: match self {
                Op::WatchWith { options, .. } => *options,
                _ => WatchOptions::default(),
            },
        })
    }

    /// Replaces each put and read that uses none of its further options by the variant without them. Both send the same
    /// request.
    #[must_use]
    pub fn in_shortest_form(self) -> Op {
        match self {
            Op::PutWith {
                key,
                value,
                prev_kv,
                lease,
                options,
            } if options == PutOptions::default() => Op::Put {
                key,
                value,
                prev_kv,
                lease,
            },
            Op::GetWith {
                key,
                range_end,
                serializable,
                limit,
                revision,
                options,
            } if *options == GetOptions::default() => Op::Get {
                key,
                range_end,
                serializable,
                limit,
                revision,
                count_only: false,
                in_parts: false,
            },
            Op::Txn {
                compare,
                success,
                failure,
            } => Op::Txn {
                compare,
                success: success.into_iter().map(Op::in_shortest_form).collect(),
                failure: failure.into_iter().map(Op::in_shortest_form).collect(),
            },
            op => op,
        }
    }

    /// Whether this is a put, with or without options.
    pub fn is_put(&self) -> bool {
        self.as_put().is_some()
    }

    /// Whether this is a range read, with or without options.
    pub fn is_get(&self) -> bool {
        self.as_get().is_some()
    }

    /// Whether this is a watch, with or without options.
    pub fn is_watch(&self) -> bool {
        self.as_watch().is_some()
    }
}
