//! Records the members, alarms, status and hashes in the responses of a simulated etcd.

use super::{CallContext, split_peer_urls};
use crate::plan::EtcdLimit;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{ClusterReport, HistoryEventKind, ReportedHash, ReportedStatus};

impl CallContext<'_> {
    pub(super) fn report_members(&self, members: &[pb::Member]) {
        self.report(|report| {
            for member in members {
                let mut machines = 1..=self.environment.plan().cluster.machines();
                let (usual, second) = split_peer_urls(&member.peer_ur_ls);
                let machine = machines.find(|it| usual == self.environment.peer_url(*it));
                report.second_urls.extend(machine.zip(second));
                report.second_urls.sort_unstable();
                let list = if member.is_learner {
                    &mut report.learners
                } else {
                    &mut report.voters
                };
                list.push(machine.unwrap_or_default());
                list.sort_unstable();
            }
        });
    }

    pub(super) fn report_alarms(&self, alarms: &[pb::AlarmMember]) {
        self.report(|report| {
            for alarm in alarms {
                self.add_alarm(
                    report,
                    alarm.member_id,
                    alarm.alarm() == pb::AlarmType::Nospace,
                );
            }
        });
    }

    pub(super) fn report_status(&self, response: &pb::StatusResponse) {
        self.report(|report| {
            // An alarm appears as `memberID:123 alarm:NOSPACE`.
            for error in response.errors.iter().filter(|it| it.contains("alarm:")) {
                let id = error.split([':', ' ']).find_map(|word| word.parse().ok());
                self.add_alarm(report, id.unwrap_or_default(), error.contains("NOSPACE"));
            }
            let status = report.status.insert(ReportedStatus::default());
            status.member = response
                .header
                .as_ref()
                .map_or(0, |it| self.machine_of(it.member_id));
            status.leader = (response.leader != 0).then(|| self.machine_of(response.leader));
            (status.term, status.committed) = (response.raft_term, response.raft_index);
            status.is_learner = response.is_learner;
            (status.size_bytes, status.used_bytes) = (response.db_size, response.db_size_in_use);
            let lacks_quota = ["3.5.", "3.6.0-"]
                .iter()
                .any(|it| response.version.starts_with(it));
            status.quota_bytes = (!lacks_quota).then_some(response.db_size_quota);
            let planned = self.environment.plan().etcd.get(&EtcdLimit::QuotaKib);
            status.planned_quota_bytes = planned.map(|kib| (kib << 10).cast_signed());
        });
    }

    pub(super) fn report_hash(&self, response: &pb::HashKvResponse) {
        self.report(|report| {
            let hash = report.hash.insert(ReportedHash::default());
            (hash.value, hash.compact_revision) = (response.hash, response.compact_revision);
        });
    }

    fn add_alarm(&self, report: &mut ClusterReport, id: u64, is_no_space: bool) {
        let members = if is_no_space {
            &mut report.no_space
        } else {
            &mut report.other_alarms
        };
        members.insert(self.machine_of(id));
    }

    fn machine_of(&self, id: u64) -> u64 {
        let mut machines = 1..=self.environment.plan().cluster.machines();
        machines
            .find(|it| self.environment.id_of(*it) == Some(id))
            .unwrap_or_default()
    }

    fn report(&self, fill: impl FnOnce(&mut ClusterReport)) {
        if self.environment.is_simulated_etcd() {
            let (call, mut cluster) = (self.number, Box::<ClusterReport>::default());
            fill(&mut cluster);
            self.environment
                .event(HistoryEventKind::Reported { call, cluster });
        }
    }
}
