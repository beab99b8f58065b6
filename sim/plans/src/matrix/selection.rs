//! Chooses the cells that a run of the matrix has.

use super::calls::Kind;
use super::{CALLS, CHANGES, Cell, Credential, Phase, Staleness, State, Transport, values};
use crate::fuzz::twins::APP;
use crate::rng::{Rng, RngPurpose};
use std::collections::{BTreeMap, BTreeSet};

const MATRICES_PER_SLICE: u64 = 4;

/// Returns the whole matrix for `seed`.
pub fn all(seed: u64) -> Vec<Cell> {
    select(seed, &[], |_| true)
}

/// Returns the slice for `seed`.
pub fn slice(seed: u64) -> Vec<Cell> {
    slice_that(seed, |_| true)
}

/// Returns a cell for each group of calls, change, state and phase, among those that a server `can_run`. `seed` draws the other
/// values, and one of the calls that can be made only once.
///
/// If `filter` names values of an axis, the cells have each of those, and no others. With any filter, they have every credential,
/// gRPC and the default staleness, unless it names some.
pub fn select(seed: u64, filter: &[String], can_run: impl Fn(&Cell) -> bool) -> Vec<Cell> {
    let is_named = |value: &str| filter.iter().any(|it| it == value);
    let is_filtered = values().map(|all| all.into_iter().any(is_named));
    // Each list of values gets one cell.
    let lists =
        |axis: usize, all: &[&'static str], unfiltered: Vec<Vec<&'static str>>| match is_filtered
            [axis]
        {
            true => all
                .iter()
                .filter(|it| is_named(it))
                .map(|it| vec![*it])
                .collect(),
            false => unfiltered,
        };
    let [.., credentials, transports, bounds] = values();
    let weighted = |names: &[&'static str], weights: &[usize]| {
        vec![
            names
                .iter()
                .zip(weights)
                .flat_map(|(name, weight)| vec![*name; *weight])
                .collect(),
        ]
    };
    let (any_credential, any_bound) = match filter.is_empty() {
        true => (
            weighted(&credentials, &[4, 2, 1, 1, 4]),
            weighted(&bounds, &[3, 1, 2]),
        ),
        false => (
            credentials.iter().map(|it| vec![*it]).collect(),
            vec![vec![Staleness::Default.name()]],
        ),
    };
    let (credentials, bounds) = (
        lists(4, &credentials, any_credential),
        lists(6, &bounds, any_bound),
    );
    let transports = lists(5, &transports, weighted(&transports, &[3, 1]));
    let prefers_grpc = !filter.is_empty() && !is_filtered[5];
    let mut cells = Vec::new();
    for group in &groups(filter, is_filtered) {
        let rng = &mut Rng::new(seed, RngPurpose::Plan(0)).named(&group[0].name());
        for credential in &credentials {
            for (transport, bound) in transports
                .iter()
                .flat_map(|it| bounds.iter().map(move |bound| (it, bound)))
            {
                // One group of calls is enough to show that a credential does not notice a change.
                let has_all = !filter.is_empty() || group[0].group() == (APP, false, None);
                let is_wanted = |it: &Cell| {
                    let has_transport =
                        !prefers_grpc || it.transport == Transport::Grpc || it.call.is_v2();
                    (it.affects_credential() || has_all) && has_transport && can_run(it)
                };
                cells.extend(draw(group, [credential, transport, bound], is_wanted, rng));
            }
        }
    }
    cells
}

/// Returns the possible values of the first four axes that `filter` selects, in the groups of which each gets one cell.
fn groups(filter: &[String], is_filtered: [bool; 7]) -> Vec<Vec<Cell>> {
    let is_named = |value: &str| filter.iter().any(|it| it == value);
    let mut groups: BTreeMap<_, Vec<Cell>> = BTreeMap::new();
    for (layer, change) in CHANGES.iter().enumerate() {
        for (state, phase) in State::ALL
            .into_iter()
            .flat_map(|it| Phase::ALL.map(|phase| (it, phase)))
        {
            let (credential, transport, staleness) =
                (Credential::SimpleToken, Transport::Grpc, Staleness::Default);
            for call in &CALLS {
                let cell = Cell {
                    call,
                    change,
                    state,
                    phase,
                    credential,
                    transport,
                    staleness,
                };
                let is_wanted = filter.is_empty()
                    || (cell.values().into_iter().zip(is_filtered).take(4))
                        .all(|(value, is_filtered)| !is_filtered || is_named(value));
                if is_wanted && cell.why_never().is_none() {
                    let takes_turns = call.kind == Kind::Once && filter.is_empty();
                    let key = (
                        (!takes_turns).then(|| cell.group()),
                        is_filtered[0].then_some(call.name),
                        layer,
                        state,
                        phase,
                    );
                    groups.entry(key).or_default().push(cell);
                }
            }
        }
    }
    groups.into_values().collect()
}

/// Returns one of `group` with a credential, a transport and a staleness from the lists of `names`.
fn draw(
    group: &[Cell],
    names: [&Vec<&str>; 3],
    is_wanted: impl Fn(&Cell) -> bool,
    rng: &mut Rng,
) -> Option<Cell> {
    fn shuffled<T: Copy>(
        names: &[&str],
        all: &[T],
        name: fn(T) -> &'static str,
        rng: &mut Rng,
    ) -> Vec<T> {
        let mut names = names.to_vec();
        names.sort_by_cached_key(|_| rng.draw());
        let mut seen = BTreeSet::new();
        names.retain(|it| seen.insert(*it));
        names
            .iter()
            .filter_map(|wanted| all.iter().copied().find(|it| name(*it) == *wanted))
            .collect()
    }
    let credentials = shuffled(names[0], &Credential::ALL, Credential::name, rng);
    let transports = shuffled(names[1], &Transport::ALL, Transport::name, rng);
    let bounds = shuffled(names[2], &Staleness::ALL, Staleness::name, rng);
    let first = usize::from(rng.draw().to_le_bytes()[0]) % group.len();
    for credential in credentials {
        for (&transport, &staleness) in transports
            .iter()
            .flat_map(|it| bounds.iter().map(move |bound| (it, bound)))
        {
            let cells = group[first..].iter().chain(&group[..first]);
            let mut cells = cells.map(|it| Cell {
                credential,
                transport,
                staleness,
                ..*it
            });
            if let Some(cell) =
                cells.find(|it| it.why_not_with_these_settings().is_none() && is_wanted(it))
            {
                return Some(cell);
            }
        }
    }
    None
}

/// Returns the combinations that `cell` covers. The slice has each combination that some cell covers.
fn combinations(cell: &Cell) -> Vec<[&'static str; 4]> {
    let [_, change, state, phase, credential, transport, staleness] = cell.values();
    let (group, is_v2, reduced_kind) = cell.group();
    let (it, api) = (cell.change, if is_v2 { "v2" } else { "v3" });
    let (is_new, is_open) = (!cell.has_call_first(), cell.phase == Phase::Open);
    let is_behind = matches!(cell.state, State::Lagging | State::CutOff | State::Deposed);
    let meets_all_changes = meets_all_changes(cell.state);
    let is_loss = !it.is_gain && !it.is_undone && !it.is_timed();
    // After any auth change, key-value calls reject a JWT, which then shows nothing about the change.
    let shows_change =
        cell.affects_credential() && (cell.credential != Credential::Jwt || it.is_timed());
    // A change of a role passes more checks than one of a token.
    let shows_role = it.is_about_roles() && shows_change;
    let is_shared = CALLS.iter().any(|call| call.role() == group);
    let class = if it.is_gain {
        "gain"
    } else if it.is_about_roles() {
        "role"
    } else {
        "credential"
    };
    let is_cached = cell.keeps_stream()
        && (it.is_timed() || ["key-attached", "new-password"].contains(&change));
    let may_outlast = it.is_timed() || it.is_undone && is_behind || change == "token-evicted";
    let is_simple = cell.credential == Credential::SimpleToken;
    let is_unbounded = cell.staleness != Staleness::Bounded;
    #[rustfmt::skip]
    let of_groups = [
        (true,                                                 [group, api, phase, ""]),
        (shows_role && is_loss,                                   [group, api, phase, "role"]),
        (shows_role && is_new && is_behind && is_unbounded,       [group, api, "behind", if it.is_gain { "gain" } else { "loss" }]),
        (is_shared && is_new && is_loss && meets_all_changes,          [group, api, state, ""]),
        (is_cached,                                            [group, change, credential, ""]),
        (group == "gatehouse:backup" && is_open && may_outlast, [group, change, if it.is_undone { state } else { credential }, ""]),
        (group == "root" && !is_v2 || group == APP && is_v2,   [group, api, change, ""]),
        (group == APP && is_v2 && is_new && is_behind,         [api, "behind", class, ""]),
        (group == APP && is_v2 && is_new && shows_role && is_loss && cell.state == State::CutOff, [api, state, staleness, ""]),
    ];
    #[rustfmt::skip]
    let of_keys = [
        (shows_change && is_new,                                 [if meets_all_changes { change } else { class }, state, "", ""]),
        (shows_change && is_loss,                                [state, phase, "", ""]),
        (shows_change,                                           [change, phase, if reduced_kind == Some(true) { "write" } else { "" }, ""]),
        (shows_change && is_open && it.is_undone && meets_all_changes,   ["undone", state, "", ""]),
        (true,                                                 [change, credential, "", ""]),
        (true,                                                 [state, credential, "", ""]),
        (true,                                                 [phase, credential, transport, ""]),
        (is_new && shows_role && is_loss && (is_behind || cell.state == State::Distant), [state, staleness, "", ""]),
        (is_new && is_simple && it.is_timed() && cell.state == State::CutOff, [change, state, staleness, ""]),
        (is_new && is_simple && it.is_timed() && !meets_all_changes, [change, "in use", "", ""]),
        (is_simple && change == "role-revoked" && cell.state == State::Distant, [change, state, "", ""]),
        (is_new && is_behind && it.switches_auth(),            [change, "behind", staleness, ""]),
    ];
    let of_keys = of_keys.into_iter().filter(|_| group == APP && !is_v2);
    let all = of_groups.into_iter().chain(of_keys);
    all.filter_map(|(applies, combination)| applies.then_some(combination))
        .collect()
}

/// Returns a few cells that cover the important combinations, among those that a server `can_run`. Every group of calls meets
/// every phase, and a loss and a gain at a member that lacks it. The calls on keys meet every change in every phase, with every
/// credential, and at each kind of member that lacks it.
pub fn slice_that(seed: u64, can_run: impl Fn(&Cell) -> bool) -> Vec<Cell> {
    // One matrix has too few combinations of the values that its seed draws.
    let matrices =
        (0..MATRICES_PER_SLICE).flat_map(|it| select(seed.wrapping_add(it << 32), &[], &can_run));
    let mut cells = Vec::from_iter(matrices.map(|cell| (cell, combinations(&cell))));
    let mut rng = Rng::new(seed, RngPurpose::Plan(1));
    cells.sort_by_cached_key(|_| rng.draw());
    let pool = Vec::from_iter(cells.iter().map(|it| it.0));
    let (mut covered, mut chosen) = (BTreeSet::new(), Vec::new());
    for least in (1..=5).rev() {
        cells.retain_mut(|(cell, own)| {
            own.retain(|it| !covered.contains(it));
            if own.len() >= least {
                covered.extend(own.drain(..));
                chosen.push(*cell);
            }
            !own.is_empty()
        });
    }
    // The matrices may have a pair only with credentials that show little.
    let pair = |cell: &Cell| (cell.change.name, cell.state);
    let mut pairs = BTreeSet::from_iter(chosen.iter().map(pair));
    chosen.extend(
        pool.iter()
            .filter(|it| meets_all_changes(it.state) && pairs.insert(pair(it))),
    );
    chosen
}

/// Whether the slice has every change in this state. In the others, it has one of each kind.
fn meets_all_changes(state: State) -> bool {
    matches!(
        state,
        State::Lagging | State::CutOff | State::Deposed | State::Restarted | State::CaughtUp
    )
}
