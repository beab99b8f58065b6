//! Etcd's calls without a transport: a [`call::Call`] and a message go in, an answer or an [`error::ApiError`] comes out. A
//! call is validated, its identity resolved, then it is proposed or answered from a view.

mod auth;
pub(super) mod call;
mod cluster;
mod decided_early;
pub(super) mod error;
pub(super) mod health;
pub(super) mod identity;
mod identity_slot;
pub(super) mod keep_alive;
mod kv;
mod leader;
mod lease;
mod maintenance;
mod metrics;
mod queue;
mod range_parts;
pub(super) mod startup;
pub(super) mod v2;
mod validate;
pub(super) mod watch;

use crate::credential::jwt::Jwt;
use crate::credential::passwords::Passwords;
use crate::metrics::{Calls, HealthChecks};
use crate::node::{Node, View};
use crate::observer::Observed;
use crate::pb::etcdserverpb as pb;
use crate::platform::{Background, Clock, Traffic, Watched};
use crate::state::{ApplyError, Caller, Command, Op, Response};
use crate::window::{self, Window};
use call::{Call, Failure, Presented};
use error::ApiError;
use identity_slot::IdentitySlot;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Calls that may wait at the same time for their tokens' logins. The index in a token is the client's word, so waiting
/// must be bounded; the number is far above what lagging members of a healthy cluster see.
pub(super) const TOKEN_WAITERS_MAX: usize = 1024;

/// Backups that may be under way at a time. Each keeps the store from using the space again of what has changed since.
const BACKUPS_MAX: usize = 3;

/// Maximum number of proposed renewals of all keep-alive streams; others wait. It leaves room for other writes among a member's
/// proposals.
const RENEWALS_PER_MEMBER_MAX: usize = 4096;

/// What a member knows credentials by.
pub(crate) struct Credentials {
    pub(crate) passwords: Passwords,
    pub(crate) jwt: Option<Jwt>,
    pub(crate) clock: Clock,
}

/// What a member tells of itself besides etcd's calls.
pub(super) struct Telling {
    /// Whether the metrics say how long calls take.
    pub(super) times_calls: bool,
    /// What goes over the connections of gRPC's clients.
    pub(super) traffic: Arc<Traffic>,
    /// Whether the member says that it does not serve while its store is built anew.
    pub(super) yields_to_defragment: bool,
    /// Becomes true when the member is about to stop.
    pub(super) closing: Watched<bool>,
}

/// What all calls of a member share.
pub(super) struct Api {
    node: Node,
    passwords: Passwords,
    /// Signed tokens, if logins get those.
    jwt: Option<Jwt>,
    /// The member's clock.
    clock: Clock,
    /// One permit for each call that waits until this member has caught up with its token.
    token_waiters: Semaphore,
    /// One permit for each lease renewal that a keep-alive stream has proposed.
    renewals: Semaphore,
    /// One permit for each backup that is being sent.
    backups: Arc<Semaphore>,
    /// Where they are read.
    background: Arc<Background>,
    /// When the member started, nanoseconds since 1970.
    started: i64,
    /// Whether auth was on when the member started.
    auth_at_start: bool,
    /// Every call that comes over gRPC.
    calls: Arc<Calls>,
    health_checks: HealthChecks,
    traffic: Arc<Traffic>,
    yields_to_defragment: bool,
    /// Becomes true when the member is about to stop: what may last for ever ends then.
    closing: Watched<bool>,
    /// For a planted bug.
    identity_slot: IdentitySlot,
}

impl Api {
    pub(super) fn new(node: Node, credentials: Credentials, telling: Telling) -> Api {
        Api {
            auth_at_start: node.view().state.auth_enabled(),
            node,
            passwords: credentials.passwords,
            jwt: credentials.jwt,
            calls: Arc::new(Calls::new(credentials.clock.clone(), telling.times_calls)),
            started: credentials.clock.unix_nanos(),
            clock: credentials.clock,
            token_waiters: Semaphore::new(TOKEN_WAITERS_MAX),
            renewals: Semaphore::new(RENEWALS_PER_MEMBER_MAX),
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
            background: Arc::default(),
            health_checks: HealthChecks::default(),
            traffic: telling.traffic,
            yields_to_defragment: telling.yields_to_defragment,
            closing: telling.closing,
            identity_slot: IdentitySlot::default(),
        }
    }

    /// Whether a certificate names whoever calls, which matters while auth is on.
    pub(super) fn takes_certificates(&self) -> bool {
        self.node.config().certificate_names && self.node.view().state.auth_enabled()
    }

    /// Largest request, bytes.
    pub(super) fn request_bytes_max(&self) -> usize {
        self.node.config().max_request_bytes
    }

    /// Where calls over gRPC are counted.
    pub(super) fn calls(&self) -> &Arc<Calls> {
        &self.calls
    }

    /// Starts a call: from here on its time runs.
    pub(super) fn begin(&self, rpc: &'static str, presented: Presented) -> Call {
        Call::begin(rpc, presented, self.node.config().request_timeout())
    }

    /// Ends a call: logs what became of it.
    pub(super) fn finish<R>(&self, call: &Call, answer: Result<R, ApiError>) -> Result<R, Failure> {
        call.finish(answer, || self.node.next_request_id())
    }

    /// Proposes `op` for whoever calls, and waits until this member has applied it.
    async fn write(&self, call: &Call, op: Op) -> Result<(pb::ResponseHeader, Response), ApiError> {
        let view = self.view_for_write(call, &op).await?;
        let resolved = self.resolve(call, view).await?;
        let view = Arc::clone(&resolved.view);
        let caller = self.decide_write(resolved, &op)?;
        // A token that names nobody means nothing while auth is off, as it may be here alone.
        let is_ignored =
            caller == Caller::ANONYMOUS && call.token().is_some() && !names_nobody(&op);
        self.check_space(call, &view, &op).await?;
        drop(view);
        window::pass(Window::TokenResolvedToProposed, self.node.member_id()).await;
        let request_id = self.node.next_request_id();
        self.tell_proposed(call, request_id, &op);
        let outcome = self
            .node
            .propose(
                Command {
                    request_id,
                    caller,
                    op,
                },
                call.deadline(),
            )
            .await?;
        let header = self.header(outcome.revision, outcome.term);
        match outcome.result {
            // Its bearer must hear that it is the token, or would never log in again.
            Err(ApplyError::UserEmpty) if is_ignored => Err(ApplyError::InvalidAuthToken.into()),
            result => Ok((header, result?)),
        }
    }

    /// Tells the observer that an entry is proposed for a call.
    fn tell_proposed(&self, call: &Call, request_id: u64, op: &Op) {
        let call_id = call.id();
        self.node.observer().observe(if call.has_steps() {
            Observed::Step {
                call: call_id,
                request_id,
                op,
            }
        } else {
            Observed::Proposed {
                call: call_id,
                request_id,
            }
        });
    }

    fn view_header(&self, view: &View) -> pb::ResponseHeader {
        self.header(view.state.meta().kv_revision, view.term)
    }

    fn header(&self, revision: i64, raft_term: u64) -> pb::ResponseHeader {
        let config = self.node.config();
        pb::ResponseHeader {
            cluster_id: config.cluster_id,
            member_id: config.member_id,
            revision,
            raft_term,
        }
    }
}

/// Whether what is asked for is refused because of an empty name, whoever asks.
fn names_nobody(op: &Op) -> bool {
    matches!(op, Op::UserAdd(user) if user.name.as_str().is_empty())
}
