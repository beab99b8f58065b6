//! Verdicts for histories that the checker cannot decide. Each names the cause and says what the user can do.

use super::history::{CallOutcome, History};
use super::model::Model;
use super::partition::HistoryPartition;
use crate::verdict::Verdict;

/// Value of `Verdict::property` if a history is undecided because it has no response to check.
pub const NO_RESPONSES: &str = "history";

/// Value of `Verdict::property` if a history is undecided because the search exhausted its budget.
pub const OVER_BUDGET: &str = "search";

/// Returns the verdict for a history in which every call either failed without effect or has an unknown outcome.
pub(super) fn no_responses<M: Model>(history: &History<M>) -> Verdict {
    if history.is_empty() {
        let sentence = "no informative responses: the history has no calls";
        let advice = "check that the test got as far as starting its clients, and run it again";
        return undecided(NO_RESPONSES, sentence.to_owned(), vec![advice.to_owned()]);
    }
    let calls = history.calls.iter();
    let failed = calls
        .filter(|call| matches!(call.end, CallOutcome::Withdrawn))
        .count();
    let sentence = format!(
        "no informative responses: no call succeeded ({failed} failed, {} with an unknown outcome)",
        history.len() - failed
    );
    let explanation = [
        "the search budget is not the cause: correct and faulty systems alike can produce this history",
        "find out why the calls failed or timed out, and run the test again",
    ];
    undecided(NO_RESPONSES, sentence, explanation.map(String::from).into())
}

/// Returns the verdict for a history whose search exhausted its budget. `part` is the first partition without a result.
/// Of the history's `total` partitions, `linearizable` were found to be linearizable.
pub(super) fn over_budget<M: Model>(
    model: &M,
    part: &HistoryPartition<'_, M>,
    linearizable: usize,
    total: usize,
) -> Verdict {
    let sentence = format!(
        "the search ran out of budget: {} calls{} have too many possible orders",
        part.calls.len(),
        part.name_suffix(model)
    );
    let (unknown, concurrent) = (part.optional.concat().len(), part.concurrency());
    let mut explanation = vec![
        format!("{unknown} of these calls have an unknown outcome and may have changed the state"),
        format!("up to {concurrent} of the calls with a response were in progress at once"),
    ];
    if total > 1 {
        explanation.push(format!(
            "keys found to be linearizable: {linearizable} of {total}"
        ));
    }
    let advice = "run the test again with fewer calls or fewer clients per key, or with a longer client timeout";
    explanation.push(advice.to_owned());
    undecided(OVER_BUDGET, sentence, explanation)
}

pub fn undecided(cause: &str, sentence: String, explanation: Vec<String>) -> Verdict {
    Verdict::undecided(cause, sentence).with_explanation(explanation)
}
