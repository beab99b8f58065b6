//! The interface between clients and their environment: the cluster under test and the history recorder.

use crate::labels::StepLabels;
use crate::plan::{ExternalJwt, MemberSelector, Plan};
use crate::rng::Rng;
use gatehouse::platform::Channel;
use gatehouse_judge::record::{AuthStatus, Op, Reply, Signed, What};
use std::borrow::Cow;
use std::sync::Arc;
use tonic::metadata::AsciiMetadataValue;

pub use crate::deprecated::environment::*;

/// The environment in which the clients of one run execute: the plan, the cluster and the history recorder. No method
/// waits, so recording does not affect the timing of the run.
pub trait ClientEnvironment: Send + Sync + 'static {
    /// Returns the plan that is being run.
    fn plan(&self) -> &Arc<Plan>;

    /// Returns the run's seed, which determines every random choice in the run.
    fn seed(&self) -> u64;

    /// Returns the progress of the plan's labelled steps, through which steps wait for each other.
    fn labels(&self) -> &StepLabels;

    /// Records in the history that `client` sends `op` to `member`. `token` is the number of the call that produced the
    /// attached token. Returns the number of the new call.
    fn invoke(&self, client: &str, member: u64, token: Option<u64>, op: &Op) -> u64;

    /// Records an event in the history.
    fn event(&self, what: What);

    /// Reports that the outcome of `call` differs from the `expect` field of its step. `sentence` describes the
    /// mismatch.
    fn unmet(&self, call: u64, sentence: String);

    /// Returns a channel to `member`. If the cluster uses TLS, `certificate` is the CN of the client certificate to
    /// present.
    fn connect(&self, member: u64, certificate: Option<&str>) -> Channel;

    /// Returns whether the cluster is known to have a leader.
    fn has_leader(&self) -> bool;

    /// Returns the number of one member that matches the selector `members`. If the selector is a list, `turn` is the
    /// round-robin position in it, and this method increments `turn`.
    fn choose(&self, members: &MemberSelector, turn: &mut usize, rng: &mut Rng) -> u64;

    /// Returns the raft ID of the member with this number, or `None` if it has never been in the cluster.
    fn id_of(&self, member: u64) -> Option<u64>;

    /// Returns the peer URL of a member, as needed to add the member to the cluster.
    fn peer_url(&self, member: u64) -> String;

    /// Returns the actual password for `id`, the placeholder (such as `alice-1`) by which plans and histories refer to
    /// it.
    fn password(&self, id: &str) -> String;

    /// Returns the claims of the JWT that `call` produced, or `None` if the token is a simple token.
    fn signed(&self, call: u64, token: &str, is_forged: bool) -> Option<Signed>;

    /// Creates and signs a JWT on the client side, without a login. The JWT carries the auth revision from the
    /// AuthStatus response `told`. Returns `None` if this environment has no signing key.
    fn issue(&self, told: AuthStatus, issue: &ExternalJwt) -> Option<String>;

    /// Returns the fallback token for calls that have no token of their own. The set-up steps need one on a real
    /// cluster that already has auth enabled. The default is `None`.
    fn token_of_nobody(&self) -> Option<AsciiMetadataValue> {
        None
    }

    /// Prepares an operation for sending: translates the plan's keys, user names, role names and revisions to those
    /// used in the cluster. The default returns the operation unchanged.
    fn outward<'o>(&self, op: &'o Op) -> Cow<'o, Op> {
        Cow::Borrowed(op)
    }

    /// Translates a received reply back from the keys, names and revisions used in the cluster to those of the plan.
    /// The default returns the reply unchanged.
    fn inward(&self, _op: &Op, reply: Reply) -> Reply {
        reply
    }
}
