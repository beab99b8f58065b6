//! Former names of public items, kept so that programs written against earlier releases still build (`CONTRIBUTING.md`).
//!
//! Each module here is re-exported by the module that used to define its items. Enums, traits and unit structs are
//! re-exported under the old name, because a type alias can neither import variants nor be implemented or used as a value.

#![allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]

pub(crate) mod run {
    #[deprecated(note = "renamed to `RunSpec`")]
    pub type Work = crate::run::RunSpec;
    #[deprecated(note = "renamed to `RunOptions`")]
    pub type Options = crate::run::RunOptions;
    #[deprecated(note = "renamed to `FinishedRun`")]
    pub type Run = crate::run::FinishedRun;
}

pub(crate) mod shrink {
    #[deprecated(note = "renamed to `MinimisedPlan`")]
    pub type Shrunk = crate::shrink::MinimisedPlan;
}
