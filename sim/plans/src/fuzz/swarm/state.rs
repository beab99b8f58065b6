//! The state of the generator while it builds one plan.

use super::model::Model;
use super::script::Script;
use super::settings::Mix;
use crate::fuzz::calls::requests::RequestGenerator;
use crate::fuzz::target::Target;
use crate::rng::Rng;

pub(super) struct Generator {
    pub(super) target: Target,
    pub(super) rng: Rng,
    pub(super) mix: Mix,
    pub(super) model: Model,
    pub(super) script: Script,
    pub(super) requests: RequestGenerator,
    pub(super) focus: Focus,
    /// The members that faults have taken out of service, each with the estimated time of its return.
    pub(super) absent: Vec<(u64, u64)>,
    /// Estimated time at which the cluster has a leader again.
    pub(super) resume_ms: u64,
}

/// The objects of the current episode. The first call that needs one chooses it.
#[derive(Default)]
pub(super) struct Focus {
    pub(super) key: Option<&'static str>,
    pub(super) lease: Option<i64>,
    pub(super) user: Option<String>,
}
