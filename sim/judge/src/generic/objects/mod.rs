//! Models of common objects for the linearizability checker, [`check`](crate::generic::linearizability::check): registers, a
//! key-value store and a mutex.

mod content;
mod key_value;
mod multi_register;
mod mutex;
mod register;
mod versioned;

pub use content::AppendableString;
pub use key_value::{KeyValue, KeyValueCall, KeyValueOperation, KeyValueResponse};
pub(crate) use multi_register::{MultiRegister, MultiRegisterCall, RegisterAccess};
pub(crate) use mutex::{Mutex, MutexCall};
pub use register::{Register, RegisterCall, RegisterOperation, RegisterResponse};
pub use versioned::{VersionedRegister, VersionedRegisterResponse};
