//! The Lock and Election services, implemented as queues of keys. The key layout is the same as in etcd's client
//! libraries, so a lock taken through the service also excludes clients that lock through such a library.
//!
//! A client joins a queue by writing `NAME/LEASE`, with the lease id in hexadecimal. It holds the lock, or leads the
//! election, while no key under `NAME/` is older than its own. Until then, it waits for the deletion of the key just
//! before its own.
//!
//! The only state is keys and leases. Each step has the same permission check as if the client had made that request
//! itself.

mod acquire;
mod candidates;
mod election;
mod entry;
mod lock;
mod observe;
