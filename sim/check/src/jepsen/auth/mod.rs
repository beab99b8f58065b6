//! Reads events as calls of the model `auth`.

mod dates;
mod decoder;
mod reader;
mod resolution;
mod times;

pub(super) use reader::AuthReader;
pub use times::TimeUnit;
pub(super) use times::time_of;
