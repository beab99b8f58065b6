//! Parses and validates URLs in flag values.

use super::error::ArgsError;
use gatehouse::config::{HttpAddress, UnixSocket};
use gatehouse::platform::unix_socket_host;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;

/// Joins `values` with commas, which is how a list is written in the value of a flag.
pub(super) fn joined<T: fmt::Display>(values: &[T]) -> String {
    values
        .iter()
        .map(T::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

/// The TCP addresses on which a member listens for clients, or for peers, as two lists.
///
/// - If the member has a certificate for those connections, the lists are `(TLS addresses, plaintext addresses)`.
/// - If it has none, they are `(plaintext addresses, empty)`.
pub(super) type ListenAddresses = (Vec<SocketAddr>, Vec<SocketAddr>);

/// Converts listen URLs to TCP addresses, and separates the `https://` addresses from the `http://` addresses.
pub(super) fn split_by_scheme(
    flag: &'static str,
    urls: &[HttpUrl],
    has_certificate: bool,
) -> Result<ListenAddresses, ArgsError> {
    let addresses = tcp_addresses(flag, urls)?;
    let select = |secure: bool| -> Vec<SocketAddr> {
        let selected = addresses.iter().filter(|one| one.secure == secure);
        selected.map(|one| one.address).collect()
    };
    Ok(match has_certificate {
        true => (select(true), select(false)),
        false => (select(false), Vec::new()),
    })
}

/// Checks that all `urls` have the same scheme, and returns true if that scheme is `https://`. A mix of `http://` and
/// `https://` is an error, because a cluster uses TLS either for all of its members or for none.
pub(super) fn require_same_scheme(flag: &'static str, urls: &[HttpUrl]) -> Result<bool, ArgsError> {
    let secure = urls.iter().filter(|url| url.secure).count();
    if secure != 0 && secure != urls.len() {
        let reason = "http:// and https:// cannot be mixed";
        return Err(ArgsError::new(flag, joined(urls), reason));
    }
    Ok(secure != 0)
}

/// Converts listen URLs to TCP addresses, and skips Unix sockets. The host must be an IP address or `localhost`. As in
/// etcd, other host names are not resolved, so that opening a listener never depends on DNS.
pub(super) fn tcp_addresses(
    flag: &'static str,
    urls: &[HttpUrl],
) -> Result<Vec<HttpAddress>, ArgsError> {
    let address = |url: &HttpUrl| {
        let ip = match url.host.trim_matches(['[', ']']) {
            "localhost" => Ok(IpAddr::from(Ipv4Addr::LOCALHOST)),
            host => host.parse(),
        };
        let reason = "the host must be an IP address or localhost";
        let ip = ip.map_err(|_| ArgsError::new(flag, url, reason))?;
        Ok(HttpAddress {
            address: SocketAddr::new(ip, url.port),
            secure: url.secure,
        })
    };
    let tcp = urls.iter().filter(|url| url.socket_path.is_none());
    tcp.map(address).collect()
}

/// Returns the Unix sockets among listen URLs.
pub(super) fn unix_sockets(urls: &[HttpUrl]) -> Vec<UnixSocket> {
    let socket = |url: &HttpUrl| Some(UnixSocket::new(url.socket_path.as_ref()?, url.secure));
    urls.iter().filter_map(socket).collect()
}

/// A URL of the form `http://host:port` or `https://host:port`, or the URL of a Unix socket: `unix://PATH` or
/// `unixs://PATH`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HttpUrl {
    /// Whether the scheme is `https` or `unixs`.
    pub(super) secure: bool,
    /// Host name, IPv4 address, or IPv6 address in brackets. For a Unix socket, the host name is derived from the
    /// socket's file name, and is used to verify the server's TLS certificate.
    pub(super) host: String,
    /// TCP port, or 0 for a Unix socket.
    pub(super) port: u16,
    socket_path: Option<String>,
}

impl HttpUrl {
    /// Returns the address to connect to: `host:port`, or the whole URL of a Unix socket.
    pub(super) fn address(&self) -> String {
        match self.socket_path {
            Some(_) => self.to_string(),
            None => format!("{}:{}", self.host, self.port),
        }
    }

    /// Whether this is a TCP URL with port 0, to which no connection can be made.
    pub(super) fn has_port_zero(&self) -> bool {
        self.socket_path.is_none() && self.port == 0
    }

    /// Parses the text after `unix:` or `unixs:`. As in etcd's client, the two slashes are optional.
    fn unix(rest: &str, secure: bool) -> Result<HttpUrl, &'static str> {
        let path = rest.strip_prefix("//").unwrap_or(rest);
        if path.is_empty() {
            return Err("must include the path of the socket, as in unix:///run/etcd.sock");
        }
        Ok(HttpUrl {
            secure,
            host: unix_socket_host(path).to_owned(),
            port: 0,
            socket_path: Some(path.to_owned()),
        })
    }
}

impl fmt::Display for HttpUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.secure { "s" } else { "" };
        match &self.socket_path {
            Some(path) => write!(f, "unix{suffix}://{path}"),
            None => write!(f, "http{suffix}://{}:{}", self.host, self.port),
        }
    }
}

impl FromStr for HttpUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<HttpUrl, &'static str> {
        let text = text.trim();
        if let Some((scheme @ ("unix" | "unixs"), rest)) = text.split_once(':') {
            return HttpUrl::unix(rest, scheme == "unixs");
        }
        let secure = text.starts_with("https://");
        let address = text
            .strip_prefix("https://")
            .or(text.strip_prefix("http://"));
        let Some(address) = address else {
            return Err("must start with http://, https://, unix:// or unixs://");
        };
        let address = address.strip_suffix('/').unwrap_or(address);
        if address.contains(['/', '?', '#', '@']) {
            return Err("must be http://host:port, without a path or a user");
        }
        let Some((host, port)) = address.rsplit_once(':') else {
            return Err("must include a port, as in http://host:port");
        };
        let bracketed = host.starts_with('[') && host.ends_with(']');
        if host.is_empty() || (host.contains(':') && !bracketed) {
            return Err("must include a host; an IPv6 address must be in brackets");
        }
        match port.parse() {
            Err(_) => Err("the port must be a number from 0 to 65535"),
            Ok(port) => Ok(HttpUrl {
                secure,
                host: host.to_owned(),
                port,
                socket_path: None,
            }),
        }
    }
}

/// One item of `--initial-cluster`: a member name and a peer URL, written as `name=URL`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberNameAndUrl {
    pub(super) name: String,
    pub(super) url: HttpUrl,
}

impl fmt::Display for MemberNameAndUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.url)
    }
}

impl FromStr for MemberNameAndUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<MemberNameAndUrl, String> {
        match text.trim().split_once('=') {
            Some((name, url)) if !name.is_empty() => {
                // A password would precede an `@`.
                let shown = url.rsplit('@').next().unwrap_or_default();
                let url = url
                    .parse()
                    .map_err(|reason| format!("'{shown}': {reason}"))?;
                Ok(MemberNameAndUrl {
                    name: name.to_owned(),
                    url,
                })
            }
            _ => Err("must be name=http://host:port".to_owned()),
        }
    }
}
