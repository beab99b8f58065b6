//! Steps the model through the agreed log and compares, at every index, what the members decided, what state they
//! reported, and what the calls that were answered there were told.
//!
//! After the first wrong decision the pass ends, because the model and the cluster are in different states from there on.

mod logins;
mod own;
mod state_after;
mod step;

use super::blame::{self, Verdicted, answers};
use super::evidence::{Call, Entry, Evidence, describe};
use super::expiry;
use super::findings::Findings;
use super::pass::{Change, Pass, Use};
use crate::model::{Caller, Refusal};
use crate::record::{Op, Reply};
use std::ops::RangeInclusive;
use step::{Diverged, Step, strange};

/// Replays the log as far as it is agreed. `look` sees each state on the way, with the indices whose state it is.
pub(super) fn replay<'e>(
    evidence: &'e Evidence<'e>,
    findings: &mut Findings,
    look: impl FnMut(&Pass<'e>, RangeInclusive<u64>, &mut Findings),
) -> Pass<'e> {
    let pass = Pass::new(evidence);
    let mut replay = Replay { pass, findings };
    replay.pass.next = replay.walk(look);
    replay.pass
}

/// A pass that is being made.
struct Replay<'f, 'e> {
    pass: Pass<'e>,
    findings: &'f mut Findings,
}

impl<'e> Replay<'_, 'e> {
    /// Steps through the log. Gives the first index that was not reached.
    fn walk(&mut self, mut look: impl FnMut(&Pass<'e>, RangeInclusive<u64>, &mut Findings)) -> u64 {
        let log = &self.pass.evidence.log;
        // States before the log's first entry are the empty one, whatever index a call names.
        look(&self.pass, 0..=log.base, self.findings);
        for index in log.base.saturating_add(1)..=log.end {
            let Some(entry) = log.entry(index) else {
                return index;
            };
            if self.step(entry).is_err() {
                return index;
            }
            look(&self.pass, index..=index, self.findings);
        }
        log.end.saturating_add(1)
    }

    fn step(&mut self, entry: &Entry<'_>) -> Step {
        let index = entry.applied.index;
        let generation = self.pass.model.accounts().generation();
        if entry.call.is_none() {
            self.check_unsigned(entry)?;
            own::own(&mut self.pass, self.findings, entry)?;
        }
        if let Some(number) = entry.call {
            let call = self.pass.evidence.run.call(number);
            match call.op {
                Op::Login { user, password } => {
                    self.check_unsigned(entry)?;
                    logins::login(&mut self.pass, self.findings, entry, call, user, password)?;
                }
                _ => self.request(entry, call)?,
            }
            if self.pass.model.accounts().generation() != generation {
                self.pass.changes.push(Change {
                    index,
                    call: number,
                });
                self.check_administrable(entry, call)?;
            }
        }
        if !self.pass.model.accounts().is_enabled() {
            self.pass.last_off = index;
        }
        state_after::compare(&self.pass, self.findings, entry)
    }

    /// The cluster's own entries and logins act for nobody (P8).
    fn check_unsigned(&mut self, entry: &Entry<'_>) -> Step {
        let user = &entry.applied.user;
        if user.is_empty() {
            return Ok(());
        }
        let index = entry.applied.index;
        let sentence =
            format!("the entry at index {index} names {user}, but no token came with it");
        let calls = entry.call.into_iter().collect();
        self.findings
            .violation(entry.seen.event, "P8", &sentence, calls);
        Err(Diverged)
    }

    /// Decides an entry that is no login, and compares the decision and the client's answer.
    fn request(&mut self, entry: &Entry<'_>, call: &Call<'_>) -> Step {
        let index = entry.applied.index;
        let caller = self.identify(entry, call)?;
        let (stamped, now) = (
            entry.applied.header_auth_revision,
            self.pass.model.accounts().revision(),
        );
        if stamped > now {
            let sentence = format!(
                "{} was stamped with auth revision {stamped}, but at index {index} the auth revision is {now}",
                describe::call(call)
            );
            self.findings
                .violation(entry.seen.event, "P8", &sentence, vec![call.number]);
            return Err(Diverged);
        }
        let reported = match reported(&entry.applied.decision) {
            Some(reported) => reported,
            None => return Err(strange(self.findings, entry, call)),
        };
        // Which members have started the model does not know, but who is told of it was allowed to ask.
        if reported == Err(Refusal::NotEnoughStarted) {
            let decided = self.pass.model.decide(caller, call.op);
            if decided.err().is_none_or(Refusal::is_about_members) {
                return Ok(());
            }
        }
        // A member deletes a waiter's key even if the token has expired. After these two refusals it tries again.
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
        let expected = self.pass.model.apply(index, caller, call.op);
        let decision = Verdicted {
            index,
            from_view: false,
            expected: expected.as_ref().map(|_| ()).map_err(|refusal| *refusal),
            reported,
        };
        if decision.expected != reported {
            let accusation = blame::decision(&self.pass, call, entry.seen, decision);
            self.findings.accuse(accusation);
            return Err(Diverged);
        }
        if reported.is_ok() && self.pass.needs_token(call) && !is_cleanup {
            let call = call.number;
            self.pass.uses.push(Use { call, index });
        }
        // An entry that was applied once too often answers nobody.
        let decisive = self.pass.evidence.log.decisive(call.number);
        if decisive.is_some_and(|decisive| decisive.applied.index == index)
            && let Some(accusation) =
                answers::compare(&self.pass, call, index, &as_told(caller, call, expected))
        {
            self.findings.accuse(accusation);
        }
        Ok(())
    }

    /// While auth is on, somebody can administer. The rules see to it; this is where they are held to it.
    fn check_administrable(&mut self, entry: &Entry<'_>, call: &Call<'_>) -> Step {
        if self.pass.model.accounts().is_administrable() {
            return Ok(());
        }
        let sentence = format!(
            "after {} at index {}, auth was on and nobody could administer: there was no user root with the role root",
            describe::call(call),
            entry.applied.index
        );
        self.findings
            .violation(entry.seen.event, "P16", &sentence, vec![call.number]);
        Err(Diverged)
    }

    /// Who asks: the entry must name the user of the token that was presented, and nobody else (P8).
    fn identify(&mut self, entry: &Entry<'_>, call: &Call<'_>) -> Result<Caller, Diverged> {
        let named = entry.applied.user.as_str();
        let wrong = match call.credential {
            None if named.is_empty() => return Ok(Caller::Anonymous),
            None => format!("names {named}, but no token was presented"),
            Some(login) => {
                let user = self.pass.evidence.run.named_by(login);
                let issued = self.pass.model.token(login).map_or(0, |token| token.index);
                if named == user {
                    return Ok(Caller::Bearer { login });
                }
                // A token is ignored where auth is off, and the member may have been there still.
                if named.is_empty() && self.may_ignore(call, login, issued) {
                    return Ok(Caller::Anonymous);
                }
                let named = if named.is_empty() { "nobody" } else { named };
                if call.token.is_none() {
                    format!("names {named}, but its client's certificate is {user}'s")
                } else {
                    format!("names {named}, but the token of login {login} is {user}'s")
                }
            }
        };
        let index = entry.applied.index;
        let sentence = format!(
            "the entry of {} at index {index} {wrong}",
            describe::call(call)
        );
        self.findings
            .violation(entry.seen.event, "P8", &sentence, vec![call.number]);
        Err(Diverged)
    }
}

impl Replay<'_, '_> {
    /// Whether a member that takes auth to be off may take the bearer of a token for nobody. It knows each simple token, which was
    /// `issued` at that index. A signed token says itself whom it names, unless it says nothing that a member believes; and that
    /// member may lag behind the login by any time.
    fn may_ignore(&self, call: &Call<'_>, login: u64, issued: u64) -> bool {
        let evidence = self.pass.evidence;
        if call.token.is_none() {
            return false; // A certificate names its owner whether auth is on or not.
        }
        let Some(signed) = evidence.run.signed.get(&login) else {
            return self.pass.last_off >= issued;
        };
        let seen = evidence.bounds.window(call.number).local_low;
        let then = evidence.log.entry(seen);
        let revision = then.map_or(0, |entry| entry.applied.auth_revision);
        signed.forged || signed.revision > revision || expiry::may_be_over(evidence, call)
    }
}

/// What a client is to be told of a decision: whoever presented a token and was taken for nobody must log in again.
fn as_told(
    caller: Caller,
    call: &Call<'_>,
    decided: Result<Reply, Refusal>,
) -> Result<Reply, Refusal> {
    let is_ignored = matches!(caller, Caller::Anonymous) && call.token.is_some();
    let names_nobody = matches!(call.op, Op::UserAdd { user, .. } if user.is_empty());
    match decided {
        Err(Refusal::UserEmpty) if is_ignored && !names_nobody => Err(Refusal::InvalidToken),
        decided => decided,
    }
}

/// A decision as a member reported it; `None` if the rules do not know it.
fn reported(decision: &str) -> Option<Result<(), Refusal>> {
    if decision == "ok" {
        return Some(Ok(()));
    }
    Refusal::from_message(decision).map(Err)
}
