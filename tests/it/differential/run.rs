//! Runs steps on both servers, compares the responses, and finds the row of `docs/differences.md` that explains each
//! difference.

use super::request::{NormalisedResponse, Request};
use super::step::{DifferentialStep, ServerSession, StepCredential};
use crate::differences::{DifferenceCheck, ResponseDiff, ResyncAction};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::harness::GatehouseCluster;
use std::collections::BTreeMap;

/// State of one differential run: a fresh etcd, a fresh Gatehouse member and statistics.
pub(super) struct DifferentialRun {
    _etcd: EtcdCluster,
    _cluster: GatehouseCluster,
    version: EtcdVersion,
    etcd: ServerSession,
    ours: ServerSession,
    auth_on: bool,
    /// Number of times that each documented difference occurred, by its row name in `docs/differences.md`.
    pub(super) explained: BTreeMap<&'static str, u64>,
    /// Number of successes and errors by RPC name.
    pub(super) outcomes: BTreeMap<&'static str, [u64; 2]>,
}

/// Difference between the servers that no row of `docs/differences.md` explains.
pub(super) struct UnexplainedDiff {
    pub(super) step: DifferentialStep,
    pub(super) etcd: NormalisedResponse,
    pub(super) ours: NormalisedResponse,
    /// Names of the rows of `docs/differences.md` that explained part of the difference.
    pub(super) rows: Vec<&'static str>,
    /// Reason why the servers could not be brought back to the same state. It is empty if no documented difference
    /// matched.
    pub(super) resync_error: String,
}

impl DifferentialRun {
    /// Starts both servers.
    pub(super) fn start(version: EtcdVersion) -> DifferentialRun {
        let (etcd, cluster) = std::thread::scope(|scope| {
            let etcd = scope.spawn(EtcdCluster::start);
            let cluster = GatehouseCluster::start_in_memory(&["--bcrypt-cost=4"]);
            (etcd.join().unwrap(), cluster)
        });
        DifferentialRun {
            version,
            etcd: ServerSession::new(&etcd.address()),
            ours: ServerSession::new(&cluster.members[0].address()),
            _etcd: etcd,
            _cluster: cluster,
            auth_on: false,
            explained: BTreeMap::new(),
            outcomes: BTreeMap::new(),
        }
    }

    /// Runs one step on both servers and leaves them in the same state. Returns the step's response. If the call had to
    /// be repeated to bring the servers back to the same state, that is the response to the repeated call.
    pub(super) async fn execute(
        &mut self,
        step: &DifferentialStep,
    ) -> Result<NormalisedResponse, Box<UnexplainedDiff>> {
        let response = self.compare(step).await?;
        match &step.request {
            Request::AuthEnable(_) if response.outcome.is_ok() => self.auth_on = true,
            Request::AuthDisable(_) if response.outcome.is_ok() => self.auth_on = false,
            _ => {}
        }
        Ok(response)
    }

    async fn compare(
        &mut self,
        step: &DifferentialStep,
    ) -> Result<NormalisedResponse, Box<UnexplainedDiff>> {
        let (mut etcd, mut ours) = tokio::join!(self.etcd.execute(step), self.ours.execute(step));
        let counted = self.outcomes.entry(step.request.name()).or_default();
        counted[usize::from(ours.outcome.is_err())] += 1;
        let mut current_step = step.clone();
        let mut rows: Vec<&'static str> = Vec::new();
        while !etcd.is_equivalent(&ours) {
            let difference = ResponseDiff {
                version: self.version,
                auth_on: self.auth_on,
                step: &current_step,
                etcd: &etcd,
                ours: &ours,
            };
            // Several rows may apply to one call, but each row at most once.
            let mut remaining = DifferenceCheck::all().filter(|row| !rows.contains(&row.id));
            let found = remaining.find_map(|row| Some((row.id, (row.explains?)(&difference)?)));
            let resynced = match found {
                Some((id, action)) => {
                    rows.push(id);
                    self.resync(action, &current_step.request, &mut etcd, &mut ours)
                        .await
                }
                None => Err(String::new()),
            };
            if let Err(resync_error) = resynced {
                return Err(Box::new(UnexplainedDiff {
                    step: step.clone(),
                    etcd,
                    ours,
                    rows,
                    resync_error,
                }));
            }
            current_step.caller = StepCredential::Administrator;
        }
        for row in rows {
            *self.explained.entry(row).or_default() += 1;
        }
        Ok(ours)
    }

    /// Performs `action` to bring both servers back to the same state. Updates `etcd` and `ours` (Gatehouse's response)
    /// to the responses that should be compared next.
    async fn resync(
        &mut self,
        action: ResyncAction,
        request: &Request,
        etcd: &mut NormalisedResponse,
        ours: &mut NormalisedResponse,
    ) -> Result<(), String> {
        match action {
            ResyncAction::Nothing => {}
            ResyncAction::RetryOnGatehouse => {
                *ours = self.ours.as_root(request).await;
                self.ours.record_credentials(request, ours);
                return Ok(());
            }
            ResyncAction::RetryOnEtcd => {
                *etcd = self.etcd.as_root(request).await;
                self.etcd.record_credentials(request, etcd);
                return Ok(());
            }
            ResyncAction::RunOnEtcd(requests) => {
                for request in &requests {
                    let response = self.etcd.as_root(request).await;
                    if let Err(error) = response.outcome {
                        return Err(format!("etcd rejected {request:?}: {error}"));
                    }
                }
                // After the resync, etcd must list the same permissions as Gatehouse.
                if matches!(request, Request::RoleGet(_)) {
                    *etcd = self.etcd.as_root(request).await;
                    if etcd.sorted_permissions() != ours.sorted_permissions() {
                        return Err("etcd still lists different permissions".to_owned());
                    }
                }
            }
        }
        *etcd = ours.clone();
        Ok(())
    }
}
