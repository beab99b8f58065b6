//! Stops, pauses and starts the processes of members. A method that returns a `bool` says whether it changed anything.

use super::SimulatedCluster;
use super::member::parse_version;
use crate::run::recorder::LinkOrMemberOutage::DownOrPaused;
use gatehouse::platform::links::{self, LinkFault, LinkFaultId};
use gatehouse_judge::record::FaultEvent;
use gatehouse_madsim::MachineRunState;
use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};

impl SimulatedCluster {
    pub(super) fn power_outage(&self, member: u64) -> MutexGuard<'_, Option<LinkFaultId>> {
        let outage = self.server(member).power_outage.lock();
        outage.unwrap_or_else(PoisonError::into_inner)
    }

    fn is_down(&self, member: u64) -> bool {
        self.machine(member).condition() == MachineRunState::Down
    }

    /// Whether a member has a process, which may be paused. Its machine stays up if the process exits by itself.
    pub(crate) fn has_process(&self, member: u64) -> bool {
        !self.handle.is_exit(self.machine(member).node())
    }

    /// Cuts a member's power. Its machine is silent, and its unsynced writes are lost or torn.
    pub(super) fn kill(&self, member: u64) -> bool {
        let is_retired = self.is_down(member) && self.is_out_of_service(member);
        let is_hit = self.power_outage(member).is_none() && !is_retired;
        if is_hit {
            self.record(FaultEvent::Kill { member });
        }
        self.cut_power(member);
        is_hit
    }

    fn cut_power(&self, member: u64) {
        let machine = self.machine(member);
        let power_off = || links::begin(LinkFault::PowerOff(machine.node()));
        self.power_outage(member).get_or_insert_with(power_off);
        self.remove_pauses(member);
        self.recorder.start_outage(DownOrPaused(member));
        machine.cut_power();
    }

    /// Lets a machine answer again, so that its peers learn of the connections that it has lost.
    pub(super) fn restore_power(&self, member: u64) {
        if let Some(outage) = self.power_outage(member).take() {
            links::end(outage);
        }
    }

    /// Kills a member's process. Its machine closes the connections, and keeps the unsynced writes.
    pub(super) fn crash(&self, member: u64) -> bool {
        let is_hit = self.has_process(member);
        if is_hit {
            self.record(FaultEvent::Crash { member });
            self.remove_pauses(member);
            self.recorder.start_outage(DownOrPaused(member));
            self.machine(member).kill_process();
        }
        is_hit
    }

    /// Boots a member from its disk. If it is still running, its power is cut first.
    pub(super) fn reboot(&self, member: u64) {
        // etcd's rules need both ends of an outage in the history.
        if self.etcd().is_some() && !self.is_down(member) {
            self.kill(member);
        }
        if !self.is_down(member) {
            self.cut_power(member);
        }
        let event = self.extra_boot(member).take();
        self.record(event.unwrap_or(FaultEvent::Restart { member }));
        self.recorder.end_outage(DownOrPaused(member));
        self.restore_power(member);
        // The disk forgets a scheduled power cut when its process dies.
        self.update_disk(member);
        *self.disk_activity_at_boot(member) = self.disk_activity(member);
        self.machine(member).start();
    }

    fn extra_boot(&self, member: u64) -> MutexGuard<'_, Option<FaultEvent<&'static str>>> {
        let event = self.server(member).extra_boot.lock();
        event.unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets a member that is out of service boot once more when its outages end. `event` records that boot.
    pub(crate) fn allow_extra_boot(&self, member: u64, event: FaultEvent<&'static str>) {
        *self.extra_boot(member) = Some(event);
    }

    pub(super) fn may_boot(&self, member: u64) -> bool {
        !self.is_out_of_service(member) || self.extra_boot(member).is_some()
    }

    /// Installs the server version `version` for a member's next boot, unless it has a newer one.
    pub(crate) fn upgrade(&self, member: u64, version: &str) {
        let parsed = parse_version(version);
        let version = &parsed.to_string();
        self.record(FaultEvent::Install { version, member });
        let installed = &self.server(member).version;
        installed.fetch_max(parsed.number(), Ordering::Relaxed);
    }

    /// Whether a machine is a spare that has never been started, or a wiped machine of etcd.
    pub(crate) fn is_spare(&self, member: u64) -> bool {
        self.server(member).spare.load(Ordering::Relaxed)
    }

    /// Starts a spare machine, which is not an initial member of the cluster, for the first time.
    pub(crate) fn start_spare(&self, spare: u64) -> bool {
        let server = self.server(spare);
        let may_start = !self.etcd().is_some_and(|etcd| etcd.lacks_identity(spare));
        let is_spare = may_start && server.spare.swap(false, Ordering::Relaxed);
        if is_spare {
            server.out_of_service.store(false, Ordering::Relaxed);
            self.boot_unless_held(spare);
        }
        is_spare
    }

    pub(super) fn pause(&self, member: u64) -> bool {
        let was_running = self.machine(member).pause();
        if was_running {
            self.record(FaultEvent::Pause { member });
            self.recorder.start_outage(DownOrPaused(member));
        }
        was_running
    }

    /// Undoes all pauses of a member.
    pub(crate) fn resume(&self, member: u64) -> bool {
        self.remove_pauses(member);
        let was_paused = self.machine(member).resume();
        if was_paused {
            self.record(FaultEvent::Resume { member });
            self.recorder.end_outage(DownOrPaused(member));
        }
        was_paused
    }
}
