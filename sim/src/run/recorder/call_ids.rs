//! Finds the call that a member knows by a request ID.

use std::collections::BTreeMap;

/// Simulated clients send the ID as `x-request-id`. It is the call's number, with the prefix `v2-` in the v2 API. The later renewals on a keep-alive stream have IDs of
/// the form `FIRST/POSITION`.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallIds {
    /// The calls on kept streams. Renewals that are sent together have consecutive numbers instead.
    kept: BTreeMap<(u64, u64), u64>,
}

impl CallIds {
    pub(super) fn add_kept(&mut self, first: u64, position: u64, call: u64) {
        self.kept.insert((first, position), call);
    }

    /// Whether `call` was sent on a stream that an earlier step had opened.
    pub(crate) fn is_on_kept_stream(&self, call: u64) -> bool {
        self.kept.values().any(|it| *it == call)
    }

    pub(super) fn number(&self, id: &str) -> Option<u64> {
        self.v3_number(id.strip_prefix("v2-").unwrap_or(id))
    }

    pub(super) fn v3_number(&self, id: &str) -> Option<u64> {
        let (first, position) = id.split_once('/').unwrap_or((id, "0"));
        let (first, position): (u64, u64) = (first.parse().ok()?, position.parse().ok()?);
        let kept = self.kept.get(&(first, position)).copied();
        kept.or(first.checked_add(position))
    }
}
