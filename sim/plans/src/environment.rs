//! The interface between clients and their environment: the cluster under test and the history recorder.

use crate::labels::PlanStepProgressByLabel;
use crate::plan::{ExternalJwt, MemberSelector, Plan};
use crate::rng::Rng;
use futures_util::future::BoxFuture;
use gatehouse::platform::Channel;
use gatehouse_judge::record::{AuthStatus, HistoryEventKind, IssuedJwt, Op, Reply};
use std::borrow::Cow;
use std::sync::Arc;
use tonic::metadata::AsciiMetadataValue;

/// One execution of a client's step, after its retries.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FinishedStep {
    /// Index of the client in the plan.
    pub client: usize,
    /// Index of the step among that client's.
    pub step: usize,
    /// Number of the step's last call, or `None` if the step was skipped.
    pub call: Option<u64>,
}

/// The points at which a run can hold the calls of its clients.
pub trait ClientHolds: Sync {
    /// Reports that the step with this label is its client's next.
    fn begin_step(&self, label: &str);

    /// Whether the step with this label is sent without its `after_ms`, because the run has chosen its time.
    fn skips_pause(&self, label: &str) -> bool;

    /// Waits until the step with this label may be sent. Returns the member for its next call, if the run has chosen one.
    fn before_sending<'h>(&'h self, label: &'h str) -> BoxFuture<'h, Option<u64>>;

    /// Reports that the step with this label makes no call.
    fn skipped(&self, label: &str);

    /// Waits until the request of `call` may go to its member.
    fn before_arrival(&self, call: u64) -> BoxFuture<'_, ()>;

    /// Waits until the client may see the response to `call`, which has arrived.
    fn before_response(&self, call: u64) -> BoxFuture<'_, ()>;
}

/// The environment in which the clients of one run execute. It gives the clients access to the plan, the cluster and
/// the recorder of the history. No method of this trait waits, so recording a call does not change the timing of the
/// run.
pub trait ClientEnvironment: Send + Sync + 'static {
    /// Returns the plan that is being run.
    fn plan(&self) -> &Arc<Plan>;

    /// Returns the run's seed, which determines every random choice in the run.
    fn seed(&self) -> u64;

    /// Returns the shared record of which labelled steps of the plan have been sent and which have finished. Steps use
    /// this record to wait for each other.
    fn labels(&self) -> &PlanStepProgressByLabel;

    /// Records in the history that `client` sends `op` to `member`, and returns the number assigned to this call.
    ///
    /// `token` identifies the call's auth token, if it has one, by the number of the call that produced the token.
    fn invoke(&self, client: &str, member: u64, token: Option<u64>, op: &Op) -> u64;

    /// Reports that `call` is the request at `position`, counted from 0, on the stream of the call `first`.
    fn note_kept_stream(&self, _first: u64, _position: u64, _call: u64) {}

    /// Returns how long the simulator has so far delayed any member or call.
    fn injected_delay(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }

    /// Returns the holds of the run, if it has any.
    fn holds(&self) -> Option<&dyn ClientHolds> {
        None
    }

    /// Records an event in the history.
    fn event(&self, what: HistoryEventKind);

    /// Reports that the response to `call` does not fit its request. `sentence` describes the mismatch.
    fn unmet(&self, call: u64, sentence: String);

    /// Receives each finished step. The environment compares its outcome with its `expect`.
    fn note_step(&self, _step: FinishedStep) {}

    /// Receives each step that made no call, with the reason.
    fn note_skipped(&self, _step: String) {}

    /// Returns a channel to `member`. If the cluster uses TLS, `certificate` is the CN of the client certificate to
    /// present.
    fn connect(&self, member: u64, certificate: Option<&str>) -> Channel;

    /// Returns the pause before and after the login that follows a rejected token, or `None` for the usual pause
    /// between two attempts.
    fn relogin_pause(&self) -> Option<std::time::Duration> {
        None
    }

    /// Returns whether the members are simulated. Only then are the remaining time of a lease and the single responses on
    /// a watch stream recorded.
    fn is_simulated(&self) -> bool {
        self.is_simulated_etcd()
    }

    /// Returns whether the members are a simulated etcd.
    fn is_simulated_etcd(&self) -> bool {
        false
    }

    /// Returns whether the cluster is known to have a leader.
    fn has_leader(&self) -> bool;

    /// Picks one member that matches the selector `members`, and returns its member number. If the selector is a list,
    /// its members are picked in turn. The caller keeps the position in the list in `turn`, and this method increments
    /// it.
    fn choose(&self, members: &MemberSelector, turn: &mut usize, rng: &mut Rng) -> u64;

    /// Returns the raft ID of the member with this number, or `None` if it has never been in the cluster.
    fn id_of(&self, member: u64) -> Option<u64>;

    /// Reports that a MemberAdd call has given the raft ID `id` to `member`.
    fn member_added(&self, _member: u64, _id: u64) {}

    /// Returns the peer URL of a member, as needed to add the member to the cluster.
    fn peer_url(&self, member: u64) -> String;

    /// Returns the actual password for the placeholder `id`. Plans and histories refer to passwords by placeholders
    /// such as `alice-1`.
    fn password(&self, id: &str) -> String;

    /// Returns the claims of `token`, the auth token that call number `call` produced. Returns `None` if the token is a
    /// simple token, not a JWT.
    fn signed(&self, call: u64, token: &str, is_forged: bool) -> Option<IssuedJwt>;

    /// Creates and signs a JWT on the client side, without a login. `issue` describes the JWT. `told` is the cluster's
    /// AuthStatus response, from which the JWT takes its auth revision. Returns `None` if this environment has no
    /// signing key.
    fn issue(&self, told: AuthStatus, issue: &ExternalJwt) -> Option<String>;

    /// Returns the auth token to send with calls that have no token of their own. The default implementation returns
    /// `None`.
    ///
    /// The set-up steps of a test plan run without a login. They need this token on a real cluster that already has
    /// auth enabled.
    fn token_of_nobody(&self) -> Option<AsciiMetadataValue> {
        None
    }

    /// Prepares an operation for sending: translates the plan's keys, user names, role names and revisions to those
    /// used in the cluster. The default returns the operation unchanged.
    fn outward<'o>(&self, op: &'o Op) -> Cow<'o, Op> {
        Cow::Borrowed(op)
    }

    /// Translates a reply that was received from the cluster, so that it uses the keys, names and revisions of the
    /// plan. This reverses the translation of the request. The default implementation returns the reply unchanged.
    fn inward(&self, _op: &Op, reply: Reply) -> Reply {
        reply
    }
}
