//! The mirror: copies the keys of one cluster to another and then replicates every change. It never replaces what
//! another client has written in the destination. `gatehouse mirror` and the simulator both run this code.
//!
//! The mirror runs in attempts ([`session`]). An attempt starts by comparing all keys ([`compare`]), or by resuming
//! from the position (the last copied source revision) that is stored in the destination. It then follows a watch on
//! the source ([`follow`]) until the first error. The next attempt needs no state from the previous one, so it may run
//! in another process. Every change passes through [`apply`], which decides whether it is a conflict.

mod access;
mod apply;
mod change;
mod compare;
mod compared_part;
mod copied_ranges;
mod deletions;
mod destination;
mod error;
mod follow;
mod lease_observation;
mod leases;
#[cfg(all(test, simulated))]
mod login_tests;
mod pace;
mod pages;
mod position;
mod remote;
mod report;
mod scans;
mod session;
mod settings;
mod start;
mod writers;

pub use access::{AccessCheck, AccessVerdict};
pub use pace::MEASUREMENT_AGE_MAX;
pub use report::{MirrorPhase, MirrorProgress, MirrorReport};
pub use settings::{
    AuthRevision, ClientTlsFiles, MirrorConnectionSettings, MirrorCredentials, MirrorSettings,
    POSITION_KEY_PREFIX,
};

use crate::platform::TlsError;
use error::MirrorError;
use remote::ClusterClient;
use session::{MirrorSession, ProcessState};
use std::time::Duration;
use tokio::time::sleep;

/// Initial backoff before the mirror retries after an error. It doubles after each attempt that makes no progress.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);

/// Maximum number of times that the mirror doubles its delay between retries.
const BACKOFF_DOUBLINGS_MAX: u32 = 6;

/// A mirror between two clusters.
pub struct Mirror {
    settings: MirrorSettings,
    from: ClusterClient,
    to: ClusterClient,
}

impl Mirror {
    /// Creates a mirror, which does not connect yet.
    ///
    /// # Errors
    /// Returns an error if the TLS files cannot be loaded.
    pub fn new(settings: MirrorSettings) -> Result<Mirror, TlsError> {
        Ok(Mirror {
            from: ClusterClient::new(&settings.from, true)?,
            to: ClusterClient::new(&settings.to, false)?,
            settings,
        })
    }

    /// Runs the mirror, and retries with exponential backoff after each transient error. Returns the message of the
    /// first permanent error. The future may be dropped at any time.
    pub async fn run(mut self, report: &dyn Fn(MirrorReport)) -> String {
        let mut state = ProcessState::new(self.settings.overwrite, report);
        let mut failures = 0;
        loop {
            let (changes, compared) = (state.progress.changes, state.compared.last.clone());
            let result = self.attempt(&mut state).await;
            if state.progress.changes > changes
                || state.compared.last > compared
                || matches!(
                    state.progress.phase,
                    MirrorPhase::Following { behind: 0, .. }
                )
            {
                failures = 0;
            }
            state.report_phase(MirrorPhase::Connecting);
            match result {
                Err(MirrorError::Permanent(reason)) => return reason,
                // The first failure is not reported, because the next attempt usually fixes a cancelled watch or a
                // leader change.
                Err(MirrorError::Transient(reason)) if failures > 0 => {
                    report(MirrorReport::Retry(reason));
                }
                _ => {}
            }
            sleep(INITIAL_BACKOFF * 2_u32.pow(failures.min(BACKOFF_DOUBLINGS_MAX))).await;
            failures += 1;
            self.from.switch_member();
            self.to.switch_member();
        }
    }

    async fn attempt(&mut self, state: &mut ProcessState<'_>) -> Result<(), MirrorError> {
        self.from.log_in().await?;
        self.to.log_in().await?;
        state.leases.forget_observations();
        let mut session = MirrorSession::start(&self.from, &self.to, &self.settings, state).await?;
        let mut copied = session.resume().await;
        let mut is_late = false;
        loop {
            let followed = match copied {
                Ok(()) => session.follow_comparison(is_late).await,
                Err(error) => Err(error),
            };
            copied = match followed {
                // The missed changes are compacted, so compare all keys to find the differences.
                Err(MirrorError::Compacted) => {
                    is_late = true;
                    session.compare_after_compaction().await
                }
                ended => {
                    session.state.compared.position_revision = session.target.position_revision;
                    return ended;
                }
            };
        }
    }
}
