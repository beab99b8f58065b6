//! Subject alternative names: their syntax, and whether they match a host.

use super::der::{self, Values};
use std::net::{IpAddr, Ipv6Addr};

pub(super) const EMAIL: u8 = der::primitive(1);
pub(super) const DNS: u8 = der::primitive(2);
pub(super) const URI: u8 = der::primitive(6);
pub(super) const IP: u8 = der::primitive(7);

/// The subject alternative names of a certificate. Names of other kinds are ignored.
#[derive(Default)]
pub(crate) struct AlternativeNames<'a> {
    /// The extension's value, which is empty if the certificate has none.
    pub(super) encoded: &'a [u8],
    pub(crate) dns: Vec<&'a str>,
    pub(crate) addresses: Vec<IpAddr>,
    pub(super) emails: Vec<&'a str>,
    /// The host of each URI, which is empty if it has none.
    pub(super) uri_hosts: Vec<&'a str>,
}

impl<'a> AlternativeNames<'a> {
    pub(super) fn parse(encoded: &'a [u8]) -> Option<Self> {
        let mut names = AlternativeNames {
            encoded,
            ..AlternativeNames::default()
        };
        for (tag, name) in Values::of_sequence(encoded)? {
            match tag {
                DNS => names.dns.push(ascii(name)?),
                IP => names.addresses.push(address(name)?),
                EMAIL => names.emails.push(ascii(name)?),
                URI => names.uri_hosts.push(uri_host(ascii(name)?)?),
                _ => {}
            }
        }
        Some(names)
    }

    pub(super) fn len(&self) -> usize {
        self.dns.len() + self.addresses.len() + self.emails.len() + self.uri_hosts.len()
    }

    /// Returns whether the names include `address`, in its IPv4 or its IPv6 form.
    pub(crate) fn has_address(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.addresses.iter().any(|it| it.to_canonical() == address)
    }

    /// Returns whether the names cover `host`, which is a host name or an IP address. A wildcard stands for exactly one
    /// label.
    pub(crate) fn has_host(&self, host: &str) -> bool {
        if let Ok(address) = in_brackets(host).unwrap_or(host).parse() {
            return self.has_address(address);
        }
        let is_label =
            |label: &str| is_made_of(label, "-_") && !label.starts_with('-') && !label.is_empty();
        let relative = host.strip_suffix('.').unwrap_or(host);
        let is_host_name = relative.split('.').all(is_label);
        let parent = relative.split_once('.').map(|(_, parent)| parent);
        let matches = |name: &str| match name.strip_prefix("*.") {
            Some(domain) => parent.is_some_and(|it| it.eq_ignore_ascii_case(domain)),
            None => name.eq_ignore_ascii_case(relative),
        };
        let mut names = self.dns.iter().filter(|_| !relative.is_empty());
        names.any(|name| name.eq_ignore_ascii_case(host) || (is_host_name && matches(name)))
    }
}

pub(super) fn ascii(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|it| it.is_ascii())
}

pub(super) fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

/// Returns whether `name` is empty or consists of visible characters with no empty label.
pub(super) fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|it| it.is_ascii_graphic());
    name.is_empty() || name.split('.').all(is_label)
}

/// Splits an e-mail address into its local part, which must not be quoted, and its domain.
pub(super) fn mailbox(address: &str) -> Option<(&str, &str)> {
    let (local, domain) = address.split_once('@')?;
    let is_atom = |atom: &str| !atom.is_empty() && is_made_of(atom, "!#$%&'*+-/=?^_`{|}~");
    (local.split('.').all(is_atom) && is_domain(domain)).then_some((local, domain))
}

/// Validates a URI reference (RFC 3986) and returns its host, which is empty if it has none. The parser of the `http`
/// crate does not fit, because it rejects URNs and does not check escapes.
fn uri_host(uri: &str) -> Option<&str> {
    let (rest, fragment) = uri.split_once('#').unwrap_or((uri, ""));
    let rest = rest.split_once('?').map_or(rest, |(rest, _query)| rest);
    if uri.bytes().any(|it| it.is_ascii_control()) || !has_valid_escapes(fragment) {
        return None;
    }
    let rest = match rest.split_once(':') {
        Some((scheme, rest)) if !scheme.contains('/') => {
            if !scheme.starts_with(|it: char| it.is_ascii_alphabetic())
                || !is_made_of(scheme, "+-.")
            {
                return None;
            }
            if !rest.starts_with('/') {
                return Some("");
            }
            rest
        }
        _ => rest,
    };
    let authority = rest.strip_prefix("//").and_then(|it| it.split('/').next());
    let authority = authority.unwrap_or_default();
    let (user, host_and_port) = authority.rsplit_once('@').unwrap_or(("", authority));
    let host = match host_and_port.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|it| it.is_ascii_digit()) => host,
        _ => host_and_port,
    };
    let is_host = match in_brackets(host) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => is_made_of(host, "-._~!$&'()*+,;="),
    };
    let is_user = is_made_of(user, "-._~!$&'()*+,;=:%@");
    (is_host && is_user && is_domain(host_and_port) && has_valid_escapes(rest)).then_some(host)
}

fn has_valid_escapes(text: &str) -> bool {
    let is_hex = |digits: &[u8]| digits.iter().all(u8::is_ascii_hexdigit);
    let mut escapes = text.split('%').skip(1);
    escapes.all(|it| it.as_bytes().get(..2).is_some_and(is_hex))
}

fn in_brackets(host: &str) -> Option<&str> {
    host.strip_prefix('[')?.strip_suffix(']')
}

/// Returns whether `text` has only ASCII letters, digits and characters of `punctuation`.
fn is_made_of(text: &str, punctuation: &str) -> bool {
    text.chars()
        .all(|it| it.is_ascii_alphanumeric() || punctuation.contains(it))
}
