//! Names the first difference between the states of two members whose hashes differ (P9).

use crate::run::recorder::HistoryRecorder;
use gatehouse_judge::record::AnnotationKind;
use gatehouse_judge::record::key_bytes::{escaped, text_of};
use std::collections::BTreeMap;

/// Annotates the history with that difference. The text has no password hash and no token.
pub(super) fn annotate(recorder: &HistoryRecorder, members: [u64; 2]) {
    let difference = recorder.with_states(|states| {
        let [a, b] = members.map(|member| Some(states.of_member(member)?.image()));
        let (a, b) = (a?, b?);
        let user = first(members, [&a.users, &b.users], |name, _| {
            format!("the user {name}")
        });
        let role = first(members, [&a.roles, &b.roles], |name, _| {
            format!("the role {name}")
        });
        let token = first(members, [&a.tokens, &b.tokens], |_, it| {
            format!("a token of {}", it.user)
        });
        let key = first(members, [&a.history, &b.history], |at, it| {
            format!(
                "the key {} of revision {}",
                escaped(&text_of(&it.key)),
                at.main
            )
        });
        // A member may have applied a token's refresh or expiry since its hash was taken.
        let is_same_index = a.meta.applied_index == b.meta.applied_index;
        user.or(role).or(token.or(key).filter(|_| is_same_index))
    });
    if let Some(text) = difference {
        recorder.annotate(AnnotationKind::Disagreement, members[1], text);
    }
}

fn first<K: Ord, V: PartialEq>(
    [one, other]: [u64; 2],
    [a, b]: [&BTreeMap<K, V>; 2],
    name: impl Fn(&K, &V) -> String,
) -> Option<String> {
    let mut all = a.iter().chain(b);
    let (key, value) = all.find(|(key, _)| a.get(key) != b.get(key))?;
    let name = name(key, value);
    Some(match (a.contains_key(key), b.contains_key(key)) {
        (true, true) => format!("{name} is not the same"),
        (true, false) => format!("only n{one} has {name}"),
        (false, _) => format!("only n{other} has {name}"),
    })
}
