//! Summarises a model state in one line, restricted to the users, roles and keys of given calls.

use super::evidence::Evidence;
use super::findings::Findings;
use super::replay::replay;
use crate::model::Model;
use crate::record::Op;
use crate::words;
use std::collections::BTreeSet;
use std::fmt::Write;

/// Maximum number of users, roles and keys in a summary, to keep it readable.
const SHOWN: usize = 4;

/// The users, roles and keys that a state summary covers.
#[derive(Debug, Default)]
struct Subjects<'h> {
    users: BTreeSet<&'h str>,
    roles: BTreeSet<&'h str>,
    /// Pairs of key and range end.
    keys: BTreeSet<(&'h str, &'h str)>,
}

impl<'h> Subjects<'h> {
    /// Adds the users, roles and keys that `op` refers to.
    fn note(&mut self, op: &'h Op) {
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
            Op::Put { key, .. } | Op::PutWith { key, .. } => {
                self.keys.insert((key, ""));
            }
            Op::Get { key, range_end, .. }
            | Op::GetWith { key, range_end, .. }
            | Op::Delete { key, range_end, .. }
            | Op::Watch { key, range_end, .. }
            | Op::WatchWith { key, range_end, .. } => {
                self.keys.insert((key, range_end));
            }
            Op::Txn {
                success, failure, ..
            } => {
                for op in success.iter().chain(failure) {
                    self.note(op);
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
            | Op::Compact { .. }
            | Op::AlarmRaise { .. }
            | Op::AlarmDisarm { .. }
            | Op::MemberList { .. }
            | Op::Alarms {}
            | Op::MoveLeader { .. }
            | Op::Defragment {}
            | Op::V2 { .. }
            | Op::Leases {}
            | Op::Observe { .. }
            | Op::Status {}
            | Op::Snapshot {}
            | Op::Health { .. }
            | Op::Leader { .. } => {}
        }
    }

    /// Formats the state within this scope: `auth on at auth revision 9; alice: password alice-2, roles writer; …`.
    fn line(&self, model: &Model) -> String {
        let accounts = model.accounts();
        let flag = if accounts.is_enabled() { "on" } else { "off" };
        let mut line = format!("auth {flag} at auth revision {}", accounts.revision());
        let mut roles = self.roles.clone();
        let mut held = Vec::new();
        for name in self.users.iter().take(SHOWN) {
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
        for role in roles.iter().take(SHOWN) {
            if !accounts.knows_role(role) {
                let _ = write!(line, "; no role {}", role.escape_debug());
                continue;
            }
            let grants: Vec<String> = accounts
                .permissions_of(role)
                .iter()
                .take(SHOWN)
                .map(words::grant)
                .collect();
            let grants = if grants.is_empty() {
                "no permission".to_owned()
            } else {
                grants.join(", ")
            };
            let _ = write!(line, "; {}: {grants}", role.escape_debug());
        }
        for (key, range_end) in self.keys.iter().take(SHOWN) {
            let pairs = model.keys().pairs(key, range_end, i64::MAX);
            if pairs.is_empty() {
                let _ = write!(line, "; no {}", words::range(key, range_end));
            }
            for pair in pairs.into_iter().take(SHOWN) {
                let _ = write!(line, "; {}", words::pair(pair));
            }
        }
        line
    }
}

/// Returns one line each for the model's state before and after the index at which the first of `calls` was decided, or
/// a single line if that call has no log entry.
///
/// The lines show the expected state, not that of any member. The result is empty if there is no call or no such index.
pub(super) fn around(evidence: &Evidence<'_>, calls: &[u64]) -> Vec<String> {
    let Evidence { run, log, .. } = evidence;
    let Some(first) = calls.first().map(|number| run.call(*number)) else {
        return Vec::new();
    };
    let entry = log.decisive(first.number).map(|entry| entry.applied.index);
    let Some(index) = evidence.view(first).or(entry) else {
        return Vec::new();
    };
    let mut subjects = Subjects::default();
    for number in calls {
        let call = run.call(*number);
        let user = run.user_of(call);
        subjects.users.extend((!user.is_empty()).then_some(user));
        subjects.note(call.op);
    }
    // Replay from the start. This runs only for violations, whereas keeping every state would slow down every passing
    // run.
    let mut unheard = Findings::default();
    let (mut before, mut at) = (None, None);
    let again = replay(evidence, &mut unheard, |pass, indices, _| {
        if indices.contains(&index.saturating_sub(1)) {
            before = Some(pass.model.clone());
        }
        if indices.contains(&index) {
            at = Some(pass.model.clone());
        }
    });
    if again.next == index {
        at = Some(again.model);
    }
    let line = |place: &str, model: Option<Model>| {
        model.map(|model| format!("{place} index {index}: {}", subjects.line(&model)))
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
