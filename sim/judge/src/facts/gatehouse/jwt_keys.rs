//! Indexes which JWT keys each member has loaded, and which key signed each JWT. A history has these events only if its
//! keys can rotate. Without them, every member trusts the key of every JWT that is not forged.

use crate::record::{History, HistoryEventKind};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The JWT keys that one member loaded from its key files: the numbers of the keys that it trusts, and the number of
/// the key that it signs with. They apply from the history event `event` until the member's next reload.
#[derive(Clone, Debug)]
pub(crate) struct LoadedJwtKeys {
    event: usize,
    /// Time of that event, in microseconds since the start of the run.
    pub(crate) at_us: u64,
    pub(crate) trusted: RangeInclusive<u64>,
    pub(crate) signing: u64,
}

/// Records which JWT keys each member had loaded at each point of a history, and which key signed each JWT.
#[derive(Debug, Default)]
pub(crate) struct JwtKeyTimeline {
    loads: BTreeMap<u64, Vec<LoadedJwtKeys>>,
    /// For each JWT, the number of the key that signed it. A JWT is identified by the number of the call that issued
    /// it.
    signers: BTreeMap<u64, u64>,
}

impl JwtKeyTimeline {
    /// Collects the events about JWT keys from `history`.
    pub(crate) fn of(history: &History) -> JwtKeyTimeline {
        let mut timeline = JwtKeyTimeline::default();
        for (event, recorded) in history.events.iter().enumerate() {
            match recorded.what {
                HistoryEventKind::KeysLoaded {
                    member,
                    oldest_key,
                    newest_key,
                    signing_key,
                } => {
                    let loads = timeline.loads.entry(member).or_default();
                    loads.push(LoadedJwtKeys {
                        event,
                        at_us: recorded.at_us,
                        trusted: oldest_key..=newest_key,
                        signing: signing_key,
                    });
                }
                HistoryEventKind::SignedWith { call, signing_key } => {
                    timeline.signers.insert(call, signing_key);
                }
                _ => {}
            }
        }
        timeline
    }

    /// Returns the number of the key that signed a JWT. `token` identifies the JWT by the number of the call that
    /// issued it. Returns `None` if `token` is `None` or the history does not record the key.
    pub(crate) fn signer(&self, token: Option<u64>) -> Option<u64> {
        self.signers.get(&token?).copied()
    }

    /// Returns each set of JWT keys that `member` had loaded at some time during a part of the history. `events` is the
    /// range of event indices of that part.
    pub(crate) fn during(&self, member: u64, events: RangeInclusive<usize>) -> &[LoadedJwtKeys] {
        let loads = self.loads.get(&member).map_or(&[][..], Vec::as_slice);
        let loaded_by = |event: usize| loads.partition_point(|load| load.event <= event);
        let first = loaded_by(*events.start()).saturating_sub(1);
        &loads[first..loaded_by(*events.end()).max(first)]
    }
}
