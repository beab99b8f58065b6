//! Former names of public items, kept so that programs written against earlier releases still build (`docs/api.md`).
//!
//! Each module here is re-exported by the module that used to define its items. Enums, traits and unit structs are
//! re-exported under the old name, because a type alias can neither import variants nor be implemented or used as a value.

#![allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]

pub(crate) mod calls {
    #[deprecated(note = "renamed to `CompletedCall`")]
    pub type Called = crate::calls::CompletedCall;
    #[deprecated(note = "renamed to `RecordingClient`")]
    pub type Caller = crate::calls::RecordingClient;
}

pub(crate) mod environment {
    #[deprecated(note = "renamed to `ClientEnvironment`")]
    pub use crate::environment::ClientEnvironment as Site;
}

pub(crate) mod plan {
    #[deprecated(note = "renamed to `ShownBug`")]
    pub type Shown = crate::plan::ShownBug;
    #[deprecated(note = "renamed to `SimpleTokenConfig`")]
    pub type Tokens = crate::plan::SimpleTokenConfig;
    #[deprecated(note = "renamed to `LivenessCheck`")]
    pub type Liveness = crate::plan::LivenessCheck;
    #[deprecated(note = "renamed to `MemberRole`")]
    pub use crate::plan::MemberRole as MemberName;
    #[deprecated(note = "renamed to `MemberSelector`")]
    pub use crate::plan::MemberSelector as Members;
    #[deprecated(note = "renamed to `DelayWindow`")]
    pub type Window = crate::plan::DelayWindow;
    #[deprecated(note = "renamed to `RunExpectations`")]
    pub type Expect = crate::plan::RunExpectations;
    #[deprecated(note = "renamed to `MessageFaultRates`")]
    pub type MessageFates = crate::plan::MessageFaultRates;
    #[deprecated(note = "renamed to `JwtConfig`")]
    pub type SignedTokens = crate::plan::JwtConfig;
    #[deprecated(note = "renamed to `ExternalJwt`")]
    pub type Issue = crate::plan::ExternalJwt;
    #[deprecated(note = "renamed to `StepOptions`")]
    pub type When = crate::plan::StepOptions;
    #[deprecated(note = "renamed to `ExpectedOutcome`")]
    pub use crate::plan::ExpectedOutcome as Expected;
}

pub(crate) mod rng {
    #[deprecated(note = "renamed to `RngPurpose`")]
    pub use crate::rng::RngPurpose as Purpose;
}

#[deprecated(note = "renamed to `rng`")]
pub mod chance {
    pub use crate::rng::*;
}

#[deprecated(note = "renamed to `environment`")]
pub mod site {
    pub use crate::environment::*;
}
