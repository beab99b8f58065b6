//! Decides whether a member may have treated a call with a token as anonymous.

use super::{jwt_expiry, key_rotation};
use crate::facts::gatehouse::ClientCall;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::record::IssuedJwt;

/// Whether the member was allowed to ignore the call's token and treat the caller as anonymous. A member does this
/// only while auth is disabled.
///
/// A simple token may be ignored if auth was disabled at any time since `issued`, the log index of the token's
/// login.
///
/// A valid JWT identifies its user even while auth is disabled. A JWT may therefore be ignored only in these cases:
/// - It is forged or has expired.
/// - It was signed with a key that the member does not trust.
/// - It claims an auth revision that the member may not have reached yet, however far the member lags.
pub(crate) fn may_ignore_token(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    login: u64,
    issued: u64,
) -> bool {
    let evidence = pass.evidence;
    if call.token.is_none() {
        return false; // A certificate identifies its user even while auth is disabled.
    }
    let Some(signed) = evidence.run.signed.get(&login) else {
        return pass.last_auth_disabled >= issued;
    };
    let sent = evidence
        .origin_of(call)
        .map_or(call.number, |origin| origin.number);
    let seen = evidence.bounds.of_call(sent).local_low;
    let then = evidence.log.entry(seen);
    let revision = then.map_or(0, |entry| entry.applied.auth_revision);
    signed.forged
        || signed.revision > revision && signed.revision != IssuedJwt::NO_REVISION
        || jwt_expiry::may_be_expired(evidence, call)
        || key_rotation::may_be_untrusted(evidence, call)
}
