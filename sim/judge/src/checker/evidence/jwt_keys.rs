//! Indexes which JWT keys each member has loaded, and which key signed each JWT. A history has these events only if its
//! keys can rotate. Without them, every member trusts the key of every JWT that is not forged.

use crate::record::{History, What};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The keys that one member uses from one event of the history until it loads others.
#[derive(Clone, Debug)]
pub(crate) struct LoadedJwtKeys {
    event: usize,
    pub(crate) trusted: RangeInclusive<u64>,
    pub(crate) signing: u64,
}

/// The JWT keys of all members over the course of a history.
#[derive(Debug, Default)]
pub(crate) struct JwtKeyTimeline {
    loads: BTreeMap<u64, Vec<LoadedJwtKeys>>,
    /// The key that signed each JWT. The map's key is the number of the call that issued the JWT.
    signers: BTreeMap<u64, u64>,
}

impl JwtKeyTimeline {
    /// Collects the events about JWT keys from `history`.
    pub(crate) fn of(history: &History) -> JwtKeyTimeline {
        let mut timeline = JwtKeyTimeline::default();
        for (event, recorded) in history.events.iter().enumerate() {
            match recorded.what {
                What::KeysLoaded {
                    member,
                    oldest_key,
                    newest_key,
                    signing_key,
                } => {
                    let loads = timeline.loads.entry(member).or_default();
                    loads.push(LoadedJwtKeys {
                        event,
                        trusted: oldest_key..=newest_key,
                        signing: signing_key,
                    });
                }
                What::SignedWith { call, signing_key } => {
                    timeline.signers.insert(call, signing_key);
                }
                _ => {}
            }
        }
        timeline
    }

    /// Returns the key that signed the JWT which the call `token` issued, if the history records it.
    pub(crate) fn signer(&self, token: Option<u64>) -> Option<u64> {
        self.signers.get(&token?).copied()
    }

    /// Returns every set of keys that `member` used at some point of `events`, a range of event numbers.
    pub(crate) fn during(&self, member: u64, events: RangeInclusive<usize>) -> &[LoadedJwtKeys] {
        let loads = self.loads.get(&member).map_or(&[][..], Vec::as_slice);
        let loaded_by = |event: usize| loads.partition_point(|load| load.event <= event);
        let first = loaded_by(*events.start()).saturating_sub(1);
        &loads[first..loaded_by(*events.end()).max(first)]
    }
}
