//! The hooks through which a simulation changes and observes a member.
//!
//! The folder is not a layer: `state` uses `planted`, and `observer` uses `state`. The crate's root exports each module,
//! and all code uses those paths.

#[cfg(simulated)]
pub mod hold;
pub mod message_hooks;
#[cfg(any(simulated, feature = "real"))]
pub mod mutant;
pub mod observer;
pub mod planted;
pub mod preemption;
pub mod window;
