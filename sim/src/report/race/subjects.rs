//! Looks up the subjects of a finding in the history, and adds the earlier calls that may explain it.

use gatehouse_judge::calls::{self, Call};
use gatehouse_judge::operations::leaf_ops;
use gatehouse_judge::subjects::Subjects;

use gatehouse_judge::record::{
    Annotation, AnnotationKind, History, HistoryEventKind, IssuedJwt, Op,
};
use std::collections::{BTreeMap, BTreeSet};

const CALLS_MAX: usize = 6;

/// Number of earlier calls that are shown for a response with wrong keys, or for a verdict about one call.
const EARLIER_CALLS_MAX: usize = 3;

pub(super) struct RaceSubjects<'h> {
    pub(super) found: &'h Subjects,
    /// All calls of the history.
    pub(super) calls: BTreeMap<u64, Call<'h>>,
    /// The user in each client's certificate.
    pub(super) certificates: BTreeMap<&'h str, &'h str>,
    has_jwts: bool,
    /// The JWTs that clients signed themselves, by the number that identifies them.
    pub(super) own_jwts: BTreeMap<u64, &'h IssuedJwt>,
    /// The call that reveals the failure.
    pub(super) blamed: Option<u64>,
    pub(super) named_calls: BTreeSet<u64>,
    /// The members that the verdict names, and those that received the named calls. The first is the blamed one.
    pub(super) members: Vec<u64>,
    pub(super) indexes: BTreeSet<u64>,

    /// The first difference between memory and store at one of `members`.
    pub(super) inconsistency: Option<&'h Annotation>,
    /// Whether the blamed call has no token, but ran as the user of an earlier call.
    pub(super) has_user_of_earlier_call: bool,
}

impl<'h> RaceSubjects<'h> {
    pub(super) fn new(history: &'h History, found: &'h Subjects) -> RaceSubjects<'h> {
        let is_member = |number: &u64| (1..=history.header.members).contains(number);
        let mut subjects = RaceSubjects {
            calls: calls::read(history),
            members: found.members.iter().copied().filter(is_member).collect(),
            indexes: found.indexes.iter().copied().collect(),
            found,
            certificates: BTreeMap::new(),
            has_jwts: false,
            own_jwts: BTreeMap::new(),
            blamed: None,
            named_calls: BTreeSet::new(),
            inconsistency: None,
            has_user_of_earlier_call: false,
        };
        for event in &history.events {
            if let HistoryEventKind::Certified { client, user } = &event.what {
                subjects.certificates.insert(client, user);
            }
            if let HistoryEventKind::Signed(jwt) = &event.what {
                subjects.has_jwts = true;
                if !subjects.is_login(jwt.call) {
                    subjects.own_jwts.insert(jwt.call, jwt);
                }
            }
        }
        let writer = found
            .revision
            .and_then(|revision| writer_of(history, revision));
        for number in found
            .calls
            .iter()
            .chain(&found.related_calls)
            .chain(&writer)
        {
            subjects.name(*number);
        }
        for number in subjects.last_writes(&found.keys.iter().map(String::as_str).collect()) {
            subjects.name(number);
        }
        let mut differences = annotations(history, AnnotationKind::Inconsistency);
        subjects.inconsistency = differences.find(|found| subjects.members.contains(&found.member));
        if let Some(found) = subjects.inconsistency.filter(|_| subjects.blamed.is_none()) {
            subjects.indexes = BTreeSet::from_iter(found.index);
        }
        if let Some(number) = subjects.earlier_call_of_same_user(history) {
            subjects.has_user_of_earlier_call = true;
            subjects.name(number);
        }
        // Otherwise the verdict is about what became of the call later, or has its reason.
        if found.indexes.is_empty() && found.reason.is_none() {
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

    /// Whether call `number` has the wrong answer, and the state at `index` would have given it. For a login whose token
    /// should not exist, that is any state before the change.
    pub(super) fn fits(&self, number: u64, index: u64) -> bool {
        let fits = self
            .found
            .fitting_states
            .iter()
            .any(|it| it.contains(&index));
        Some(number) == self.blamed && fits
            || Some(number) == self.found.cause && self.is_login(number)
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
            .filter(|call| call.token.is_none() && !self.certificates.contains_key(call.client))?;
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
                (Op::Login { .. }, _) if self.has_jwts || !self.calls[&blamed].is_refused() => {
                    false
                }
                _ => call.ended_us <= self.calls[&blamed].ended_us,
            };
            can_matter
                && !call.is_setup()
                && !call.is_refused()
                && object(call.op).is_some_and(|object| shared.contains(&object))
        });
        let numbers = earlier.map(|(number, _)| *number);
        numbers.take(EARLIER_CALLS_MAX).collect()
    }

    /// Returns the last calls before the blamed one that may have written one of `keys`.
    fn last_writes(&self, keys: &BTreeSet<&str>) -> Vec<u64> {
        let earlier = self.calls.range(..self.blamed.unwrap_or_default()).rev();
        let writes = earlier.filter(|(_, call)| !call.is_refused() && writes_any(call.op, keys));
        writes
            .map(|(number, _)| *number)
            .take(EARLIER_CALLS_MAX)
            .collect()
    }
}

/// Returns the call whose log entry created the key-value revision `revision`.
fn writer_of(history: &History, revision: i64) -> Option<u64> {
    let events = || history.events.iter().map(|event| &event.what);
    let request = events().find_map(|event| match event {
        HistoryEventKind::Applied(entry) if entry.kv_revision == revision => Some(entry.request_id),
        _ => None,
    })?;
    events().find_map(|event| match event {
        HistoryEventKind::Proposed {
            call, request_id, ..
        } if *request_id == request => Some(*call),
        _ => None,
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
    leaf_ops(op).any(|op| matches!(op, Op::Put { key, .. } | Op::Delete { key, .. } if keys.contains(key.as_str())))
}

pub(super) fn annotations(
    history: &History,
    kind: AnnotationKind,
) -> impl Iterator<Item = &Annotation> {
    history
        .annotations()
        .filter(move |annotation| annotation.kind == kind)
}
