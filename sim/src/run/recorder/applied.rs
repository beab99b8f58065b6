//! Converts an applied log entry to its event in the history.

use super::expiry::{expired_lease, token_notes};
use gatehouse::state::{self, ApplyResponse, Caller, CallerIdentity, Command, StateMeta};
use gatehouse_judge::record::{EntryAppliedEvent, HistoryEventKind, QUOTA_ALARM_KIND};
use gatehouse_judge::text::Text;

pub(super) fn applied_entry(
    member: u64,
    term: u64,
    command: Option<&Command>,
    applied: &state::AppliedEntry,
    meta: &StateMeta,
) -> HistoryEventKind {
    HistoryEventKind::Applied(Box::new(EntryAppliedEvent {
        member,
        index: applied.index,
        term,
        request_id: command.map_or(0, |command| command.request_id),
        kind: command.map(kind).unwrap_or_default(),
        user: command.map(user).unwrap_or_default(),
        header_auth_revision: command.map_or(0, |command| command.caller.auth_revision),
        decision: decision(applied),
        auth_revision: meta.auth_revision,
        auth_enabled: meta.auth_enabled,
        compacted: command
            .and_then(auto_compaction_revision)
            .unwrap_or_default(),
        kv_revision: meta.kv_revision,
        digest: meta.digest,
        tokens: command
            .map(|command| token_notes(&command.op).into())
            .unwrap_or_default(),
        lease: command.and_then(|command| expired_lease(&command.op)),
        since_0_10: meta.version >= state::Version::V0_10,
        deleted_role: deleted_v2_role(applied),
    }))
}

fn kind(command: &Command) -> Text {
    match (&command.op, command.quota_checked_at()) {
        // A plan with a quota has only initial members, whose ids are their numbers.
        (state::Op::Member(state::MemberOp::Alarm(change)), Some(_)) => {
            format!("{QUOTA_ALARM_KIND}{}", change.id).into()
        }
        _ => op_name(command).into(),
    }
}

fn user(command: &Command) -> Text {
    match &command.caller.identity {
        CallerIdentity::User(user, _) => user.as_str().into(),
        CallerIdentity::Anonymous | CallerIdentity::Internal => Text::default(),
    }
}

fn deleted_v2_role(applied: &state::AppliedEntry) -> Text {
    let name = applied.writes.iter().find_map(|write| match write {
        state::StoreWrite::V2(state::v2::V2Row::Role(name, None)) => Some(name.as_str().into()),
        _ => None,
    });
    name.unwrap_or_default()
}

fn decision(applied: &state::AppliedEntry) -> Text {
    match &applied.result {
        Ok(ApplyResponse::AuthenticateAgain) => "again".into(),
        Ok(_) => "ok".into(),
        Err(refusal) => refusal.to_string().into(),
    }
}

/// Returns the target revision if `command` is an automatic compaction.
fn auto_compaction_revision(command: &Command) -> Option<i64> {
    match command {
        Command {
            caller: Caller::INTERNAL,
            op: state::Op::Compact(revision),
            ..
        } => Some(*revision),
        _ => None,
    }
}

/// Returns the name of the command's operation, as used in plans and histories.
fn op_name(command: &Command) -> &'static str {
    match &command.op {
        state::Op::Compact(_) if command.caller == Caller::INTERNAL => "auto-compact",
        state::Op::Put(_) => "put",
        state::Op::DeleteRange(_) => "delete",
        state::Op::Txn(_) => "txn",
        state::Op::Compact(_) => "compact",
        state::Op::AuthEnable => "auth-enable",
        state::Op::AuthDisable => "auth-disable",
        state::Op::Authenticate(_) => "login",
        state::Op::UserAdd(_) => "user-add",
        state::Op::UserDelete(_) => "user-delete",
        state::Op::UserChangePassword(..) => "change-password",
        state::Op::UserGrantRole(..) => "grant-role",
        state::Op::UserRevokeRole(..) => "revoke-role",
        state::Op::RoleAdd(_) => "role-add",
        state::Op::RoleDelete(_) => "role-delete",
        state::Op::RoleGrantPermission(..) => "grant-permission",
        state::Op::RoleRevokePermission(..) => "revoke-permission",
        state::Op::TokenRefresh(_) => "token-refresh",
        state::Op::TokenExpire(_) => "token-expire",
        state::Op::LeaseGrant(_) => "lease-grant",
        state::Op::LeaseRevoke(_) => "lease-revoke",
        state::Op::LeaseRenew(_) => "lease-keep-alive",
        state::Op::LeaseExpire(..) => "lease-expire",
        state::Op::LeaseCheckpoint(_) => "lease-checkpoint",
        state::Op::V2(_) => "v2",
        state::Op::SkipRevisions(_) => "skip-revisions",
        state::Op::ClusterVersion(_) => "cluster-version",
        state::Op::Member(op) => match op.change() {
            state::MemberOp::Publish(_) => "member-publish",
            state::MemberOp::Add(_) => "member-add",
            state::MemberOp::Remove(_) => "member-remove",
            state::MemberOp::Update(..) => "member-update",
            state::MemberOp::Promote(_) => "member-promote",
            state::MemberOp::Alarm(change) if change.active => "alarm-raise",
            state::MemberOp::Alarm(_) => "alarm-disarm",
            state::MemberOp::Unchecked(_) => unreachable!(
                "the planted bug's wrapper around a v2 change was removed before this point"
            ),
        },
    }
}
