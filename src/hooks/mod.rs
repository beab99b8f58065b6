//! The hooks through which a simulation changes and observes a member.
//!
//! The folder is not a layer: `state` uses `planted`, and `observer` uses `state`. The crate's root exports each module,
//! and all code uses those paths.

#[cfg(simulated)]
#[doc(hidden)]
pub mod hold;
#[doc(hidden)]
pub mod message_hooks;
#[cfg(any(simulated, feature = "real"))]
#[doc(hidden)]
pub mod mutant;
pub mod observer;
#[doc(hidden)]
pub mod planted;
#[doc(hidden)]
pub mod preemption;
#[doc(hidden)]
pub mod window;
