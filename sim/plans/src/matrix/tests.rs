//! Tests that the matrix and its slice cover what they claim.

use super::*;
use crate::fuzz::{etcd_only_parts, gatehouse_only_parts, unsupported_on_etcd};
use std::collections::BTreeSet;

/// Returns the combinations of values on the axes at `positions`, for every call that `cells` make.
fn projection(cells: &[Cell], positions: &[usize]) -> BTreeSet<Vec<&'static str>> {
    let calls = cells
        .iter()
        .flat_map(|cell| cell.calls().into_iter().map(|it| cell.with_call(it)));
    calls
        .map(|cell| positions.iter().map(|it| cell.values()[*it]).collect())
        .collect()
}

fn filtered(filter: &str) -> Vec<Cell> {
    select(
        1,
        &Vec::from_iter(filter.split(' ').map(str::to_owned)),
        |_| true,
    )
}

#[test]
fn every_rpc_has_cells() {
    let covered = BTreeSet::from_iter(slice(1).iter().flat_map(Cell::calls).map(|call| call.rpc));
    let rpcs = gatehouse::state::CALLS.into_iter().map(|(rpc, _)| rpc);
    assert_eq!(
        Vec::from_iter(rpcs.filter(|rpc| !covered.contains(rpc))),
        [""; 0]
    );
}

#[test]
fn name_of_a_value_says_its_axis() {
    let all = values().concat();
    assert_eq!(BTreeSet::from_iter(&all).len(), all.len());
}

#[test]
fn cell_is_a_valid_plan_that_its_name_determines() {
    for cell in all(2).into_iter().step_by(11) {
        let plan = cell.plan();
        assert_eq!(plan.check(), Ok(()), "{}", cell.name());
        assert_eq!(etcd_only_parts(&plan), [""; 0]);
        assert_eq!(Cell::named(&plan.name), Some(cell));
        assert!(plan.located_steps().all(|(_, it)| it.when.expect.is_none()));
        if cell.suits_etcd() {
            let plan = cell.plan_for_etcd();
            assert_eq!(unsupported_on_etcd(&plan), [""; 0], "{}", cell.name());
            assert_eq!(gatehouse_only_parts(&plan), [""; 0], "{}", cell.name());
        }
    }
    assert_eq!(Cell::named("put--role-revoked"), None);
}

#[test]
fn seed_draws_the_other_axes_among_the_credentials_that_the_change_affects() {
    let [first, second] = [1, 2].map(all);
    assert_eq!(first.len(), second.len());
    let same = first.iter().zip(&second).filter(|(a, b)| a == b).count();
    assert!(same * 4 < first.len(), "{same}");
    assert!(
        first
            .iter()
            .all(|it| it.affects_credential() || it.group().0 == "app")
    );
}

#[test]
fn whole_matrix_has_each_call_with_each_change_and_state() {
    let cells = all(1);
    let calls = projection(&cells, &[0, 1, 2, 3]);
    // The calls that can be made only once take turns. A cell with JSON lacks RangeStream, and one with a certificate lacks held v2 reads.
    let is_certain = |it: &&Cell| {
        it.call.rpc != "RangeStream" && it.call.kind != calls::Kind::Once && !it.call.is_v2_read()
    };
    for name in ["leader", "lagging"] {
        let named = filtered(&format!("{name} simple password {}", values()[0].join(" ")));
        for cell in named
            .iter()
            .filter(is_certain)
            .filter(|it| it.affects_credential())
        {
            let has_stream = cell.keeps_stream() && cell.change.is_timed();
            assert!(
                calls.contains(&cell.values()[..4]) || has_stream,
                "{}",
                cell.name()
            );
        }
    }
}

#[test]
fn filter_runs_every_credential_unless_it_names_one() {
    let credentials =
        |filter| Vec::from_iter(filtered(filter).iter().map(|it| it.credential.name()));
    assert_eq!(
        credentials("put new-password leader held"),
        ["simple", "jwt", "provider", "certificate"]
    );
    assert_eq!(credentials("put new-token lagging jwt"), ["jwt"]);
}

#[test]
fn slice_has_every_call_in_every_phase_and_every_change_at_a_member_that_lacks_it() {
    let (cells, slice) = (all(1), slice(1));
    assert_eq!(projection(&slice, &[0, 3]), projection(&cells, &[0, 3]));
    assert_eq!(projection(&slice, &[2, 3]), projection(&cells, &[2, 3]));
    let [all, covered] = [&cells, &slice].map(|it| projection(it, &[1, 2]));
    let lacking = ["lagging", "cut-off", "deposed", "restarted", "caught-up"];
    assert_eq!(
        all.difference(&covered).find(|it| lacking.contains(&it[1])),
        None
    );
    assert!(slice.len() < 350, "{}", slice.len());
}
