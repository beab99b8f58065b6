//! Estimates which properties a run has exercised, for the programs that read the field `exercised` of its result. The
//! simulator's own reports show the checker's [counts](gatehouse_judge::coverage) instead.

use gatehouse_clients::plan::{ExtraCheck, Plan, may_delete_many_keys};
use gatehouse_judge::marks::{CoverageCounts, CoveragePoint};
use gatehouse_judge::operations::is_auth_change;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{FaultEvent, History, HistoryEventKind, IssuedJwt, Op, Outcome};
use std::collections::{BTreeMap, BTreeSet};

/// Each property, and the situation in which a run counts as having exercised it.
pub const PROPERTY_SITUATIONS: [(&str, &str); 38] = [
    ("P1", "a log entry of a user was denied"),
    (
        "P2",
        "a user's key-value call was denied after an allowed one and a revocation",
    ),
    (
        "P3",
        "a key-value call of a user other than root was allowed",
    ),
    ("P4", "a serializable read with a token was answered"),
    (
        "P5",
        "a login was answered after a change of that user's password",
    ),
    ("P6", "an issued token was rejected"),
    ("P7", "a token worked on a member that had not issued it"),
    ("P8", "a member had calls of two users in flight"),
    ("P9", "several members applied log entries"),
    ("P10", "a member restarted or installed a snapshot"),
    (
        "P11",
        "a watch delivered events, or a member restarted after an acknowledged write",
    ),
    (
        "P12",
        "a user other than root got keys in the response to a write or a lease call",
    ),
    ("P13", "a member cancelled a watch"),
    (
        "P14",
        "a user other than root got an answer about a key range",
    ),
    ("P15", "a deleted user or role was created again"),
    ("P16", "an administrative or maintenance call was denied"),
    ("P17", "the cluster recovered from a fault"),
    (
        "P18",
        "a key-value call succeeded although the auth data changed while it was in flight",
    ),
    ("P19", "a client got a lock or won an election"),
    ("P20", "a v2 call was answered"),
    ("P21", "a lease was renewed"),
    ("P22", "the plan describes a healthy cluster"),
    (
        "P23",
        "a healthy cluster compacted, defragmented or deleted a range",
    ),
    ("P24", "an audit log had records"),
    ("P25", "a new cluster was forced"),
    ("P26", "the plan checks backups"),
    ("P27", "the plan checks metrics or the log"),
    ("P28", "the plan sends invalid requests"),
    (
        "P29",
        "a stream or a lock call was open when its provider's token expired",
    ),
    ("P30", "the plan runs the mirror"),
    ("P31", "the plan runs the mirror"),
    ("P32", "the plan has greedy clients"),
    ("P33", "the plan has ordinary clients"),
    ("P34", "the plan has a sequence"),
    ("P35", "the plan has a heavy user without a competitor"),
    ("P36", "the mirror's clients work long after its last fault"),
    ("P37", "the plan sets a limit on staleness"),
    ("P38", "the plan removes a member"),
];

/// Returns the properties of [`PROPERTY_SITUATIONS`] whose situation occurred.
pub(super) fn exercised(
    plan: &Plan,
    history: &History,
    marks: &CoverageCounts,
) -> Vec<&'static str> {
    let mut scan = Scan {
        is_healthy: plan.is_healthy(),
        ..Scan::default()
    };
    for event in &history.events {
        scan.add_event(event.at_us, &event.what);
    }
    let reached = |point: CoveragePoint| marks.get(point.name()).is_some_and(|count| *count > 0);
    let checks = |check| plan.checks.contains(&check);
    scan.note(Property::P7, reached(CoveragePoint::TokenUsedOnOtherMember));
    scan.note(Property::P13, reached(CoveragePoint::WatchEnded));
    scan.note(Property::P18, reached(CoveragePoint::AuthChangedInFlight));
    scan.note(Property::P22, scan.is_healthy);
    scan.note(Property::P26, checks(ExtraCheck::Backups));
    scan.note(
        Property::P27,
        checks(ExtraCheck::Metrics) || checks(ExtraCheck::Log),
    );
    scan.note(Property::P28, checks(ExtraCheck::InvalidRequests));
    scan.note(Property::P37, plan.cluster.staleness_bound_ms().is_some());
    let mut steps = plan.clients.iter().flat_map(|client| &client.steps);
    scan.note(
        Property::P38,
        steps.any(|step| matches!(step.op, Op::MemberRemove { .. })),
    );
    scan.note(Property::P30, plan.mirror.is_some());
    scan.note(Property::P31, plan.mirror.is_some());
    scan.note(
        Property::P36,
        plan.mirror
            .as_ref()
            .is_some_and(super::workload::mirror::has_calm_period),
    );
    let is_alone = plan.greedy.as_ref().map(|greedy| greedy.alone);
    scan.note(Property::P32, is_alone == Some(false));
    scan.note(Property::P35, is_alone == Some(true));
    scan.note(Property::P33, !plan.clients.is_empty());
    scan.note(
        Property::P34,
        plan.checks.iter().any(|check| check.is_sequence()),
    );
    let all = PROPERTY_SITUATIONS.into_iter().map(|(id, _)| id);
    all.filter(|id| scan.exercised.contains(id)).collect()
}

struct OpenCall<'h> {
    at_us: u64,
    member: u64,
    token: Option<u64>,
    user: Option<&'h str>,
    op: &'h Op,
}

#[derive(Default)]
struct Scan<'h> {
    exercised: BTreeSet<&'static str>,
    is_healthy: bool,
    open: BTreeMap<u64, OpenCall<'h>>,
    /// The user of each token, and the expiry of each provider's token, by the call that obtained it.
    users: BTreeMap<u64, &'h str>,
    provider_expiries: BTreeMap<u64, i64>,
    /// The users who have had a key-value call allowed, and whether a revocation has followed it.
    allowed_users: BTreeMap<&'h str, bool>,
    changed_passwords: BTreeSet<&'h str>,
    /// Deleted users (`true`) and roles.
    deleted: BTreeSet<(bool, &'h str)>,
    applying_members: BTreeSet<u64>,
    has_write: bool,
    has_fault: bool,
}

impl<'h> Scan<'h> {
    fn note(&mut self, property: Property, has_occurred: bool) {
        if has_occurred {
            self.exercised.insert(property.id());
        }
    }

    fn add_event(&mut self, at_us: u64, event: &'h HistoryEventKind) {
        match event {
            HistoryEventKind::Invoke {
                call,
                member,
                token,
                op,
                ..
            } => {
                let user = token.and_then(|token| self.users.get(&token).copied());
                let is_other = |open: &OpenCall<'_>| {
                    open.member == *member && open.user.is_some() && open.user != user
                };
                self.note(
                    Property::P8,
                    user.is_some() && self.open.values().any(is_other),
                );
                self.open.insert(
                    *call,
                    OpenCall {
                        at_us,
                        member: *member,
                        token: *token,
                        user,
                        op,
                    },
                );
            }
            HistoryEventKind::Return { call, outcome } => {
                if let Some(open) = self.open.remove(call) {
                    self.add_response(at_us, *call, &open, outcome);
                }
            }
            HistoryEventKind::Signed(jwt) if !jwt.forged => {
                self.users.insert(jwt.call, &jwt.user);
                if jwt.revision == IssuedJwt::NO_REVISION {
                    self.provider_expiries.insert(jwt.call, jwt.expires_us);
                }
            }
            HistoryEventKind::Applied(entry) => {
                self.applying_members.insert(entry.member);
                self.note(
                    Property::P1,
                    !entry.user.is_empty() && entry.decision.contains("denied"),
                );
                self.note(Property::P9, self.applying_members.len() > 1);
            }
            HistoryEventKind::Started { member, .. } if self.applying_members.contains(member) => {
                self.note(Property::P10, true);
                self.note(Property::P11, self.has_write);
            }
            HistoryEventKind::Installed(_) => self.note(Property::P10, true),
            HistoryEventKind::Fault { what } => {
                self.has_fault = true;
                self.note(Property::P25, FaultEvent::parse(what).survivor().is_some());
            }
            HistoryEventKind::Probe { .. } => self.note(Property::P17, self.has_fault),
            HistoryEventKind::AuditLog { lines, .. } => self.note(Property::P24, !lines.is_empty()),
            _ => {}
        }
    }

    fn add_response(&mut self, at_us: u64, number: u64, call: &OpenCall<'h>, outcome: &'h Outcome) {
        let (reply, error) = match outcome {
            Outcome::Ok(reply) => (Some(reply), ""),
            Outcome::Refused { message, .. } => (None, message.as_str()),
            Outcome::Unknown { .. } => return,
        };
        let (op, is_denied) = (call.op, error.contains("permission denied"));
        let is_limited = call.user.is_some_and(|user| user != "root");
        let is_read = op.is_get();
        let is_stream = op.is_watch()
            || matches!(
                op,
                Op::Observe { .. } | Op::Lock { .. } | Op::Campaign { .. }
            );
        let expiry = call
            .token
            .and_then(|token| self.provider_expiries.get(&token));
        let expiry = expiry.and_then(|expiry| u64::try_from(*expiry).ok());
        self.note(
            Property::P29,
            is_stream && expiry.is_some_and(|expiry| (call.at_us..=at_us).contains(&expiry)),
        );
        let has_lost_access =
            call.user.and_then(|user| self.allowed_users.get(user)) == Some(&true);
        self.note(Property::P2, op.is_data() && is_denied && has_lost_access);
        self.note(
            Property::P4,
            op.is_data() && op.is_local() && call.token.is_some(),
        );
        self.note(
            Property::P6,
            call.user.is_some() && error.contains("invalid auth token"),
        );
        self.note(
            Property::P16,
            is_denied && (op.is_maintenance() || is_auth_change(op)),
        );
        match op {
            Op::Login { user, .. } => {
                self.users.insert(number, user);
                self.note(Property::P5, self.changed_passwords.contains(user.as_str()));
            }
            _ if let Some(get) = op.as_get() => {
                self.note(Property::P14, is_limited && !get.range_end.is_empty())
            }
            Op::Delete { range_end, .. } => {
                self.note(Property::P14, is_limited && !range_end.is_empty())
            }
            Op::V2 { .. } | Op::V2Extended(_) => self.note(Property::P20, true),
            _ => {}
        }
        let Some(reply) = reply else { return };
        self.has_write |= op.is_put();
        if let Some(user) = call.user.filter(|_| is_limited && op.is_data()) {
            self.allowed_users.entry(user).or_default();
            self.note(Property::P3, true);
        }
        let has_keys = !reply.kvs.is_empty()
            || matches!(op, Op::LeaseTimeToLive { .. }) && !reply.names.is_empty();
        self.note(Property::P12, is_limited && !is_read && has_keys);
        self.note(
            Property::P11,
            reply
                .watched
                .as_ref()
                .is_some_and(|watch| !watch.changes.is_empty()),
        );
        let is_maintenance =
            matches!(op, Op::Compact { .. } | Op::Defragment {}) || may_delete_many_keys(op);
        self.note(Property::P23, self.is_healthy && is_maintenance);
        self.add_success(op);
    }

    fn add_success(&mut self, op: &'h Op) {
        match op {
            Op::ChangePassword { user, .. } => drop(self.changed_passwords.insert(user)),
            Op::UserDelete { user } => drop(self.deleted.insert((true, user))),
            Op::RoleDelete { role } => drop(self.deleted.insert((false, role))),
            Op::UserAdd { user, .. } => {
                self.note(Property::P15, self.deleted.contains(&(true, user)))
            }
            Op::RoleAdd { role } => self.note(Property::P15, self.deleted.contains(&(false, role))),
            Op::Lock { .. } | Op::Campaign { .. } => self.note(Property::P19, true),
            Op::LeaseKeepAlive { .. } => self.note(Property::P21, true),
            _ => {}
        }
        if matches!(
            op,
            Op::RevokeRole { .. } | Op::RevokePermission { .. } | Op::RoleDelete { .. }
        ) {
            self.allowed_users
                .values_mut()
                .for_each(|is_revoked| *is_revoked = true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse::planted::Bug;

    #[test]
    fn every_property_has_a_situation() {
        for id in Bug::ALL
            .into_iter()
            .flat_map(Bug::properties)
            .filter(|id| id.starts_with('P'))
        {
            assert!(
                PROPERTY_SITUATIONS.iter().any(|(known, _)| known == id),
                "{id}"
            );
        }
    }
}
