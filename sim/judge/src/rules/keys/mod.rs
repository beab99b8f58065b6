//! Rules for the data in responses, and for compaction.
//!
//! - **Simulated Gatehouse** records the log index of each call, so the [replay](crate::passes::replay) compares the
//!   response with that one state, helped by [`range_streams`]. [`retention`] checks automatic compaction.
//! - **Simulated etcd** records no index for a read, so [`etcd_responses`] accepts any state that the call can have seen.
//!   [`etcd_diagnosis`] names the cause of a wrong response.
//! - **Real clusters** record no log, so [their pass](crate::passes::calls) runs the [search](crate::search) for an order of the calls.

pub(crate) mod etcd_diagnosis;
pub(crate) mod etcd_responses;
pub(crate) mod range_streams;
pub(crate) mod retention;
