//! Builds the second half of a violation message: why a permission or token was or was not valid, and which calls
//! granted or revoked it.

use super::required_access;
use crate::facts::gatehouse::pass::{AuthChange, RaftLogReplayState};
use crate::facts::gatehouse::{ClientCall, describe};
use crate::model::TokenInvalidationCause;
use crate::record::{IssuedJwt, Op, words};

/// Maximum number of a user's permissions that a violation message lists, to keep the message readable.
const GRANTS_SHOWN: usize = 4;

/// Text that explains a violation, and the numbers of the calls that it mentions.
pub(crate) type ViolationReason = (String, Vec<u64>);

/// Builds the part of a violation message which explains why the call's token was invalid at log index `index`.
pub(crate) fn invalid_token(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    index: u64,
) -> ViolationReason {
    let Some(login) = call.token else {
        return ("no token was presented".to_owned(), Vec::new());
    };
    if pass.evidence.run.signed.contains_key(&login) {
        return invalid_jwt(pass, login, index);
    }
    let (Some(token), Op::Login { user, password }) =
        (pass.model.token(login), pass.evidence.run.call(login).op)
    else {
        return (format!("login {login} had issued no token"), vec![login]);
    };
    let since = pass.evidence.bounds.of_call(login).low;
    let window = since..=token.index;
    let last = pass.model.passwords().last_with(user, password, window);
    let ended = last.and_then(|last| pass.first_epoch_change(user, last, index));
    if let Some((why, call)) = expired_or_evicted(pass, login) {
        let text = format!("its token (from login {login}) {why}");
        return (text, std::iter::once(login).chain(call).collect());
    }
    let presented =
        format!("its token came from login {login} with {user}'s password `{password}`");
    match ended {
        Some(ended) => {
            let by = describe::call_with_outcome(pass.evidence.run.call(ended.call));
            let mut text = format!(
                "{presented}, and {by} invalidated it at index {}",
                ended.index
            );
            if ended.index < token.index {
                text += &format!(", before the login took effect at index {}", token.index);
            }
            (text, vec![login, ended.call])
        }
        None => (presented, vec![login]),
    }
}

/// Builds the part of a violation message which explains why a JWT was invalid at log index `index`. `login` is the
/// number of the call that issued the JWT.
fn invalid_jwt(pass: &RaftLogReplayState<'_>, login: u64, index: u64) -> ViolationReason {
    let signed = pass.evidence.run.signed[&login];
    let (user, claim) = (&signed.user, signed.revision);
    if claim == IssuedJwt::NO_REVISION {
        let problem = match signed.forged {
            true => {
                "has an invalid claim or header, names root or was signed with an untrusted key"
            }
            false => "names a user who did not exist",
        };
        let text = format!("its token from the identity provider (call {login}) {problem}");
        return (text, vec![login]);
    }
    if signed.forged {
        let text = format!("its JWT (from call {login}) was signed with an untrusted key");
        return (text, vec![login]);
    }
    let text = format!("its JWT (from call {login}) claims auth revision {claim}");
    let revision_at = |change: &AuthChange| {
        let entry = pass.evidence.log.entry(change.index);
        entry.map_or(0, |entry| entry.applied.auth_revision)
    };
    let mut later = pass.changes.iter().filter(|change| change.index <= index);
    let ended = later.find(|change| {
        let moved = pass.first_epoch_change(user, change.index - 1, change.index);
        moved.is_some() && revision_at(change) > claim
    });
    match ended {
        Some(ended) => {
            let by = describe::call_with_outcome(pass.evidence.run.call(ended.call));
            let text = format!("{text}, and {by} invalidated it at index {}", ended.index);
            (text, vec![login, ended.call])
        }
        None => (
            format!("{text}, and that revision was not valid for {user} when the JWT was checked"),
            vec![login],
        ),
    }
}

/// Returns the first auth change up to `index` that raised the auth revision above the one in the call's JWT.
pub(crate) fn outdating_change(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    index: u64,
) -> Option<AuthChange> {
    let claim = pass.evidence.run.signed.get(&call.token?)?.revision;
    pass.changes.iter().copied().find(|change| {
        let entry = pass.evidence.log.entry(change.index);
        change.index <= index && entry.is_some_and(|it| it.applied.auth_revision > claim)
    })
}

/// Describes how a token expired or was evicted. `login` is the call number of the login that issued the token. Returns
/// `None` if the token neither expired nor was evicted.
///
/// A token is evicted by a later login. In that case, the second value of the result is the call number of this later
/// login.
fn expired_or_evicted(pass: &RaftLogReplayState<'_>, login: u64) -> Option<(String, Option<u64>)> {
    let token = pass.model.token(login)?;
    let end = token.invalidation?;
    match end.cause {
        TokenInvalidationCause::Expired => {
            let last = token.refreshed_at;
            let text = format!(
                "had expired at index {}, unused since index {last}",
                end.index
            );
            Some((text, None))
        }
        TokenInvalidationCause::Evicted(other) => {
            let later = describe::call(pass.evidence.run.call(other));
            let text = format!("had been evicted by {later} at index {}", end.index);
            Some((text, Some(other)))
        }
        TokenInvalidationCause::EpochChanged => None,
    }
}

/// Builds the part of a violation message which says that `user` lost a role through the auth change `deleted`. This
/// change deleted either the user or the role.
///
/// If the change `recreated` created the same name again, the text adds that this does not restore the role.
pub(crate) fn role_lost_by_deletion(
    pass: &RaftLogReplayState<'_>,
    user: &str,
    deleted: AuthChange,
    recreated: Option<AuthChange>,
) -> ViolationReason {
    let by = describe::call_with_outcome(pass.evidence.run.call(deleted.call));
    let index = deleted.index;
    let mut text = format!("{user} had lost the role when {by} took effect at index {index}");
    if let Some(recreated) = recreated {
        let creation = describe::call(pass.evidence.run.call(recreated.call));
        text = format!("{text}, and {creation} does not restore it");
    }
    let calls = [Some(deleted), recreated].into_iter().flatten();
    (text, calls.map(|change| change.call).collect())
}

/// Builds the part of a violation message which says that `user` had no permission. `revocation` is the auth change
/// that removed the permission. It is `None` if the user never had the permission.
pub(crate) fn no_permission(
    pass: &RaftLogReplayState<'_>,
    user: &str,
    revocation: Option<AuthChange>,
) -> ViolationReason {
    let subject = if user.is_empty() {
        "an anonymous caller"
    } else {
        user
    };
    match revocation {
        Some(revocation) => {
            let by = describe::call_with_outcome(pass.evidence.run.call(revocation.call));
            let index = revocation.index;
            let text =
                format!("{subject} had no permission after {by} took effect at index {index}");
            (text, vec![revocation.call])
        }
        None => (format!("{subject} had no permission"), Vec::new()),
    }
}

/// Names the permission that `user` lacks for `op`.
pub(crate) fn missing_grant(pass: &RaftLogReplayState<'_>, user: &str, op: &Op) -> String {
    let missing = match required_access::lacking(pass.model.accounts(), user, op).first() {
        Some(need) if need.to_write => format!("grants write access to {}", need.keys),
        Some(need) => format!("grants read access to {}", need.keys),
        None => format!("allows this {}", words::op_name(op)),
    };
    let (text, _) = no_permission(pass, user, None);
    format!("{text}: none of that user's roles {missing}")
}

/// Says where the caller was checked, if that was on a state from before `revocation`.
pub(crate) fn early_check(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    revocation: AuthChange,
) -> Option<String> {
    let (log, member) = (&pass.evidence.log, call.member);
    let entry = log.deciding_entry(call.number)?;
    let checked = entry.applied.header_auth_revision;
    let revoked = log.entry(revocation.index)?.applied.auth_revision;
    (1..revoked).contains(&checked).then(|| {
        format!(
            "; n{member} had checked the caller without that change, at auth revision {checked}"
        )
    })
}

/// Builds the part of a violation message which says that `user` had permission for a call. `grant` is the auth change
/// that gave the permission, if any.
///
/// For an anonymous caller (an empty `user`) without a `grant`, the text says that the call needs no permission.
pub(crate) fn has_permission(
    pass: &RaftLogReplayState<'_>,
    user: &str,
    grant: Option<AuthChange>,
) -> ViolationReason {
    match grant {
        Some(grant) => {
            let by = describe::call_with_outcome(pass.evidence.run.call(grant.call));
            let index = grant.index;
            let text = format!("{user} had permission since {by} took effect at index {index}");
            (text, vec![grant.call])
        }
        None if user.is_empty() => ("the call needs no permission".to_owned(), Vec::new()),
        None => (format!("{user} had permission"), Vec::new()),
    }
}

/// Explains why the call should not have been rejected with etcd's "revision of auth store is old" error.
pub(crate) fn revision_not_stale(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    index: u64,
) -> ViolationReason {
    let claims = &pass.evidence.run.signed;
    let Some(signed) = call.token.and_then(|login| claims.get(&login)) else {
        return unrelated_auth_change(pass, call, index);
    };
    let (claim, login) = (signed.revision, signed.call);
    let now = pass.model.accounts().revision();
    let text = format!(
        "its JWT (from call {login}) claims auth revision {claim} and the current one is {now}, so that error does \
         not apply"
    );
    (text, vec![login])
}

/// Builds the part of a violation message for a call that had no JWT but was rejected with "revision of auth store is
/// old". That error is correct only for a JWT. The text says that no auth change justifies the error, and names the
/// last auth change up to log index `index`.
fn unrelated_auth_change(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    index: u64,
) -> ViolationReason {
    let user = pass.evidence.run.user_of(call);
    let before = pass
        .changes
        .iter()
        .rev()
        .find(|change| change.index <= index);
    let Some(last) = before else {
        return ("no auth change had happened".to_owned(), Vec::new());
    };
    let by = describe::call(pass.evidence.run.call(last.call));
    let text = format!(
        "no auth change justifies that error for {user}; the most recent auth change was {by} at index {}",
        last.index
    );
    (text, vec![last.call])
}

/// Formats the permissions of `user` as a list for a violation message. The list shows at most `GRANTS_SHOWN`
/// permissions.
pub(crate) fn describe_grants(pass: &RaftLogReplayState<'_>, user: &str) -> String {
    let grants = pass.model.accounts().grants_of(user);
    let more = grants.len() > GRANTS_SHOWN;
    let shown = grants.into_iter().take(GRANTS_SHOWN).map(words::grant);
    let shown: Vec<String> = shown.chain(more.then(|| "…".to_owned())).collect();
    shown.join(", ")
}
