//! Finds the calls, members and log indexes that a verdict is about.

use gatehouse_judge::record::{
    Annotation, AnnotationKind, History, HistoryEventKind, IssuedJwt, Op, Outcome,
};
use gatehouse_judge::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};

const CALLS_MAX: usize = 6;

/// Number of earlier calls that are shown for a response with wrong keys, or for a verdict about one call.
const EARLIER_CALLS_MAX: usize = 3;

pub(super) struct Call<'h> {
    pub(super) client: &'h str,
    pub(super) member: u64,
    pub(super) op: &'h Op,
    pub(super) token: Option<u64>,
    /// The user in the client's certificate.
    pub(super) certificate: Option<&'h str>,
    returned_us: u64,
    is_refused: bool,
}

#[derive(Default)]
pub(super) struct Subjects<'h> {
    /// All calls of the history.
    pub(super) calls: BTreeMap<u64, Call<'h>>,
    has_jwts: bool,
    /// The JWTs that clients signed themselves, by the number that identifies them.
    pub(super) own_jwts: BTreeMap<u64, &'h IssuedJwt>,
    /// The first call that the verdict's sentence, or else its list of calls, names.
    pub(super) blamed: Option<u64>,
    pub(super) named_calls: BTreeSet<u64>,
    /// The members that the verdict names, and those that received the named calls. The first is the blamed one.
    pub(super) members: Vec<u64>,
    pub(super) indexes: BTreeSet<u64>,
    /// The time that the verdict gives in milliseconds, if it does.
    pub(super) failed_at_us: Option<u64>,
    /// The first difference between memory and store at one of `members`.
    pub(super) inconsistency: Option<&'h Annotation>,
    /// Whether the blamed call has no token, but ran as the user of an earlier call.
    pub(super) has_user_of_earlier_call: bool,
}

impl<'h> Subjects<'h> {
    pub(super) fn new(history: &'h History, verdict: &Verdict) -> Subjects<'h> {
        let sentence = &verdict.sentence;
        let is_member = |number: &u64| (1..=history.header.members).contains(number);
        let mut subjects = Subjects {
            calls: index_calls(history),
            members: numbers_after("n", sentence).filter(is_member).collect(),
            // The index of a state only says how far a member was.
            indexes: &BTreeSet::from_iter(numbers_after("index ", sentence))
                - &numbers_after("state at index ", sentence).collect(),
            failed_at_us: numbers_after("at ", sentence)
                .find(|ms| sentence.contains(&format!("at {ms} ms")))
                .map(|ms| ms.saturating_add(1).saturating_mul(1_000)),
            ..Subjects::default()
        };
        // A member checks itself at arbitrary indexes.
        if sentence.contains("storage check at index") {
            subjects.indexes.clear();
        }
        for event in &history.events {
            if let HistoryEventKind::Signed(jwt) = &event.what {
                subjects.has_jwts = true;
                if !subjects.is_login(jwt.call) {
                    subjects.own_jwts.insert(jwt.call, jwt);
                }
            }
        }
        let mentioned = numbers_after("call ", sentence).chain(numbers_after("login ", sentence));
        for number in numbers_after("call ", sentence)
            .take(1)
            .chain(verdict.calls.iter().copied())
            .chain(mentioned)
        {
            subjects.name(number);
        }
        for revision in numbers_after("of revision ", sentence)
            .take(1)
            .filter(|_| !sentence.contains("the model returns"))
        {
            writer_of(history, revision)
                .into_iter()
                .for_each(|number| subjects.name(number));
        }
        let writes = disputed_keys(sentence).map(|keys| subjects.last_writes(&keys));
        for number in writes
            .into_iter()
            .find(|writes| !writes.is_empty())
            .unwrap_or_default()
        {
            subjects.name(number);
        }
        let mut differences = annotations(history, AnnotationKind::Inconsistency);
        subjects.inconsistency = differences.find(|found| subjects.members.contains(&found.member));
        if let Some(found) = subjects.inconsistency.filter(|_| subjects.blamed.is_none()) {
            subjects.indexes = numbers_after("index ", &found.description).collect();
        }
        if let Some(number) = subjects.earlier_call_of_same_user(history) {
            subjects.has_user_of_earlier_call = true;
            subjects.name(number);
        }
        // Otherwise the verdict is about what became of the call later, or has found that its member lagged.
        if sentence.contains("call ") && !sentence.contains("was issued at index") {
            for number in subjects.earlier_calls_on_same_object() {
                subjects.name(number);
            }
        }
        subjects
    }

    fn name(&mut self, number: u64) {
        // The call that identifies such a JWT only fetched the auth revision.
        if self.blamed.is_some() && self.own_jwts.contains_key(&number) {
            return;
        }
        if let Some(call) = self
            .calls
            .get(&number)
            .filter(|_| self.named_calls.len() < CALLS_MAX)
        {
            self.blamed.get_or_insert(number);
            self.named_calls.insert(number);
            self.members.push(call.member);
        }
    }

    pub(super) fn is_login(&self, number: u64) -> bool {
        self.calls
            .get(&number)
            .is_some_and(|call| matches!(call.op, Op::Login { .. }))
    }

    pub(super) fn named_call(&self, number: u64) -> Option<&Call<'h>> {
        self.calls
            .get(&number)
            .filter(|_| self.named_calls.contains(&number))
    }

    /// If the blamed call has no token but its log entry names a user, returns the last call with that user's token that
    /// the same member proposed before.
    fn earlier_call_of_same_user(&self, history: &History) -> Option<u64> {
        let blamed = self.blamed?;
        let call = Some(&self.calls[&blamed])
            .filter(|call| call.token.is_none() && call.certificate.is_none())?;
        let (mut proposals, mut users) = (Vec::new(), BTreeMap::new());
        for event in &history.events {
            match &event.what {
                HistoryEventKind::Proposed {
                    member,
                    call: number,
                    request_id,
                    ..
                } if *member == call.member => proposals.push((*number, *request_id)),
                HistoryEventKind::Applied(entry) if !entry.user.is_empty() => {
                    users.insert(entry.request_id, entry.user.as_str());
                }
                _ => {}
            }
        }
        let mut earlier = proposals.iter().rev();
        let user = users.get(&earlier.find(|(number, _)| *number == blamed)?.1)?;
        let (number, _) = earlier.find(|(number, request_id)| {
            let has_token = self
                .calls
                .get(number)
                .is_some_and(|call| call.token.is_some());
            has_token && users.get(request_id) == Some(user)
        })?;
        Some(*number)
    }

    /// If the verdict names no other cause than a login, returns the last calls between that login and the blamed call
    /// that concern the same user, role or lock as one of the two.
    fn earlier_calls_on_same_object(&self) -> Vec<u64> {
        let Some(blamed) = self.blamed else {
            return Vec::new();
        };
        let mut others = self.named_calls.iter().filter(|number| **number != blamed);
        let first = match (others.next(), others.next()) {
            (None, _) if !self.is_login(blamed) => 0,
            (Some(login), None) if *login < blamed && self.is_login(*login) => login + 1,
            _ => return Vec::new(),
        };
        let named = self.named_calls.iter().map(|number| self.calls[number].op);
        let shared = BTreeSet::from_iter(named.filter_map(object));
        let earlier = self.calls.range(first..blamed).rev().filter(|(_, call)| {
            // A login can only evict a simple token. A lock call matters from the time at which it was sent.
            let can_matter = match (call.op, object(call.op)) {
                (_, Some(("lock", _))) => true,
                (Op::Login { .. }, _) if self.has_jwts || !self.calls[&blamed].is_refused => false,
                _ => call.returned_us <= self.calls[&blamed].returned_us,
            };
            can_matter
                && !call.is_refused
                && object(call.op).is_some_and(|object| shared.contains(&object))
        });
        let numbers = earlier.map(|(number, _)| *number);
        numbers.take(EARLIER_CALLS_MAX).collect()
    }

    /// Returns the last calls before the blamed one that may have written one of `keys`.
    fn last_writes(&self, keys: &BTreeSet<&str>) -> Vec<u64> {
        let earlier = self.calls.range(..self.blamed.unwrap_or_default()).rev();
        let writes = earlier.filter(|(_, call)| !call.is_refused && writes_any(call.op, keys));
        writes
            .map(|(number, _)| *number)
            .take(EARLIER_CALLS_MAX)
            .collect()
    }
}

/// Returns the call whose log entry created the key-value revision `revision`.
fn writer_of(history: &History, revision: u64) -> Option<u64> {
    let events = || history.events.iter().map(|event| &event.what);
    let request = events().find_map(|event| match event {
        HistoryEventKind::Applied(entry) if u64::try_from(entry.kv_revision) == Ok(revision) => {
            Some(entry.request_id)
        }
        _ => None,
    })?;
    events().find_map(|event| match event {
        HistoryEventKind::Proposed {
            call, request_id, ..
        } if *request_id == request => Some(*call),
        _ => None,
    })
}

fn index_calls(history: &History) -> BTreeMap<u64, Call<'_>> {
    let (mut calls, mut certificates) = (BTreeMap::new(), BTreeMap::new());
    for event in &history.events {
        match &event.what {
            HistoryEventKind::Certified { client, user } => {
                certificates.insert(client.as_str(), user.as_str());
            }
            HistoryEventKind::Invoke {
                call,
                client,
                member,
                op,
                token,
            } => {
                let (client, member) = (client.as_str(), *member);
                calls.insert(
                    *call,
                    Call {
                        client,
                        member,
                        op,
                        token: *token,
                        certificate: certificates.get(client).copied(),
                        returned_us: u64::MAX,
                        is_refused: false,
                    },
                );
            }
            HistoryEventKind::Return { call, outcome } => {
                if let Some(call) = calls.get_mut(call) {
                    call.returned_us = event.at_us;
                    call.is_refused = matches!(outcome, Outcome::Refused { .. });
                }
            }
            _ => {}
        }
    }
    calls
}

/// Returns the words, and so the keys, of "returned A, but at index N the model returns B": those that only one side has,
/// and those of both sides. Of a pair `key=value`, that is the key.
fn disputed_keys(sentence: &str) -> [BTreeSet<&str>; 2] {
    let (observed, expected) = sentence.split_once("the model returns").unwrap_or_default();
    let observed = observed.rsplit(" returned ").next().unwrap_or_default();
    let [observed, expected] =
        [observed, expected].map(|text| BTreeSet::from_iter(text.split([' ', ',', ';', '(', ')'])));
    [&observed ^ &expected, &observed & &expected].map(|words| {
        words
            .into_iter()
            .filter_map(|word| word.split('=').next())
            .collect()
    })
}

/// Returns the kind and the name of the user, role or lock that `op` changes or logs in as.
fn object(op: &Op) -> Option<(&'static str, &str)> {
    match op {
        Op::Login { user, .. }
        | Op::UserAdd { user, .. }
        | Op::UserDelete { user }
        | Op::ChangePassword { user, .. } => Some(("user", user)),
        Op::GrantRole { role, .. }
        | Op::RevokeRole { role, .. }
        | Op::RoleAdd { role }
        | Op::RoleDelete { role }
        | Op::GrantPermission { role, .. }
        | Op::RevokePermission { role, .. } => Some(("role", role)),
        Op::Lock { name, .. }
        | Op::Unlock { name, .. }
        | Op::Campaign { name, .. }
        | Op::Proclaim { name, .. }
        | Op::Resign { name, .. } => Some(("lock", name)),
        _ => None,
    }
}

fn writes_any(op: &Op, keys: &BTreeSet<&str>) -> bool {
    match op {
        _ if let Some(put) = op.as_put() => keys.contains(put.key.as_str()),
        Op::Delete { key, .. } => keys.contains(key.as_str()),
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).any(|op| writes_any(op, keys)),
        _ => false,
    }
}

/// Returns the numbers that follow `prefix` in `text`, wherever `prefix` begins a word.
pub(super) fn numbers_after<'t>(prefix: &'t str, text: &'t str) -> impl Iterator<Item = u64> + 't {
    text.match_indices(prefix).filter_map(move |(at, _)| {
        let rest = &text[at + prefix.len()..];
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
        let begins_word = !text[..at].ends_with(char::is_alphanumeric);
        digits.parse().ok().filter(|_| begins_word)
    })
}

pub(super) fn annotations(
    history: &History,
    kind: AnnotationKind,
) -> impl Iterator<Item = &Annotation> {
    let batches = history.events.iter().filter_map(|event| match &event.what {
        HistoryEventKind::Annotations { annotations } => Some(annotations),
        _ => None,
    });
    batches
        .flatten()
        .filter(move |annotation| annotation.kind == kind)
}
