//! The table of the deviations that each rule set tolerates. The checks consult this table, and never test which server
//! they are checking.

use crate::record::RuleSet;
use serde::Serialize;
use std::fmt;

/// A server behaviour that one rule set tolerates and another reports as a violation. For example, etcd may lose tokens
/// when a member restarts, but Gatehouse may not. `Display` gives a short description.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ToleratedServerBehaviour {
    /// A call with a simple token is rejected with `revision of auth store is old`.
    OldAuthRevision,
    /// A member that has restarted rejects the tokens that were issued before the restart.
    TokenLostAtRestart,
    /// An open watch delivers events after its user has lost the permission.
    WatchOutlivesPermission,
    /// The member that receives a call authorises it against its own auth state, which may be outdated. This applies to
    /// the token check of every call. It also applies to the permission check of lease, lock, election, maintenance and
    /// membership calls.
    CheckOnLaggingMember,
    /// A login that overlaps an AuthDisable is rejected as if its password were wrong.
    LoginDuringAuthDisable,
    /// A role keeps its earlier permission for a range when that range is granted again.
    RepeatedGrantAdds,
    /// A transaction without comparisons or operations succeeds without a token.
    AnonymousEmptyTxn,
    /// An Observe call whose caller lacks read permission ends without an error and without a response.
    ObserveDeniedSilently,
    /// Status, MemberList or the list of alarms is denied to a user without the role `root`.
    ClusterInfoNeedsRoot,
    /// RoleGet for the role `root` lists the permissions that were explicitly granted to that role, instead of one
    /// permission for all keys.
    RootRoleListsStoredGrants,
    /// A call on a range that ends before it begins is denied to a user without the role `root`.
    EmptyRangeDenied,
    /// A call is rejected for its invalid token while authentication is off.
    TokenRejectedWhileOff,
    /// The write that exceeds the quota takes effect, although it fails with `database space exceeded`.
    WriteBeyondQuota,
}

/// Defines the rule sets, etcd's and Gatehouse's, by which a history can be checked. Each row holds a server behaviour,
/// the rule sets that tolerate it, and a description for users.
const TABLE: [(ToleratedServerBehaviour, &[RuleSet], &str); 13] = [
    (
        ToleratedServerBehaviour::OldAuthRevision,
        &[RuleSet::Etcd],
        "rejected with `revision of auth store is old`",
    ),
    (
        ToleratedServerBehaviour::TokenLostAtRestart,
        &[RuleSet::Etcd],
        "token lost at a restart",
    ),
    (
        ToleratedServerBehaviour::WatchOutlivesPermission,
        &[RuleSet::Etcd],
        "watch outlived its permission",
    ),
    (
        ToleratedServerBehaviour::CheckOnLaggingMember,
        &[RuleSet::Etcd],
        "checked on the state of a lagging member",
    ),
    (
        ToleratedServerBehaviour::LoginDuringAuthDisable,
        &[RuleSet::Etcd],
        "login failed while authentication was being disabled",
    ),
    (
        ToleratedServerBehaviour::RepeatedGrantAdds,
        &[RuleSet::Etcd],
        "repeated grant may have kept the earlier permission",
    ),
    (
        ToleratedServerBehaviour::AnonymousEmptyTxn,
        &[RuleSet::Etcd],
        "empty transaction accepted without a token",
    ),
    (
        ToleratedServerBehaviour::ObserveDeniedSilently,
        &[RuleSet::Etcd],
        "Observe denied without an error",
    ),
    (
        ToleratedServerBehaviour::ClusterInfoNeedsRoot,
        &[RuleSet::Etcd],
        "Status, MemberList or the list of alarms needed the role root",
    ),
    (
        ToleratedServerBehaviour::RootRoleListsStoredGrants,
        &[RuleSet::Etcd],
        "RoleGet of root listed its stored permissions",
    ),
    (
        ToleratedServerBehaviour::EmptyRangeDenied,
        &[RuleSet::Etcd],
        "empty range denied",
    ),
    (
        ToleratedServerBehaviour::TokenRejectedWhileOff,
        &[RuleSet::Etcd],
        "token rejected while authentication was off",
    ),
    (
        ToleratedServerBehaviour::WriteBeyondQuota,
        &[RuleSet::Etcd],
        "write took effect despite `database space exceeded`",
    ),
];

impl RuleSet {
    /// Returns whether `behaviour` is correct under this rule set.
    pub(crate) fn tolerates(self, behaviour: ToleratedServerBehaviour) -> bool {
        let mut rows = TABLE.iter();
        rows.any(|(row, rule_sets, _)| *row == behaviour && rule_sets.contains(&self))
    }
}

impl fmt::Display for ToleratedServerBehaviour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows = TABLE.iter().filter(|(row, ..)| row == self);
        rows.try_for_each(|(.., description)| f.write_str(description))
    }
}
