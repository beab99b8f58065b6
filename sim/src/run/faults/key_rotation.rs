//! Rotates the JWT keys of a run in the order that `docs/jwt.md` gives, as an operator would.

use crate::run::context::RunContext;
use crate::run::credentials::key_files::{FILE_NAMES, MemberJwtKeyIds};
use gatehouse_clients::plan::{JwtKeyRotationSchedule, RandomRange};
use gatehouse_clients::rng::{Rng, RngPurpose};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// Time for which a JWT key file stays truncated when the simulator imitates an unfinished write. It is long enough
/// that the member tries to reload the truncated file.
const HALF_WRITTEN: Duration = Duration::from_millis(1_200);

/// Interval at which the key rotation task checks whether a member has reloaded its JWT key files.
const RELOAD_POLL: Duration = Duration::from_millis(50);

/// Starts the task that rotates the JWT keys. Returns `None` if the plan does not use key files.
///
/// It is safe to abort the task at any point. At every step of a rotation, each member accepts the tokens that any
/// other member signs.
pub(in crate::run) fn start(context: &Arc<RunContext>) -> Option<JoinHandle<()>> {
    let plan = context.plan.cluster.signed_tokens.as_ref()?;
    let operator = JwtKeyRotator {
        plan: plan.key_files.clone()?,
        context: Arc::clone(context),
        rng: Rng::new(context.seed, RngPurpose::KeyRotation),
    };
    Some(tokio::spawn(operator.run()))
}

struct JwtKeyRotator {
    plan: JwtKeyRotationSchedule,
    context: Arc<RunContext>,
    rng: Rng,
}

impl JwtKeyRotator {
    async fn run(mut self) {
        for old in 1..=self.plan.rotations {
            let new = old + 1;
            let keys = |oldest, signing| MemberJwtKeyIds {
                oldest,
                newest: new,
                signing,
            };
            self.pause(self.plan.after_ms).await;
            self.install(keys(old, old)).await;
            self.context.cluster.jwt_keys().sign_externally_with(new);
            self.install(keys(old, new)).await;
            self.pause(self.plan.keep_old_ms).await;
            self.install(keys(new, new)).await;
        }
    }

    async fn pause(&mut self, range: RandomRange) {
        let pause_ms = self.rng.between(range.low, range.high);
        sleep(Duration::from_millis(pause_ms)).await;
    }

    /// Writes `keys` to the JWT key files of each member, one member at a time. Then waits until every running member
    /// has reloaded its files.
    async fn install(&mut self, keys: MemberJwtKeyIds) {
        let context = Arc::clone(&self.context);
        let (cluster, files) = (&context.cluster, context.cluster.jwt_keys());
        for member in 1..=cluster.size() {
            if self.rng.between(1, 100) <= self.plan.half_written_percent
                && let Some(name) = self.rng.pick(&FILE_NAMES)
            {
                files.half_write(member, name);
                sleep(HALF_WRITTEN).await;
            }
            files.write(member, keys);
            self.pause(self.plan.gap_ms).await;
        }
        for member in 1..=cluster.size() {
            // A member that is down reads its files when it boots.
            while !files.has_reloaded(member) && cluster.has_process(member) {
                sleep(RELOAD_POLL).await;
            }
        }
    }
}
