//! Groups the changes that share their evidence.

use super::call::{AuthOperation, Grantee};
use super::model::Auth;
use gatehouse_judge::linearizability::RecordedCall;
use gatehouse_judge::text::Text;

/// The kind of a change, and the user or role that it names. A system may apply each kind in its own way and cache each
/// user separately, so only the repetitions of one subject share their evidence.
pub(super) type Subject = (&'static str, Grantee);

/// Returns `None` for an expiry.
pub(super) fn subject(model: &Auth, change: &RecordedCall<Auth>) -> Option<Subject> {
    let user = |name: &Text| Grantee::User(name.clone());
    Some(match &change.call.operation {
        AuthOperation::Grant(to, _) => ("deny rule", to.clone()),
        AuthOperation::Revoke(from, _) => ("revoke", from.clone()),
        // A role can bring a deny rule.
        AuthOperation::GiveRole { member, .. } => ("give-role", member.clone()),
        AuthOperation::TakeRole { member, .. } => ("take-role", member.clone()),
        AuthOperation::Delete(grantee) => ("delete", grantee.clone()),
        AuthOperation::CreateUser(new) | AuthOperation::SetPassword(new) => {
            ("set-password", user(&new.user))
        }
        AuthOperation::Logout(token) => ("logout", user(&model.logins.get(token)?.user)),
        AuthOperation::Expire(_) | AuthOperation::Login { .. } | AuthOperation::Access(..) => {
            return None;
        }
    })
}
