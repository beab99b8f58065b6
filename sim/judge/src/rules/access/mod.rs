//! Rules for permissions: which calls a server may allow, and which it may deny.
//!
//! - **Simulated Gatehouse** records the state in which it decided a call, so the decision is compared with the model
//!   together with the response: in [`replay`](crate::passes::replay) and
//!   [`rejections`](super::errors::rejections). [`max_staleness`], [`staleness`], [`running_backups`] and
//!   [`continued_streams`] check how soon a revocation acts, and [`cluster_errors`] who may learn of the members' health.
//! - **Real clusters and simulated etcd** do not record that state. [`calls_decisions`] accepts a decision that is right in
//!   any state that the call can have seen.
//! - **Simulated etcd** has a log, so [`etcd_reads`] also requires one state to explain both the permission and the data.
//!
//! What a stream or a lease may disclose is checked in its own topic.

pub(crate) mod calls_decisions;
pub(crate) mod cluster_errors;
pub(crate) mod continued_streams;
pub(crate) mod etcd_alarms;
pub(crate) mod etcd_reads;
pub(crate) mod max_staleness;
pub(crate) mod running_backups;
pub(crate) mod staleness;
mod stream_access;
