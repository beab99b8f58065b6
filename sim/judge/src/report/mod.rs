//! Collects what the rules find, and presents it.
//!
//! All rules add to the list in [`findings`]. On a simulated Gatehouse, the first violation decides the run. Other
//! servers have known bugs, which must not hide new ones. For them, [`live_findings`] keeps one violation for each of the
//! [`causes`], applies the [`tolerances`], and builds the [`live_report`]. [`summary`] formats any verdict.

pub(crate) mod causes;
pub mod coverage;
pub(crate) mod findings;
pub(crate) mod live_findings;
pub(crate) mod live_report;
pub mod summary;
pub(crate) mod tolerances;
