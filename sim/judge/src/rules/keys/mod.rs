//! Rules for the data in responses, and for compaction.
//!
//! - **Simulated Gatehouse** records the log index of each read. [`view_reads`] compares the response with that one state,
//!   helped by [`serializable_reads`] and [`range_streams`]. [`replay`](super::replay) checks the writes, and
//!   [`retention`] automatic compaction.
//! - **Simulated etcd** records no index for a read, so [`etcd_responses`] accepts any state that the call can have seen.
//!   [`etcd_diagnosis`] names the cause of a wrong response.
//! - **Real clusters** record no log, so [`live`](super::live) runs the [search](crate::search) for an order of the calls.

pub(crate) mod etcd_diagnosis;
pub(crate) mod etcd_responses;
pub(crate) mod range_streams;
pub(crate) mod retention;
