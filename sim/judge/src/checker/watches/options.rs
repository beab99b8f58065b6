//! What the options of a watch promise: its filters, previous pairs, and progress that is never ahead of the changes.

use crate::checker::evidence::Call;
use crate::model::Keyspace;
use crate::record::{Change, Op, Outcome, Pair, Reply};
use crate::words;

/// Whether a change passes the filters of the watch.
pub(super) fn is_wanted(op: &Op, change: &Change) -> bool {
    match (op, &change.value) {
        (Op::WatchWith { options, .. }, Some(_)) => !options.no_put,
        (Op::WatchWith { options, .. }, None) => !options.no_delete,
        _ => true,
    }
}

/// What is wrong with a watch whose changes are the first ones of `written`.
pub(super) fn judge(keys: &Keyspace, call: &Call<'_>, written: &[Change]) -> Option<String> {
    let (Op::WatchWith { .. }, Some((_, Outcome::Ok(reply)))) = (call.op, call.returned) else {
        return None;
    };
    let mut previous = reply.watched.as_ref()?.changes.iter().zip(&reply.kvs);
    if let Some((change, _)) = previous.find(|(change, told)| !is_previous(keys, change, told)) {
        let change = words::change(change);
        return Some(format!(
            "got {change} without the pair that the key had before"
        ));
    }
    reply
        .responses
        .iter()
        .find_map(|progress| overtaken(progress, written))
}

fn is_previous(keys: &Keyspace, change: &Change, told: &Pair) -> bool {
    let at = |revision| keys.pairs(&change.key, "", revision).pop();
    let before = change.revision.saturating_sub(1);
    if *told != Pair::default() {
        return at(before) == Some(told);
    }
    // One transaction can delete a key and create it again.
    let creates =
        change.value.is_some() && at(change.revision).is_none_or(|pair| pair.version == 1);
    creates || at(before).is_none() || before < keys.compacted()
}

fn overtaken(progress: &Reply, written: &[Change]) -> Option<String> {
    let next = written.get(usize::try_from(progress.count).ok()?)?;
    let (revision, change) = (progress.revision, words::change(next));
    (next.revision <= revision)
        .then(|| format!("got a progress notification for revision {revision} before {change}"))
}
