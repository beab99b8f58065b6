//! Builds the parts of a violation message that add to [its reason](crate::facts::gatehouse::reason).

use crate::facts::gatehouse::pass::{AuthChange, RaftLogReplayState};
use crate::facts::gatehouse::reason::Explanation;
use crate::facts::gatehouse::{ClientCall, describe};
use crate::record::words;

/// Maximum number of a user's permissions that a violation message lists, to keep the message readable.
const GRANTS_SHOWN: usize = 4;

/// Text that explains a violation, and the numbers of the calls that it mentions.
pub(crate) type ViolationReason = (String, Vec<u64>);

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

/// Says where the caller was checked, if the answer fits the state that its member had then.
pub(crate) fn early_check(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    explanation: &Explanation,
) -> Option<String> {
    let (log, member) = (&pass.evidence.log, call.member);
    let entry = log.deciding_entry(call.number)?.applied;
    let checked = Some(entry.header_auth_revision).filter(|it| *it < entry.auth_revision)?;
    // Enabling auth keeps the revision, and a member looks up no caller before that.
    let states = log.entries().map(|it| it.applied);
    let mut states = states.filter(|it| it.auth_enabled && it.auth_revision == checked);
    let fits = states.any(|state| {
        explanation
            .fitting_states
            .iter()
            .any(|it| it.contains(&state.index))
    });
    fits.then(|| format!("; n{member} had checked the caller at auth revision {checked}, when that answer was right"))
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
