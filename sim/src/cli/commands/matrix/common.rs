//! Describes what the failing cells of the matrix have in common.

use gatehouse_clients::matrix::{self, AXES, CHANGES, Cell};

/// Most values of one axis that are listed.
const VALUES_MAX: usize = 6;

/// Returns a sentence that names, for each axis, the values that occur in failing cells, unless all values do. `cells` are
/// all that have run, each with whether it has failed.
pub(super) fn describe(cells: &[(Cell, bool)]) -> String {
    let failed = cells.iter().filter(|it| it.1).count();
    let mut candidates = Vec::from_iter(
        cells
            .iter()
            .map(|(cell, has_failed)| (cell.values(), *has_failed)),
    );
    let mut parts = Vec::new();
    for (position, (axis, all)) in AXES.iter().zip(matrix::values()).enumerate() {
        let occurs = |value: &&str, must_fail: bool| {
            candidates
                .iter()
                .any(|it| it.0[position] == *value && (it.1 || !must_fail))
        };
        let tried = Vec::from_iter(all.into_iter().filter(|it| occurs(it, false)));
        let (failing, spared): (Vec<&str>, Vec<&str>) =
            tried.into_iter().partition(|it| occurs(it, true));
        // A value counts as spared only beside those that fail on the earlier axes.
        candidates.retain(|it| failing.contains(&it.0[position]));
        let losses = CHANGES.iter().filter(|it| !it.is_gain).map(|it| it.name);
        parts.extend(match (failing.len(), spared.len()) {
            (_, 0) => None,
            _ if losses.eq(failing.iter().copied()) => Some("every loss".to_owned()),
            (..=VALUES_MAX, _) => Some(format!("{axis} {}", failing.join(" or "))),
            (_, ..=VALUES_MAX) => Some(format!("any {axis} but {}", spared.join(", "))),
            (count, _) => Some(format!("{count} values of {axis}")),
        });
    }
    let common = if parts.is_empty() {
        "nothing but the filter".to_owned()
    } else {
        parts.join("; ")
    };
    let has_rotating = |part: &String| AXES[4..].iter().any(|axis| part.starts_with(axis));
    let caveat = match parts.iter().any(has_rotating) {
        true => {
            ". Each cell has only one credential, transport and staleness, so some of this can be chance"
        }
        false => "",
    };
    format!(
        "{failed} of {} cells fail. They have in common: {common}{caveat}",
        cells.len()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentence_names_only_the_axes_that_restrict_the_failures() {
        let fails = |cell: &Cell| {
            let [call, _, state, ..] = cell.values();
            call == "put" && ["lagging", "cut-off"].contains(&state) && !cell.change.is_gain
        };
        let cells = Vec::from_iter(matrix::all().into_iter().map(|cell| (cell, fails(&cell))));
        let text = describe(&cells);
        assert!(
            text.ends_with("in common: call put; every loss; state lagging or cut-off"),
            "{text}"
        );
    }
}
