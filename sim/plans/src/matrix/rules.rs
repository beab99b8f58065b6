//! Says which combinations of values can occur, and which calls share a cell.

use super::calls::Kind;
use super::changes::ChangeKind;
use super::{CALLS, Cell, Credential, MatrixCall, Phase, Staleness, State, Transport};
use gatehouse::state::RpcAuthorisationRequirement::{Admin, Keys, Known, Open};

/// Calls with the same group can share a run. It is their role, or the name of a call that needs a run of its own; whether they
/// belong to the v2 API; and a kind of permission that matters to the change.
pub(super) type Group = (&'static str, bool, Option<bool>);

fn first_that_applies<const N: usize>(rules: [(bool, &'static str); N]) -> Option<&'static str> {
    rules
        .into_iter()
        .find_map(|(applies, rule)| applies.then_some(rule))
}

impl Cell {
    /// Returns the rule that leaves this combination out, if there is one.
    pub fn why_impossible(&self) -> Option<&'static str> {
        self.why_never()
            .or_else(|| self.why_not_with_these_settings())
    }

    /// Applies the rules that concern only the call, the change, the state and the phase.
    pub(super) fn why_never(&self) -> Option<&'static str> {
        let Cell {
            call,
            change,
            state,
            phase,
            ..
        } = *self;
        let (needs, is_v2, is_open) = (call.requirement(), call.is_v2(), phase == Phase::Open);
        let is_lasting = !matches!(
            call.kind,
            Kind::Read | Kind::Write | Kind::Once | Kind::Login
        );
        let is_forced = change.kind == ChangeKind::ClusterForced;
        let changes_members = call.changes_members();
        let ignores_time = matches!(
            state,
            State::Distant | State::Lossy | State::NoSpace | State::Congested | State::Upgraded
        );
        #[rustfmt::skip]
        let rules = [
            (change.is_about_permissions() && needs != Keys, "the call needs no permission on keys"),
            (change.kind == ChangeKind::PermissionReduced && is_v2, "a grant of the v2 API only adds to a role"),
            (change.kind == ChangeKind::RoleRecreated && is_v2, "as in etcd, the v2 API leaves a deleted role with its users"),
            (change.kind == ChangeKind::KeyAttached && !call.needs_leased_keys(), "the call needs no permission on the keys of that lease"),
            (change.kind == ChangeKind::KeyAttached && (is_open && !self.keeps_stream() || state == State::NoSpace), "the lease's keys are checked only once, and NOSPACE allows no further one"),
            (change.kind == ChangeKind::AuthDisabled && call.rpc == "AuthEnable", "the call would undo the change"),
            (change.is_about_roles() && matches!(needs, Open | Known), "the call needs no role"),
            (matches!(change.kind, ChangeKind::RoleDeleted | ChangeKind::RoleRecreated) && needs == Admin, "the role root cannot be deleted"),
            (call.kind == Kind::Login && (matches!(change.kind, ChangeKind::AuthEnabled | ChangeKind::AuthDisabled | ChangeKind::TokenEvicted) || change.is_timed()), "a login needs auth, and no token"),
            (call.kind == Kind::Reuse && !is_open, "only an open stream has a second watch"),
            (is_open && !is_lasting, "the call does not stay open"),
            (is_open && change.is_gain, "a call cannot be open before it has access"),
            (phase == Phase::Held && call.rpc == "AuthStatus", "the call has no check"),
            (phase == Phase::Held && change.is_gain && change.kind != ChangeKind::RoleGranted, "a call cannot be checked without its credential"),
            (phase == Phase::Held && change.is_gain && changes_members, "a change of the members without access is denied before it can be held"),
            (phase != Phase::After && change.is_timed() && state == State::Deposed, "the call would end during the wait and the election"),
            (change.is_timed() && ignores_time, "the state does not concern the passing of time"),
            (matches!(state, State::Distant | State::Lossy) && phase != Phase::After, "the call's first messages leave before the change"),
            (state == State::Congested && (call.name != "watch" || !is_open), "only an open watch has events that pile up"),
            (is_forced && (state != State::Restarted || phase != Phase::After), "a forced cluster begins with a restart, which no call outlasts"),
            (is_forced && (is_v2 || call.uses_queue()), "the checker cannot follow v2 calls, locks or elections into a forced cluster"),
            (is_forced && (changes_members || ["MoveLeader", "Alarm"].contains(&call.rpc)), "a forced cluster lacks the member that the call names"),
        ];
        first_that_applies(rules)
    }

    pub(super) fn why_not_with_these_settings(&self) -> Option<&'static str> {
        use Credential::{Certificate, Jwt, Password, ProviderToken, SimpleToken};
        let Cell {
            call,
            change,
            state,
            phase,
            credential,
            ..
        } = *self;
        let (is_v2, is_json) = (call.is_v2(), self.transport == Transport::Json);
        let ends_in_time = change.kind == ChangeKind::KeyRemoved
            || change.is_timed() && credential == ProviderToken;
        // A credential that the change must not affect has a twin from a login, which it does.
        let has_affected_twin = !change.is_gain
            && !change.is_timed()
            && change.kind != ChangeKind::TokenEvicted
            && change
                .affected
                .contains(&if is_v2 { Password } else { SimpleToken });
        #[rustfmt::skip]
        let rules = [
            (is_v2 && matches!(credential, SimpleToken | Jwt | ProviderToken), "the v2 API has no tokens"),
            (!is_v2 && credential == Password, "only a v2 request carries a password"),
            (!self.affects_credential() && !has_affected_twin, "the change does not concern this credential"),
            (call.kind == Kind::Reuse && ends_in_time, "the member ends the stream before the second watch"),
            (phase == Phase::Open && ends_in_time && state == State::CaughtUp && !self.keeps_stream(), "the call would end before the snapshot"),
            (phase == Phase::Held && call.is_v2_read() && (credential != Password || change.kind == ChangeKind::AuthEnabled), "a v2 read waits only for the check of a password"),
            (is_v2 && !is_json, "the v2 API has no gRPC form"),
            (!is_v2 && is_json && credential == Certificate, "the JSON gateway rejects a certificate that names a user"),
            (is_json && call.rpc == "RangeStream", "the JSON gateway has no path for this call"),
        ];
        first_that_applies(rules)
    }

    /// Whether the cell needs nothing that every release of etcd lacks.
    pub fn suits_etcd(&self) -> bool {
        let deletes_role = matches!(
            self.change.kind,
            ChangeKind::RoleDeleted | ChangeKind::RoleRecreated
        );
        !self.has_call_first()
            && matches!(self.credential, Credential::SimpleToken | Credential::Jwt)
            && self.transport == Transport::Grpc
            && self.staleness != Staleness::Bounded
            && !matches!(self.state, State::Lossy | State::Upgraded)
            && !matches!(
                self.change.kind,
                ChangeKind::KeyRemoved | ChangeKind::TokenEvicted
            )
            && !(self.keeps_stream() && self.state == State::CaughtUp)
            && self.call.rpc != "Downgrade"
            && !(deletes_role && self.call.role().contains(':'))
    }

    /// Whether the change gives or takes the access of the cell's credential.
    pub fn affects_credential(&self) -> bool {
        self.change.affected.contains(&self.credential)
    }

    pub(super) fn group(&self) -> Group {
        let call = self.call;
        // LeaseLeases is denied beside a lease with a key that the caller may not read.
        let is_alone = call.kind == Kind::Once || call.name == "leases" || self.keeps_stream();
        let is_reduced = self.change.kind == ChangeKind::PermissionReduced;
        let writes = call.insufficient_permission() == gatehouse_judge::record::GrantKind::Read;
        (
            if is_alone { call.name } else { call.role() },
            call.is_v2(),
            is_reduced.then_some(writes),
        )
    }

    /// Returns the calls that the cell makes at the same moment: its own, and all others that need the same role.
    pub fn calls(&self) -> Vec<&'static MatrixCall> {
        let others = CALLS.iter().filter(|&call| {
            let other = Cell { call, ..*self };
            let (own, theirs) = (self.group(), other.group());
            // A waiter needs both kinds of permission.
            let fits = own == theirs
                || call.kind == Kind::Waiter && (own.0, own.1) == (theirs.0, theirs.1);
            call != self.call && fits && other.why_impossible().is_none()
        });
        std::iter::once(self.call).chain(others).collect()
    }

    /// Returns the cell that differs from this one only in its `call`.
    #[must_use]
    pub fn with_call(&self, call: &'static MatrixCall) -> Cell {
        Cell { call, ..*self }
    }

    /// Whether the call begins before the change. With a kept stream, only the stream does.
    pub fn has_call_first(&self) -> bool {
        self.phase != Phase::After && !self.keeps_stream()
    }

    /// Whether the call uses the stream of the warm-up.
    pub fn keeps_stream(&self) -> bool {
        self.phase == Phase::Open && matches!(self.call.kind, Kind::Renewal | Kind::Reuse)
    }

    /// Whether the member restarts or joins before the call, because no call lasts through that.
    pub fn has_state_first(&self) -> bool {
        self.state == State::Upgraded
            || self.phase != Phase::After && matches!(self.state, State::Restarted | State::Joined)
    }

    /// Whether the caller makes the same call before a loss, so that any cache is warm.
    pub fn has_warm_up(&self) -> bool {
        !self.change.is_gain && self.call.kind != Kind::Once
    }

    /// Whether the caller makes the same call before the change. Before a gain, a member could remember the denial.
    pub(super) fn calls_twice(&self) -> bool {
        self.call.kind != Kind::Once && self.change.kind != ChangeKind::NewToken
    }
}
