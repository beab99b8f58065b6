//! Tests that the matrix and its slice cover what they claim.

use super::*;
use std::collections::BTreeSet;

/// Returns the combinations of the values of `cells` on the axes at `positions`.
fn projection(cells: &[Cell], positions: &[usize]) -> BTreeSet<Vec<&'static str>> {
    let project = |cell: &Cell| positions.iter().map(|it| cell.values()[*it]).collect();
    cells.iter().map(project).collect()
}

#[test]
fn every_rpc_has_cells() {
    let covered = BTreeSet::from_iter(slice().iter().map(|cell| cell.call.rpc));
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
    for cell in all().into_iter().step_by(7).chain(slice()) {
        let plan = cell.plan();
        assert_eq!(plan.check(), Ok(()), "{}", cell.name());
        assert_eq!(crate::fuzz::etcd_only_parts(&plan), [""; 0]);
        assert_eq!(Cell::named(&plan.name), Some(cell));
        assert!(
            plan.clients
                .iter()
                .flat_map(|it| &it.steps)
                .all(|it| it.when.expect.is_none())
        );
    }
    assert_eq!(Cell::named("put--role-revoked"), None);
}

#[test]
fn rotating_value_meets_every_call_and_every_pair_of_change_and_state() {
    let (cells, mut possible) = (all(), Vec::new());
    for cell in &cells {
        for credential in Credential::ALL {
            let variants = Transport::ALL.into_iter().cycle().zip(Staleness::ALL);
            let variants = variants.flat_map(|(transport, staleness)| {
                [
                    Cell {
                        credential,
                        transport,
                        ..*cell
                    },
                    Cell { staleness, ..*cell },
                ]
            });
            possible.extend(variants.filter(|it| it.why_impossible().is_none()));
        }
    }
    for rotating in 4..AXES.len() {
        for positions in [&[0, rotating][..], &[1, 2, rotating]] {
            let (has, could) = (
                projection(&cells, positions),
                projection(&possible, positions),
            );
            assert_eq!(could.difference(&has).next(), None);
        }
    }
}

#[test]
fn slice_has_every_pair_of_call_and_state_or_phase_and_every_triple() {
    let (cells, slice) = (all(), slice());
    for positions in [&[0, 2][..], &[0, 3], &[1, 2, 4]] {
        assert_eq!(projection(&slice, positions), projection(&cells, positions));
    }
    assert_eq!(
        projection(&slice, &[0, 2]).len(),
        CALLS.len() * State::ALL.len()
    );
    assert!(slice.len() < 900, "{}", slice.len());
}
