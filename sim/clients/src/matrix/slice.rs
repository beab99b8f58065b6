//! The slice: a few cells of the matrix in which all important combinations occur.

use super::calls::Kind;
use super::{Cell, Phase, Staleness, State, all};
use crate::rng::{Rng, RngPurpose};
use gatehouse::state::RpcAuthorisationRequirement::{Known, Open};
use std::collections::BTreeSet;

/// Returns the combinations that `cell` covers. The slice has each combination that some cell covers.
fn combinations(cell: &Cell) -> Vec<[&'static str; 3]> {
    let [call, change, state, phase, credential, ..] = cell.values();
    let mut covered = vec![[change, state, credential]];
    // A member that is behind shows most if it lacks a revocation, and has no bound that makes it wait.
    let is_new = cell.phase == Phase::After || cell.call.kind == Kind::Reuse;
    let is_telling = match cell.state {
        State::Leader | State::Follower | State::Joined => true,
        State::Lagging if cell.staleness != Staleness::Default => false,
        _ => is_new && cell.revokes_access(),
    };
    covered.extend(is_telling.then_some([call, state, ""]));
    // A change of a role passes more checks than one of a token, and a caller from before auth was enabled passes none.
    let needs_role = !matches!(cell.call.requirement(), Open | Known) && call != "user-get";
    let is_deepest = cell.change.is_about_roles() || !needs_role && change != "auth-enabled";
    let is_stale = cell.staleness == Staleness::Default
        && matches!(cell.state, State::Lagging | State::CutOff | State::Deposed);
    if is_new && is_stale && is_deepest {
        covered.extend(cell.change.is_gain.then_some([call, "stale", "gain"]));
        covered.extend(cell.revokes_access().then_some([call, "stale", "loss"]));
    }
    covered.extend(cell.revokes_access().then_some([call, phase, ""]));
    // Some changes do not end the access of every credential.
    let is_ended = cell.revokes_access() || cell.change.wait_ms > 0;
    covered.extend((cell.phase == Phase::Open && is_ended).then_some([call, phase, change]));
    covered
}

/// Returns the slice, in the order of the whole matrix. In it, every call meets every state and every phase, every triple of
/// change, state and credential occurs, and every stream or waiting call is open across every loss. Most calls also meet
/// a gain and a loss at a member that lacks it.
pub fn slice() -> Vec<Cell> {
    slice_of(all())
}

/// Returns those of `cells` that cover all their combinations.
pub fn slice_of(cells: Vec<Cell>) -> Vec<Cell> {
    let mut cells = Vec::from_iter(cells.into_iter().enumerate());
    // In the order of the tables, the first calls would get all the triples.
    let mut rng = Rng::new(0, RngPurpose::Plan(0));
    cells.sort_by_cached_key(|_| rng.draw());
    let (mut covered, mut chosen) = (BTreeSet::new(), Vec::new());
    for least in (1..=4).rev() {
        for (position, cell) in &cells {
            let own = combinations(cell);
            if own.iter().filter(|it| !covered.contains(*it)).count() >= least {
                covered.extend(own);
                chosen.push((*position, *cell));
            }
        }
    }
    chosen.sort_by_key(|(position, _)| *position);
    chosen.into_iter().map(|(_, cell)| cell).collect()
}
