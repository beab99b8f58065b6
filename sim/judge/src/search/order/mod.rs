//! Depth-first search for an order of the calls, with pruning and memoisation.
//!
//! The pruning rules, and why they lose no valid order:
//! - A required call that is valid in the current state and changes nothing is placed immediately. Moving it here from
//!   anywhere in a valid order affects no other call.
//! - The write of the next revision is placed immediately once all readers of the current revision are placed.
//!   Revisions exclude all other writes and reads, and no other call depends on keys.
//! - A login is placed immediately if no call that could still precede its return would change its user's epoch.
//! - An optional call is tried only where it changes the state, only after an identical earlier one, and never at a
//!   revision that another call is known to have created.
//! - A state is skipped if it was reached before with the same required calls and a subset of the optional ones.
//!
//! The search uses an explicit stack of frames, so that long histories cannot overflow the call stack. The file is long
//! because the stack, the unplaced calls and the lookahead into slices depend on each other at every step.

mod candidates;
mod placing;

use super::calls::Told;
use super::problem::Problem;
use super::state::{Scope, State, Step};
use crate::linearizability::{Budget, List};
use crate::random::Random;
use crate::record::Op;
use std::collections::{BTreeMap, BTreeSet};

/// Result of a single search for an order.
#[derive(Debug)]
pub(super) enum Found {
    /// This order of the calls explains every response.
    Order(Vec<usize>),
    /// No valid order exists. Holds the longest valid prefix.
    Nothing(Vec<usize>),
    /// The budget ran out. Holds the longest valid prefix found so far.
    OverBudget(Vec<usize>),
}

/// Maximum number of steps of one lookahead into a slice. A slice that needs more is assumed to have an order.
const PART_STEPS: u64 = 20_000;

/// Number of most recently failed slices that are checked again when the search backtracks.
const DOUBTFUL: usize = 6;

/// Number of events beyond the current deadline that a lookahead covers.
const AHEAD: usize = 400;

/// Maximum number of sets of optional calls memoised per state. Comparing more is not worth the time.
const SETS_MAX: usize = 16;

/// A choice point on the search stack.
struct Frame {
    state: State,
    /// Number of calls that had been placed when this point was reached.
    length: usize,
    /// Untried candidates, best last: the call, whether it changes the state, and the resulting state.
    left: Vec<(usize, bool, State)>,
    /// Whether the optional calls have been added to the candidates.
    widened: bool,
}

/// State of one depth-first search for an order of the calls.
pub(super) struct Search<'p, 'g, 'c, 'h> {
    problem: &'p Problem<'g, 'c, 'h>,
    placed: Vec<bool>,
    order: Vec<usize>,
    /// Unplaced required calls. `optional` holds the unplaced optional calls.
    required: List,
    optional: List,
    /// Deadline and index of each unplaced required call.
    ends: BTreeSet<(usize, usize)>,
    /// For each revision, the number of unplaced required calls that read it without creating the next one.
    readers: BTreeMap<i64, u32>,
    /// For each revision, the unplaced required call that creates the next one.
    writers: BTreeMap<i64, usize>,
    /// In a slice, the number of unplaced required calls at each position among the revisions.
    ranks: BTreeMap<(i64, bool), u32>,
    /// For each auth revision, the number of unplaced probes that returned it. A probe is a successful AuthStatus call.
    probes: BTreeMap<u64, u32>,
    /// Number of unplaced required calls that failed with a future-revision error.
    early: u32,
    /// For each unplaced probe, the auth revision that it returned and the number of unplaced auth changes that must
    /// precede it.
    due: BTreeMap<usize, (u64, u64)>,
    /// In a slice, the number of extra auth changes that fit before each probe, besides those known to precede it.
    /// `uses` counts the extra changes made so far.
    room: BTreeMap<usize, u64>,
    uses: u64,
    /// For each placed call, whether it was an extra auth change that is counted in `uses`.
    spent: Vec<bool>,
    /// The problems of all slices. A slice is checked again after each step that affects it.
    parts: &'p [Problem<'g, 'c, 'h>],
    /// Indices of the slices, in the order in which they are checked.
    ranking: Vec<usize>,
    /// For each login, the concurrent calls that may change its user's epoch.
    movers: BTreeMap<usize, Vec<usize>>,
    /// Hash of the set of placed required calls. `used` is the bit set of the placed optional calls.
    placed_blend: u128,
    used: Vec<u64>,
    memory: BTreeMap<u128, Vec<Box<[u64]>>>,
    steps: u64,
    budget: Budget,
    best: Vec<usize>,
    best_required: usize,
    /// Random source that perturbs the order of candidates, or `None` to use the heuristic order.
    luck: Option<Random>,
}

impl<'p, 'g, 'c, 'h> Search<'p, 'g, 'c, 'h> {
    /// Creates a search without running it. `parts` are the slices used for lookahead, and may be empty.
    pub(super) fn new(
        problem: &'p Problem<'g, 'c, 'h>,
        parts: &'p [Problem<'g, 'c, 'h>],
        budget: Budget,
    ) -> Search<'p, 'g, 'c, 'h> {
        let count = problem.ground.calls.len();
        let mut search = Search {
            problem,
            placed: vec![false; count],
            order: Vec::new(),
            required: List::of(&problem.required, count),
            optional: List::of(&problem.optional, count),
            ends: BTreeSet::new(),
            readers: BTreeMap::new(),
            writers: BTreeMap::new(),
            ranks: BTreeMap::new(),
            probes: BTreeMap::new(),
            early: 0,
            due: BTreeMap::new(),
            room: BTreeMap::new(),
            uses: 0,
            spent: Vec::new(),
            parts,
            ranking: (0..parts.len()).collect(),
            movers: BTreeMap::new(),
            placed_blend: 0,
            used: vec![0; count.div_ceil(64)],
            memory: BTreeMap::new(),
            steps: 0,
            budget,
            best: Vec::new(),
            best_required: 0,
            luck: None,
        };
        // Register the probes last, because each one counts the unplaced auth changes before it.
        let (probes, others): (Vec<usize>, Vec<usize>) = problem
            .required
            .iter()
            .partition(|id| matches!(problem.call(**id).op, Op::AuthStatus {}));
        for id in others.into_iter().chain(probes) {
            search.expect(id, true);
        }
        search.find_movers();
        search
    }

    /// Searches for an order of a slice's unplaced calls, starting from `state` and covering the calls that end by the
    /// event `until`.
    fn search_rest(&mut self, part: &Problem<'g, 'c, 'h>, state: &State, until: usize) -> Found {
        let rest = part.rest(&self.placed, until);
        let budget = Budget {
            steps: PART_STEPS,
            states: usize::MAX,
        };
        let mut search = Search::new(&rest, &[], budget);
        let revision = state.model.accounts().revision();
        let room = self.due.iter().map(|(probe, (shown, due))| {
            let taken = revision.saturating_add(*due);
            (*probe, shown.saturating_sub(taken))
        });
        search.room = room
            .filter(|(probe, _)| search.required.holds(*probe))
            .collect();
        let found = search.run_from(state.clone());
        self.steps += search.steps;
        found
    }

    /// Returns whether every slice still has an order after the call `id` is placed.
    ///
    /// A slice that the call affects is searched to its end. If the call only uses up an auth revision that other calls
    /// may need, the slices are searched for a limited distance.
    fn leaves_hope(&mut self, id: usize, state: &State) -> bool {
        let op = self.problem.call(id).op;
        let takes_room = self.optional.holds(id) && uses_up(op);
        let ahead = self.deadline().saturating_add(AHEAD);
        for rank in 0..self.ranking.len() {
            let number = self.ranking[rank];
            let part = &self.parts[number];
            let Scope::Part(slice) = part.scope else {
                continue;
            };
            let until = if slice.changes_with(op) || slice.is_login(op) {
                usize::MAX
            } else if takes_room {
                ahead
            } else {
                continue;
            };
            if matches!(self.search_rest(part, state, until), Found::Nothing(_)) {
                // A slice that has failed is likely to fail again, so move it to the front.
                self.ranking[..=rank].rotate_right(1);
                return false;
            }
        }
        true
    }

    /// Makes the search try candidates in a random order seeded by `attempt`. Attempt 0 keeps the heuristic order.
    pub(super) fn varied(mut self, attempt: u64) -> Self {
        self.luck = (attempt > 0).then_some(Random(attempt));
        self
    }

    /// Returns the number of steps taken so far.
    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    /// Runs the search until it has a result or exhausts its budget.
    pub(super) fn run(&mut self) -> Found {
        self.run_from(State::default())
    }

    fn run_from(&mut self, state: State) -> Found {
        let mut frames: Vec<Frame> = Vec::new();
        let mut state = self.settle(state);
        let mut hopeful = true;
        loop {
            self.note_best();
            if self.ends.is_empty() {
                return Found::Order(std::mem::take(&mut self.order));
            }
            if hopeful && self.is_new(&state) {
                let (left, widened) = self.candidates(&state);
                frames.push(Frame {
                    state,
                    length: self.order.len(),
                    left,
                    widened,
                });
            }
            loop {
                if self.steps > self.budget.steps || self.memory.len() > self.budget.states {
                    return Found::OverBudget(std::mem::take(&mut self.best));
                }
                let Some(frame) = frames.last_mut() else {
                    return Found::Nothing(std::mem::take(&mut self.best));
                };
                self.back_to(frame.length);
                if let Some((id, changes, next)) = frame.left.pop() {
                    self.place(id, changes);
                    state = self.settle(next);
                    hopeful = self.leaves_hope(id, &state);
                    break;
                }
                if frame.widened {
                    frames.pop();
                    self.jump_back(&mut frames);
                } else {
                    frame.widened = true;
                    frame.left = self.next_optional(&frame.state);
                }
            }
        }
    }

    /// Pops frames while one of the recently failed slices has no order from their state, whatever candidates they have
    /// left.
    fn jump_back(&mut self, frames: &mut Vec<Frame>) {
        while let Some(frame) = frames.last() {
            self.back_to(frame.length);
            let state = frame.state.clone();
            let doubtful = self.ranking.iter().take(DOUBTFUL);
            let doubtful: Vec<usize> = doubtful.copied().collect();
            let fails = |search: &mut Self, number: usize| {
                let part = &search.parts[number];
                matches!(
                    search.search_rest(part, &state, usize::MAX),
                    Found::Nothing(_)
                )
            };
            if !doubtful.into_iter().any(|number| fails(self, number)) {
                return;
            }
            frames.pop();
        }
    }

    /// Replays an order that is known to be valid. Returns an error at the first step that the search would have
    /// pruned.
    #[cfg(test)]
    pub(super) fn follow(&mut self, order: &[usize]) -> Result<(), String> {
        let mut state = State::default();
        for id in order.iter().copied() {
            let id = self.first_like(id);
            let is_required = self.required.holds(id);
            if self.placed[id] || !(is_required || self.optional.holds(id)) {
                continue;
            }
            let (changes, after) = match self.step(&state, id) {
                Step::Wrong if is_required => {
                    return Err(format!("wrong: {:?}", self.problem.call(id)));
                }
                Step::Same if self.must_change(id) => {
                    return Err(format!("changes nothing: {:?}", self.problem.call(id)));
                }
                Step::Same if is_required => (false, state.clone()),
                Step::Wrong | Step::Same => continue,
                // The search omits lost writes after the last observed revision.
                Step::New(after) if !is_required && self.is_unseen(&state, &after) => continue,
                Step::New(after) if self.permits(id, &state, &after) => (true, after),
                Step::New(_) => return Err(format!("not permitted: {:?}", self.problem.call(id))),
            };
            if self.problem.sent(id) > self.deadline() {
                return Err(format!("too late: {:?}", self.problem.call(id)));
            }
            self.place(id, changes);
            state = after;
            if !self.leaves_hope(id, &state) {
                return Err(format!("no hope after {:?}", self.problem.call(id)));
            }
        }
        Ok(())
    }

    /// For a call of unknown outcome, returns the first identical unplaced call. Otherwise returns `id`.
    #[cfg(test)]
    fn first_like(&self, id: usize) -> usize {
        let call = self.problem.call(id);
        if !matches!(call.told, Told::Unknown) || matches!(call.op, Op::Login { .. }) {
            return id;
        }
        let is_like = |other: &usize| {
            let known = self.required.holds(*other) || self.optional.holds(*other);
            let other_call = self.problem.call(*other);
            known
                && !self.placed[*other]
                && matches!(other_call.told, Told::Unknown)
                && other_call.token == call.token
                && other_call.op == call.op
        };
        (0..=id).find(is_like).unwrap_or(id)
    }

    #[cfg(test)]
    fn is_unseen(&self, before: &State, after: &State) -> bool {
        let revision = before.model.kv_revision();
        let last = self.readers.keys().chain(self.writers.keys()).max();
        after.model.kv_revision() != revision && last <= Some(&revision)
    }

    fn note_best(&mut self) {
        let required = self.problem.required.len() - self.ends.len();
        if required > self.best_required || self.best.is_empty() {
            self.best_required = required;
            self.best.clone_from(&self.order);
        }
    }

    /// Returns the event before which the next call must be placed.
    fn deadline(&self) -> usize {
        self.ends.first().map_or(usize::MAX, |(end, _)| *end)
    }

    fn step(&mut self, state: &State, id: usize) -> Step {
        self.steps += 1;
        let (call, scope) = (self.problem.call(id), self.problem.scope);
        if self.required.holds(id) {
            state.step(call, scope)
        } else {
            state.step_unknown(call, scope)
        }
    }

    /// Places every required call that is valid here and cannot be needed at a later position. Returns the resulting
    /// state.
    fn settle(&mut self, mut state: State) -> State {
        let mut moved = true;
        while moved {
            moved = false;
            let mut next = self.required.first();
            while let Some(id) = next {
                if self.problem.sent(id) > self.deadline() {
                    break;
                }
                next = self.required.after(id);
                if !self.may_be_next(id, &state) {
                    continue;
                }
                match self.step(&state, id) {
                    Step::Wrong => {}
                    Step::Same if !self.may_matter_later(id) => {
                        self.place(id, false);
                        moved = true;
                    }
                    Step::Same => {}
                    Step::New(after) => {
                        if self.permits(id, &state, &after) && self.is_free(id, &state, &after) {
                            self.place(id, true);
                            state = after;
                            moved = true;
                        }
                    }
                }
            }
        }
        state
    }

    /// Returns whether a call that changes nothing here could change the state at another position.
    ///
    /// Most calls cannot: the response of a key-value call shows what it changed, and other calls fail if they have
    /// nothing to change.
    fn may_matter_later(&self, id: usize) -> bool {
        let op = self.problem.call(id).op;
        let depends = matches!(
            op,
            Op::GrantRole { .. } | Op::AuthEnable {} | Op::AuthDisable {}
        );
        let is_refused = matches!(self.problem.call(id).told, Told::Refused(_));
        (depends && !is_refused) || self.must_change(id)
    }

    /// Returns whether the call is known to have changed state that the scope tracks.
    fn must_change(&self, id: usize) -> bool {
        let knows = match self.problem.scope {
            Scope::Whole => true,
            Scope::Part(slice) => slice.changes_with(self.problem.call(id).op),
        };
        knows && self.required.holds(id) && self.problem.is_certain(id)
    }

    /// Returns whether the call's predecessors and revision allow it to come next. This is a cheap filter before a full
    /// step.
    fn may_be_next(&self, id: usize, state: &State) -> bool {
        let waits = |other: &usize| self.required.holds(*other) && !self.placed[*other];
        if self.problem.behind(id).iter().any(waits) {
            return false;
        }
        match (self.problem.scope, self.problem.at(id)) {
            (Scope::Whole, Some(at)) => at.revision == state.model.kv_revision(),
            // A slice does not track revision numbers, but it respects their order.
            (Scope::Part(_), Some(at)) => {
                let first = self.ranks.first_key_value();
                first.is_none_or(|(first, _)| *first >= (at.revision, at.writes))
            }
            (_, None) => true,
        }
    }

    /// Returns whether the transition keeps all unplaced calls satisfiable, so that none of them still needs the state
    /// `before`.
    fn permits(&self, id: usize, before: &State, after: &State) -> bool {
        if matches!(self.problem.scope, Scope::Part(_)) {
            return self.has_room(id); // A slice's revisions differ from the cluster's.
        }
        let revision = before.model.kv_revision();
        if after.model.kv_revision() != revision {
            let keys = after.model.keys();
            if !self.problem.facts().allow(self.problem.call(id).op, keys) {
                return false;
            }
            let is_known = self.writers.get(&revision) == Some(&id);
            if !is_known && !self.problem.facts().can_match(keys) {
                return false;
            }
            if !is_known && self.writers.contains_key(&revision) {
                return false;
            }
            if self.readers.contains_key(&revision) {
                return false;
            }
            let last = self.readers.last_key_value().map(|(last, _)| *last);
            let last_write = self.writers.last_key_value().map(|(last, _)| *last);
            if !is_known && last.max(last_write) <= Some(revision) {
                return false; // No call would observe the write.
            }
        }
        let revision = before.model.accounts().revision();
        let next = after.model.accounts().revision();
        if next == revision {
            return true;
        }
        let sent_before = |probe: &usize| self.problem.ended(id) < self.problem.sent(*probe);
        let waits = self.required.holds(id) && self.counts(id);
        !self.probes.contains_key(&revision)
            && self.due.iter().all(|(probe, (shown, due))| {
                let due = due - u64::from(waits && sent_before(probe));
                next + due <= *shown
            })
    }

    /// Returns whether the call, if it is an extra auth change, still fits before every unplaced probe.
    fn has_room(&self, id: usize) -> bool {
        if !self.would_spend(id) {
            return true;
        }
        let mut waiting = self.room.iter().filter(|(probe, _)| !self.placed[**probe]);
        waiting.all(|(_, room)| self.uses < *room)
    }

    /// Returns whether a state-changing call can be placed here without losing any order in which it comes later.
    fn is_free(&self, id: usize, before: &State, after: &State) -> bool {
        if after.model.kv_revision() != before.model.kv_revision() {
            return self.early == 0;
        }
        let movers = self.movers.get(&id);
        movers.is_some_and(|movers| movers.iter().all(|mover| self.placed[*mover]))
    }

    /// Memoises the state. Returns `false` if it was reached before with the same required calls and a subset of the
    /// optional ones.
    fn is_new(&mut self, state: &State) -> bool {
        let key = self.placed_blend ^ state.fingerprint(self.problem.scope);
        let sets = self.memory.entry(key).or_default();
        let is_part = |part: &[u64], whole: &[u64]| {
            part.iter()
                .zip(whole)
                .all(|(part, whole)| part & !whole == 0)
        };
        if sets.iter().any(|seen| is_part(seen, &self.used)) {
            return false;
        }
        if sets.len() < SETS_MAX {
            sets.push(self.used.clone().into_boxed_slice());
        }
        true
    }
}

/// Returns whether the operation increments the auth revision whenever it succeeds.
fn always_counts(op: &Op) -> bool {
    matches!(
        op,
        Op::UserAdd { .. }
            | Op::UserDelete { .. }
            | Op::ChangePassword { .. }
            | Op::RevokeRole { .. }
            | Op::RoleAdd { .. }
            | Op::RoleDelete { .. }
            | Op::GrantPermission { .. }
            | Op::RevokePermission { .. }
    )
}

/// Returns whether the operation increments the auth revision whenever it changes the state.
fn uses_up(op: &Op) -> bool {
    always_counts(op) || matches!(op, Op::GrantRole { .. } | Op::AuthDisable {})
}
