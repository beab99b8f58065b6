//! The results of the cells that have run, and their verdict.

use super::common;
use crate::cli::commands::ExitStatus;
use crate::cli::commands::run::verdict_word;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::matrix::Cell;
use gatehouse_plans::plural::counted;
use gatehouse_sim::run::{CellAnswer, FinishedRun};

pub(super) struct CellResult {
    pub(super) cell: Cell,
    pub(super) seed: u64,
    /// The status of its verdict. A cell that has broken no rule but is untested has succeeded.
    pub(super) status: ExitStatus,
    /// The caller's answer, or else the reason why the cell is untested.
    pub(super) answer: Result<CellAnswer, String>,
    /// The answers to the other calls of the cell.
    pub(super) other_answers: Vec<(Cell, CellAnswer)>,
    decisions: u64,
    /// File name of the run's page, if there is one.
    pub(super) page: Option<String>,
}

impl CellResult {
    pub(super) fn of(cell: Cell, run: &FinishedRun) -> CellResult {
        let verdict = &run.verdict;
        let status = match (verdict.kind, verdict.property.as_deref()) {
            (VerdictKind::Undecided, Some("coverage")) => ExitStatus::Success,
            (kind, _) => ExitStatus::of(kind),
        };
        CellResult {
            cell,
            seed: run.seed,
            other_answers: run.proof.cell_answers.iter().skip(1).copied().collect(),
            decisions: run.auth_decisions(),
            status,
            answer: (run.proof.cell_answer()).ok_or_else(|| verdict.sentence.clone()),
            page: None,
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.status != ExitStatus::Success
    }

    pub(super) fn word(&self) -> &'static str {
        match self.answer {
            _ if self.has_failed() => "failed",
            Err(_) => "untested",
            Ok(answer) => word(answer),
        }
    }
}

pub(super) fn word(answer: CellAnswer) -> &'static str {
    match answer {
        CellAnswer::Allowed => "allowed",
        CellAnswer::Denied => "denied",
        _ => "unavailable",
    }
}

pub(super) struct Results {
    pub(super) planned: usize,
    pub(super) cells: Vec<CellResult>,
    /// The planted bug, and whether a cell has found it.
    pub(super) bug: Option<(&'static str, bool)>,
}

impl Results {
    pub(super) fn count(&self, word: &str) -> usize {
        self.cells.iter().filter(|it| it.word() == word).count()
    }

    fn worst(&self) -> ExitStatus {
        let statuses = self.cells.iter().map(|it| it.status);
        statuses.fold(ExitStatus::Success, ExitStatus::worse)
    }

    /// Returns the first cell with the worst failure.
    pub(super) fn example(&self) -> Option<&CellResult> {
        let worst = self.worst();
        (self.cells.iter()).find(|it| it.has_failed() && it.status == worst)
    }

    /// Says what the failing cells have in common, if there are any.
    pub(super) fn common(&self) -> Option<String> {
        let decided = self.cells.iter().filter(|it| it.word() != "untested");
        let cells = decided.map(|it| (it.cell, it.has_failed()));
        self.example()
            .map(|_| common::describe(&Vec::from_iter(cells)))
    }

    pub(super) fn exit_status(&self) -> ExitStatus {
        let is_complete = self.cells.len() == self.planned;
        let is_tested = self.count("untested") == 0;
        match self.bug {
            _ if self.planned == 0 => ExitStatus::Success,
            Some((_, true)) => ExitStatus::Success,
            Some(_) if is_complete => ExitStatus::Violation,
            _ if is_complete && is_tested => self.worst(),
            _ => self.worst().worse(ExitStatus::Undecided),
        }
    }

    pub(super) fn verdict(&self, seed: u64) -> String {
        let cells = match self.cells.len() {
            0 if self.planned == 0 => {
                return "nothing to run: this shard is empty, because there are fewer cells than shards".to_owned();
            }
            done if done < self.planned => {
                format!("interrupted after {done} of {} cells", self.planned)
            }
            done => counted(done as u64, "cell"),
        };
        let word = match self.bug {
            Some((bug, true)) => format!("found the planted bug {bug}"),
            Some((bug, false)) => format!("no cell found the planted bug {bug}"),
            None => verdict_word(self.exit_status(), false).to_owned(),
        };
        let [failed, untested, denied, allowed, unavailable] =
            ["failed", "untested", "denied", "allowed", "unavailable"].map(|it| self.count(it));
        let decisions: u64 = self.cells.iter().map(|it| it.decisions).sum();
        format!(
            "{word}: {cells} with seed {seed}; {failed} failed, {untested} untested; the caller was denied in {denied}, \
             allowed in {allowed}, and got Unavailable in {unavailable}; {decisions} auth decisions were judged"
        )
    }
}
