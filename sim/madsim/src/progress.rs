//! Tracks the cluster from its members' events: the leader, the applied log and the live simple tokens.

use crate::timeline;
use gatehouse::node::Node;
use gatehouse::observer::{ObservedEvent, Observer};
use gatehouse::state::{AppliedEntry, ApplyError, Command, Op, SimpleTokenId, StoreWrite};
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

/// State of the cluster as of the newest log entry that any member has applied.
#[derive(Default)]
pub(crate) struct Progress {
    /// Term and number of the member that most recently became the leader, unless it has since stepped down.
    pub(crate) leader: Option<(u64, u64)>,
    pub(crate) applied_index: u64,
    /// Handle of each running member. The member's program owns it, so that it ends with a crash.
    pub(crate) nodes: BTreeMap<u64, Weak<OnceLock<Node>>>,
    /// Applied index that each member serves.
    pub(crate) published: BTreeMap<u64, u64>,
    /// Refresh count of each live simple token.
    pub(crate) tokens: BTreeMap<SimpleTokenId, u64>,
    /// The test's own requests by id, each with its result once it has been applied.
    pub(crate) requests: BTreeMap<u64, Option<Result<(), ApplyError>>>,
}

#[derive(Clone, Default)]
pub(crate) struct SharedProgress(Arc<Mutex<Progress>>);

impl SharedProgress {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Progress> {
        // The state is valid between any two statements.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Progress {
    pub(crate) fn leader_node(&self) -> Option<Node> {
        self.nodes[&self.leader?.1].upgrade()?.get().cloned()
    }

    /// Whether the program of `member` has ended, as it does after a disk error.
    pub(crate) fn has_stopped(&self, member: u64) -> bool {
        self.nodes[&member].strong_count() == 0
    }

    pub(crate) fn end_leadership(&mut self, member: u64) {
        self.leader.take_if(|(_, leader)| *leader == member);
    }

    fn apply(&mut self, command: &Command, applied: &AppliedEntry) {
        if let Some(result @ None) = self.requests.get_mut(&command.request_id) {
            *result = Some(applied.result.clone().map(drop));
        }
        for write in &applied.writes {
            match write {
                StoreWrite::Token(id, Some(token)) => self.tokens.insert(*id, token.refresh_count),
                StoreWrite::Token(id, None) => self.tokens.remove(id),
                _ => None,
            };
        }
        let is_expiry = matches!(command.op, Op::TokenExpire(_) | Op::LeaseExpire(..));
        let was_renewed = is_expiry && applied.writes.is_empty();
        if applied.result.is_ok()
            && !was_renewed
            && let Some(change) = describe_access_change(&command.op)
        {
            if is_expiry && !self.requests.contains_key(&command.request_id) {
                timeline::record_expiry(change);
            } else {
                timeline::record_change(change);
            }
        }
    }
}

/// Reports the events of one member to the progress that all members share.
pub(crate) struct ProgressObserver {
    pub(crate) member: u64,
    pub(crate) progress: SharedProgress,
}

impl Observer for ProgressObserver {
    fn observe(&self, event: ObservedEvent<'_>) {
        let mut progress = self.progress.lock();
        match event {
            ObservedEvent::Role { leader: false, .. } => progress.end_leadership(self.member),
            ObservedEvent::Role { term, .. }
                if progress.leader.is_none_or(|(newest, _)| term >= newest) =>
            {
                progress.leader = Some((term, self.member));
            }
            ObservedEvent::Published { index } => {
                progress.published.insert(self.member, index);
            }
            ObservedEvent::Applied {
                command, applied, ..
            } if applied.index > progress.applied_index => {
                progress.applied_index = applied.index;
                if let Some(command) = command {
                    progress.apply(command, applied);
                }
            }
            _ => {}
        }
    }

    fn node_started(&self, node: &dyn Any) {
        let slot = self.progress.lock().nodes[&self.member].upgrade();
        let node = node
            .downcast_ref::<Node>()
            .expect("the server passes its node");
        slot.expect("the member's program is running")
            .get_or_init(|| node.clone());
    }
}

/// Describes `op` if it grants or ends access. The text has no password, hash or token.
pub(crate) fn describe_access_change(op: &Op) -> Option<String> {
    Some(match op {
        Op::AuthEnable => "enable auth".to_owned(),
        Op::AuthDisable => "disable auth".to_owned(),
        Op::UserAdd(user) => format!("add user {}", user.name),
        Op::UserDelete(user) => format!("delete user {user}"),
        Op::UserChangePassword(user, _) => format!("change the password of user {user}"),
        Op::UserGrantRole(user, role) => format!("grant role {role} to user {user}"),
        Op::UserRevokeRole(user, role) => format!("revoke role {role} from user {user}"),
        Op::RoleDelete(role) => format!("delete role {role}"),
        Op::RoleGrantPermission(role, Some(permission)) => {
            let key = permission.range.key.escape_ascii();
            format!("grant role {role} a permission on {key}")
        }
        Op::RoleRevokePermission(role, range) => {
            let key = range.key.escape_ascii();
            format!("revoke the permission of role {role} on {key}")
        }
        Op::TokenExpire(tokens) => format!("expire simple tokens: {}", tokens.len()),
        Op::LeaseExpire(lease, _) => format!("expire lease {lease:x}"),
        _ => return None,
    })
}
