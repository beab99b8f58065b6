//! Tests of the network transport and the disk. The simulation build tests the simulated implementations, and the real
//! build tests the real ones.

mod probe;

#[cfg(simulated)]
mod calls;
#[cfg(simulated)]
mod clocks;
#[cfg(simulated)]
mod deadlines;
#[cfg(simulated)]
mod disk_faults;
#[cfg(simulated)]
mod disks;
#[cfg(simulated)]
mod faults;
#[cfg(simulated)]
mod first_bytes;
#[cfg(simulated)]
mod fixture;
#[cfg(simulated)]
mod shutdown;
#[cfg(simulated)]
mod simulate;
// Included by path, because its crate depends on this one.
#[cfg(simulated)]
#[path = "../../../sim/madsim/src/syscall_shim.rs"]
#[expect(unreachable_pub, reason = "the module is public in its own crate")]
mod syscall_shim;
#[cfg(simulated)]
mod torture;

#[cfg(not(simulated))]
mod loopback;

#[cfg(simulated)]
pub(crate) use simulate::simulate;
