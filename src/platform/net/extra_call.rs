//! The calls of a connection beyond its first thousand open ones. They may hold less memory without reserving it.

use http::Request;

/// Default limit on the number of concurrent calls per connection. Where the limit is higher, as it is for clients,
/// further calls may hold less memory without reserving it.
///
/// hyper's default of 200 is too low for a client that runs many watches over one connection. The limit cannot be
/// arbitrarily high, because each open call uses memory even before the client has authenticated.
///
/// This constant is also used for a second limit: how many calls a client may cancel at once. h2's default is 20, above
/// which it closes the whole connection.
pub const MAX_CONCURRENT_STREAMS: u32 = 1_000;

/// Estimated memory of a header, without its name and value.
const HEADER_BYTES: usize = 100;

/// Extension of a request that arrived while [`MAX_CONCURRENT_STREAMS`] other calls were open on its connection.
#[derive(Clone, Copy)]
pub(crate) struct ExtraCall {
    /// Estimated memory of the request's headers.
    pub(crate) header_bytes: usize,
}

impl ExtraCall {
    /// Size of its headers and its message up to which such a call reserves no memory.
    pub(crate) const UNRESERVED_BYTES_MAX: usize = 8 << 10;

    /// Adds the extension to `request` if it applies.
    pub(super) fn mark<B>(request: &mut Request<B>, open_calls: usize) {
        if open_calls >= MAX_CONCURRENT_STREAMS as usize {
            let headers = request.headers().iter();
            let sizes =
                headers.map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len());
            let path = request.uri().path_and_query();
            let header_bytes = sizes.sum::<usize>() + path.map_or(0, |path| path.as_str().len());
            request.extensions_mut().insert(ExtraCall { header_bytes });
        }
    }
}
