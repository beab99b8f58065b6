//! The links between simulated machines, each with its latency, loss and faults. Data, connects and closes all obey them.
//!
//! madsim carries the bytes, but this module decides when. madsim has one latency and one random stream for all links,
//! retries a blocked link at doubling intervals, and lets refusals and closes through a partition.
//!
//! A simulation that has not called [`install`] gets madsim's TCP unchanged.

mod conditions;
mod pipe;
mod stream;
mod table;

pub use conditions::{LinkFault, LinkFaultId};
pub use stream::{LinkListener, LinkStream};
pub use table::{add_host, begin, end, has_hit, install};
