//! Former names of public items, kept so that programs written against earlier releases still build (`CONTRIBUTING.md`).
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
    #[deprecated(note = "renamed to `CallParams`")]
    pub type Call<'c> = crate::calls::CallParams<'c>;
}

pub(crate) mod environment {
    #[deprecated(note = "renamed to `ClientEnvironment`")]
    pub use crate::environment::ClientEnvironment as Site;
}

pub(crate) mod plan {
    #[deprecated(note = "renamed to `ExpectedBug`")]
    pub type Shown = crate::plan::ExpectedBug;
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
    #[deprecated(note = "renamed to `ClusterSpec`")]
    pub type Cluster = crate::plan::ClusterSpec;
    #[deprecated(note = "renamed to `NetworkSpec`")]
    pub type Network = crate::plan::NetworkSpec;
    #[deprecated(note = "renamed to `ClientSpec`")]
    pub type Client = crate::plan::ClientSpec;
    #[deprecated(note = "renamed to `RandomRange`")]
    pub type Span = crate::plan::RandomRange;
    #[deprecated(note = "renamed to `LinkDirection`")]
    pub use crate::plan::LinkDirection as Direction;
    #[deprecated(note = "renamed to `PlanReadError`")]
    pub use crate::plan::PlanReadError as ReadError;
    #[deprecated(note = "renamed to `PlanStep`")]
    pub type Step = crate::plan::PlanStep;
    #[deprecated(note = "renamed to `NetworkAndDiskLoadEstimate`")]
    pub type WorkEstimate = crate::plan::NetworkAndDiskLoadEstimate;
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

pub(crate) mod fuzz {
    #[deprecated(note = "renamed to `FuzzProfile`")]
    pub use crate::fuzz::FuzzProfile as Profile;
}

pub(crate) mod labels {
    #[deprecated(note = "renamed to `PlanStepProgressByLabel`")]
    pub type Labels = crate::labels::PlanStepProgressByLabel;
    #[deprecated(note = "renamed to `PlanStepProgressByLabel`")]
    pub type StepLabels = crate::labels::PlanStepProgressByLabel;
}

pub(crate) mod token {
    #[deprecated(note = "renamed to `ClientToken`")]
    pub type Token = crate::token::ClientToken;
}
