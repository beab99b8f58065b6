//! The faults that are in force. Each owns one [`Effect`], and the state of a link, process, clock or disk follows from
//! all effects on it. So the end of a fault never ends another, and a fault that was undone does nothing at its end.

use super::SimulatedCluster;
use super::disk_effect::{self, DiskEffect};
use super::effect::{ActiveEffect, Effect, EffectId, Effects};
use super::message_faults;
use super::network::{LinkEnd, NetworkEffect};
use gatehouse::message_hooks::MessageDeliveryDecision;
use gatehouse::platform::DiskActivity;
use gatehouse::platform::links;
use gatehouse_judge::record::FaultEvent;
use gatehouse_madsim::MachineRunState;
use std::sync::{MutexGuard, PoisonError};

impl SimulatedCluster {
    fn effects(&self) -> MutexGuard<'_, Effects> {
        self.effects.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn select<T>(&self, select: impl Fn(&Effect) -> Option<T>) -> Vec<T> {
        let effects = self.effects();
        let active = effects.active.iter();
        active.filter_map(|it| select(&it.effect)).collect()
    }

    /// Puts `effect` in force, and records that. `fault` is the position in the plan of the fault that owns it.
    pub(crate) fn begin(&self, fault: Option<usize>, effect: Effect) -> EffectId {
        let (mut has_hit, mut link_fault) = (false, None);
        match effect {
            Effect::PoweredOff(member) => has_hit = self.kill(member),
            Effect::Crashed(member) => has_hit = self.crash(member),
            Effect::Paused(member) => has_hit = self.pause(member),
            Effect::ClockDrift(member, ppm) => {
                has_hit = ppm != self.server(member).drift_ppm || ppm != self.drift_ppm(member);
                self.set_drift(member, ppm);
            }
            Effect::ClockOffset(member, ms) => {
                has_hit = self.set_clock_offset(member, Some(ms)) || ms != 0
            }
            Effect::Disk(member, disk, _) => self.record(disk.start_event(member)),
            Effect::Network(ref network) => {
                self.record(network.events().0);
                for outage in network.outages() {
                    self.recorder.start_outage(outage);
                }
                let node = |machine: &LinkEnd| match machine {
                    LinkEnd::Member(member) => self.machine(*member).node(),
                    LinkEnd::Client(name, _) => self.machine_of_client(name).id(),
                };
                link_fault = Some(links::begin(network.link_fault(node)));
            }
            Effect::Messages(ref messages) => self.record(messages.start_event()),
        }
        let mut effects = self.effects();
        effects.last_id.0 += 1;
        let id = effects.last_id;
        effects.active.push(ActiveEffect {
            id,
            fault,
            effect: effect.clone(),
            link_fault,
            has_hit,
            survives_heal: matches!(effect, Effect::Network(NetworkEffect::Slow(..))),
        });
        drop(effects);
        if let Effect::Disk(member, ..) = effect {
            self.update_disk(member);
        }
        id
    }

    /// Cuts a member's power for a fault that `heal` cannot undo, because it destroys data or the cluster.
    pub(crate) fn begin_destructive_outage(&self, member: u64) -> EffectId {
        let id = self.begin(None, Effect::PoweredOff(member));
        if let Some(outage) = self.effects().active.last_mut() {
            outage.survives_heal = true;
        }
        id
    }

    /// Ends an effect, and records that. Returns false if another fault has undone it.
    pub(crate) fn end(&self, id: EffectId) -> bool {
        let Some(effect) = self.remove(|active| active.id == id).pop() else {
            return false;
        };
        match effect {
            Effect::PoweredOff(member) | Effect::Crashed(member) => self.boot_unless_held(member),
            Effect::Paused(member) => {
                if !self.is_held_by(|effect| effect.pauses(member)) {
                    self.resume(member);
                }
            }
            Effect::ClockDrift(member, _) => self.set_drift(member, self.drift_ppm(member)),
            Effect::ClockOffset(member, _) => {
                self.set_clock_offset(member, self.offset_ms(member));
            }
            Effect::Disk(member, disk, start) => self.end_disk_effect(member, disk, start),
            Effect::Network(network) => self.record(network.events().1),
            Effect::Messages(_) => self.record(FaultEvent::GarbleEnded),
        }
        true
    }

    /// Takes the matching effects out of force, and notes the faults that had no effect.
    fn remove(&self, matches: impl Fn(&ActiveEffect) -> bool) -> Vec<Effect> {
        let removed = Vec::from_iter(self.effects().active.extract_if(.., |it| matches(it)));
        let outages = |effect: &Effect| match effect {
            Effect::Network(network) => Some(network.outages()),
            _ => None,
        };
        let remaining = self.select(outages).concat();
        for active in &removed {
            active.link_fault.into_iter().for_each(links::end);
            for outage in outages(&active.effect).unwrap_or_default() {
                if !remaining.contains(&outage) {
                    self.recorder.end_outage(outage);
                }
            }
            if let Effect::Disk(member, DiskEffect::Slow(_), _) = active.effect
                && let left = self.machine(member).disk().sync_time_left()
                && !left.is_zero()
            {
                self.recorder
                    .note_busy(member, left, "to finish a slow sync");
            }
            if let Some(fault) = active.fault.filter(|_| !self.has_hit(active)) {
                self.recorder.note_ineffective_fault(fault);
            }
        }
        removed.into_iter().map(|active| active.effect).collect()
    }

    fn has_hit(&self, active: &ActiveEffect) -> bool {
        match &active.effect {
            Effect::Disk(member, disk, start) => disk.has_hit(*start, self.disk_activity(*member)),
            Effect::Messages(messages) => messages.has_hit(),
            _ => active.has_hit || active.link_fault.is_some_and(links::has_hit),
        }
    }

    /// Returns whether an effect prevents a change, which counts as its hit.
    fn is_held_by(&self, prevents: impl Fn(&Effect) -> bool) -> bool {
        let mut effects = self.effects();
        let holder = effects.active.iter_mut().find(|it| prevents(&it.effect));
        holder.map(|holder| holder.has_hit = true).is_some()
    }

    /// Restores the power of a member and boots it, as far as no fault prevents that.
    pub(super) fn boot_unless_held(&self, member: u64) {
        if !self.is_held_by(|effect| matches!(effect, Effect::PoweredOff(it) if *it == member)) {
            self.restore_power(member);
        }
        if self.may_boot(member) && !self.is_held_by(|effect| effect.holds_down(member)) {
            self.reboot(member);
        }
    }

    /// Undoes the faults that keep a member down, and boots it. If it is running, its power is cut first. Returns false
    /// if the member is out of service.
    pub(crate) fn restart(&self, member: u64) -> bool {
        let is_in_service = !self.is_out_of_service(member);
        if is_in_service {
            self.remove(|active| active.effect.holds_down(member));
            self.reboot(member);
        }
        is_in_service
    }

    pub(super) fn remove_pauses(&self, member: u64) {
        self.remove(|active| active.effect.pauses(member));
    }

    fn drift_ppm(&self, member: u64) -> i64 {
        let mut drifts = self.select(|effect| match *effect {
            Effect::ClockDrift(it, ppm) if it == member => Some(ppm),
            _ => None,
        });
        drifts.pop().unwrap_or(self.server(member).drift_ppm)
    }

    fn offset_ms(&self, member: u64) -> Option<i64> {
        let mut offsets = self.select(|effect| match *effect {
            Effect::ClockOffset(it, ms) if it == member => Some(ms),
            _ => None,
        });
        offsets.pop()
    }

    pub(super) fn disk_effects(&self, member: u64) -> Vec<(DiskEffect, DiskActivity)> {
        self.select(|effect| match *effect {
            Effect::Disk(it, disk, start) if it == member => Some((disk, start)),
            _ => None,
        })
    }

    pub(super) fn update_disk(&self, member: u64) {
        disk_effect::apply(&self.disk_effects(member), self.machine(member).disk());
    }

    /// Decides the fate of a raft message between two members.
    pub(crate) fn message_fate(&self, from: u64, to: u64) -> Option<MessageDeliveryDecision> {
        let machine = |id| self.recorder.machine(id);
        let effects = self.effects();
        let fates = effects.active.iter().filter_map(|it| match &it.effect {
            Effect::Messages(messages) => messages.fate(machine(from), machine(to)),
            _ => None,
        });
        fates.reduce(message_faults::combine)
    }

    /// Undoes the faults, and starts or resumes every member that is in service. Returns whether it changed anything.
    pub(crate) fn heal(&self, is_end_of_run: bool) -> bool {
        let undone = self.remove(|active| is_end_of_run || !active.survives_heal);
        for effect in &undone {
            // The power may have failed before the task of its fault could kill the member.
            if let Effect::Disk(member, disk @ DiskEffect::PowerCut(_), start) = *effect
                && disk.has_hit(start, self.disk_activity(member))
            {
                self.kill(member);
            }
        }
        let mut has_changed = !undone.is_empty();
        for member in 1..=self.size() {
            let machine = self.machine(member);
            machine.clock().set_drift_ppm(self.drift_ppm(member));
            machine.clock().set_offset_ms(0);
            self.record_clock(member);
            self.update_disk(member);
            self.resume(member);
            // The quorum may need a spare that was added as a voter but has not been started yet.
            has_changed |= self.recorder.is_voter(member) && self.start_spare(member);
            if machine.condition() == MachineRunState::Down || self.has_failed_disk(member) {
                self.boot_unless_held(member);
            }
        }
        has_changed
    }
}
