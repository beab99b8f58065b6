//! The kinds of log entries and of their rejections. Each list is also an exhaustive `match`, so the compiler rejects a list that lacks a kind.

use gatehouse::state::v2::{self, AuthChange};
use gatehouse::state::{
    ApplyError as Rejection, CallerIdentity, Command, Credential, MemberOp, Op,
};

macro_rules! kinds {
    ($($function:ident($type:ty) { $($kind:pat),+ })+) => {
        pub(super) fn all() -> impl Iterator<Item = &'static str> {
            [$($(stringify!($kind)),+),+].into_iter()
        }

        $(pub(super) fn $function(value: &$type) -> &'static str {
            match value {
                $($kind => stringify!($kind)),+
            }
        })+
    };
}

kinds! {
    operation(Op) {
        Op::Put(_), Op::DeleteRange(_), Op::Txn(_), Op::Compact(_), Op::ClusterVersion(_), Op::SkipRevisions(_), Op::V2(_),
        Op::LeaseGrant(_), Op::LeaseRevoke(_), Op::LeaseRenew(_), Op::LeaseExpire(..), Op::LeaseCheckpoint(_),
        Op::AuthEnable, Op::AuthDisable, Op::Authenticate(_), Op::TokenRefresh(_), Op::TokenExpire(_),
        Op::UserAdd(_), Op::UserDelete(_), Op::UserChangePassword(..), Op::UserGrantRole(..), Op::UserRevokeRole(..),
        Op::RoleAdd(_), Op::RoleDelete(_), Op::RoleGrantPermission(..), Op::RoleRevokePermission(..),
        Op::Member(MemberOp::Publish(_)), Op::Member(MemberOp::Add(_)), Op::Member(MemberOp::Remove(_)),
        Op::Member(MemberOp::Update(..)), Op::Member(MemberOp::Promote(_)), Op::Member(MemberOp::Alarm(_)),
        Op::Member(MemberOp::Unchecked(_))
    }
    caller(CallerIdentity) {
        CallerIdentity::Anonymous, CallerIdentity::Internal, CallerIdentity::User(_, Credential::SimpleToken(..)),
        CallerIdentity::User(_, Credential::Jwt(_)), CallerIdentity::User(_, Credential::Certificate)
    }
    v2_operation(v2::Op) {
        v2::Op::Write(_), v2::Op::Expire(_), v2::Op::Store(_),
        v2::Op::Change(AuthChange::Enable), v2::Op::Change(AuthChange::Disable),
        v2::Op::Change(AuthChange::PutUser(_)), v2::Op::Change(AuthChange::DeleteUser(_)),
        v2::Op::Change(AuthChange::PutRole(_)), v2::Op::Change(AuthChange::DeleteRole(_))
    }
    v2_caller(v2::Caller) {
        v2::Caller::Guest, v2::Caller::User(..), v2::Caller::Certificate(_), v2::Caller::Unverified, v2::Caller::Decided
    }
    rejection(Rejection) {
        Rejection::UserEmpty, Rejection::InvalidAuthToken, Rejection::AuthOldRevision, Rejection::PermissionDenied,
        Rejection::RootUserNotExist, Rejection::RootRoleNotExist, Rejection::UserAlreadyExist, Rejection::UserNotFound,
        Rejection::RoleAlreadyExist, Rejection::RoleNotFound, Rejection::RoleEmpty, Rejection::AuthFailed,
        Rejection::NoPasswordUser, Rejection::AuthNotEnabled, Rejection::TooManyTokens, Rejection::InvalidAuthMgmt,
        Rejection::PermissionNotGiven, Rejection::RoleNotGranted, Rejection::PermissionNotGranted, Rejection::KeyNotFound,
        Rejection::LeaseNotFound, Rejection::LeaseExists, Rejection::LeaseTtlTooLarge, Rejection::MemberNotFound,
        Rejection::MemberExists, Rejection::PeerUrlExists, Rejection::NotALearner, Rejection::TooManyLearners,
        Rejection::NotEnoughStarted, Rejection::NoSpace, Rejection::Corrupt, Rejection::Compacted, Rejection::FutureRevision,
        Rejection::TxnTooCostly
    }
}

/// Returns the kinds of the operation and of the caller, and then the same two for a command of the v2 API.
pub(super) fn of(command: &Command) -> Vec<&'static str> {
    let mut kinds = vec![operation(&command.op), caller(&command.caller.identity)];
    if let Op::V2(command) = &command.op {
        kinds.extend([v2_operation(&command.op), v2_caller(&command.caller)]);
    }
    kinds
}
