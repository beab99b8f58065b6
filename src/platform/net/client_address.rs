//! The address of a client, as an extension of the requests on its connection.

use std::sync::Arc;

/// The remote address of a connection, as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientAddress(pub(crate) Arc<str>);
