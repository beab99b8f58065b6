//! Runs steps on both servers, compares the responses, and finds the row of `docs/differences.md` that explains each
//! difference.

use super::request::{NormalisedResponse, Request};
use super::step::{CallerCredential, DifferentialStep, DifferentialTestClient};
use crate::differences::{ActionToResynchroniseServers, DifferingResponses, EtcdDifferenceTest};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::harness::GatehouseCluster;
use std::collections::BTreeMap;

/// State of the differential test for one seed. It holds a newly started etcd server, a newly started Gatehouse server,
/// and statistics about the calls sent to them.
pub(super) struct DifferentialTestRun {
    _etcd: EtcdCluster,
    _cluster: GatehouseCluster,
    version: EtcdVersion,
    etcd: DifferentialTestClient,
    ours: DifferentialTestClient,
    auth_on: bool,
    /// Number of times that each documented difference between etcd and Gatehouse occurred. The map key is the name of
    /// the difference in `docs/differences.md`.
    pub(super) explained: BTreeMap<&'static str, u64>,
    /// Maps each RPC name to the number of calls that succeeded and the number of calls that failed.
    pub(super) outcomes: BTreeMap<&'static str, [u64; 2]>,
}

/// A difference between the responses of etcd and Gatehouse that is not listed in `docs/differences.md`.
pub(super) struct UndocumentedResponseDifference {
    pub(super) step: DifferentialStep,
    pub(super) etcd: NormalisedResponse,
    pub(super) ours: NormalisedResponse,
    /// Names of the documented differences (rows of `docs/differences.md`) that applied to this call. They explain only
    /// part of the difference between the two responses.
    pub(super) rows: Vec<&'static str>,
    /// Error from the failed attempt to bring etcd and Gatehouse back to the same state. The string is empty if the
    /// test gave up for another reason: no row of `docs/differences.md` explained the differing responses.
    pub(super) resync_error: String,
}

impl DifferentialTestRun {
    /// Starts a new etcd server and a new Gatehouse server. `version` is the version of the installed etcd.
    pub(super) fn start(version: EtcdVersion) -> DifferentialTestRun {
        let (etcd, cluster) = std::thread::scope(|scope| {
            let etcd = scope.spawn(EtcdCluster::start);
            let cluster = GatehouseCluster::start_in_memory(&["--bcrypt-cost=4"]);
            (etcd.join().unwrap(), cluster)
        });
        DifferentialTestRun {
            version,
            etcd: DifferentialTestClient::new(&etcd.address()),
            ours: DifferentialTestClient::new(&cluster.members[0].address()),
            _etcd: etcd,
            _cluster: cluster,
            auth_on: false,
            explained: BTreeMap::new(),
            outcomes: BTreeMap::new(),
        }
    }

    /// Sends the call of one step to both etcd and Gatehouse, and returns the response.
    ///
    /// If the servers respond differently in a documented way, this function brings them back to the same state. That
    /// may require repeating the call on one server. The response to the repeated call is then returned.
    pub(super) async fn execute(
        &mut self,
        step: &DifferentialStep,
    ) -> Result<NormalisedResponse, Box<UndocumentedResponseDifference>> {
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
    ) -> Result<NormalisedResponse, Box<UndocumentedResponseDifference>> {
        let (mut etcd, mut ours) = tokio::join!(self.etcd.execute(step), self.ours.execute(step));
        let counted = self.outcomes.entry(step.request.name()).or_default();
        counted[usize::from(ours.outcome.is_err())] += 1;
        let mut current_step = step.clone();
        let mut rows: Vec<&'static str> = Vec::new();
        while !etcd.is_equivalent(&ours) {
            let difference = DifferingResponses {
                version: self.version,
                auth_on: self.auth_on,
                step: &current_step,
                etcd: &etcd,
                ours: &ours,
            };
            // Several rows may apply to one call, but each row at most once.
            let mut remaining =
                EtcdDifferenceTest::with_default_flags().filter(|row| !rows.contains(&row.id));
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
                return Err(Box::new(UndocumentedResponseDifference {
                    step: step.clone(),
                    etcd,
                    ours,
                    rows,
                    resync_error,
                }));
            }
            current_step.caller = CallerCredential::Administrator;
        }
        for row in rows {
            *self.explained.entry(row).or_default() += 1;
        }
        Ok(ours)
    }

    /// Performs `action` to bring etcd and Gatehouse back to the same state after they have responded differently to
    /// `request`.
    ///
    /// `etcd` holds etcd's response, and `ours` holds Gatehouse's response. This function overwrites one of them, for
    /// example with the response to a repeated call. The caller then compares the two again.
    async fn resync(
        &mut self,
        action: ActionToResynchroniseServers,
        request: &Request,
        etcd: &mut NormalisedResponse,
        ours: &mut NormalisedResponse,
    ) -> Result<(), String> {
        match action {
            ActionToResynchroniseServers::Nothing => {}
            ActionToResynchroniseServers::RetryOnGatehouse => {
                *ours = self.ours.as_root(request).await;
                self.ours.record_credentials(request, ours);
                return Ok(());
            }
            ActionToResynchroniseServers::RetryOnEtcd => {
                *etcd = self.etcd.as_root(request).await;
                self.etcd.record_credentials(request, etcd);
                return Ok(());
            }
            ActionToResynchroniseServers::RunOnEtcd(requests) => {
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
