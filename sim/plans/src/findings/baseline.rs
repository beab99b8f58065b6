//! Marks the rows of the table of findings with the result of a comparison with a baseline.

use super::FindingTable;
use super::triage::Triage;

impl FindingTable {
    /// Notes in the triage of `signature` that a baseline lacks this finding.
    pub fn mark_as_new(&mut self, signature: &str) {
        if let Some(triage) = self.rank_as_new(signature) {
            "new: not in the baseline".clone_into(&mut triage.label);
            triage.advice.insert_str(0, "not in the baseline; ");
        }
    }

    /// Notes in the triage of `signature` that a baseline lacks this finding in `plan`, which need not be the row's example.
    pub fn mark_as_new_in(&mut self, signature: &str, plan: &str) {
        if let Some(triage) = self.rank_as_new(signature) {
            triage.label = format!("new in {plan}");
            triage.advice = format!(
                "new in {plan}; the example below may show an older bug: {}",
                triage.advice
            );
        }
    }

    /// Moves the row of `signature` before those that are not new. Returns its triage, unless the row was new already.
    fn rank_as_new(&mut self, signature: &str) -> Option<&mut Triage> {
        let row = self.rows.get_mut(signature).filter(|row| !row.is_new)?;
        row.is_new = true;
        row.triage.as_mut()
    }

    /// Notes in the triage of `signature` that a baseline has this finding too, unless it has been marked as new.
    pub fn mark_as_shared(&mut self, signature: &str) {
        let row = self.rows.get_mut(signature).filter(|row| !row.is_new);
        if let Some(triage) = row.and_then(|row| row.triage.as_mut()) {
            triage.mark_as_shared();
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::findings::FindingTable;
    use crate::findings::tests::{failure, history};
    use gatehouse_judge::verdict::ViolationImpact;

    #[test]
    fn table_lists_new_findings_first_and_blames_no_shared_one_on_the_user() {
        let mut table = FindingTable {
            etcd_version: Some("dirty".to_owned()),
            ..FindingTable::default()
        };
        for (order, signature) in (0..).zip(["shared", "new", "new-in-plan"]) {
            let failure = failure(signature, ViolationImpact::NoProgress);
            table.count(&failure, &history("plan", 1), order);
        }
        table.mark_as_new("new");
        table.mark_as_new_in("new-in-plan", "plan 1");
        table.mark_as_shared("shared");
        table.mark_as_shared("new");
        let text = table.to_string();
        let advice = Vec::from_iter(
            text.lines()
                .filter_map(|it| it.strip_prefix("    triage:  ")),
        );
        assert!(advice[0].starts_with("not in the baseline; "), "{text}");
        assert!(advice[1].starts_with("new in plan 1; "), "{text}");
        let shared = "in the baseline too; not a known finding; report it";
        assert!(advice[2].starts_with(shared), "{text}");
    }
}
