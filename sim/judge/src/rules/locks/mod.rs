//! Rules for locks and elections.
//!
//! - **Simulated Gatehouse:** [`queues`] checks the holders and the keys, and [`turns`] that no waiter is forgotten.
//!   [`observers`] requires every leader, in order, because the log index at which an observer began is known.
//! - **Simulated etcd** executes these calls as several key-value requests, and can elect a candidate whose key is gone.
//!   [`etcd_queues`] requires only that the states during a call explain its response.
//! - **Real clusters** record no log, so the queue is unknown. [`calls_holders`] reports two holders at once, and leaders
//!   that no call wrote.

pub(crate) mod calls_holders;
pub(crate) mod etcd_queues;
pub(crate) mod observers;
pub(crate) mod queues;
pub(crate) mod turns;
