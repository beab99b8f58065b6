//! A generic linearizability checker.
//!
//! A history is *linearizable* (Herlihy and Wing) if its calls have a single order that explains every response and
//! respects real time: a call that returns before another is invoked comes first. Each call then appears to take effect
//! atomically, at some point between its request and its response.
//!
//! The checker works with any object that is described as a [`Model`], and knows nothing else about it.
//! [`objects`](crate::objects) provides several models.

mod budget;
mod explain;
mod history;
mod list;
mod model;
mod part;
mod search;
mod shrink;

#[cfg(test)]
mod tests;

pub use budget::Budget;
pub use history::{History, Pending};
pub(crate) use list::List;
pub use model::Model;

use crate::verdict::{Verdict, VerdictKind};
use explain::explain;
use part::{Part, by_part};
use search::{Found, Search};
use shrink::lone;

/// Default budget of [`check`]. It allows a few seconds and a few hundred megabytes per history.
pub const BUDGET: Budget = Budget {
    steps: 30_000_000,
    states: 2_000_000,
};

/// Step limit of the first search of each partition. Most violations show up quickly, so a small limit keeps one hard
/// partition from hiding them.
const GLANCE: u64 = 4_000;
/// Factor by which the step limit grows in each further round.
const LONGER: u64 = 4;

/// Checks whether a history is linearizable and, if it is not, reports the calls that cannot be ordered.
///
/// The same history always gets the same verdict. The verdict is [`Undecided`](VerdictKind::Undecided) if the search
/// exhausts its budget or no call has a known outcome.
pub fn check<M: Model>(model: &M, history: &History<M>) -> Verdict {
    check_within(model, history, BUDGET)
}

/// Checks a history like [`check`], with the given budget.
pub fn check_within<M: Model>(model: &M, history: &History<M>, budget: Budget) -> Verdict {
    let parts = parts(model, history);
    match settle(model, history, &parts, budget) {
        Settled::Ordered => Verdict::ok(),
        Settled::Lone { ids, id } => {
            let part = Part::new(model, history, &ids, |other| other == id);
            let blocked = ids.iter().position(|other| *other == id);
            explain(model, history, &part, blocked.unwrap_or_default(), budget)
        }
        Settled::Impossible { part, blocked } => explain(model, history, part, blocked, budget),
        Settled::Silent => {
            let sentence = "no call was answered in a way that says anything";
            undecided("history", sentence.to_owned())
        }
        Settled::Open(part) => {
            let of_part = match model.part(part.calls[0].call) {
                "" => String::new(),
                part => format!(" to {}", part.escape_debug()),
            };
            let sentence = format!(
                "the search was given up: {} calls{of_part} have too many orders to try them all",
                part.calls.len()
            );
            undecided("search", sentence)
        }
    }
}

/// Checks a history and returns only the kind of the verdict. Explaining a violation can take longer than finding it.
pub fn check_briefly<M: Model>(model: &M, history: &History<M>, budget: Budget) -> VerdictKind {
    match settle(model, history, &parts(model, history), budget) {
        Settled::Ordered => VerdictKind::Ok,
        Settled::Impossible { .. } | Settled::Lone { .. } => VerdictKind::Violation,
        Settled::Silent | Settled::Open(_) => VerdictKind::Undecided,
    }
}

/// Combined result of searching all partitions of a history.
enum Settled<'p, 'h, M: Model> {
    /// Every partition has a valid order.
    Ordered,
    /// The partition `part` has no valid order, because its call `blocked` cannot be placed.
    Impossible {
        part: &'p Part<'h, M>,
        blocked: usize,
    },
    /// The calls `ids` have no valid order, because the response of call `id` is impossible regardless of all other
    /// responses.
    Lone { ids: Vec<usize>, id: usize },
    /// The budget ran out before this partition was decided.
    Open(&'p Part<'h, M>),
    /// No call has a known outcome.
    Silent,
}

fn parts<'h, M: Model>(model: &M, history: &'h History<M>) -> Vec<Part<'h, M>> {
    let parts = by_part(model, history).into_iter();
    parts
        .map(|ids| Part::new(model, history, &ids, |_| true))
        .collect()
}

fn settle<'p, 'h, M: Model>(
    model: &M,
    history: &'h History<M>,
    parts: &'p [Part<'h, M>],
    budget: Budget,
) -> Settled<'p, 'h, M> {
    if parts.iter().all(|part| part.moments.is_empty()) {
        return Settled::Silent;
    }
    let mut left = budget.steps;
    let mut open: Vec<&Part<'h, M>> = parts.iter().collect();
    let mut most = GLANCE;
    while !open.is_empty() && left > 0 {
        let mut hard = Vec::new();
        for part in open {
            let steps = most.min(left);
            let mut search = Search::new(model, part, Budget { steps, ..budget });
            let found = search.run();
            left = left.saturating_sub(search.steps());
            match found {
                Found::Order => {}
                Found::Nothing { blocked } => return Settled::Impossible { part, blocked },
                Found::OverBudget => hard.push(part),
            }
        }
        open = hard;
        most = most.saturating_mul(LONGER);
    }
    // A response that no call can have caused, such as a value that was never written, is provably wrong without a full
    // search.
    for part in &open {
        let ids: Vec<usize> = part.calls.iter().map(|entry| entry.id).collect();
        if let Some(id) = lone(model, history, &ids) {
            return Settled::Lone { ids, id };
        }
    }
    open.first()
        .map_or(Settled::Ordered, |part| Settled::Open(part))
}

fn undecided(layer: &str, sentence: String) -> Verdict {
    Verdict {
        kind: VerdictKind::Undecided,
        property: Some(layer.to_owned()),
        sentence,
        calls: Vec::new(),
        explanation: Vec::new(),
    }
}
