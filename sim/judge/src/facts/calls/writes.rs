//! The writes that the calls of a history made or may have made, and what they imply about the keys of each lease.
//!
//! This module assumes that no lease expires during the history.

use crate::model::KeyRange;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::record::calls::{Call, NEVER};
use crate::record::operations::executed_branch;
use crate::record::{Op, Reply, place_key};
use crate::text::Text;
use std::collections::BTreeMap;

/// One write that a call made or may have made: a put, a delete or the revocation of a lease.
pub(crate) struct DefiniteOrIndeterminateWrite<'h> {
    pub(crate) call: Call<'h>,
    pub(crate) effect: KeyOrLeaseMutation,
    /// The revision that the write created. It is `None` unless the response proves that the write happened.
    pub(crate) revision: Option<i64>,
}

/// The change that a write makes.
pub(crate) enum KeyOrLeaseMutation {
    Put { key: Text, value: Text, lease: i64 },
    Delete { key: Text, range_end: Text },
    Revoke { lease: i64 },
}

/// All writes of a history.
pub(crate) struct DefiniteAndIndeterminateWrites<'h>(Vec<DefiniteOrIndeterminateWrite<'h>>);

impl<'h> DefiniteAndIndeterminateWrites<'h> {
    pub(crate) fn of(calls: &BTreeMap<u64, Call<'h>>) -> DefiniteAndIndeterminateWrites<'h> {
        let mut writes = Vec::new();
        for call in calls.values() {
            let mut effects = queue_effects(call);
            if !call.is_refused() {
                add_effects(call.op, call.reply(), &mut effects);
            }
            let revision = call
                .reply()
                .filter(|_| call.op.is_data())
                .map(|reply| reply.revision);
            writes.extend(
                effects
                    .into_iter()
                    .map(|effect| DefiniteOrIndeterminateWrite {
                        call: *call,
                        effect,
                        revision,
                    }),
            );
        }
        DefiniteAndIndeterminateWrites(writes)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &DefiniteOrIndeterminateWrite<'h>> {
        self.0.iter()
    }

    /// Returns the puts that attach a key to a lease, each with its key, value and lease.
    pub(crate) fn leased_puts(
        &self,
    ) -> impl Iterator<Item = (&DefiniteOrIndeterminateWrite<'h>, &Text, &Text, i64)> {
        self.iter().filter_map(|write| match &write.effect {
            KeyOrLeaseMutation::Put { key, value, lease } if *lease != 0 => {
                Some((write, key, value, *lease))
            }
            _ => None,
        })
    }

    /// Returns the writes that can have set `key` to `value`, or deleted `key` if `value` is `None`.
    pub(crate) fn sources(
        &self,
        key: &str,
        value: Option<&Text>,
    ) -> Vec<&DefiniteOrIndeterminateWrite<'h>> {
        let is_source = |write: &&DefiniteOrIndeterminateWrite<'h>| match (&write.effect, value) {
            (
                KeyOrLeaseMutation::Put {
                    key: written,
                    value: stored,
                    ..
                },
                Some(value),
            ) => written == key && stored == value,
            (
                KeyOrLeaseMutation::Delete {
                    key: first,
                    range_end,
                },
                None,
            ) => KeyRange::new(first, range_end).contains(key),
            (KeyOrLeaseMutation::Revoke { lease }, None) => {
                let mut puts = self.leased_puts();
                puts.any(|(_, written, _, attached_to)| written == key && attached_to == *lease)
            }
            _ => false,
        };
        self.iter().filter(is_source).collect()
    }

    /// Returns whether a call other than `except` can have deleted `key`, or detached it from `lease`, during
    /// `interval`.
    pub(crate) fn may_detach(
        &self,
        key: &str,
        lease: i64,
        interval: HistoryEventInterval,
        except: u64,
    ) -> bool {
        let mut others = self.iter().filter(|write| write.call.number != except);
        others.any(|write| {
            let detaches = match &write.effect {
                KeyOrLeaseMutation::Put {
                    key: written,
                    lease: other,
                    ..
                } => written == key && *other != lease,
                KeyOrLeaseMutation::Delete {
                    key: first,
                    range_end,
                } => KeyRange::new(first, range_end).contains(key),
                KeyOrLeaseMutation::Revoke { lease: revoked } => *revoked == lease,
            };
            let during = write.interval();
            detaches && during.from < interval.to && interval.from < during.to
        })
    }
}

impl DefiniteOrIndeterminateWrite<'_> {
    /// Returns the interval of the history in which the write may have happened.
    ///
    /// If the call succeeded, the interval ends with its response. Otherwise the interval never ends, because the write
    /// may come later. For example, a member deletes the key of a failed Lock call after the call has returned.
    pub(crate) fn interval(&self) -> HistoryEventInterval {
        HistoryEventInterval {
            from: self.call.sent,
            to: self.call.reply().map_or(NEVER, |_| self.call.ended),
        }
    }
}

/// Appends to `effects` the writes that `op` makes, if it is a key-value call or a LeaseRevoke. If `reply` is `None`,
/// it is unknown which branch of a transaction ran, so the writes of both branches are appended.
fn add_effects(op: &Op, reply: Option<&Reply>, effects: &mut Vec<KeyOrLeaseMutation>) {
    match op {
        Op::Put {
            key, value, lease, ..
        } => {
            effects.push(KeyOrLeaseMutation::Put {
                key: key.clone(),
                value: value.clone(),
                lease: *lease,
            });
        }
        Op::Delete { key, range_end, .. } if reply.is_none_or(|reply| reply.count > 0) => {
            effects.push(KeyOrLeaseMutation::Delete {
                key: key.clone(),
                range_end: range_end.clone(),
            });
        }
        Op::LeaseRevoke { lease } => effects.push(KeyOrLeaseMutation::Revoke { lease: *lease }),
        Op::Txn {
            success, failure, ..
        } => match reply {
            Some(reply) => {
                for (op, reply) in executed_branch(op, reply) {
                    add_effects(op, Some(reply), effects);
                }
            }
            None => {
                for op in success.iter().chain(failure) {
                    add_effects(op, None, effects);
                }
            }
        },
        _ => {}
    }
}

/// Returns the writes that a lock or election call may have made to its caller's key in the queue of waiters.
///
/// Even a rejected Lock or Campaign call may have written this key, because the rejection can come after the write.
fn queue_effects(call: &Call<'_>) -> Vec<KeyOrLeaseMutation> {
    let (name, lease, value) = match call.op {
        Op::Lock { name, lease } | Op::Unlock { name, lease } | Op::Resign { name, lease, .. } => {
            (name, *lease, Text::default())
        }
        Op::Campaign { name, lease, value }
        | Op::Proclaim {
            name, lease, value, ..
        } => (name, *lease, value.clone()),
        _ => return Vec::new(),
    };
    let key = Text::from(place_key(name, lease));
    let put = KeyOrLeaseMutation::Put {
        key: key.clone(),
        value,
        lease,
    };
    let delete = KeyOrLeaseMutation::Delete {
        key,
        range_end: Text::default(),
    };
    match call.op {
        Op::Lock { .. } | Op::Campaign { .. } if call.reply().is_none() => vec![put, delete],
        _ if call.is_refused() => Vec::new(),
        Op::Unlock { .. } | Op::Resign { .. } => vec![delete],
        _ => vec![put],
    }
}
