//! The simulated machine of one member. It can lose power, be paused, and restart from the data on its disk.

use gatehouse::platform::{SimClock, SimDisk};
use madsim::runtime::Handle;
use madsim::task::NodeId;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU8, Ordering};

/// Whether a simulated machine is running, paused or powered off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineRunState {
    /// The machine is running.
    Up,
    /// The machine is paused. Its clock keeps running.
    Paused,
    /// The machine is powered off, or its program was killed.
    Down,
}

impl MachineRunState {
    const ALL: [MachineRunState; 3] = [
        MachineRunState::Up,
        MachineRunState::Paused,
        MachineRunState::Down,
    ];
}

/// A simulated machine whose disk and clock persist across restarts.
pub struct Machine {
    handle: Handle,
    node: NodeId,
    disk: SimDisk,
    clock: SimClock,
    condition: AtomicU8,
}

impl Machine {
    /// Creates a simulated machine and boots it.
    ///
    /// `run` is the machine's program: at every boot, the machine calls `run` and executes the returned future. That
    /// future should use `disk` and `clock` as its disk and its clock.
    pub fn boot<F: Future + 'static>(
        handle: &Handle,
        (name, address): (String, IpAddr),
        (disk, clock): (SimDisk, SimClock),
        run: impl Fn() -> F + Send + Sync + 'static,
    ) -> Machine {
        let node = handle.create_node().name(name).ip(address).init(run);
        Machine {
            node: node.build().id(),
            handle: handle.clone(),
            disk,
            clock,
            condition: AtomicU8::new(MachineRunState::Up as u8),
        }
    }

    /// Returns the machine's node ID in the simulated network.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the machine's disk.
    pub fn disk(&self) -> &SimDisk {
        &self.disk
    }

    /// Returns the machine's clock.
    pub fn clock(&self) -> &SimClock {
        &self.clock
    }

    /// Returns whether the machine is up, paused or down.
    pub fn condition(&self) -> MachineRunState {
        MachineRunState::ALL[usize::from(self.condition.load(Ordering::Relaxed))]
    }

    fn set(&self, condition: MachineRunState) {
        self.condition.store(condition as u8, Ordering::Relaxed);
    }

    /// Cuts the machine's power. Writes that were not synced to disk are lost, or survive only in part.
    pub fn cut_power(&self) {
        self.kill_process();
        self.disk.crash();
    }

    /// Kills the machine's program, as `SIGKILL` does. Its unsynced writes survive until the next power cut.
    pub fn kill_process(&self) {
        // Close the files first, so that destructors that run when the node is killed cannot write.
        self.disk.cut_power();
        self.handle.kill(self.node);
        self.set(MachineRunState::Down);
    }

    /// Powers off a newly created machine before it has run any code. Unlike `cut_power`, this method does not simulate
    /// a crash of the machine's disk.
    pub fn leave_off(&self) {
        self.handle.kill(self.node);
        self.set(MachineRunState::Down);
    }

    /// Boots the machine from the data on its disk. The machine must be down.
    pub fn start(&self) {
        self.handle.restart(self.node);
        self.set(MachineRunState::Up);
    }

    /// Pauses the machine if it is up. Returns whether it was up.
    pub fn pause(&self) -> bool {
        let is_up = self.condition() == MachineRunState::Up;
        if is_up {
            self.handle.pause(self.node);
            self.set(MachineRunState::Paused);
        }
        is_up
    }

    /// Resumes the machine if it is paused. Returns whether it was paused.
    pub fn resume(&self) -> bool {
        let is_paused = self.condition() == MachineRunState::Paused;
        if is_paused {
            self.handle.resume(self.node);
            self.set(MachineRunState::Up);
        }
        is_paused
    }
}
