//! The lists of rules, and the replay of Gatehouse's log.

mod attribution;
pub(crate) mod calls;
pub(crate) mod etcd;
pub(crate) mod gatehouse;
mod replay;
