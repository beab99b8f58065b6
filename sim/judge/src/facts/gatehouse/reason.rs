//! Asks the model for the reason of its decision about a call.
//!
//! The reason is the latest change that ended or gave the call's credential or its covering grant. If there is none, it is
//! the key that no grant covers. Enabling authentication is the reason only for a call without a credential.

use super::pass::{AuthChange, RaftLogReplayState};
use super::{ClientCall, credential_end, describe};
use crate::model::{AuthAccounts, KeyRange, Refusal, required_access};
use crate::record::key_bytes::escaped;
use crate::record::{Op, words};
use crate::subjects::{Reason, ReasonKind, Subjects};
use std::cmp::Reverse;
use std::ops::Range;

const ALWAYS: Range<u64> = 0..u64::MAX;

/// A reason, as a finding needs it.
#[derive(Clone, Debug)]
pub(crate) struct Explanation {
    pub(crate) reason: Reason,
    /// The log index from which the reason holds.
    pub(crate) index: Option<u64>,
    /// The call that enabled auth, if that came after the reason.
    enabled_by: Option<u64>,
    /// A clause that can follow "but".
    pub(crate) text: String,
    /// The calls that the clause mentions.
    pub(crate) calls: Vec<u64>,
    /// See [`Subjects::fitting_states`].
    pub(crate) fitting_states: Vec<Range<u64>>,
}

impl Explanation {
    fn new(kind: ReasonKind, change: Option<AuthChange>, text: String) -> Explanation {
        let call = change.map(|it| it.call);
        Explanation {
            reason: Reason {
                kind,
                call,
                key: None,
            },
            index: change.map(|it| it.index),
            enabled_by: None,
            text,
            calls: Vec::from_iter(call),
            fitting_states: Vec::new(),
        }
    }

    fn fitting(self, fitting_states: Vec<Range<u64>>) -> Explanation {
        Explanation {
            fitting_states,
            ..self
        }
    }

    /// Adds the reason to `subjects`, and returns its clause.
    pub(crate) fn add_to(self, subjects: &mut Subjects) -> String {
        subjects.calls.extend(self.calls);
        subjects.reason = Some(self.reason);
        subjects.fitting_states = self.fitting_states;
        self.text
    }

    /// Adds how long after the change was acknowledged `call` was allowed.
    pub(crate) fn with_use_by(
        self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
    ) -> Explanation {
        let entry = pass.evidence.log.deciding_entry(call.number);
        let decided_us = entry.map_or(call.last_served_us, |it| it.first_applied.at_us);
        self.with_use(pass, call.sent_us, decided_us)
    }

    /// Adds that time for an access that began at `began_us` and worked at `used_us`.
    pub(crate) fn with_use(
        mut self,
        pass: &RaftLogReplayState<'_>,
        began_us: u64,
        used_us: u64,
    ) -> Explanation {
        let since = self.enabled_by.or(self.reason.call);
        if let Some(change) = since.map(|it| pass.evidence.run.call(it)) {
            let number = change.number;
            self.text += &if change.is_ok() && change.ended_us <= began_us {
                let time = words::seconds(used_us.saturating_sub(change.ended_us));
                format!("; the access still worked {time} after call {number} was acknowledged")
            } else {
                format!("; call {number} had not been acknowledged when this access began")
            };
        }
        self
    }
}

/// The auth changes up to a log index.
pub(crate) struct AuthChanges<'p, 'e> {
    pass: &'p RaftLogReplayState<'e>,
    index: u64,
    /// The state after each of them.
    states: Vec<(AuthChange, AuthAccounts)>,
}

impl<'p, 'e> AuthChanges<'p, 'e> {
    pub(crate) fn until(pass: &'p RaftLogReplayState<'e>, index: u64) -> Self {
        let mut accounts = AuthAccounts::default();
        let changes = pass.changes.iter().take_while(|it| it.index <= index);
        let states = Vec::from_iter(changes.map(|change| {
            accounts.perform(pass.evidence.run.call(change.call).op);
            (*change, accounts.clone())
        }));
        AuthChanges {
            pass,
            index,
            states,
        }
    }

    /// Returns the latest change that made `holds` true or false. Before the first change, it counts as false.
    fn last_change_of(&self, holds: impl Fn(&AuthAccounts) -> bool) -> Option<AuthChange> {
        let mut before = false;
        let changes = self
            .states
            .iter()
            .filter(|(_, it)| std::mem::replace(&mut before, holds(it)) != before);
        changes.last().map(|(change, _)| *change)
    }

    /// Returns the log indexes that `select` returns for their own state.
    fn indexes(&self, select: impl Fn(&AuthAccounts) -> Option<Range<u64>>) -> Vec<Range<u64>> {
        let initial = AuthAccounts::default();
        let states = self.states.iter().map(|(change, it)| (change.index, it));
        let ends = states
            .clone()
            .map(|(start, _)| start)
            .chain([self.index.saturating_add(1)]);
        let selected = [(0, &initial)]
            .into_iter()
            .chain(states)
            .zip(ends)
            .filter_map(|((start, accounts), end)| {
                select(accounts).map(|it| it.start.max(start)..it.end.min(end))
            });
        selected.filter(|it| !it.is_empty()).collect()
    }

    /// Returns the request for which `call` needs permission.
    fn accesses(&self, call: &ClientCall<'_>) -> Op {
        let place = call.op.place();
        self.pass
            .model
            .keys()
            .with_leased_keys(place.as_ref().unwrap_or(call.op))
            .into_owned()
    }

    fn describe(&self, change: AuthChange) -> String {
        describe::change(self.pass.evidence.run.call(change.call), change.index)
    }

    /// Explains why the model rejects `call` with `refusal`, which is about its credential or its permissions.
    pub(crate) fn why_refused(&self, call: &ClientCall<'_>, refusal: Refusal) -> Explanation {
        let pass = self.pass;
        let user = pass.evidence.run.user_of(call);
        let op = &self.accesses(call);
        let end = call.token.map(|login| {
            (
                login,
                credential_end::of_token(pass, call, login, self.index),
            )
        });
        let end = end.filter(|(_, end)| match refusal {
            // A member ignores a token while auth is off, which has ended the tokens before it.
            Refusal::UserEmpty => end.index.is_some(),
            refusal => refusal == Refusal::InvalidToken,
        });
        let mut valid = call
            .token
            .and_then(|it| pass.model.token(it))
            .map_or(ALWAYS, |it| it.index..u64::MAX);
        let mut reasons = Vec::from_iter(end.map(|(login, end)| {
            valid.end = end.index.unwrap_or(0);
            let kind = end.index.map_or(ReasonKind::CredentialNeverValid, |_| {
                ReasonKind::CredentialEnded
            });
            let mut it = Explanation::new(kind, None, end.text);
            (it.reason.call, it.index) = (end.call, end.index);
            it.calls.extend([login].into_iter().chain(end.call));
            it
        }));
        reasons.extend(
            self.missing_access(call, user, op)
                .filter(|_| !user.is_empty()),
        );
        reasons.sort_by_key(|it| Reverse(it.index));
        let mut reasons = reasons.into_iter();
        let mut first = reasons.next().unwrap_or_else(|| self.no_credential(call));
        if let Some(other) =
            reasons.find(|it| it.reason.kind != ReasonKind::NoGrant && it.index != first.index)
        {
            first.text += &format!(", and {}", other.text);
            first.calls.extend(other.calls);
        }
        let enabling = self.last_change_of(AuthAccounts::is_enabled);
        if let Some(change) =
            enabling.filter(|it| first.index.is_some_and(|index| index < it.index))
        {
            first.text += &format!(", and auth had been on since call {}", change.call);
            first.enabled_by = Some(change.call);
        }
        let is_anonymous = first.reason.kind == ReasonKind::NoCredential;
        first.fitting(self.indexes(|it| {
            if it.is_enabled() {
                (!is_anonymous && it.admits(user, op)).then(|| valid.clone())
            } else {
                Some(ALWAYS)
            }
        }))
    }

    fn no_credential(&self, call: &ClientCall<'_>) -> Explanation {
        let change = self.last_change_of(AuthAccounts::is_enabled);
        let lack = call
            .credential
            .map_or("it had no credential", |_| "its credential was ignored");
        let cause = change.map_or_else(String::new, |it| {
            format!(", and {} had made one necessary", self.describe(it))
        });
        Explanation::new(ReasonKind::NoCredential, change, format!("{lack}{cause}"))
    }

    /// Returns an access that `op` needs and `user` has never had, or else the one that ended last.
    fn missing_access(&self, call: &ClientCall<'_>, user: &str, op: &Op) -> Option<Explanation> {
        let (_, accounts) = self.states.last().filter(|(_, it)| !it.admits(user, op))?;
        let explain = |end: Option<AuthChange>, access: String| match end {
            Some(change) => {
                let text = format!("{} had ended {user}'s {access}", self.describe(change));
                Explanation::new(ReasonKind::GrantEnded, end, text)
            }
            None => {
                let text = match accounts.user(user) {
                    Some(_) => format!("none of {user}'s roles has ever granted {access}"),
                    None => format!("there is no user {user}"),
                };
                Explanation::new(ReasonKind::NoGrant, None, text)
            }
        };
        let own = required_access::of(call.op.place().as_ref().unwrap_or(call.op));
        let is_election = matches!(call.op, Op::Leader { .. } | Op::Observe { .. });
        let keys = required_access::lacking(accounts, user, op)
            .into_iter()
            .filter_map(|need| {
                let key = accounts.first_uncovered(user, need.to_write, &need.key_range)?;
                let origin = match escaped(&key) {
                    key if !is_election && !own.iter().any(|it| it.key_range == need.key_range) => {
                        format!("{key}, a key of the lease")
                    }
                    _ if !need.key_range.has_key_before(&key) => need.keys,
                    key => format!("{key}, which is in the range {}", need.keys),
                };
                let end = self
                    .last_change_of(|it| it.allows(user, need.to_write, &KeyRange::new(&key, "")));
                let mut it = explain(
                    end,
                    format!(
                        "{} access to {origin}",
                        if need.to_write { "write" } else { "read" }
                    ),
                );
                it.reason.key = Some((key, need.to_write));
                Some(it)
            });
        keys.min_by_key(|it| it.index.map(Reverse)).or_else(|| {
            let end = self.last_change_of(|it| it.admits(user, op));
            Some(explain(
                end,
                format!("access to the call {}", words::op_name(op)),
            ))
        })
    }

    /// Explains why the model does not deny `call` for a lack of permissions.
    pub(crate) fn why_allowed(&self, call: &ClientCall<'_>) -> Explanation {
        let user = self.pass.evidence.run.user_of(call);
        let op = &self.accesses(call);
        let may = |it: &AuthAccounts| it.admits(user, op);
        let explanation = if self.states.last().is_some_and(|(_, it)| it.is_enabled()) {
            let change = self
                .last_change_of(may)
                .filter(|_| !may(&AuthAccounts::default()));
            let text = change.map_or("it needs no permission".to_owned(), |it| {
                format!(
                    "{} had given {user} the access that it needs",
                    self.describe(it)
                )
            });
            Explanation::new(ReasonKind::Granted, change, text)
        } else {
            let change = self.last_change_of(AuthAccounts::is_enabled);
            let since = change.map(|it| format!(" since {}", self.describe(it)));
            Explanation::new(
                ReasonKind::AuthOff,
                change,
                format!("auth was off{}", since.unwrap_or_default()),
            )
        };
        explanation.fitting(self.indexes(|it| (it.is_enabled() && !may(it)).then_some(ALWAYS)))
    }

    /// Explains why the model accepts or rejects the `password` of `user`.
    pub(crate) fn of_password(&self, user: &str, password: &str) -> Explanation {
        let is_right = |it: &AuthAccounts| it.is_password(user, password);
        let is_valid = self.states.last().is_some_and(|(_, it)| is_right(it));
        let change = self.last_change_of(is_right);
        let (kind, text) = match change.map(|it| self.describe(it)) {
            Some(by) if is_valid => (
                ReasonKind::CredentialValid,
                format!("{by} had made `{password}` {user}'s password"),
            ),
            Some(by) => (
                ReasonKind::CredentialEnded,
                format!("{by} had ended {user}'s password `{password}`"),
            ),
            None => (
                ReasonKind::CredentialNeverValid,
                format!("`{password}` had never been {user}'s password"),
            ),
        };
        let fits = |it: &AuthAccounts| (is_right(it) != is_valid).then_some(ALWAYS);
        Explanation::new(kind, change, text).fitting(self.indexes(fits))
    }
}

/// Returns a remark with the reason why the model rejects `call` at a log index, and adds that reason to `subjects`.
pub(crate) fn remark_on_refusal(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    (index, refusal): (u64, Refusal),
    subjects: &mut Subjects,
) -> String {
    format!(
        "; {}",
        AuthChanges::until(pass, index)
            .why_refused(call, refusal)
            .add_to(subjects)
    )
}

/// Explains why the model accepts the token of `call`.
pub(crate) fn of_valid_token(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
) -> Option<Explanation> {
    let login = call.token?;
    let index = pass.model.token(login)?.index;
    let text = format!("its token from call {login} was valid, and nothing had ended it");
    let change = AuthChange { index, call: login };
    Some(
        Explanation::new(ReasonKind::CredentialValid, Some(change), text)
            .fitting(Vec::from_iter(Some(0..index))),
    )
}
