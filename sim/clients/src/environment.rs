//! The interface between clients and their environment: the cluster under test and the history recorder.

use crate::labels::Labels;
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

    /// Returns the seed that decides everything the plan leaves open.
    fn seed(&self) -> u64;

    /// Returns the labels through which steps wait for each other.
    fn labels(&self) -> &Labels;

    /// Records in the history that `client` sends a call. Returns the call's number.
    fn invoke(&self, client: &str, member: u64, token: Option<u64>, op: &Op) -> u64;

    /// Records an event in the history.
    fn event(&self, what: What);

    /// Records that the outcome of `call` did not meet its step's `expect`. `sentence` describes the mismatch.
    fn unmet(&self, call: u64, sentence: String);

    /// Returns a channel to `member`. If the cluster uses TLS, `certificate` is the CN of the client certificate to
    /// present.
    fn connect(&self, member: u64, certificate: Option<&str>) -> Channel;

    /// Returns whether the cluster is known to have a leader.
    fn has_leader(&self) -> bool;

    /// Resolves `members` to one member's number. For a list of members, `turn` is the round-robin position, and is
    /// advanced.
    fn choose(&self, members: &MemberSelector, turn: &mut usize, rng: &mut Rng) -> u64;

    /// Returns the raft ID of the member with this number, or `None` if it has never been in the cluster.
    fn id_of(&self, member: u64) -> Option<u64>;

    /// Returns the peer URL of a member, as needed to add the member to the cluster.
    fn peer_url(&self, member: u64) -> String;

    /// Returns the actual password for a plan's password ID.
    fn password(&self, id: &str) -> String;

    /// Returns the claims of the JWT that `call` produced, or `None` if the token is a simple token.
    fn signed(&self, call: u64, token: &str, is_forged: bool) -> Option<Signed>;

    /// Signs a JWT outside the cluster, using the auth revision from an AuthStatus response. Returns `None` if this
    /// environment cannot sign tokens.
    fn issue(&self, told: AuthStatus, issue: &ExternalJwt) -> Option<String>;

    /// Returns the token to attach to calls that have none. A real cluster with auth enabled needs one for the set-up
    /// steps. The default is `None`.
    fn token_of_nobody(&self) -> Option<AsciiMetadataValue> {
        None
    }

    /// Translates an operation from the plan's names and revisions to those of the cluster. The default returns it
    /// unchanged.
    fn outward<'o>(&self, op: &'o Op) -> Cow<'o, Op> {
        Cow::Borrowed(op)
    }

    /// Translates the cluster's reply to an operation back to the plan's names and revisions. The default returns it
    /// unchanged.
    fn inward(&self, _op: &Op, reply: Reply) -> Reply {
        reply
    }
}
