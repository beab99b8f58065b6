//! Data structures and functions that know nothing of histories.

#[doc(hidden)]
pub mod abbreviate;
pub(crate) mod dense_map;
pub(crate) mod random;
