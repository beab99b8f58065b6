//! Collects what the rules find, and presents it.
//!
//! All rules add to the list in [`findings`]. On a simulated Gatehouse, the first violation decides the run. Other
//! servers have known bugs, which must not hide new ones. For them, [`cause_findings`] keeps one violation for each of the
//! [`causes`], applies the [`tolerances`], and builds the [`cause_report`]. [`summary`] formats any verdict.

pub(crate) mod cause_findings;
pub(crate) mod cause_report;
pub(crate) mod causes;
pub mod coverage;
pub(crate) mod findings;
pub mod summary;
pub(crate) mod tolerances;
