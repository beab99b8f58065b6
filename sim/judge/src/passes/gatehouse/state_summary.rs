//! Formats a model state as one line that shows only the users, roles and keys which certain calls refer to.

use crate::facts::gatehouse::GatehouseFacts;
use crate::model::ReferenceModel;
use crate::passes::replay::replay;
use crate::record::{Op, WatchRequest, words};
use crate::report::findings::CheckFindings;
use std::collections::BTreeSet;
use std::fmt::Write;

/// Maximum number of items of each kind (users, roles and keys) that a summary of the state shows. The limit keeps the
/// summary readable.
const MAX_SHOWN: usize = 4;

/// Selects the users, roles and keys that are shown when a verdict summarises the expected state.
#[derive(Debug, Default)]
struct UsersRolesAndKeysToShow<'h> {
    users: BTreeSet<&'h str>,
    roles: BTreeSet<&'h str>,
    /// Key ranges that the state summary shows, each as `(key, range_end)`.
    keys: BTreeSet<(&'h str, &'h str)>,
}

impl<'h> UsersRolesAndKeysToShow<'h> {
    /// Adds the users, roles and keys that `op` refers to.
    fn add(&mut self, op: &'h Op) {
        match op {
            Op::Login { user, .. }
            | Op::UserAdd { user, .. }
            | Op::UserDelete { user }
            | Op::UserGet { user }
            | Op::ChangePassword { user, .. } => {
                self.users.insert(user);
            }
            Op::GrantRole { user, role } | Op::RevokeRole { user, role } => {
                self.users.insert(user);
                self.roles.insert(role);
            }
            Op::RoleAdd { role }
            | Op::RoleDelete { role }
            | Op::RoleGet { role }
            | Op::GrantPermission { role, .. }
            | Op::RevokePermission { role, .. } => {
                self.roles.insert(role);
            }
            Op::Put { key, .. } => {
                self.keys.insert((key, ""));
            }
            Op::Get { key, range_end, .. }
            | Op::Delete { key, range_end, .. }
            | Op::Watch(WatchRequest { key, range_end, .. }) => {
                self.keys.insert((key, range_end));
            }
            Op::Txn {
                success, failure, ..
            } => {
                for op in success.iter().chain(failure) {
                    self.add(op);
                }
            }
            Op::AuthEnable {}
            | Op::AuthDisable {}
            | Op::AuthStatus {}
            | Op::UserList {}
            | Op::RoleList {}
            | Op::LeaseGrant { .. }
            | Op::LeaseRevoke { .. }
            | Op::LeaseKeepAlive { .. }
            | Op::LeaseTimeToLive { .. }
            | Op::Lock { .. }
            | Op::Unlock { .. }
            | Op::Campaign { .. }
            | Op::Proclaim { .. }
            | Op::Resign { .. }
            | Op::MemberAdd { .. }
            | Op::MemberRemove { .. }
            | Op::MemberPromote { .. }
            | Op::MemberUpdate { .. }
            | Op::Compact { .. }
            | Op::AlarmRaise { .. }
            | Op::AlarmDisarm { .. }
            | Op::MemberList { .. }
            | Op::Alarms {}
            | Op::MoveLeader { .. }
            | Op::Defragment {}
            | Op::Downgrade {}
            | Op::Hash {}
            | Op::HashKv {}
            | Op::HashKvAt { .. }
            | Op::V2 { .. }
            | Op::Leases {}
            | Op::Observe { .. }
            | Op::Status {}
            | Op::Snapshot {}
            | Op::Health { .. }
            | Op::Leader { .. } => {}
        }
    }

    /// Formats one line that shows the selected users, roles and keys as they are in `model`.
    ///
    /// An example is `auth on at auth revision 9; alice: password alice-2, roles writer; …`.
    fn line(&self, model: &ReferenceModel) -> String {
        let accounts = model.accounts();
        let flag = if accounts.is_enabled() { "on" } else { "off" };
        let mut line = format!("auth {flag} at auth revision {}", accounts.revision());
        let mut roles = self.roles.clone();
        let mut held = Vec::new();
        for name in self.users.iter().take(MAX_SHOWN) {
            let Some(user) = accounts.user(name) else {
                let _ = write!(line, "; no user {}", name.escape_debug());
                continue;
            };
            let of_user = accounts.roles_of(name);
            let named = match of_user.len() {
                0 => "no role".to_owned(),
                _ => format!("roles {}", of_user.join(" ")),
            };
            let password = user.password.escape_debug();
            let _ = write!(
                line,
                "; {}: password {password}, {named}",
                name.escape_debug()
            );
            held.extend(of_user);
        }
        roles.extend(
            held.iter()
                .map(|role| role.as_str())
                .filter(|role| *role != "root"),
        );
        for role in roles.iter().take(MAX_SHOWN) {
            if !accounts.role_exists(role) {
                let _ = write!(line, "; no role {}", role.escape_debug());
                continue;
            }
            let grants: Vec<String> = accounts
                .permissions_of(role)
                .iter()
                .take(MAX_SHOWN)
                .map(words::grant)
                .collect();
            let grants = if grants.is_empty() {
                "no key permission".to_owned()
            } else {
                grants.join(", ")
            };
            let _ = write!(line, "; {}: {grants}", role.escape_debug());
        }
        let mut shown = BTreeSet::new();
        for (key, range_end) in self.keys.iter().take(MAX_SHOWN) {
            let pairs = model.keys().pairs(key, range_end, i64::MAX);
            if pairs.is_empty() {
                let _ = write!(line, "; no {}", words::range(key, range_end));
            }
            for pair in pairs.into_iter().take(MAX_SHOWN).map(words::pair) {
                if shown.insert(pair.clone()) {
                    let _ = write!(line, "; {pair}");
                }
            }
        }
        line
    }
}

/// Describes the reference model's state just before and just after the first call in `calls`. The result has one line
/// for each of the two states. If the call has no log entry, the state does not change and the result has a single
/// line.
///
/// The lines show the expected state, not the actual state of any member. The result is empty if `calls` is empty or
/// the call's log index is unknown.
pub(super) fn around(evidence: &GatehouseFacts<'_>, calls: &[u64]) -> Vec<String> {
    let GatehouseFacts { run, log, .. } = evidence;
    let Some(first) = calls.first().map(|number| run.call(*number)) else {
        return Vec::new();
    };
    let entry = log
        .deciding_entry(first.number)
        .map(|entry| entry.applied.index);
    let Some(index) = evidence.view_index(first).or(entry) else {
        return Vec::new();
    };
    let mut scope = UsersRolesAndKeysToShow::default();
    for number in calls {
        let call = run.call(*number);
        let user = run.user_of(call);
        scope.users.extend((!user.is_empty()).then_some(user));
        scope.add(call.op);
    }
    // Replay from the start. This runs only for violations, whereas keeping every state would slow down every passing
    // run.
    let mut discarded = CheckFindings::default();
    let (mut before, mut at) = (None, None);
    let second_pass = replay(evidence, &mut discarded, |pass, indices, _| {
        if indices.contains(&index.saturating_sub(1)) {
            before = Some(pass.model.clone());
        }
        if indices.contains(&index) {
            at = Some(pass.model.clone());
        }
    });
    // A replay that stopped at this entry without a change may never have executed it.
    let is_unchanged = before
        .as_ref()
        .is_some_and(|before| scope.line(before) == scope.line(&second_pass.model));
    if second_pass.stop_index == index && (entry.is_none() || !is_unchanged) {
        at = Some(second_pass.model);
    }
    let line = |label: &str, model: Option<ReferenceModel>| {
        model.map(|model| {
            format!(
                "expected state {label} index {index}: {}",
                scope.line(&model)
            )
        })
    };
    // A call served from a view does not change the state.
    if entry.is_none() {
        return line("at", at).into_iter().collect();
    }
    line("before", before)
        .into_iter()
        .chain(line("after", at))
        .collect()
}
