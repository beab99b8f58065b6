//! The numbers that a client can remember from before a recovery. None of them may go back, or be used again.

use crate::sequences::checked::{Checked, expect};
use crate::sequences::client::{call, read_due, response};
use crate::sequences::v2::current_index;
use crate::support::session::{Session, watch};
use gatehouse::pb::etcdserverpb as pb;
use std::collections::BTreeSet;

const NAMES: [&str; 3] = ["revision", "raft term", "v2 index"];

/// The first revision at which the histories of the table differ.
const FIRST_LOST_REVISION: i64 = 5;

#[derive(Clone, Default)]
pub(super) struct Numbers {
    /// The highest values of the numbers in [`NAMES`].
    counters: [u64; 3],
    /// JWTs are valid only at auth revisions of their own cluster, so those need not be ordered.
    auth_revisions: BTreeSet<u64>,
}

impl Numbers {
    /// Adds the numbers that `session` reports.
    pub(super) async fn observe(&mut self, session: &Session) -> Checked {
        let header = session.member_status().await?.header.unwrap_or_default();
        let request = pb::AuthStatusRequest {};
        let auth = call!(session, auth_client::AuthClient, auth_status, request).await?;
        let current = [
            header.revision.unsigned_abs(),
            header.raft_term,
            current_index(session).await?,
        ];
        self.auth_revisions.insert(auth.auth_revision);
        for (seen, current) in self.counters.iter_mut().zip(current) {
            *seen = current.max(*seen);
        }
        Ok(())
    }
}

/// Checks the recovered cluster at `session`, which has `values`, against the highest numbers that clients have `seen`.
pub(super) async fn check(session: &Session, seen: &Numbers, values: &[String]) -> Checked {
    let mut current = Numbers::default();
    current.observe(session).await?;
    for ((name, seen), current) in NAMES.into_iter().zip(seen.counters).zip(current.counters) {
        // The recovered cluster has made up to two writes.
        let what = format!("whether the {name} is above all earlier ones");
        expect(&what, current > seen + 2, true)?;
    }
    let is_new = current.auth_revisions.is_disjoint(&seen.auth_revisions);
    expect("whether the auth revision is a new one", is_new, true)?;
    let [revision, ..] = current.counters.map(u64::cast_signed);
    let compaction = pb::CompactionRequest {
        revision: revision - 1_000,
        physical: true,
    };
    let compacted = call!(session, kv_client::KvClient, compact, compaction).await;
    let what = "whether a compaction before the first write fails";
    expect(what, compacted.is_err(), true)?;

    let [seen_revision, .., seen_index] = seen.counters;
    check_watch(session, 1, (values.len(), false)).await?;
    check_watch(session, FIRST_LOST_REVISION + 1, (0, true)).await?;
    check_watch(session, seen_revision.cast_signed() + 1, (0, true)).await?;

    let (status, _) = session.http("GET", "/v2/keys/k/a").await?;
    expect(
        "the status of a v2 key from before the backups",
        status,
        200,
    )?;
    let resumed = format!(
        "/v2/keys/k?wait=true&recursive=true&waitIndex={}",
        seen_index + 1
    );
    let (_, body) = session.http("GET", &resumed).await?;
    let what = "whether a resumed v2 watch learns that its history is cleared";
    expect(what, body.contains("has been cleared"), true)
}

/// Checks the number of events of a watch from `start`, and whether it ends as compacted.
async fn check_watch(session: &Session, start: i64, expected: (usize, bool)) -> Checked {
    let request = session.request(futures_util::stream::iter([watch("k", start)]));
    let mut client = pb::watch_client::WatchClient::new(session.channel.clone());
    let (responses, _) = read_due(&mut response(client.watch(request)).await?).await;
    let events = responses.iter().map(|it| it.events.len()).sum();
    let is_compacted = responses.iter().any(|it| it.compact_revision > 0);
    let what = format!("the events and the compaction of a watch from {start}");
    expect(&what, (events, is_compacted), expected)
}
