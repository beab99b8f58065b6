//! Tests of credentials: the expiry and limits of simple tokens, the claims of JWTs, and client certificates.

mod certified;
mod lifetimes;
mod signed;

use super::{breaks, is_undecided, passes, script};
