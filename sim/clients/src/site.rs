//! What clients find around them: a cluster, and somebody who takes down what they do.

use crate::chance::Rng;
use crate::labels::Labels;
use crate::plan::{Issue, Members, Plan};
use gatehouse::platform::Channel;
use gatehouse_judge::record::{AuthStatus, Op, Reply, Signed, What};
use std::borrow::Cow;
use std::sync::Arc;
use tonic::metadata::AsciiMetadataValue;

/// A run as its clients see it. Nothing here waits, so that taking something down changes nothing.
pub trait Site: Send + Sync + 'static {
    /// What is carried out.
    fn plan(&self) -> &Arc<Plan>;

    /// Number that decides everything the plan leaves open.
    fn seed(&self) -> u64;

    /// How steps wait for each other.
    fn labels(&self) -> &Labels;

    /// Takes down that a client sends a call; gives its number.
    fn invoke(&self, client: &str, member: u64, token: Option<u64>, op: &Op) -> u64;

    /// Takes down what happens.
    fn event(&self, what: What);

    /// Takes down that a step did not do what its scenario expects.
    fn unmet(&self, call: u64, sentence: String);

    /// A connection to a member, for whom the certificate names, if there are any.
    fn connect(&self, member: u64, certificate: Option<&str>) -> Channel;

    /// Whether the cluster is known to have a leader.
    fn has_leader(&self) -> bool;

    /// The member that `members` means at this moment. `turn` says which of a list is next, and moves on.
    fn choose(&self, members: &Members, turn: &mut usize, rng: &mut Rng) -> u64;

    /// The id under which members know one of them; `None` if it never belonged to the cluster.
    fn id_of(&self, member: u64) -> Option<u64>;

    /// Where others reach a member that is to join.
    fn peer_url(&self, member: u64) -> String;

    /// The password that an id stands for.
    fn password(&self, id: &str) -> String;

    /// What the token that `call` gave says of itself; nothing, if it is a simple one.
    fn signed(&self, call: u64, token: &str, is_forged: bool) -> Option<Signed>;

    /// A token that somebody outside of the cluster signs with what an AuthStatus told, where somebody does.
    fn issue(&self, told: AuthStatus, issue: &Issue) -> Option<String>;

    /// The token of a call that has none, where somebody else lets plans begin.
    fn token_of_nobody(&self) -> Option<AsciiMetadataValue> {
        None
    }

    /// An operation in the words of the cluster, where those of plans mean something else there.
    fn outward<'o>(&self, op: &'o Op) -> Cow<'o, Op> {
        Cow::Borrowed(op)
    }

    /// The cluster's answer to an operation in the words of plans.
    fn inward(&self, _op: &Op, reply: Reply) -> Reply {
        reply
    }
}
