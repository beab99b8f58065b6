//! Collects what the rules find, and presents it.
//!
//! All rules add to the list in [`findings`]. On a simulated Gatehouse, the first violation decides the run. Other
//! servers have known bugs, which must not hide new ones. For them, [`cause_findings`] keeps one violation for each of the
//! [`causes`], and applies the [`tolerances`]. Both give a [`diagnosis`], whose findings pass through [`completion`].
//! [`summary`] formats any verdict, and [`signatures`] explains the names of findings.

pub(crate) mod cause_findings;
pub(crate) mod causes;
pub(crate) mod completion;
pub mod coverage;
pub(crate) mod crash;
pub(crate) mod diagnosis;
pub(crate) mod explaining_calls;
pub(crate) mod findings;
pub(crate) mod signatures;
pub mod summary;
pub(crate) mod tolerances;
