//! Tests of credentials: the expiry and limits of simple tokens, the claims of JWTs, and client certificates.

mod certificates;
mod jwt;
mod lifetimes;

use super::{assert_passes, assert_undecided, assert_violates, script};
