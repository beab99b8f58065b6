//! Replays the raft log through the reference model. At each index, it compares three things with the model: whether
//! the members accepted the request, the state that they reported afterwards, and the client's response.
//! [`view_reads`] and [`serializable_reads`] compare the calls that have no log entry.
//!
//! The replay stops at the first request that was wrongly accepted or rejected, because the model and the cluster
//! diverge there.

mod internal_entries;
mod logins;
mod quota_alarms;
pub(super) mod serializable_reads;
mod state_after;
mod step;
pub(super) mod view_reads;

use super::attribution::{self, ExpectedAndActualDecision, responses};
use crate::facts::gatehouse::pass::{AuthChange, RaftLogReplayState, TokenUse};
use crate::facts::gatehouse::{AgreedLogEntry, ClientCall, GatehouseFacts, describe};
use crate::model::{Caller, Refusal};
use crate::property::Property;
use crate::record::{IssuedJwt, Op, Reply};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::rules::tokens::ignored_tokens::may_ignore_token;
use crate::subjects::Subjects;
use std::ops::RangeInclusive;
use step::{ModelDivergence, ReplayResult, report_unknown_decision};

/// Replays the raft log through the reference model. The replay covers the part of the log on which all members agree.
///
/// The callback `look` is called once for each state of the model. It also receives the range of log indices at which
/// the cluster had this state.
pub(super) fn replay<'e>(
    evidence: &'e GatehouseFacts<'e>,
    findings: &mut CheckFindings,
    look: impl FnMut(&RaftLogReplayState<'e>, RangeInclusive<u64>, &mut CheckFindings),
) -> RaftLogReplayState<'e> {
    let pass = RaftLogReplayState::new(evidence);
    let mut replay = LogReplayer { pass, findings };
    replay.pass.stop_index = replay.walk(look);
    replay.pass
}

/// Applies the raft log entries to the reference model one by one. Whenever the cluster's recorded behaviour differs
/// from the model's, it reports the difference to `findings`.
struct LogReplayer<'f, 'e> {
    pass: RaftLogReplayState<'e>,
    findings: &'f mut CheckFindings,
}

impl<'e> LogReplayer<'_, 'e> {
    /// Replays the log entries in order, and calls the callback `look` after each entry. Returns the first log index
    /// that was not replayed.
    fn walk(
        &mut self,
        mut look: impl FnMut(&RaftLogReplayState<'e>, RangeInclusive<u64>, &mut CheckFindings),
    ) -> u64 {
        let log = &self.pass.evidence.log;
        // Every index before the first entry has the empty state.
        look(&self.pass, 0..=log.base, self.findings);
        for index in log.base.saturating_add(1)..=log.end {
            let Some(entry) = log.entry(index) else {
                return index;
            };
            self.findings.coverage.count(Rule::LogEntry, true);
            if self.step(entry).is_err() {
                return index;
            }
            look(&self.pass, index..=index, self.findings);
        }
        log.end.saturating_add(1)
    }

    fn step(&mut self, entry: &AgreedLogEntry<'_>) -> ReplayResult {
        let index = entry.applied.index;
        let generation = self.pass.model.accounts().generation();
        if entry.call.is_none() {
            self.check_no_user(entry)?;
            internal_entries::apply(&mut self.pass, self.findings, entry)?;
        }
        if let Some(number) = entry.call {
            let call = self.pass.evidence.run.call(number);
            match call.op {
                Op::Login { user, password } => {
                    self.check_no_user(entry)?;
                    logins::apply_login(
                        &mut self.pass,
                        self.findings,
                        entry,
                        call,
                        user,
                        password,
                    )?;
                }
                _ => self.apply_request(entry, call)?,
            }
            if self.pass.model.accounts().generation() != generation {
                self.pass.changes.push(AuthChange {
                    index,
                    call: number,
                });
                self.check_administrable(entry, call)?;
            }
        }
        if !self.pass.model.accounts().is_enabled() {
            self.pass.last_auth_disabled = index;
        }
        self.pass.model.leases_need_user = entry.applied.since_0_10;
        state_after::compare(&self.pass, self.findings, entry)
    }

    /// Checks that a log entry carries no user name. Logins and the entries that the cluster proposes by itself must
    /// not carry one (property P8).
    fn check_no_user(&mut self, entry: &AgreedLogEntry<'_>) -> ReplayResult {
        let user = &entry.applied.user;
        if user.is_empty() {
            return Ok(());
        }
        let index = entry.applied.index;
        let sentence = format!(
            "the log entry at index {index} carries the user name {user}, but no token was presented"
        );
        let subjects =
            Subjects::at(&[], entry.call.is_none().then_some(index)).with_calls(entry.call);
        self.findings
            .violation(entry.first_applied.event, Property::P8, &sentence, subjects);
        Err(ModelDivergence)
    }

    /// Applies the log entry of a client call to the reference model. The call must not be a login.
    ///
    /// The method checks two things. The members must have accepted or rejected the call just as the model does. The
    /// client must have received the response that the model expects.
    fn apply_request(&mut self, entry: &AgreedLogEntry<'_>, call: &ClientCall<'_>) -> ReplayResult {
        let index = entry.applied.index;
        let caller = self.identify(entry, call)?;
        let (stamped, now) = (
            entry.applied.header_auth_revision,
            self.pass.model.accounts().revision(),
        );
        if stamped > now && !self.has_provider_token(call) {
            let sentence = format!(
                "{} was proposed with auth revision {stamped}, but at index {index} the auth revision is only {now}",
                describe::call(call)
            );
            self.findings.violation(
                entry.first_applied.event,
                Property::P8,
                &sentence,
                vec![call.number],
            );
            return Err(ModelDivergence);
        }
        let reported = match parse_decision(&entry.applied.decision) {
            Some(reported) => reported,
            None => return Err(report_unknown_decision(self.findings, entry, call)),
        };
        // The model knows neither which members have started nor their IDs. These errors only imply that the caller was
        // authorised.
        if reported == Err(Refusal::NotEnoughStarted)
            || reported == Err(Refusal::MemberNotFound) && self.names_former_id(call, index)
        {
            let decided = self.pass.model.decide(caller, call.op);
            if decided.err().is_none_or(Refusal::is_about_members) {
                return Ok(());
            }
        }
        // Releases before 0.5 delete a waiter's key on behalf of the client, even if its token has expired. They retry
        // after a stale-revision or invalid-token error.
        let is_cleanup = call.is_queue_cleanup();
        if is_cleanup && reported == Err(Refusal::OldRevision) && stamped < now {
            return Ok(());
        }
        let caller = match is_cleanup
            && !matches!(reported, Err(Refusal::InvalidToken | Refusal::OldRevision))
        {
            true => caller.waiting(),
            false => caller,
        };
        // An AuthDisable needs its token in the state before its entry.
        let needs_token = self.pass.needs_token(call);
        let expected = self.pass.model.apply(index, caller, call.op);
        let decision = ExpectedAndActualDecision {
            index,
            from_view: false,
            expected: expected.as_ref().map(|_| ()).map_err(|refusal| *refusal),
            reported,
        };
        if decision.expected != reported {
            let violation =
                attribution::wrong_decision(&self.pass, call, entry.first_applied, decision);
            self.findings.record(violation);
            return Err(ModelDivergence);
        }
        let is_authenticated =
            !matches!(caller, Caller::Anonymous) && reported != Err(Refusal::InvalidToken);
        if is_authenticated && needs_token && !is_cleanup {
            let (call, is_allowed) = (call.number, reported.is_ok());
            self.pass.uses.push(TokenUse {
                call,
                index,
                is_allowed,
            });
        }
        // Only the deciding entry produces the client's response. A duplicate entry does not.
        let decisive = self.pass.evidence.log.deciding_entry(call.number);
        if decisive.is_some_and(|decisive| decisive.applied.index == index)
            && let Some(violation) = responses::compare(
                &self.pass,
                call,
                index,
                &client_response(caller, call, expected),
            )
        {
            self.findings.record(violation);
        }
        Ok(())
    }

    /// Whether the machine that `call` names got a new ID after the call was sent, and before its entry at `index`.
    fn names_former_id(&self, call: &ClientCall<'_>, index: u64) -> bool {
        let (Op::MemberRemove { old: machine }
        | Op::MemberPromote { new: machine }
        | Op::MemberUpdate { of: machine, .. }) = call.op
        else {
            return false;
        };
        let evidence = self.pass.evidence;
        let earlier = evidence
            .log
            .entries()
            .take_while(|it| it.applied.index < index);
        let since = earlier.filter(|it| it.is_ok() && it.first_applied.event > call.sent);
        let mut ops = since.filter_map(|it| Some(evidence.run.call(it.call?).op));
        ops.any(|op| matches!(op, Op::MemberAdd { new, .. } if new == machine))
    }

    /// Checks that the cluster still has an administrator if auth is enabled (property P16). The rules of the reference
    /// model should already guarantee this, so the check is only a safeguard.
    fn check_administrable(
        &mut self,
        entry: &AgreedLogEntry<'_>,
        call: &ClientCall<'_>,
    ) -> ReplayResult {
        if self.pass.model.accounts().is_administrable() {
            return Ok(());
        }
        let sentence = format!(
            "after {} at index {}, auth was enabled but there was no user root with role root",
            describe::call(call),
            entry.applied.index
        );
        self.findings.violation(
            entry.first_applied.event,
            Property::P16,
            &sentence,
            Subjects::from(vec![call.number]).with_related(call.token),
        );
        Err(ModelDivergence)
    }

    /// Returns the caller on whose behalf a log entry is applied.
    ///
    /// The method also checks the user name in the entry. It must be the user of the token or certificate that the
    /// client presented (property P8).
    fn identify(
        &mut self,
        entry: &AgreedLogEntry<'_>,
        call: &ClientCall<'_>,
    ) -> Result<Caller, ModelDivergence> {
        let named = entry.applied.user.as_str();
        if named.is_empty()
            && entry.applied.decision == "ok"
            && self.pass.evidence.deletes_own_queue_key(call)
        {
            return Ok(Caller::Member);
        }
        let wrong = match call.credential {
            None if named.is_empty() => return Ok(Caller::Anonymous),
            None => format!("names {named}, but no token was presented"),
            Some(login) => {
                let user = self.pass.evidence.run.credential_user(login);
                let issued = self.pass.model.token(login).map_or(0, |token| token.index);
                if named == user {
                    return Ok(Caller::Bearer { login });
                }
                // A token is ignored while auth is disabled, and the member may still have been in such a state.
                if named.is_empty() && may_ignore_token(&self.pass, call, login, issued) {
                    return Ok(Caller::Anonymous);
                }
                let named = if named.is_empty() { "no user" } else { named };
                if call.token.is_none() {
                    format!("names {named}, but its client's certificate is {user}'s")
                } else {
                    format!("names {named}, but the token from login call {login} is {user}'s")
                }
            }
        };
        let index = entry.applied.index;
        let sentence = format!(
            "the log entry of {} at index {index} {wrong}",
            describe::call(call)
        );
        self.findings.violation(
            entry.first_applied.event,
            Property::P8,
            &sentence,
            Subjects::from(vec![call.number]).with_related(call.token),
        );
        Err(ModelDivergence)
    }
}

impl LogReplayer<'_, '_> {
    /// Whether the call's token was issued by an external identity provider and not by the cluster. Such a token claims
    /// no auth revision, so the auth revision in the header of the call's log entry is only a placeholder.
    fn has_provider_token(&self, call: &ClientCall<'_>) -> bool {
        let signed = &self.pass.evidence.run.signed;
        let signed = call.token.and_then(|token| signed.get(&token));
        signed.is_some_and(|signed| signed.revision == IssuedJwt::NO_REVISION)
    }
}

/// Converts the reference model's result for a log entry to the response that the client must receive.
///
/// The result and the response differ only if the member ignored the caller's token and treated the caller as
/// anonymous. The error "user name is empty" then becomes an invalid-token error, so that the client logs in again.
fn client_response(
    caller: Caller,
    call: &ClientCall<'_>,
    decided: Result<Reply, Refusal>,
) -> Result<Reply, Refusal> {
    let is_ignored = matches!(caller, Caller::Anonymous) && call.token.is_some();
    let has_empty_name = matches!(call.op, Op::UserAdd { user, .. } if user.is_empty());
    match decided {
        Err(Refusal::UserEmpty) if is_ignored && !has_empty_name => Err(Refusal::InvalidToken),
        decided => decided,
    }
}

/// Parses the result that a member recorded for a log entry: `ok` or an error message. Returns `None` for an error that
/// the model does not know.
fn parse_decision(decision: &str) -> Option<Result<(), Refusal>> {
    if decision == "ok" {
        return Some(Ok(()));
    }
    Refusal::from_message(decision).map(Err)
}
