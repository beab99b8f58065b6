//! Finds the removals of access that a history has tested.
//!
//! A removal is tested if the model refuses a recorded call or ends a stream, but would allow it without that removal.
//! Removals that each end the same access are left out together. The auth revision stays as it was, so an outdated JWT
//! tests nothing. The model is asked only whether the caller is authorised, not whether the request is valid.

use super::effects::{self, Effect, EffectKind};
use super::rights::{GUEST, Right, Rights};
use crate::facts::gatehouse::{ClientCall, ClientCallTable};
use crate::facts::timeline::Timeline;
use crate::model::{
    AuthAccounts, KeyRange, ReferenceModel, Refusal, TokenInvalidationCause, maintenance_role_for,
};
use crate::record::operations::{AccessEffect, access_effect, key_accesses};
use crate::record::{Grant, GrantKind, History, Op};
use crate::rules::v2::V2Replay;
use std::collections::{BTreeMap, BTreeSet};

/// Sets of call numbers.
#[derive(Debug, Default)]
pub struct TestedRemovals {
    /// The changes that have taken something away. That includes a grant that narrows a permission.
    pub removals: BTreeSet<u64>,
    /// The changes on which a refusal depends.
    pub tested: BTreeSet<u64>,
    /// The refused calls that would be allowed without some change after the set-up.
    pub refusals: BTreeSet<u64>,
}

/// Finds the removals on which the refusal of a call depends, or only that of the call `refused`. The changes of the set-up
/// and the calls in `kept` are never left out.
pub fn tested_removals(
    history: &History,
    kept: &BTreeSet<u64>,
    refused: Option<u64>,
) -> TestedRemovals {
    let timeline = Timeline::of(history);
    let calls = ClientCallTable::read(&timeline);
    let mut effects = effects::read(&timeline, &calls);
    effects.extend(v2_changes(&calls));
    effects.sort_by_key(|effect| effect.event);
    let denials = calls
        .calls
        .values()
        .filter(|it| refused.is_none_or(|number| it.number == number));
    let mut denials = Vec::from_iter(denials.filter_map(|call| Denial::of(call, &timeline)));
    denials.sort_by_key(|it| std::cmp::Reverse(it.call.sent));

    let mut sweep = Sweep {
        history,
        calls: &calls,
        kept,
        model: effects::initial_model(&timeline, &calls),
        rights: Default::default(),
        logins: BTreeMap::new(),
        all_tokens_ended: 0,
        refusals: BTreeSet::new(),
    };
    // Each denial is compared with the states from its request to its response, until one of them refuses it.
    let mut open = Vec::new();
    for effect in effects.iter().map(Some).chain([None]) {
        let event = effect.map_or(usize::MAX, |it| it.event);
        while let Some(mut denial) = denials.pop_if(|it| it.call.sent < event) {
            if !sweep.refuses(&mut denial) {
                open.push(denial);
            }
        }
        open.retain(|denial| denial.call.ended > event);
        if effect.is_some_and(|it| sweep.apply(it)) {
            open.retain_mut(|denial| !sweep.refuses(denial));
        }
    }
    let [v3, v2] = sweep.rights;
    TestedRemovals {
        removals: &v3.removals | &v2.removals,
        tested: &v3.tested | &v2.tested,
        refusals: sweep.refusals,
    }
}

/// The log does not name the calls of the v2 API, so only acknowledged changes count. A removal counts from its request on,
/// because only a recorded refusal can test it, and a grant from its response on.
fn v2_changes<'h>(calls: &ClientCallTable<'h>) -> impl Iterator<Item = Effect<'h>> {
    let v2_calls = calls.calls.values().filter(|it| is_v2(it.op) && it.is_ok());
    v2_calls.filter_map(|call| {
        let event = match access_effect(call.op) {
            AccessEffect::Removes | AccessEffect::Replaces => call.sent,
            AccessEffect::Grants => call.ended,
            AccessEffect::None => return None,
        };
        Some(Effect {
            event,
            index: 0,
            call: Some(call.number),
            kind: EffectKind::Request(call.op),
        })
    })
}

fn is_v2(op: &Op) -> bool {
    matches!(op, Op::V2 { .. })
}

fn is_about_token(error: Refusal) -> bool {
    matches!(error, Refusal::InvalidToken | Refusal::OldRevision)
}

struct Denial<'c, 'h> {
    call: &'c ClientCall<'h>,
    /// `None` for a stream that has failed because its member installed a snapshot, which may hide a removal.
    error: Option<Refusal>,
    /// Whether the call is a stream that was opened, and no state has allowed it yet.
    awaits_access: bool,
}

impl<'c, 'h> Denial<'c, 'h> {
    fn of(call: &'c ClientCall<'h>, timeline: &Timeline<'_>) -> Option<Self> {
        let error = call.denial();
        let watched = call.reply().and_then(|it| it.watched.as_ref());
        let has_failed = watched.is_some_and(|it| !it.left && it.ended.is_none())
            && timeline.has_snapshot_during(call);
        (error.is_some() || has_failed).then(|| Denial {
            call,
            error,
            awaits_access: call.is_ok(),
        })
    }
}

struct Sweep<'c, 'h> {
    history: &'h History,
    calls: &'c ClientCallTable<'h>,
    kept: &'c BTreeSet<u64>,
    model: ReferenceModel,
    /// Those of the v3 API, and of the v2 API.
    rights: [Rights<'h>; 2],
    /// The event at which each login has issued its token.
    logins: BTreeMap<u64, usize>,
    /// The last event that has ended all tokens, which no removal does.
    all_tokens_ended: usize,
    refusals: BTreeSet<u64>,
}

impl<'h> Sweep<'_, 'h> {
    /// Returns whether the effect can change an authorisation.
    fn apply(&mut self, effect: &Effect<'h>) -> bool {
        let epoch_floor = self.model.accounts().epoch_floor();
        effect.apply_to(&mut self.model);
        if self.model.accounts().epoch_floor() != epoch_floor {
            self.all_tokens_ended = effect.event;
        }
        let (EffectKind::Request(op), Some(call)) = (effect.kind, effect.call) else {
            return false;
        };
        if let Op::Login { .. } = op {
            self.logins.insert(call, effect.event);
        }
        let is_kept = self.kept.contains(&call) || self.calls.call(call).is_setup();
        self.rights[usize::from(is_v2(op))].apply(call, effect.event, op, is_kept);
        access_effect(op) != AccessEffect::None || op.is_about_leases()
    }

    /// Returns whether the present state refuses the call, and if so marks the removals without which it would not.
    fn refuses(&mut self, denial: &mut Denial<'_, 'h>) -> bool {
        let call = denial.call;
        let (user, since) = self.credential(call);
        let is_still_usable = self.would_stay_usable(denial, since);
        let rights = &mut self.rights[usize::from(is_v2(call.op))];
        let Some(enabled_by) = rights.enabled_by else {
            denial.awaits_access = false;
            return false;
        };
        let ended_since = since.filter(|since| rights.has_ended(user, *since));
        let is_lost = since.is_some_and(|since| rights.is_lost(user, since));
        if let Op::Login { .. } = call.op {
            if let Some(since) = ended_since.filter(|_| !is_lost) {
                rights.test_credential(user, since);
                self.refusals.insert(call.number);
            }
            return ended_since.is_some() || since.is_none();
        }

        let place = call.op.place();
        let op = self
            .model
            .keys()
            .with_leased_keys(place.as_ref().unwrap_or(call.op));
        let (held, ended): (Vec<_>, Vec<_>) = relevant_rights(rights, user, &op)
            .into_iter()
            .partition(|right| rights.is_held(right));
        let suffices = |restored: &[Right<'h>]| allows(&[&held, restored].concat(), user, &op);
        let is_about_token = denial.error.map_or(ended_since.is_some(), is_about_token);
        let lacks_password = matches!(call.op, Op::V2 { user, .. } if !user.is_empty())
            && since.is_none_or(|_| ended_since.is_some());
        let is_allowed = ended_since.is_none() && !lacks_password && suffices(&[]);
        denial.awaits_access &= !is_allowed;
        let is_refused = !denial.awaits_access
            && if is_about_token {
                ended_since.is_some()
            } else {
                lacks_password || !suffices(&[])
            };
        // The model does not know every reason for which a token or a stream ends.
        if is_refused || denial.error.is_some() && (is_about_token || call.is_ok()) {
            rights.tested.insert(enabled_by);
            let is_change = !self.calls.call(enabled_by).is_setup();
            self.refusals.extend(is_change.then_some(call.number));
        }
        if is_refused && is_still_usable && !is_lost && suffices(&ended) {
            self.refusals.insert(call.number);
            if let Some(since) = ended_since.filter(|_| is_about_token || lacks_password) {
                rights.test_credential(user, since);
            }
            rights.test_needed(ended, suffices);
        }
        is_refused
    }

    /// Returns the user for whom `call` acts, and the event at which it got the password or the token that the call
    /// presents.
    fn credential(&self, call: &ClientCall<'h>) -> (&'h str, Option<usize>) {
        let rights = &self.rights[usize::from(is_v2(call.op))];
        match call.op {
            Op::Login { user, password } | Op::V2 { user, password, .. } if !user.is_empty() => {
                (user, rights.password_set(user, password))
            }
            _ => {
                let jwt = call.token.and_then(|it| self.calls.signed.get(&it));
                // A client can sign a JWT itself. One from a provider outlives a password.
                let signed = jwt.filter(|it| !it.is_from_provider());
                let signed = signed.map(|it| self.calls.call(it.call).sent);
                let issued = call.token.and_then(|it| self.logins.get(&it).copied());
                (self.calls.user_of(call), issued.or(signed))
            }
        }
    }

    /// Whether the credential from the event `since` would serve for the call if no change had ended it.
    fn would_stay_usable(&self, denial: &Denial<'_, 'h>, since: Option<usize>) -> bool {
        let call = denial.call;
        if let Op::V2 { user, .. } = call.op {
            return user.is_empty() || since.is_some();
        }
        let login = call
            .token
            .filter(|_| denial.error == Some(Refusal::InvalidToken));
        let Some((login, token)) = login.and_then(|it| Some((it, self.model.token(it)?))) else {
            return !denial.error.is_some_and(is_about_token);
        };
        let header = &self.history.header;
        let expires_us = match self.calls.signed.get(&login) {
            Some(jwt) => u64::try_from(jwt.expires_us).unwrap_or(0),
            // etcd's log does not show when a token expires.
            None if header.etcd.is_some() => {
                self.calls.call(login).sent_us + 1_000 * header.tokens.ttl_ms
            }
            None => u64::MAX,
        };
        let cause = token.invalidation.map(|it| it.cause);
        // An auth revision is compared only at the start of a call.
        let has_begun = call.is_ok() || matches!(call.op, Op::Lock { .. } | Op::Campaign { .. });
        since > Some(self.all_tokens_ended)
            && call.ended_us < expires_us
            && cause.is_none_or(|it| it == TokenInvalidationCause::EpochChanged)
            && (has_begun || !self.model.is_outdated(token, call.op))
    }
}

/// Returns the present and the former rights of `user` that can matter for `op`.
fn relevant_rights<'h>(rights: &Rights<'h>, user: &'h str, op: &Op) -> Vec<Right<'h>> {
    let accesses = key_accesses(op);
    let ranges = Vec::from_iter(
        accesses
            .iter()
            .map(|it| KeyRange::new(it.key, it.range_end)),
    );
    let is_relevant = |right: &Right<'_>| match *right {
        Right::Keys { key, range_end, .. } if !is_v2(op) => {
            let granted = KeyRange::new(key, range_end);
            ranges.iter().any(|range| range.touches(&granted))
        }
        _ => true,
    };
    let mut relevant = Vec::from_iter(Some(Right::User(user)).filter(|it| rights.has_existed(it)));
    for role in rights.roles_of(user) {
        let before = relevant.len();
        relevant.extend(rights.keys_of(role).filter(is_relevant));
        let is_named = matches!(op, Op::RoleGet { role: read } if read == role);
        let has_power = role == "root" || maintenance_role_for(op) == Some(role) || is_named;
        if relevant.len() > before || has_power {
            relevant.push(Right::Role { user, role });
        }
    }
    if is_v2(op) {
        relevant.extend(rights.keys_of(GUEST));
    }
    relevant
}

/// Whether the model authorises `user` to send `op` in a state that has only `rights`.
fn allows(rights: &[Right<'_>], user: &str, op: &Op) -> bool {
    let exists = rights.contains(&Right::User(user));
    let roles = rights.iter().filter_map(|right| match *right {
        Right::Role { role, .. } => Some(role),
        _ => None,
    });
    let grants = rights.iter().filter_map(|right| match *right {
        Right::Keys {
            role,
            key,
            range_end,
            is_write,
        } => {
            let kind = [GrantKind::Read, GrantKind::Write][usize::from(is_write)];
            let key = key.into();
            let range_end = range_end.into();
            let grant = Grant {
                kind,
                key,
                range_end,
            };
            Some((role, grant))
        }
        _ => None,
    });
    if is_v2(op) {
        return V2Replay::permits(exists.then_some(user), roles, grants, op);
    }
    exists && AuthAccounts::of_user(user, roles, grants).may(user, op)
}
