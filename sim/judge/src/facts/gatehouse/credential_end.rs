//! Finds out why a call's token is invalid.

use super::pass::{AuthChange, RaftLogReplayState};
use super::{ClientCall, describe};
use crate::model::TokenInvalidationCause;
use crate::record::{IssuedJwt, Op};

/// The reason why a token is invalid.
pub(super) struct CredentialEnd {
    /// Log index at which it ended, or `None` if it was never valid.
    pub(super) index: Option<u64>,
    /// The call that ended it.
    pub(super) call: Option<u64>,
    pub(super) text: String,
}

impl CredentialEnd {
    fn never_valid(text: String) -> CredentialEnd {
        CredentialEnd {
            index: None,
            call: None,
            text,
        }
    }

    fn by(pass: &RaftLogReplayState<'_>, change: AuthChange, token: &str) -> CredentialEnd {
        CredentialEnd {
            index: Some(change.index),
            call: Some(change.call),
            text: format!(
                "{} had ended {token}",
                describe::change(pass.evidence.run.call(change.call), change.index)
            ),
        }
    }
}

/// Returns the reason why the token from the call `login` is invalid for `call` at `index`.
pub(super) fn of_token(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    login: u64,
    index: u64,
) -> CredentialEnd {
    if let Some(jwt) = pass.evidence.run.signed.get(&login) {
        return of_jwt(pass, jwt, index);
    }
    let (Some(token), Op::Login { user, password }) =
        (pass.model.token(login), pass.evidence.run.call(login).op)
    else {
        return CredentialEnd::never_valid(format!(
            "its token is forged: login {login} had issued none"
        ));
    };
    let name = format!("its token (from login {login})");
    // A stream that was opened before the token expired or was evicted outlives that.
    let opened = call
        .served
        .filter(|_| call.is_ok())
        .map_or(index, |it| it.index);
    match token
        .invalidation
        .filter(|it| it.index <= opened)
        .map(|it| (it.cause, it.index))
    {
        Some((TokenInvalidationCause::Expired, at)) => {
            let text = format!(
                "{name} had expired at index {at}, unused since index {}",
                token.refreshed_at
            );
            return CredentialEnd {
                index: Some(at),
                call: None,
                text,
            };
        }
        Some((TokenInvalidationCause::Evicted(call), index)) => {
            return CredentialEnd::by(
                pass,
                AuthChange { index, call },
                &format!("{name}, because of the limit on tokens"),
            );
        }
        _ => {}
    }
    let since = pass.evidence.bounds.of_call(login).low;
    let last = pass
        .model
        .passwords()
        .last_with(user, password, since..=token.index);
    match last.and_then(|last| pass.first_epoch_change(user, last, index)) {
        Some(change) if change.index < token.index => {
            let what = format!(
                "the password `{password}` and its tokens, before login {login} issued this one at index {}",
                token.index
            );
            CredentialEnd::by(pass, change, &what)
        }
        Some(change) => CredentialEnd::by(pass, change, &name),
        None => CredentialEnd::never_valid(format!(
            "{name} was issued for the wrong password `{password}`"
        )),
    }
}

fn of_jwt(pass: &RaftLogReplayState<'_>, jwt: &IssuedJwt, index: u64) -> CredentialEnd {
    let user = &jwt.user;
    let claim = jwt.revision;
    let login = jwt.call;
    let mut changes = pass.epoch_changes(user, 0, index);
    let (name, end, defect) = if jwt.is_from_provider() {
        let is_deletion =
            |it: &AuthChange| matches!(pass.evidence.run.call(it.call).op, Op::UserDelete { .. });
        let defect = if !jwt.forged {
            "names a user who did not exist"
        } else if user == "root" {
            "names root, which only the cluster's own tokens may"
        } else {
            "has an invalid claim or header, or was signed with an untrusted key"
        };
        (
            format!("its token from the identity provider (call {login})"),
            changes.filter(is_deletion).last(),
            defect,
        )
    } else {
        let is_later = |it: &AuthChange| {
            pass.evidence
                .log
                .entry(it.index)
                .is_some_and(|it| it.applied.auth_revision > claim)
        };
        let defect = if jwt.forged {
            "was signed with an untrusted key"
        } else {
            "names a user or a revision that did not exist"
        };
        (
            format!("its JWT of auth revision {claim} (from call {login})"),
            changes.find(is_later),
            defect,
        )
    };
    match end.filter(|_| !jwt.forged) {
        Some(change) => CredentialEnd::by(pass, change, &name),
        None => CredentialEnd::never_valid(format!("{name} {defect}")),
    }
}
