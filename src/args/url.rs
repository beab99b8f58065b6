//! Parses and validates URLs in flag values.

use super::error::ArgsError;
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

/// The socket addresses to listen on, as two lists.
///
/// If at least one listen URL uses `https://`, the first list holds the TLS addresses and the second list holds the
/// plaintext addresses. If no URL uses `https://`, the first list holds the plaintext addresses and the second list is
/// empty.
pub(super) type ListenAddresses = (Vec<SocketAddr>, Vec<SocketAddr>);

/// Converts listen URLs to socket addresses, and separates the `https://` addresses from the `http://` addresses.
pub(super) fn split_by_scheme(
    flag: &'static str,
    urls: &[HttpUrl],
) -> Result<ListenAddresses, ArgsError> {
    let (secure, plain): (Vec<_>, Vec<_>) = urls.iter().cloned().partition(|url| url.secure);
    let (secure, plain) = (
        socket_addresses(flag, &secure)?,
        socket_addresses(flag, &plain)?,
    );
    Ok(match secure.is_empty() {
        true => (plain, secure),
        false => (secure, plain),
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

/// Converts listen URLs to socket addresses. The host must be an IP address or `localhost`. As in etcd, other host
/// names are not resolved, so that opening a listener never depends on DNS.
pub(super) fn socket_addresses(
    flag: &'static str,
    urls: &[HttpUrl],
) -> Result<Vec<SocketAddr>, ArgsError> {
    let address = |url: &HttpUrl| match url.host.trim_matches(['[', ']']) {
        "localhost" => Ok(SocketAddr::from((Ipv4Addr::LOCALHOST, url.port))),
        host => match host.parse::<IpAddr>() {
            Ok(ip) => Ok(SocketAddr::new(ip, url.port)),
            Err(_) => Err(ArgsError::new(
                flag,
                url,
                "the host must be an IP address or localhost",
            )),
        },
    };
    urls.iter().map(address).collect()
}

/// A URL of the form `http://host:port` or `https://host:port`, without a path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HttpUrl {
    /// Whether the scheme is `https`.
    pub(super) secure: bool,
    /// Host name, IPv4 address, or IPv6 address in brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

impl HttpUrl {
    /// Returns `host:port`.
    pub(super) fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

impl fmt::Display for HttpUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.secure { "https" } else { "http" };
        write!(f, "{scheme}://{}:{}", self.host, self.port)
    }
}

impl FromStr for HttpUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<HttpUrl, &'static str> {
        let text = text.trim();
        let secure = text.starts_with("https://");
        let address = text
            .strip_prefix("https://")
            .or(text.strip_prefix("http://"));
        let Some(address) = address else {
            return Err("must start with http:// or https:// (Unix sockets are not supported)");
        };
        let address = address.strip_suffix('/').unwrap_or(address);
        if address.contains(['/', '?', '#', '@']) {
            return Err("must be http://host:port, without a path");
        }
        let Some((host, port)) = address.rsplit_once(':') else {
            return Err("must include a port, as in http://host:port");
        };
        let bracketed = host.starts_with('[') && host.ends_with(']');
        if host.is_empty() || (host.contains(':') && !bracketed) {
            return Err("must include a host; an IPv6 address must be in brackets");
        }
        match port.parse() {
            Ok(0) | Err(_) => Err("the port must be a number from 1 to 65535"),
            Ok(port) => Ok(HttpUrl {
                secure,
                host: host.to_owned(),
                port,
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
                let url = url.parse().map_err(|reason| format!("'{url}': {reason}"))?;
                Ok(MemberNameAndUrl {
                    name: name.to_owned(),
                    url,
                })
            }
            _ => Err("must be name=http://host:port".to_owned()),
        }
    }
}
