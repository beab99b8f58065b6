//! Finds out whether calls that got no decision can explain the answer to another call.
//!
//! The model replays the history three times: as the log has it, with each lost call taking effect when it was sent, and
//! with none taking effect. Refused calls are tried again in each replay, so a lost call can also act through them.

use super::effects::{self, Effect};
use crate::facts::gatehouse::{ClientCall, ClientCallTable};
use crate::facts::timeline::Timeline;
use crate::model::{Caller, ReferenceModel, Refusal};
use crate::record::calls::planned_name;
use crate::record::operations::is_read;
use crate::record::{History, Op};
use crate::rules::v2::V2Replay;
use std::collections::{BTreeMap, BTreeSet};

/// The model's answer to a call. In the v2 API, every error but a denial is `KeyNotFound`.
type Answer = Result<(), Refusal>;

const PREFIXES_MAX: usize = 4;

/// The calls of a history whose outcome is unknown, or whose member was unavailable.
pub struct LostCalls<'h> {
    history: &'h History,
    calls: ClientCallTable<'h>,
    effects: Vec<Effect<'h>>,
    initial: ReferenceModel,
    lost: Vec<u64>,
}

enum Action<'a, 'h> {
    Apply(&'a Effect<'h>),
    /// Executes the call if the model accepts it.
    Try(&'a ClientCall<'h>),
    /// Begins to collect answers.
    Send,
}

#[derive(Clone, Copy, PartialEq)]
enum Fate {
    TakesEffect,
    HasNoEffect,
}

impl<'h> LostCalls<'h> {
    /// Indexes `history`.
    pub fn of(history: &'h History) -> Self {
        let timeline = Timeline::of(history);
        let calls = ClientCallTable::read(&timeline);
        let lost = calls.calls.values().filter(|it| it.is_lost());
        LostCalls {
            history,
            lost: lost.map(|it| it.number).collect(),
            effects: effects::read(&timeline, &calls),
            initial: effects::initial_model(&timeline, &calls),
            calls,
        }
    }

    /// Returns a lost call with whose other fate the model may give the call `number` an answer that `is_expected`.
    pub fn explaining(&self, number: u64, is_expected: impl Fn(&Answer) -> bool) -> Option<u64> {
        let call = self.calls.call(number);
        let earlier = self.lost.iter().map(|it| self.calls.call(*it));
        let earlier =
            Vec::from_iter(earlier.filter(|it| it.sent < call.ended && it.number != number));
        let first = earlier.first()?;
        // The model has no answer for a member that is unavailable.
        if call.is_lost() {
            return Some(first.number);
        }
        let logged = self.answers(call, &[], Fate::HasNoEffect);
        let explains = |count: usize| {
            let changed = [Fate::TakesEffect, Fate::HasNoEffect];
            let changed = changed.map(|fate| self.answers(call, &earlier[..count], fate));
            changed.iter().any(|it| *it != logged) && changed.iter().flatten().any(&is_expected)
        };
        // A later lost call can undo an earlier one, so the first few are tried before all together.
        let mut counts = (1..earlier.len()).take(PREFIXES_MAX).chain([earlier.len()]);
        let counts = Vec::from_iter(1..counts.find(|it| explains(*it))?);
        Some(earlier[counts.partition_point(|it| !explains(*it))].number)
    }

    /// Whether the model refuses the call `number` at some time while it is open.
    pub fn is_refused(&self, number: u64) -> bool {
        let answers = self.answers(self.calls.call(number), &[], Fate::HasNoEffect);
        answers.iter().any(Result::is_err)
    }

    /// Returns the answers that the model gives while `call` is open, if all of `lost` have this `fate`.
    fn answers(
        &self,
        call: &ClientCall<'h>,
        lost: &[&ClientCall<'h>],
        fate: Fate,
    ) -> BTreeSet<Answer> {
        let changed = BTreeSet::from_iter(lost.iter().map(|it| it.number).chain([call.number]));
        // A lost call can be a renewal, or can have held up the client of `call` until something expired.
        let done = || lost.iter().filter(|_| fate == Fate::TakesEffect);
        let renewal = done().find(|it| it.op.is_about_leases());
        let own = done().filter(|it| planned_name(it.client) == planned_name(call.client));
        let held_us = own.fold(0, |sum, it| (it.ended_us - it.sent_us).saturating_add(sum));
        let effects = self.effects.iter().filter(|it| {
            let expired_us = self.history.events[it.event].at_us;
            let is_late = it.is_expiry()
                && (renewal.is_some_and(|renewal| renewal.sent < it.event)
                    || expired_us < call.sent_us && call.sent_us - expired_us < held_us);
            !is_late && it.call.is_none_or(|number| !changed.contains(&number))
        });
        let mut actions = Vec::from_iter(effects.map(|it| (it.event, Action::Apply(it))));
        for other in self.calls.calls.values().filter(|it| !is_read(it.op)) {
            let is_v2 = matches!(other.op, Op::V2 { .. });
            if !other.is_lost() && (other.is_refused() || is_v2) {
                actions.push((other.ended, Action::Try(other)));
            } else if fate == Fate::TakesEffect
                && other.is_lost()
                && changed.contains(&other.number)
            {
                actions.push((other.sent, Action::Try(other)));
            }
        }
        actions.push((call.sent, Action::Send));
        actions.retain(|(event, _)| *event < call.ended);
        actions.sort_by_key(|(event, _)| *event);

        let mut replay = Replay {
            calls: &self.calls,
            model: self.initial.clone(),
            v2: V2Replay::default(),
            index: 1,
            logins: BTreeMap::new(),
        };
        let mut answers = BTreeSet::new();
        for (event, action) in actions {
            match action {
                Action::Apply(effect) => {
                    replay.index = effect.index.max(1);
                    effect.apply_to(&mut replay.model);
                }
                Action::Try(other) => replay.execute(other),
                Action::Send => {}
            }
            answers.extend((event >= call.sent).then(|| replay.decide(call)));
        }
        answers
    }
}

struct Replay<'c, 'h> {
    calls: &'c ClientCallTable<'h>,
    model: ReferenceModel,
    v2: V2Replay,
    index: u64,
    /// Each client's last login that has returned no token, but has succeeded in this replay.
    logins: BTreeMap<&'h str, u64>,
}

impl<'h> Replay<'_, 'h> {
    fn caller(&self, call: &ClientCall<'h>) -> Caller {
        match self.logins.get(planned_name(call.client)) {
            Some(&login) if call.token < Some(login) => Caller::Bearer { login },
            _ => call.caller(),
        }
    }

    fn decide(&self, call: &ClientCall<'h>) -> Answer {
        match call.op {
            Op::V2 { .. } => self.v2.clone().execute(call.op, self.calls.user_of(call)),
            Op::Login { user, password } => {
                let error = self.model.accounts().login_error(user, password);
                error.map_or(Ok(()), Err)
            }
            op => self.model.decide(self.caller(call), op),
        }
    }

    fn execute(&mut self, call: &ClientCall<'h>) {
        if self.decide(call).is_err() {
            return;
        }
        match call.op {
            Op::V2 { .. } => _ = self.v2.execute(call.op, self.calls.user_of(call)),
            // Like a certificate, this token never ends.
            Op::Login { user, .. } => {
                self.model.register_certificate(call.number, user);
                self.logins.insert(planned_name(call.client), call.number);
            }
            op => {
                _ = self
                    .model
                    .perform(self.index, op.place().as_ref().unwrap_or(op))
            }
        }
    }
}
