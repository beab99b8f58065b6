//! Generates an etcd data directory from a seed: runs etcd with random flags, requests and membership changes, and
//! kills it. The seed fixes the requests. Timing, and the member ids that etcd derives from the clock, can differ
//! between runs.

use super::load::write_until_killed;
use super::members::{MemberChangeGenerator, add_member, remove_members};
use super::node::{etcd_command, prepare, start_etcd};
use super::workload::{EtcdWorkloadGenerator, enable_auth};
use crate::client::GrpcTestClient;
use crate::etcd::{EtcdVersion, wait_until_serving};
use crate::harness::{GatehouseCluster, eventually};
use crate::rng::Rng;
use gatehouse::pb::etcdserverpb as pb;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tonic::Status;

/// Key of a put that etcd logs without a quorum, and therefore cannot commit.
pub(super) const UNCOMMITTED_KEY: &str = "never committed";

/// The members that etcd has when it is killed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum FinalMembers {
    /// All other members have been removed.
    Alone,
    /// A second member has joined, has been promoted and has been removed.
    AloneAgain,
    /// The learners that the random changes left.
    Learners,
    /// A second voter has been added, but never started.
    UnstartedVoter,
    /// A second member has joined, has been promoted and has been killed.
    PromotedVoter,
}

/// The choices for one directory, other than its requests.
#[derive(Debug)]
pub(super) struct DirectoryPlan {
    pub(super) members: FinalMembers,
    has_wal_dir: bool,
    /// Flags that only etcd gets.
    pub(super) etcd_flags: Vec<&'static str>,
    /// Whether the database is replaced by an earlier copy, so that most of the log has to be replayed.
    has_old_database: bool,
    is_killed_under_load: bool,
}

impl DirectoryPlan {
    pub(super) fn new(rng: &mut Rng, version: EtcdVersion) -> DirectoryPlan {
        use FinalMembers::{Alone, AloneAgain, Learners, PromotedVoter, UnstartedVoter};
        let members = rng.pick(&[
            Alone,
            Alone,
            Alone,
            AloneAgain,
            Learners,
            UnstartedVoter,
            PromotedVoter,
        ]);
        let (has_wal_dir, has_old_database) = (rng.chance(50), rng.chance(50));
        // Without this flag, etcd rejects some changes before it logs them, and accepts others only after 5 s.
        let mut etcd_flags = vec!["--strict-reconfig-check=false"];
        etcd_flags.push(rng.pick(&[
            "--backend-batch-interval=1h",
            "--backend-batch-interval=20ms",
        ]));
        // etcd does not start with a database that is older than its latest raft snapshot.
        if rng.chance(70) && !has_old_database {
            etcd_flags.push(rng.pick(&["--snapshot-count=25", "--snapshot-count=90"]));
        }
        if rng.chance(25) && version >= EtcdVersion([3, 6, 0]) {
            etcd_flags.push("--max-learners=2");
        }
        if ![Alone, Learners].contains(&members) {
            // The first member has to stay the leader, even on a busy machine.
            etcd_flags.push("--election-timeout=1000");
        }
        DirectoryPlan {
            members,
            has_wal_dir,
            etcd_flags,
            has_old_database,
            is_killed_under_load: rng.chance(50),
        }
    }

    pub(super) fn has_second_voter(&self) -> bool {
        [FinalMembers::UnstartedVoter, FinalMembers::PromotedVoter].contains(&self.members)
    }
}

/// The data directory of a killed etcd, which is the first member of `cluster`.
pub(super) struct GeneratedDirectory {
    pub(super) cluster: GatehouseCluster,
    pub(super) plan: DirectoryPlan,
    /// Value of `--wal-dir`, if etcd ran with that flag.
    pub(super) wal_dir: Option<PathBuf>,
    /// Lines that a dump must have, because etcd acknowledged their changes just before it was killed.
    pub(super) acknowledged: Vec<String>,
    pub(super) workload: EtcdWorkloadGenerator,
    pub(super) member_changes: MemberChangeGenerator,
    /// Id of the second member, once it has been added.
    second_id: u64,
    runtime: Runtime,
}

impl GeneratedDirectory {
    pub(super) fn generate(
        rng: &mut Rng,
        plan: DirectoryPlan,
        version: EtcdVersion,
    ) -> GeneratedDirectory {
        let mut cluster = prepare(2, &[]);
        let wal_dir = plan.has_wal_dir.then(|| cluster.directory().join("wal"));
        let second_url = cluster.members[1].peer_url();
        let etcd = &mut cluster.members[0];
        etcd.set_initial_cluster("new", &format!("m0={}", etcd.peer_url()));
        etcd.flags.extend(
            wal_dir
                .iter()
                .map(|path| format!("--wal-dir={}", path.display())),
        );
        start_etcd(etcd, &plan.etcd_flags);
        let runtime = new_runtime();
        let root = runtime.block_on(enable_auth(&etcd.address()));
        let mut seed = || rng.below(1 << 30) as u64;
        let mut directory = GeneratedDirectory {
            workload: EtcdWorkloadGenerator::new(seed(), root, version),
            member_changes: MemberChangeGenerator::new(
                seed(),
                version,
                etcd.peer_url(),
                second_url,
            ),
            acknowledged: Vec::new(),
            second_id: 0,
            cluster,
            plan,
            wal_dir,
            runtime,
        };
        directory.runtime.block_on(directory.workload.add_users());
        directory.send_requests(60, 12);
        let database = directory.cluster.members[0].data_dir.join("member/snap/db");
        let etcd = &mut directory.cluster.members[0];
        // This closes the connection, for which etcd would otherwise wait when it stops.
        directory.runtime = new_runtime();
        match rng.chance(50) {
            true => etcd.kill(),
            false => drop(etcd.terminate()),
        }
        let old_database = fs::read(&database).unwrap();
        start_etcd(etcd, &directory.plan.etcd_flags);
        directory.runtime.block_on(async {
            directory.workload.root = GrpcTestClient::anonymous(&etcd.address());
            directory.workload.log_in().await;
        });
        directory.send_requests(200, 12);
        directory.set_final_members();
        directory.kill(rng);
        if directory.plan.has_old_database {
            fs::write(database, old_database).unwrap();
        }
        directory
    }

    /// Starts etcd again, together with the second voter if there is one.
    pub(super) fn restart_etcd(&mut self) {
        self.spawn_etcd(0);
        if self.plan.has_second_voter() {
            // A member that joins exits unless the first one lists it, which takes until it has replayed its log.
            let mut curl = Command::new("curl");
            curl.args(["--silent", "--noproxy", "*", "--max-time", "5"]);
            curl.arg(format!("{}/members", self.cluster.members[0].peer_url()));
            eventually("etcd to list the second voter", || {
                let listed = String::from_utf8(curl.output().unwrap().stdout).unwrap();
                listed.contains(&self.second_id.to_string()).then_some(())
            });
            self.spawn_etcd(1);
        }
        wait_until_serving(&mut self.cluster.members[0]);
    }

    fn spawn_etcd(&mut self, at: usize) {
        let member = &mut self.cluster.members[at];
        let mut etcd = etcd_command(member);
        etcd.args(&self.plan.etcd_flags);
        member.start_with(etcd);
    }

    /// Sends `count` requests, of which `percent` are membership changes.
    fn send_requests(&mut self, count: usize, percent: usize) {
        let workload = &mut self.workload;
        self.runtime.block_on(async {
            for _ in 0..count {
                if workload.rng.chance(percent) {
                    let answer = self.member_changes.step(&workload.root).await;
                    workload.count(answer);
                } else if workload.rng.chance(10) {
                    workload.change_alarm_or_auth().await;
                } else {
                    workload.step().await;
                }
            }
        });
    }

    /// Repeats `call` until it succeeds.
    fn retry<T>(&self, what: &str, call: impl AsyncFn(&GrpcTestClient) -> Result<T, Status>) -> T {
        eventually(what, || {
            self.runtime.block_on(call(&self.workload.root)).ok()
        })
    }

    fn set_final_members(&mut self) {
        let remove_all = async |root: &GrpcTestClient| remove_members(root, |_| true).await;
        match self.plan.members {
            FinalMembers::Learners => {}
            FinalMembers::Alone => self.retry("the removal of members", remove_all),
            FinalMembers::UnstartedVoter => self.add_second_member(false),
            FinalMembers::AloneAgain | FinalMembers::PromotedVoter => {
                self.retry("the removal of members", remove_all);
                self.add_second_member(true);
                let id = self.second_id;
                self.spawn_etcd(1);
                self.retry("the promotion", async |root| {
                    root.member_promote(pb::MemberPromoteRequest { id }).await
                });
                self.send_requests(10, 0);
                if self.plan.members == FinalMembers::AloneAgain {
                    self.retry("the removal of the voter", remove_all);
                }
                self.cluster.members[1].kill();
            }
        }
    }

    /// Adds the second member to etcd's cluster and sets its flags, but does not start it.
    fn add_second_member(&mut self, is_learner: bool) {
        let url = self.cluster.members[1].peer_url();
        let added = self.retry("the addition of a member", async |root| {
            remove_members(root, |member| member.peer_ur_ls.contains(&url)).await?;
            add_member(root, vec![url.clone()], is_learner).await
        });
        let id = added.member.unwrap().id;
        let listed = added.members.iter().flat_map(|member| {
            let name = if member.id == id { 1 } else { member.id };
            member
                .peer_ur_ls
                .iter()
                .map(move |url| format!("m{name}={url}"))
        });
        let listed = listed.collect::<Vec<_>>().join(",");
        self.cluster.members[1].set_initial_cluster("existing", &listed);
        self.second_id = id;
    }

    fn kill(&mut self, rng: &mut Rng) {
        if self.plan.has_second_voter() {
            let put = self.workload.root.set(UNCOMMITTED_KEY, "v");
            let answer = self
                .runtime
                .block_on(async { tokio::time::timeout(Duration::from_millis(300), put).await });
            assert!(
                !matches!(answer, Ok(Ok(_))),
                "a put succeeded without a quorum"
            );
        } else if self.plan.is_killed_under_load {
            let etcd = &mut self.cluster.members[0];
            let load = write_until_killed(etcd, &mut self.workload, 20 + rng.below(100));
            self.acknowledged = self.runtime.block_on(load);
            return;
        } else {
            self.send_requests(rng.below(20), 0);
        }
        self.cluster.members[0].kill();
    }
}

fn new_runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}
