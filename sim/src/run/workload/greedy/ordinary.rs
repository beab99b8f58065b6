//! The ordinary user, every one of whose calls must succeed in time.

use super::timer::{Abandoned, CallTimer};
use crate::support::session::{Session, watch};
use futures_util::stream::{self, StreamExt as _};
use gatehouse::pb::etcdserverpb as pb;
use pb::lease_client::LeaseClient;
use pb::watch_client::WatchClient;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::Status;

/// Size of the values that the watches of the greedy clients receive.
pub(super) const WATCHED_VALUE_BYTES: usize = 8 << 10;

/// Size of a put that has to reserve memory. It is larger than what unfinished puts of 1 MB leave of a full limit.
const LARGE_VALUE_BYTES: usize = 700_000;

/// Pause between two rounds of calls.
const PAUSE: Duration = Duration::from_millis(100);

/// Number of rounds after which a costly call is made again.
const COSTLY_CALL_ROUNDS: u64 = 10;

/// The calls of the ordinary user on one member.
pub(super) struct OrdinaryUser {
    pub(super) session: Session,
    pub(super) timer: CallTimer,
    pub(super) until: Instant,
    pub(super) makes_large_puts: bool,
}

impl OrdinaryUser {
    /// Writes, reads and watches keys, logs in, and renews a lease, each on its own schedule. Returns the number of
    /// log entries that the calls needed.
    pub(super) async fn run(&self) -> Result<u64, Abandoned> {
        let all =
            futures_util::future::try_join3(self.use_keys(), self.log_in(), self.keep_lease());
        all.await
            .map(|(puts, logins, renewals)| puts + logins + renewals)
    }

    async fn use_keys(&self) -> Result<u64, Abandoned> {
        let (session, mut puts) = (&self.session, 0);
        let mut watches = WatchClient::new(session.channel.clone());
        let request = session.request(stream::iter([watch("watched", 0)]));
        let opened = self.timer.call("watch", async {
            let mut events = watches.watch(request).await?.into_inner();
            events.message().await?;
            Ok(events)
        });
        let mut events = opened.await?;
        while Instant::now() < self.until {
            let put = session.put("watched/key", WATCHED_VALUE_BYTES);
            let revision = self.timer.call("put", put).await?;
            let is_delivered = |response: pb::WatchResponse| {
                let mut changed = response.events.into_iter().filter_map(|event| event.kv);
                changed.any(|kv| kv.mod_revision == revision)
            };
            let delivered = async {
                while !events.message().await?.is_some_and(is_delivered) {
                    tokio::task::yield_now().await;
                }
                Ok(())
            };
            self.timer.call("watch event", delivered).await?;
            let get = session.request(pb::RangeRequest {
                key: "watched/key".into(),
                ..Default::default()
            });
            self.timer.call("get", session.kv().range(get)).await?;
            puts += 1;
            if self.makes_large_puts && puts % COSTLY_CALL_ROUNDS == 0 {
                self.timer
                    .call("large put", session.put("large", LARGE_VALUE_BYTES))
                    .await?;
                puts += 1;
            }
            sleep(PAUSE).await;
        }
        Ok(puts)
    }

    async fn log_in(&self) -> Result<u64, Abandoned> {
        let mut logins = 0;
        while Instant::now() < self.until {
            self.timer
                .call("login", self.session.log_in("app", "app"))
                .await?;
            logins += 1;
            sleep(5 * PAUSE).await;
        }
        Ok(logins)
    }

    /// Renews a lease of the shortest TTL. Each renewal has a new stream, as the gateway's clients do.
    async fn keep_lease(&self) -> Result<u64, Abandoned> {
        let (session, mut entries) = (&self.session, 1);
        let mut leases = LeaseClient::new(session.channel.clone());
        let grant = session.request(pb::LeaseGrantRequest { ttl: 1, id: 0 });
        let id = self
            .timer
            .call("lease grant", leases.lease_grant(grant))
            .await?;
        let id = id.into_inner().id;
        while Instant::now() < self.until {
            let renewals = stream::repeat(pb::LeaseKeepAliveRequest { id }).take(2);
            let renewed = self.timer.call("lease renewal", async {
                let responses = leases.lease_keep_alive(session.request(renewals)).await?;
                let mut responses = responses.into_inner();
                responses.message().await?;
                let renewal = responses.message().await?.filter(|it| it.ttl > 0);
                renewal.ok_or_else(|| Status::aborted("the lease expired although it was renewed"))
            });
            renewed.await?;
            entries += 2;
            sleep(2 * PAUSE).await;
        }
        Ok(entries)
    }
}
