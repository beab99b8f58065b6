//! Describes what the failing cells of the matrix have in common.

use gatehouse_plans::matrix::{self, AXES, CHANGES, Cell};

/// Most values of one axis that are listed.
const VALUES_MAX: usize = 6;

/// Highest chance that an axis which is named separates the cells by accident.
const ACCIDENT_MAX: f64 = 0.1;

/// The values of a cell, and whether it has failed.
type Row = ([&'static str; AXES.len()], bool);

/// Returns a sentence that names the axes which separate failing cells from passing ones, with the values that fail. `cells` are
/// all that have run, each with whether it has failed.
pub(super) fn describe(cells: &[(Cell, bool)]) -> String {
    let mut rows: Vec<Row> = cells
        .iter()
        .map(|(cell, failed)| (cell.values(), *failed))
        .collect();
    let (failed, mut parts) = (rows.iter().filter(|it| it.1).count(), Vec::new());
    // Each axis is judged among the cells that the earlier ones leave, so it is not named for being related to them.
    while let Some(axis) = clearest_axis(&rows) {
        let tried = matrix::values()[axis].clone().into_iter();
        let tried = tried.filter(|value| rows.iter().any(|it| it.0[axis] == *value));
        let (failing, spared): (Vec<_>, Vec<_>) =
            tried.partition(|value| fails(&rows, axis, value));
        rows.retain(|it| failing.contains(&it.0[axis]));
        parts.push((axis, describe_values(AXES[axis], &failing, &spared)));
    }
    parts.sort();
    let common = match parts.is_empty() {
        true if failed == cells.len() => return format!("all {failed} cells fail"),
        true => "No axis clearly separates them from the others".to_owned(),
        false => format!(
            "They have in common: {}",
            Vec::from_iter(parts.into_iter().map(|it| it.1)).join("; ")
        ),
    };
    format!("{failed} of {} cells fail. {common}", cells.len())
}

fn fails(rows: &[Row], axis: usize, value: &str) -> bool {
    rows.iter().any(|it| it.1 && it.0[axis] == value)
}

/// Returns the axis whose values that never fail are least likely to be an accident, unless that is likely for every axis.
fn clearest_axis(rows: &[Row]) -> Option<usize> {
    let failed = rows.iter().filter(|it| it.1).count();
    let log_choose = |all: usize, some: usize| {
        (0..some)
            .map(|it| ((all - it) as f64 / (some - it) as f64).ln())
            .sum::<f64>()
    };
    let chances = matrix::values()
        .into_iter()
        .enumerate()
        .filter_map(|(axis, mut tried)| {
            tried.retain(|value| rows.iter().any(|it| it.0[axis] == *value));
            let failing = Vec::from_iter(tried.iter().filter(|value| fails(rows, axis, value)));
            let inside = rows
                .iter()
                .filter(|it| failing.contains(&&it.0[axis]))
                .count();
            // The failures all fall among those cells, for any choice of as many values.
            let chance = log_choose(inside, failed) - log_choose(rows.len(), failed)
                + log_choose(tried.len(), failing.len());
            let is_exact = inside == failed && inside < rows.len() && failed > failing.len();
            (inside < rows.len() && (is_exact || chance <= ACCIDENT_MAX.ln()))
                .then_some((chance, axis))
        });
    chances.min_by(|a, b| a.0.total_cmp(&b.0)).map(|it| it.1)
}

fn describe_values(axis: &str, failing: &[&str], spared: &[&str]) -> String {
    let losses = CHANGES.iter().filter(|it| !it.is_gain).map(|it| it.name);
    match (failing.len(), spared.len()) {
        _ if losses.eq(failing.iter().copied()) => "every loss".to_owned(),
        (..=VALUES_MAX, _) => format!("{axis} {}", failing.join(" or ")),
        (_, ..=VALUES_MAX) => format!("any {axis} but {}", spared.join(", ")),
        (count, _) => format!("{count} values of {axis}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn common(cells: Vec<Cell>, fails: impl Fn([&str; 7]) -> bool) -> String {
        let cells = Vec::from_iter(cells.into_iter().map(|cell| (cell, fails(cell.values()))));
        describe(&cells)
            .rsplit_once([':', '.'])
            .unwrap()
            .1
            .trim()
            .to_owned()
    }

    #[test]
    fn sentence_names_only_the_axes_that_separate_the_failures() {
        let is_behind = |[_, _, state, phase, ..]: [&str; 7]| {
            ["lagging", "cut-off"].contains(&state) && phase == "after"
        };
        assert_eq!(
            common(matrix::all(1), is_behind),
            "state lagging or cut-off; phase after"
        );
        // Some changes and calls never have this credential.
        assert_eq!(
            common(matrix::slice(1), |it| it[4] == "provider"),
            "credential provider"
        );
        let first = matrix::slice(1)[0].values();
        assert_eq!(
            common(matrix::slice(1), |it| it == first),
            "No axis clearly separates them from the others"
        );
    }
}
