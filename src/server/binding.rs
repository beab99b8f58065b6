//! Binds the sockets of one kind of listener. An address that is listed twice is bound once, and serves both TLS and
//! plaintext if it is listed with both.

use super::parts::ServerError;
use crate::config::{HttpAddress, UnixSocket};
use crate::platform::{ConnectionLimit, Listener, bind, bind_unix};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

/// A list of listeners that are bound to their addresses. Each listener is paired with a flag that says whether it
/// should use TLS. The flag has an effect only if certificates are configured.
pub(super) type ListenerList = Vec<(Listener, bool)>;

#[derive(Clone, Copy)]
enum BindAddress<'a> {
    Tcp(SocketAddr),
    Unix(&'a Path),
}

impl BindAddress<'_> {
    fn is_same_socket(self, other: Self) -> bool {
        match (self, other) {
            (BindAddress::Tcp(one), BindAddress::Tcp(two)) => {
                let are_wildcards = one.ip().is_unspecified() && two.ip().is_unspecified();
                // Each address with port 0 gets a port of its own.
                one.port() != 0 && one.port() == two.port() && (one == two || are_wildcards)
            }
            (BindAddress::Unix(one), BindAddress::Unix(two)) => one == two,
            _ => false,
        }
    }

    fn is_ipv4_wildcard(self) -> bool {
        matches!(self, BindAddress::Tcp(address) if address.ip() == Ipv4Addr::UNSPECIFIED)
    }
}

/// Binds a listener to each address in `secure` and in `plain`, and to each Unix socket in `unix`. The listeners for
/// the `secure` addresses are flagged to use TLS, and those for the `plain` addresses are not.
pub(super) async fn listen_mixed(
    secure: &[SocketAddr],
    plain: &[SocketAddr],
    unix: &[UnixSocket],
    limit: Option<&ConnectionLimit>,
) -> Result<ListenerList, ServerError> {
    let with_tls = |secure| move |&address: &SocketAddr| HttpAddress { address, secure };
    let addresses = secure.iter().map(with_tls(true));
    let addresses: Vec<_> = addresses.chain(plain.iter().map(with_tls(false))).collect();
    listen(&addresses, unix, limit).await
}

/// Binds a listener to each address in `tcp` and to each Unix socket in `unix`.
pub(super) async fn listen(
    tcp: &[HttpAddress],
    unix: &[UnixSocket],
    limit: Option<&ConnectionLimit>,
) -> Result<ListenerList, ServerError> {
    let mut listeners = Vec::new();
    for (address, secure) in distinct_sockets(tcp, unix) {
        let listener = match address {
            BindAddress::Tcp(address) => bind(address).await,
            BindAddress::Unix(path) => bind_unix(path).await,
        };
        let mut listener = listener.map_err(ServerError::Listen)?;
        if let Some(limit) = limit {
            listener.limit_connections(limit);
        }
        // Log the addresses that an operator cannot see elsewhere: a port that the system chose, or a Unix socket,
        // which the startup message omits.
        if !matches!(address, BindAddress::Tcp(address) if address.port() != 0) {
            tracing::info!(address = %listener, "listening");
        }
        if let Some(secure) = secure {
            listeners.push((listener, secure));
        } else {
            let (secure, plain) = listener.split_by_tls();
            listeners.extend([(secure, true), (plain, false)]);
        }
    }
    Ok(listeners)
}

/// Returns the sockets to bind, without duplicates and in the order in which they must be bound. Each socket is paired
/// with the kind of connection that it accepts: `Some(true)` for TLS, `Some(false)` for plaintext, or `None` for both.
fn distinct_sockets<'a>(
    tcp: &[HttpAddress],
    unix: &'a [UnixSocket],
) -> Vec<(BindAddress<'a>, Option<bool>)> {
    let tcp = tcp
        .iter()
        .map(|one| (BindAddress::Tcp(one.address), one.secure));
    let unix = unix
        .iter()
        .map(|one| (BindAddress::Unix(&one.path), one.secure));
    let mut listed: Vec<_> = tcp.chain(unix).collect();
    // A listener on `0.0.0.0` also takes its port on all IPv6 addresses, unless one of those is already bound. It is
    // therefore bound last.
    listed.sort_by_key(|(address, _)| address.is_ipv4_wildcard());
    let mut sockets: Vec<(BindAddress<'a>, Option<bool>)> = Vec::new();
    for (address, secure) in listed {
        let mut known = sockets.iter_mut();
        match known.find(|(other, _)| address.is_same_socket(*other)) {
            Some((_, mode)) => *mode = mode.filter(|other| *other == secure),
            None => sockets.push((address, Some(secure))),
        }
    }
    sockets
}
