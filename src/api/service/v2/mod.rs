//! What etcd's v2 API does, without its transport. There are no sessions: every request brings a password, or none, and is decided on
//! its own.
//!
//! - [`V2Auth::Apply`]: the password is compared here, and the log decides whether the comparison still counts and what the user may
//!   do. Whoever reads is decided for, and answered, from one view behind a barrier.
//! - [`V2Auth::Receiver`]: all is decided here, step by step on the newest state that this member has, and whatever changes later
//!   changes nothing any more: etcd's way.

mod ask;
mod decide;
mod identify;
pub(in crate::api) mod statistics;
pub(in crate::api) mod watch;

use super::Api;
use super::error::ApiError;
use crate::node::View;
use crate::observer::Observed;
use crate::platform::rfc3339;
use crate::state::v2::Caller as V2Caller;
use crate::state::v2::V2Auth;
use crate::state::v2::{
    AuthAnswer, AuthChange, Command as V2Command, Done, Event, KeyWrite, Op as V2Op, Refusal,
    Scope, Shown, V2,
};
use crate::state::{Caller, Command, MemberRecord, Op, PasswordHash, Response};
use crate::window::{self, Window};
pub(in crate::api) use ask::{Ask, Presented, Stamp, V2Error};
use std::sync::Arc;
use tokio::time::Instant;

/// Longest body, whatever requests over v3 may have: that of etcd, which has no other limit here.
const BODY_BYTES_MAX: usize = 10 << 20;

/// How often a request is looked at again because the password that it was compared with has changed meanwhile.
const ROUNDS_MAX: usize = 8;

impl Api {
    /// A request that begins now.
    pub(in crate::api) fn v2_ask(&self, auth: V2Auth, who: Presented, id: String) -> Ask {
        Ask {
            auth,
            who,
            id,
            deadline: self.v2_deadline(),
        }
    }

    /// Deadline of a request that begins now.
    pub(in crate::api) fn v2_deadline(&self) -> Instant {
        Instant::now() + self.node.config().request_timeout()
    }

    /// Changes a key. Gives the change, and whether the client may know what was there before.
    pub(in crate::api) async fn v2_write(
        &self,
        ask: &Ask,
        write: KeyWrite,
    ) -> Result<(Event, bool, Stamp), V2Error> {
        match self.v2_propose(ask, V2Op::Write(write)).await? {
            (Done::Written(event, reads), stamp) => Ok((event, reads, stamp)),
            (other, _) => unreachable!("a change of a key was answered with {other:?}"),
        }
    }

    /// Changes users, roles or the switch.
    pub(in crate::api) async fn v2_change(
        &self,
        ask: &Ask,
        change: AuthChange,
    ) -> Result<AuthAnswer, V2Error> {
        match self.v2_propose(ask, V2Op::Change(change)).await? {
            (Done::Changed(answer), _) => Ok(answer),
            (other, _) => unreachable!("a change of auth was answered with {other:?}"),
        }
    }

    /// Reads a key or a directory; `quorum` asks for what no majority knows better, which others get as well unless the receiver
    /// decides.
    pub(in crate::api) async fn v2_read(
        &self,
        ask: &Ask,
        scope: &Scope,
        quorum: bool,
    ) -> Result<(Shown, Stamp), V2Error> {
        let (caller, mut view) = self.v2_reader(ask, scope).await?;
        if ask.auth == V2Auth::Receiver {
            view = match quorum {
                true => self.node.barrier(ask.deadline).await?,
                false => self.node.view(),
            };
        }
        view.state.check_sound()?;
        self.v2_served(ask, &view);
        let shown = view.state.v2().read(&caller, scope);
        self.node.metrics().entries.v2.reads.count(shown.is_ok());
        Ok((shown?, Stamp::of(&view)))
    }

    /// Reads what administrators may read.
    pub(in crate::api) async fn v2_look<T>(
        &self,
        ask: &Ask,
        look: impl Fn(&V2, &V2Caller) -> Result<T, Refusal>,
    ) -> Result<T, V2Error> {
        let view = self.v2_view(ask).await?;
        let caller = self.v2_identify(ask, &view).await?;
        self.v2_served(ask, &view);
        Ok(look(view.state.v2(), &caller)?)
    }

    /// The cluster's id.
    pub(in crate::api) fn v2_cluster_id(&self) -> u64 {
        self.node.config().cluster_id
    }

    /// Longest body.
    pub(in crate::api) fn v2_body_bytes_max(&self) -> usize {
        BODY_BYTES_MAX.max(self.node.config().max_request_bytes)
    }

    /// What has been done over this API since the member started, under etcd's names.
    pub(in crate::api) fn v2_numbers(&self) -> Vec<(String, u64)> {
        self.node.metrics().entries.v2.numbers()
    }

    /// Who the members are, by id.
    pub(in crate::api) fn v2_members(&self) -> Vec<(u64, MemberRecord)> {
        let view = self.node.view();
        let members = view.state.members();
        members.map(|(id, member)| (id, member.clone())).collect()
    }

    /// The ids of the leader, 0 if none is known, and of this member.
    pub(in crate::api) fn v2_leader(&self) -> (u64, u64) {
        (self.node.status().leader, self.node.member_id())
    }

    /// Whether users and roles decide.
    pub(in crate::api) async fn v2_auth_enabled(&self, ask: &Ask) -> Result<bool, V2Error> {
        Ok(self.v2_view(ask).await?.state.v2().auth_enabled())
    }

    /// What is stored of a password.
    pub(in crate::api) async fn v2_hash(
        &self,
        ask: &Ask,
        password: String,
    ) -> Result<PasswordHash, V2Error> {
        let password = crate::credential::passwords::Secret::new(password);
        Ok(self.passwords.hash(password, ask.deadline).await?)
    }

    /// When something ends that is to live for so many seconds, nanoseconds since 1970.
    pub(in crate::api) fn v2_end(&self, ttl_secs: u64) -> i64 {
        let ttl = i64::try_from(ttl_secs).unwrap_or(i64::MAX);
        let now = self.clock.unix_nanos();
        now.saturating_add(ttl.saturating_mul(1_000_000_000))
    }

    /// How many seconds are left until then, and when that is in words.
    pub(in crate::api) fn v2_time_left(&self, end: i64) -> (i64, String) {
        let left = end.saturating_sub(self.clock.unix_nanos());
        (
            left.div_euclid(1_000_000_000) + i64::from(left % 1_000_000_000 != 0),
            rfc3339(end),
        )
    }

    /// A view to look at: one that is not older than the request, unless the receiver decides by what it knows.
    async fn v2_view(&self, ask: &Ask) -> Result<Arc<View>, V2Error> {
        match ask.auth {
            V2Auth::Apply => Ok(self.node.barrier(ask.deadline).await?),
            V2Auth::Receiver => Ok(self.node.view()),
        }
    }

    async fn v2_propose(&self, ask: &Ask, op: V2Op) -> Result<(Done, Stamp), V2Error> {
        for _ in 0..ROUNDS_MAX {
            match self.v2_proposed(ask, op.clone()).await {
                Err(V2Error::Refused(Refusal::Again)) => {}
                answer => return answer,
            }
        }
        Err(ApiError::LoginContended.into())
    }

    async fn v2_proposed(&self, ask: &Ask, op: V2Op) -> Result<(Done, Stamp), V2Error> {
        // Whoever says no name needs no comparison, and the log knows best.
        let view = match ask.who {
            Presented::Nothing | Presented::Certificate(_) => self.node.view(),
            Presented::Password(..) | Presented::Malformed => self.v2_view(ask).await?,
        };
        let caller = self.v2_identify(ask, &view).await?;
        let (command, answer) = match ask.auth {
            V2Auth::Apply => (V2Command { caller, op }, None),
            V2Auth::Receiver => self.v2_decide(ask, &view, &caller, op).await?,
        };
        drop(view);
        window::pass(Window::TokenResolvedToProposed, self.node.member_id()).await;
        let request_id = self.node.next_request_id();
        self.node.observer().observe(Observed::Proposed {
            call: &ask.id,
            request_id,
        });
        let command = Command {
            request_id,
            caller: Caller::ANONYMOUS,
            op: Op::V2(Box::new(command)),
        };
        let outcome = self.node.propose(command, ask.deadline).await?;
        let done = match outcome.result? {
            Response::V2(result) => result?,
            other => unreachable!("a request of the v2 API was answered with {other:?}"),
        };
        let index = match &done {
            Done::Written(event, _) => event.node.modified,
            Done::Changed(_) | Done::Done => 0,
        };
        let stamp = Stamp {
            index,
            raft_index: outcome.index,
            raft_term: outcome.term,
        };
        // What the receiver has decided it also answers.
        Ok((answer.map_or(done, Done::Changed), stamp))
    }

    fn v2_served(&self, ask: &Ask, view: &View) {
        self.node.observer().observe(Observed::Served {
            call: &ask.id,
            index: view.applied_index(),
        });
    }
}
