//! Checks the authentication and authorisation decisions of any system, from its clients' calls alone, and measures how
//! late changes took effect. `docs/auth-histories.md` defines the calls, and `docs/authorisation.md` the levels.

// The calls and their specification.
mod call;
mod model;
mod reading;
mod recording;
mod relation;

// The same specification as variables, and the periods in which these have each value.
mod bounds;
mod conditions;
mod effects;
mod periods;

// The search for violations.
mod constraints;
mod race;
mod strict;
mod subject;
mod unconfirmed;
mod violations;

// The results.
mod coverage;
mod delays;
mod evidence;
mod ineffective;
mod measure;
mod report;

pub(crate) use call::{
    AccessKind, AuthCall, AuthOperation, AuthResponse, Caller, Credentials, Grantee, Permission,
    Phase,
};
pub use coverage::CallCounts;
pub(crate) use coverage::Doubt;
pub use delays::{ChangeDelay, ChangeKind, DelayRange, DelaySummary, Delays};
pub(crate) use measure::measure;
pub(crate) use model::{Auth, Level};
pub(crate) use reading::Reading;
pub(crate) use recording::{Clock, Recording, TimedCall, UNNAMED_CLIENT};
pub(crate) use report::{AuthCheck, InputNotes};
pub use report::{AuthReport, AuthViolation};
