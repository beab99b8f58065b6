//! Models of common objects for the linearizability checker, [`check`](crate::linearizability::check): registers, a
//! key-value store and a mutex.

mod content;
mod key_value;
#[doc(hidden)]
mod multi_register;
#[doc(hidden)]
mod mutex;
mod pieces;
mod register;
mod versioned;

pub use content::AppendableString;
pub use key_value::{KeyValue, KeyValueCall, KeyValueOperation, KeyValueResponse};
#[doc(hidden)]
pub use multi_register::{MultiRegister, MultiRegisterCall, RegisterAccess};
#[doc(hidden)]
pub use mutex::{Mutex, MutexCall};
pub use register::{Register, RegisterCall, RegisterOperation, RegisterResponse};
pub use versioned::{VersionedRegister, VersionedRegisterResponse};
