//! Runs a plan with the section `[greedy]`, and checks that no client starves the others (P32), or that
//! clients without a competitor are served completely (P35).
//!
//! The members' large limits are divided by [`LIMIT_DIVISOR`], and their CPU is slow, so that hundreds of requests have
//! the effect of tens of thousands. The history gets the calls that must succeed, and the checker judges them. The
//! members' terms, logs, queues and stores are probed here.

mod alone;
mod clients;
mod ordinary;
mod setup;
mod timer;

use super::{Workload, WorkloadEnvironment};
use crate::run::cluster::{MemberKind, SimulatedCluster, costs};
use crate::run::recorder::HistoryRecorder;
use crate::support::session::{Session, metric};
use futures_util::future::{join_all, try_join_all};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{scale_limits, set_read_cost, set_row_costs};
use gatehouse_judge::property::Property;
use gatehouse_judge::record::FaultEvent;
use gatehouse_judge::subjects::Subjects;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::calls::fetch_metrics;
use gatehouse_plans::plan::{GreedyClient, GreedyKind, GreedySpec, GreedyToken};
use ordinary::{OrdinaryUser, WATCHED_VALUE_BYTES};
use std::sync::Arc;
use std::time::Duration;
use timer::{Abandoned, CallTimer};
use tokio::time::{Instant, sleep};

const LIMIT_DIVISOR: usize = 64;

/// CPU time for writing a row, and for reading one.
const WRITE_COST: Duration = Duration::from_micros(200);
const READ_COST: Duration = Duration::from_micros(100);

const PEER_BYTES_PER_SECOND: u64 = 4_000_000;

/// Time limit for the steps before and after the clients' calls.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(30);

/// `docs/running.md`: a backup ends "if its client does not read for 60 s".
const BACKUP_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// `docs/running.md`: a client gives way if it "has not read for 30 s".
const UNREAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Number of unread RangeStreams, of one chunk of 1 MiB each, that exceed a simulated member's memory for responses.
const UNREAD_RANGES_MAX: u64 = 40;

struct GreedyRun {
    spec: GreedySpec,
    cluster: SimulatedCluster,
    /// Time within which each of the ordinary user's calls must succeed: one election timeout.
    limit: Duration,
    heartbeat: Duration,
    recorder: HistoryRecorder,
}

pub(in crate::run) struct GreedyWorkload {
    run: Arc<GreedyRun>,
}

impl Workload for GreedyWorkload {
    async fn boot(environment: WorkloadEnvironment) -> Self {
        let (plan, recorder) = (&environment.plan, environment.recorder);
        scale_limits(LIMIT_DIVISOR);
        set_row_costs(vec![WRITE_COST]);
        set_read_cost(READ_COST);
        costs::limit_peer_bandwidth(plan, PEER_BYTES_PER_SECOND);
        let cluster =
            SimulatedCluster::boot(plan, environment.seed, &recorder, MemberKind::Unobserved(0));
        cluster.wait_for_leader().await;
        let run = Arc::new(GreedyRun {
            spec: plan.greedy.clone().expect("the plan has greedy clients"),
            cluster,
            limit: Duration::from_millis(plan.cluster.election_ms),
            heartbeat: Duration::from_millis(plan.cluster.heartbeat_ms),
            recorder,
        });
        GreedyWorkload { run }
    }

    async fn work(&mut self) {
        let (run, clients) = (Arc::clone(&self.run), self.run.cluster.clients());
        // The task is never aborted, and a panic would end the whole simulation.
        let _ = match run.spec.alone {
            true => clients.spawn(run.check_alone()).await,
            false => clients.spawn(run.check()).await,
        };
    }

    async fn collect(self) {
        self.run.recorder.add_to_trace(&[madsim::rand::random()]);
        self.run.recorder.note_time();
        self.run.cluster.shut_down().await;
    }
}

impl GreedyRun {
    async fn check(self: Arc<Self>) -> Result<(), Abandoned> {
        let session = self.connect(1, None);
        let (timer, prompt) = (self.timer(ADMIN_TIMEOUT), self.timer(self.limit));
        let prepared = timer.call("set-up call", async {
            session.put("first", 1).await?;
            setup::prepare(&session, &self.spec).await?;
            let mut tokens = [None, None, None];
            for (token, user) in tokens.iter_mut().zip(["root", "app", "greedy"]) {
                *token = session.log_in(user, user).await?.token;
            }
            Ok(tokens)
        });
        let [root, app, greedy] = prepared.await?;
        let admin = self.connect(1, root.as_deref());
        let before = prompt.call("status call", admin.status()).await?;
        for client in &self.spec.clients {
            tokio::spawn(Arc::clone(&self).run_greedy(client.clone(), greedy.clone()));
        }
        let until = Instant::now() + Duration::from_millis(self.spec.duration_ms);
        let ordinary = (1..=self.cluster.size())
            .map(|member| self.run_ordinary(member, app.as_deref(), until));
        let entries = try_join_all(ordinary).await?.into_iter().sum();
        let after = prompt.call("status call", admin.status()).await?;
        if after.raft_term != before.raft_term {
            return Err(self.fail(
                &[],
                "no fault was injected, but there was an election".to_owned(),
            ));
        }
        self.check_log_growth(after.raft_index - before.raft_index, entries)?;
        for member in 1..=self.cluster.size() {
            self.check_queued_events(member).await?;
        }
        self.check_unread_ranges(greedy.as_deref()).await?;
        if setup::needs_bulk_keys(&self.spec) {
            self.check_store(root.as_deref()).await?;
        }
        Ok(())
    }

    fn timer(&self, limit: Duration) -> CallTimer {
        CallTimer::new(&self.recorder, limit, self.spec.alone)
    }

    /// Reports what a probe of `members` has found.
    fn fail(&self, members: &[u64], sentence: String) -> Abandoned {
        let finding = Verdict::violation(Property::P32, sentence);
        self.recorder
            .report(finding.about(Subjects::at(members, None)));
        Abandoned
    }

    fn connect(&self, member: u64, token: Option<&str>) -> Session {
        Session {
            channel: self.cluster.connect(member, None),
            token: token.map(ToOwned::to_owned),
        }
    }

    async fn run_greedy(self: Arc<Self>, client: GreedyClient, valid_token: Option<String>) {
        sleep(Duration::from_millis(client.at_ms)).await;
        let GreedyClient {
            kind,
            member,
            connections,
            count,
            ..
        } = client;
        let (token, credential) = match client.token {
            GreedyToken::Valid => (valid_token.as_deref(), "a valid token"),
            GreedyToken::Forged => (Some("aaaaaaaaaaaaaaaa.1000000000"), "a forged token"),
            _ => (None, "no token"),
        };
        let requests = &serde_json::json!(kind).to_string();
        self.recorder.fault(FaultEvent::GreedyClient {
            credential,
            count,
            requests,
            connections,
            member,
        });
        let count = usize::try_from(count).expect("a validated plan has a small count");
        join_all((0..connections).map(|_| clients::run(self.connect(member, token), kind, count)))
            .await;
    }

    async fn run_ordinary(
        &self,
        member: u64,
        token: Option<&str>,
        until: Instant,
    ) -> Result<u64, Abandoned> {
        let mut timer = self.timer(self.limit);
        timer.caller.member = Some(member);
        let user = OrdinaryUser {
            session: self.connect(member, token),
            timer,
            until,
            makes_large_puts: setup::has_kind(&self.spec, &[GreedyKind::UnfinishedPuts]),
        };
        user.run().await
    }

    /// Checks that clients without a valid token have added no entries to the log.
    fn check_log_growth(&self, growth: u64, ordinary_entries: u64) -> Result<(), Abandoned> {
        let writes = |client: &GreedyClient| {
            client.token == GreedyToken::Valid
                && matches!(
                    client.kind,
                    GreedyKind::Puts
                        | GreedyKind::LargePuts
                        | GreedyKind::CostlyTxns
                        | GreedyKind::Renewals
                )
        };
        let valid = self.spec.clients.iter().filter(|client| writes(client));
        let greedy_entries: u64 = valid.map(|client| client.connections * client.count).sum();
        // In each heartbeat interval, a member may report the use of tokens.
        let heartbeats = (Duration::from_millis(self.spec.duration_ms) + self.limit)
            .div_duration_f64(self.heartbeat);
        let expected =
            (ordinary_entries + greedy_entries) as f64 + self.cluster.size() as f64 * heartbeats;
        if growth as f64 > expected {
            return Err(self.fail(&[], format!(
                "the log grew by {growth} entries, but the calls with a valid token explain at most {expected:.0}"
            )));
        }
        Ok(())
    }

    async fn check_queued_events(&self, member: u64) -> Result<(), Abandoned> {
        let page = fetch_metrics(self.cluster.connect(member, None))
            .await
            .unwrap_or_default();
        let gauge = |name: &str| {
            metric(&page, name)
                .ok_or_else(|| self.fail(&[member], format!("n{member} did not report {name}")))
        };
        // One event exceeds the limit of a simulated stream, so the watches of a stream can hold only the one that they
        // share.
        let queued = gauge("etcd_debugging_mvcc_pending_events_total")?;
        let watches = gauge("etcd_debugging_mvcc_watcher_total")?;
        if queued > watches {
            return Err(self.fail(&[member], format!(
                "n{member} has queued {queued} events of {WATCHED_VALUE_BYTES} bytes for {watches} watches, above its limit"
            )));
        }
        Ok(())
    }

    /// Checks that many unread RangeStreams fill their user's memory for responses, but only for a time.
    async fn check_unread_ranges(&self, token: Option<&str>) -> Result<(), Abandoned> {
        let fills_memory = |client: &&GreedyClient| {
            (client.kind, client.token) == (GreedyKind::UnreadRanges, GreedyToken::Valid)
                && client.connections * client.count >= UNREAD_RANGES_MAX
        };
        for GreedyClient { member, .. } in self.spec.clients.iter().filter(fills_memory) {
            let session = self.connect(*member, token);
            let read = async || {
                let mut keys = session.kv().max_decoding_message_size(usize::MAX);
                keys.range(session.request(clients::bulk_range())).await
            };
            if read().await.is_ok() {
                let sentence = format!("n{member} does not count its unread RangeStreams");
                return Err(self.fail(&[*member], sentence));
            }
            sleep(UNREAD_TIMEOUT + self.limit).await;
            (self.timer(ADMIN_TIMEOUT).call("large read", read())).await?;
        }
        Ok(())
    }

    /// Checks that streams that nobody reads keep neither root from taking a backup, nor a store from shrinking.
    async fn check_store(&self, root: Option<&str>) -> Result<(), Abandoned> {
        let admins: Vec<Session> = (1..=self.cluster.size())
            .map(|member| self.connect(member, root))
            .collect();
        let timer = self.timer(ADMIN_TIMEOUT);
        for admin in &admins {
            timer.call("backup by root", admin.backup()).await?;
        }
        if setup::has_kind(&self.spec, &[GreedyKind::UnreadBackups]) {
            sleep(BACKUP_IDLE_TIMEOUT).await;
        }
        for (member, admin) in (1..).zip(&admins) {
            let size = timer.call("maintenance call", shrink(admin)).await?;
            if usize::try_from(size).is_ok_and(|size| size >= setup::BULK_BYTES) {
                return Err(self.fail(
                    &[member],
                    format!("n{member} has no keys, but {size} bytes after a defragmentation"),
                ));
            }
        }
        Ok(())
    }
}

/// Deletes all keys and their history, defragments the member, and returns the size of its store.
async fn shrink(admin: &Session) -> Result<i64, tonic::Status> {
    let all = pb::DeleteRangeRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        ..Default::default()
    };
    admin.kv().delete_range(admin.request(all)).await?;
    let (revision, physical) = (admin.put("last", 1).await?, true);
    admin
        .kv()
        .compact(admin.request(pb::CompactionRequest { revision, physical }))
        .await?;
    admin
        .maintenance()
        .defragment(admin.request(pb::DefragmentRequest {}))
        .await?;
    Ok(admin.status().await?.db_size)
}
