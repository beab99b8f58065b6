//! The address of a client, as an extension of the requests on its connection.

use axum::{Extension, Router};
use std::sync::Arc;

/// The remote address of a connection, as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientAddress(pub(crate) Arc<str>);

/// Adds a middleware layer to the routers of one connection. The layer puts the client's address, `peer`, into the
/// extensions of every request. Returns `app` with that layer. The HTTP/1.1 router, `http1`, is changed in place.
pub(super) fn attach(peer: &str, app: Router, http1: &mut Option<Router>) -> Router {
    let address = Extension(ClientAddress(peer.into()));
    *http1 = http1.take().map(|http1| http1.layer(address.clone()));
    app.layer(address)
}
