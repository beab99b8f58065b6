//! Rotates the JWT keys of a run in the order that `docs/auth.md` gives, as an operator would.

use crate::run::context::RunContext;
use crate::run::credentials::MemberJwtKeyIds;
use gatehouse_judge::record::AnnotationKind;
use gatehouse_madsim::MachineRunState;
use gatehouse_plans::calls::fetch_metrics;
use gatehouse_plans::environment::ClientEnvironment as _;
use gatehouse_plans::plan::{JwtKeyRotationSchedule, RandomRange};
use gatehouse_plans::rng::{Rng, RngPurpose};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// Interval at which the key rotation task checks whether the members have reloaded their JWT key files.
const RELOAD_POLL: Duration = Duration::from_millis(50);

/// Time after which the key rotation task stops waiting for a member's metrics.
const METRICS_TIMEOUT: Duration = Duration::from_millis(200);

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
        let mut left = Duration::from_millis(self.rng.between(range.low, range.high));
        while !left.is_zero() {
            let step = left.min(RELOAD_POLL);
            self.advance(step).await;
            left -= step;
        }
    }

    /// Sleeps for `duration`, then checks that no running member is late with a reload.
    async fn advance(&self, duration: Duration) {
        sleep(duration).await;
        let cluster = &self.context.cluster;
        for member in 1..=cluster.size() {
            let is_running = self.server_state(member) == MachineRunState::Up;
            cluster.jwt_keys().advance(member, duration, is_running);
        }
    }

    /// Returns whether the server of `member` is running, paused or down.
    fn server_state(&self, member: u64) -> MachineRunState {
        let cluster = &self.context.cluster;
        let state = cluster.run_state(member);
        let state = state.filter(|_| cluster.jwt_keys().has_reader(member));
        state.unwrap_or(MachineRunState::Down)
    }

    /// Makes a key file of some members invalid for a while. Then writes `keys` to the files of each member, one member
    /// at a time, and waits until every running member has reloaded them.
    async fn install(&mut self, keys: MemberJwtKeyIds) {
        let context = Arc::clone(&self.context);
        let (cluster, files) = (&context.cluster, context.cluster.jwt_keys());
        let mut damaged = Vec::new();
        for member in 1..=cluster.size() {
            if self.rng.between(1, 100) <= self.plan.half_written_percent {
                if let Some(defect) = files.damage(member, self.rng.draw()) {
                    let text = format!("fault: n{member}'s JWT key file {defect}");
                    context
                        .recorder
                        .annotate(AnnotationKind::FileChange, member, text);
                }
                damaged.push(member);
            }
        }
        self.wait_for_reloads().await;
        if let Some(member) = self.rng.pick(&damaged) {
            self.check_metrics(*member).await;
        }
        for member in 1..=cluster.size() {
            files.write(member, keys);
            self.pause(self.plan.gap_ms).await;
        }
        self.wait_for_reloads().await;
        let member = self.rng.between(1, cluster.size());
        self.check_metrics(member).await;
    }

    /// Waits until every member has loaded its key files, or has had the time to reject them. A member that is down
    /// reads its files when it boots.
    async fn wait_for_reloads(&self) {
        let cluster = &self.context.cluster;
        let is_pending = |member| {
            self.server_state(member) != MachineRunState::Down
                && cluster.jwt_keys().expected_metrics(member).is_none()
        };
        while (1..=cluster.size()).any(is_pending) {
            self.advance(RELOAD_POLL).await;
        }
    }

    /// Checks the JWT metrics of `member`, if it is running and responds in time.
    async fn check_metrics(&self, member: u64) {
        let cluster = &self.context.cluster;
        let expected = cluster.jwt_keys().expected_metrics(member);
        let Some(expected) = expected.filter(|_| self.server_state(member) == MachineRunState::Up)
        else {
            return;
        };
        let context = Arc::clone(&self.context);
        let request = async move {
            timeout(
                METRICS_TIMEOUT,
                fetch_metrics(context.connect(member, None)),
            )
            .await
        };
        if let Ok(Ok(Some(page))) = cluster.clients().spawn(request).await {
            cluster.jwt_keys().check_metrics(member, expected, &page);
        }
    }
}
