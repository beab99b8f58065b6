//! The results of a search: their file, their score and their printed form.

use crate::catalogue::{CodeArea, id_of};
use crate::error::MutantsError;
use crate::outcome::MutantResult;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::path::Path;

/// Results of a search, as stored in its JSON file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SearchReport {
    /// Seed of the first plans.
    pub(crate) first_seed: u64,
    pub(crate) plans: usize,
    /// Number of generated data directories of etcd.
    #[serde(default)]
    pub(crate) directories: usize,
    /// Descriptions of the plans that failed without any mutant.
    pub(crate) failures_without_mutants: Vec<String>,
    pub(crate) mutants: Vec<MutantResult>,
}

/// Result category of a mutant. The variants are in the order of the columns of the score table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MutantStatus {
    Equivalent,
    Found,
    Survived,
    NeverExecuted,
    OutOfTime,
}

impl MutantStatus {
    fn of(result: &MutantResult, equivalents: &BTreeSet<String>) -> Self {
        if result.detection.is_some() {
            MutantStatus::Found
        } else if equivalents.contains(&result.name) {
            MutantStatus::Equivalent
        } else if result.out_of_time.is_some() {
            MutantStatus::OutOfTime
        } else if result.executions == 0 {
            MutantStatus::NeverExecuted
        } else {
            MutantStatus::Survived
        }
    }
}

impl SearchReport {
    pub(crate) fn read(path: &Path) -> Result<Self, MutantsError> {
        let text = fs::read_to_string(path).map_err(|error| MutantsError::file(path, error))?;
        serde_json::from_str(text.trim_start_matches('\u{feff}'))
            .map_err(|error| MutantsError::file(path, format!("not a results file: {error}")))
    }

    /// Replaces the file at `path` with the report, so that an interruption leaves a whole file.
    pub(crate) fn write(&self, path: &Path) -> Result<(), MutantsError> {
        let write = || -> io::Result<()> {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            let temporary = path.with_added_extension("tmp");
            fs::write(&temporary, serde_json::to_string_pretty(self)?)?;
            fs::rename(temporary, path)
        };
        write().map_err(|error| MutantsError::file(path, error))
    }

    /// Returns the number of mutants of `area` with each status, indexed by [`MutantStatus`].
    fn counts(&self, area: CodeArea, equivalents: &BTreeSet<String>) -> [u32; 5] {
        let mut counts = [0; 5];
        for result in self.mutants.iter().filter(|result| result.area == area) {
            counts[MutantStatus::of(result, equivalents) as usize] += 1;
        }
        counts
    }

    /// Returns the percentage of the non-equivalent mutants of `area` that were found, or `None` if there are none.
    pub(crate) fn score(&self, area: CodeArea, equivalents: &BTreeSet<String>) -> Option<f64> {
        let [_, counted @ ..] = self.counts(area, equivalents);
        let total: u32 = counted.iter().sum();
        (total > 0).then(|| 100.0 * f64::from(counted[0]) / f64::from(total))
    }

    /// Prints one line for each mutant, and then the score of each area.
    pub(crate) fn print(
        &self,
        equivalents: &BTreeSet<String>,
        out: &mut impl Write,
    ) -> io::Result<()> {
        for result in &self.mutants {
            let status = describe(result, equivalents);
            writeln!(
                out,
                "{}  {} (line {})\n          {status}",
                id_of(&result.name),
                result.name,
                result.line
            )?;
        }
        for failure in &self.failures_without_mutants {
            writeln!(out, "\nfails without a mutant: replay {failure}")?;
        }
        write!(out, "\n{} plans", self.plans)?;
        if self.directories > 0 {
            write!(out, " and {} directories", self.directories)?;
        }
        writeln!(out, " from seed {}", self.first_seed)?;
        writeln!(
            out,
            "code         mutants  equivalent  found  survived  never executed  out of time   score"
        )?;
        for (area, label) in [
            (CodeArea::Auth, "auth"),
            (CodeArea::Other, "other"),
            (CodeArea::Unsimulated, "unsimulated"),
        ] {
            let counts = self.counts(area, equivalents);
            let [equivalent, found, survived, unexecuted, late] = counts;
            let total: u32 = counts.iter().sum();
            let score = self
                .score(area, equivalents)
                .map_or("-".to_owned(), |score| format!("{score:.1} %"));
            if total > 0 {
                writeln!(
                    out,
                    "{label:11}{total:9}{equivalent:12}{found:7}{survived:10}{unexecuted:16}{late:13}{score:>8}"
                )?;
            }
        }
        Ok(())
    }
}

fn describe(result: &MutantResult, equivalents: &BTreeSet<String>) -> String {
    let is_listed = equivalents.contains(&result.name);
    match (&result.detection, &result.out_of_time, &result.changed_run) {
        (Some(found), ..) => {
            let note = if is_listed {
                ", although it is listed as equivalent"
            } else {
                ""
            };
            format!(
                "found by {} after {} plans{note}: replay {}",
                found.property, found.plans, found.replay
            )
        }
        _ if is_listed => "equivalent".to_owned(),
        (_, Some(plan), _) => format!("out of time: replay {plan}"),
        _ if result.executions == 0 => "never executed".to_owned(),
        (.., Some(plan)) => format!(
            "survived {} plans that execute it, and changes the events of: replay {plan}",
            result.executions
        ),
        _ => format!("survived {} plans that execute it", result.executions),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::add_file;
    use crate::outcome::Detection;

    #[test]
    fn score_counts_every_undetected_mutant_that_is_not_equivalent() {
        let mut mutants = Vec::new();
        add_file(
            &mut mutants,
            "a.rs",
            CodeArea::Auth,
            "fn f() { a(); b(); c(); d(); e(); }",
        )
        .unwrap();
        let mut mutants: Vec<_> = mutants.iter().map(MutantResult::new).collect();
        let (property, replay) = ("P6".to_owned(), "jwt:3".to_owned());
        mutants[0].detection = Some(Detection {
            property,
            sentence: String::new(),
            plans: 14,
            replay,
        });
        mutants[1].executions = 9;
        mutants[2].out_of_time = Some("v2:1".to_owned());
        let equivalents = BTreeSet::from([mutants[3].name.clone()]);
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/results.json");
        SearchReport {
            first_seed: 1,
            plans: 20,
            mutants,
            ..SearchReport::default()
        }
        .write(&path)
        .unwrap();

        let report = SearchReport::read(&path).unwrap();
        assert_eq!(report.score(CodeArea::Auth, &equivalents), Some(25.0));
        assert_eq!(report.score(CodeArea::Other, &equivalents), None);
        let mut printed = Vec::new();
        report.print(&equivalents, &mut printed).unwrap();
        let printed = String::from_utf8(printed).unwrap();
        assert!(
            printed.contains("found by P6 after 14 plans: replay jwt:3"),
            "{printed}"
        );
        let row: Vec<_> = printed.lines().last().unwrap().split_whitespace().collect();
        assert_eq!(row, ["auth", "5", "1", "1", "1", "1", "1", "25.0", "%"]);
    }
}
