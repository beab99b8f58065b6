//! Checks the state hashes that the simulator reads from the members during a run and at its end. Members at the same
//! applied index must have equal hashes (P9).

use crate::facts::gatehouse::AgreedLog;
use crate::property::Property;
use crate::record::{Event, History, HistoryEventKind};
use crate::report::findings::CheckFindings;
use crate::subjects::Subjects;
use std::collections::BTreeMap;

/// Hashes of one member's state at one applied index.
#[derive(Clone, Copy)]
struct MemberStateHashes {
    member: u64,
    kv_hash: u32,
    auth_hash: u64,
    digest: u64,
}

/// Checks the hashes that the simulator read from the members during the run. Two members at the same applied index
/// must have equal state hashes.
///
/// Each member also keeps a running hash of the entries that it has applied. This hash must equal the hash that was
/// recorded with the log entry at the same index.
pub(crate) fn check(history: &History, log: &AgreedLog<'_>, findings: &mut CheckFindings) {
    let mut first: BTreeMap<u64, MemberStateHashes> = BTreeMap::new();
    for (event, Event { what, .. }) in history.events.iter().enumerate() {
        let HistoryEventKind::Probe {
            member,
            index,
            kv_hash,
            auth_hash,
            digest,
        } = *what
        else {
            continue;
        };
        let probe = MemberStateHashes {
            member,
            kv_hash,
            auth_hash,
            digest,
        };
        let other = *first.entry(index).or_insert(probe);
        let hashes = [
            ("keys and values", probe.kv_hash == other.kv_hash),
            (
                "users, roles and tokens",
                probe.auth_hash == other.auth_hash,
            ),
            ("applied entries", probe.digest == other.digest),
        ];
        if let Some((what, _)) = hashes.into_iter().find(|(_, equal)| !equal) {
            let one = other.member;
            let sentence =
                format!("n{one} and n{member} are both at index {index}, but their {what} differ");
            findings.violation(
                event,
                Property::P9,
                &sentence,
                Subjects::at(&[member, one], Some(index)),
            );
        }
        if let Some(entry) = log.entry(index)
            && entry.applied.digest != digest
        {
            let one = entry.applied.member;
            let sentence = format!(
                "n{member}'s running hash of applied entries at index {index} differs from the hash that n{one} \
                 had at the same index"
            );
            findings.violation(
                event,
                Property::P9,
                &sentence,
                Subjects::at(&[member, one], Some(index)),
            );
        }
    }
}
