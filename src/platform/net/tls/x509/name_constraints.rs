//! The name constraints of a CA (RFC 5280, section 4.2.1.10). As in Go, they limit only subject alternative names, and
//! a domain includes its subdomains in e-mail addresses and URIs too.

use super::der::{self, Values};
use super::names::{self, AlternativeNames, DNS, EMAIL, IP, URI, is_domain};
use std::net::IpAddr;

pub(super) struct NameConstraints<'a> {
    permitted: Subtrees<'a>,
    excluded: Subtrees<'a>,
}

#[derive(Default)]
struct Subtrees<'a> {
    dns: Vec<Domain<'a>>,
    emails: Vec<Domain<'a>>,
    uris: Vec<Domain<'a>>,
    ranges: Vec<AddressRange>,
    /// Number of all subtrees, including those of unknown kinds.
    count: usize,
    has_unknown_kind: bool,
}

/// A domain, or with a local part an e-mail address.
#[derive(Clone, Copy)]
struct Domain<'a> {
    local: Option<&'a str>,
    name: &'a str,
}

struct AddressRange {
    base: IpAddr,
    prefix_bits: u32,
}

impl<'a> NameConstraints<'a> {
    pub(super) fn parse(value: &'a [u8]) -> Option<Self> {
        let mut fields = Values::of_sequence(value)?;
        let mut subtrees =
            |number| Subtrees::parse(fields.read(der::constructed(number)).unwrap_or_default());
        let (permitted, excluded) = (subtrees(0)?, subtrees(1)?);
        let constraints = fields.finish(NameConstraints {
            permitted,
            excluded,
        });
        constraints.filter(|it| it.len() > 0)
    }

    pub(super) fn len(&self) -> usize {
        self.permitted.count + self.excluded.count
    }

    pub(super) fn has_unknown_kind(&self) -> bool {
        self.permitted.has_unknown_kind || self.excluded.has_unknown_kind
    }

    /// Returns whether the constraints allow all `names`. A name that cannot be compared is never allowed, even if no
    /// constraint is of its kind.
    pub(super) fn allow(&self, names: &AlternativeNames<'_>) -> bool {
        let (permitted, excluded) = (&self.permitted, &self.excluded);
        let allows_dns = |name: &&str| Domain::new(name).is_allowed(&permitted.dns, &excluded.dns);
        let allows_email = |email: &&str| {
            Domain::of_email(email)
                .is_some_and(|it| it.is_allowed(&permitted.emails, &excluded.emails))
        };
        let allows_uri = |host: &&str| {
            let is_name =
                !host.is_empty() && !host.starts_with('[') && host.parse::<IpAddr>().is_err();
            is_name && Domain::new(host).is_allowed(&permitted.uris, &excluded.uris)
        };
        names.dns.iter().all(allows_dns)
            && names.emails.iter().all(allows_email)
            && names.uri_hosts.iter().all(allows_uri)
            && names.addresses.iter().all(|it| self.allow_address(*it))
    }

    fn allow_address(&self, address: IpAddr) -> bool {
        let (permitted, excluded) = (&self.permitted.ranges, &self.excluded.ranges);
        // An IPv4 address in IPv6 form is valid for the IPv4 host, but no IPv4 range would exclude it.
        let is_mapped = |address: IpAddr| address.to_canonical() != address;
        let is_ambiguous = |it: &AddressRange| is_mapped(address) || is_mapped(it.base);
        // A range's base may have host bits. Go finds an address below such a base only in the lowest range.
        let bases = permitted.iter().map(|it| it.base);
        let lowest = bases.filter(|it| it.is_ipv4() == address.is_ipv4()).min();
        let permits = |it: &AddressRange| {
            it.contains(address) && (it.base <= address || Some(it.base) == lowest)
        };
        (permitted.is_empty() || permitted.iter().any(permits))
            && !excluded.iter().any(|it| it.contains(address))
            && !permitted.iter().chain(excluded).any(is_ambiguous)
    }
}

impl<'a> Subtrees<'a> {
    fn parse(content: &'a [u8]) -> Option<Self> {
        let domain = |name| {
            let name = names::ascii(name).filter(|it| *it != ".")?;
            is_domain(name.strip_prefix('.').unwrap_or(name)).then_some(Domain::new(name))
        };
        let mut subtrees = Subtrees::default();
        for (tag, name) in Values::parse(content)?.sequences(|mut it| it.next())? {
            subtrees.count += 1;
            match tag {
                DNS => subtrees.dns.push(domain(name)?),
                EMAIL if name.contains(&b'@') => {
                    subtrees.emails.push(Domain::of_email(names::ascii(name)?)?)
                }
                EMAIL => subtrees.emails.push(domain(name)?),
                URI => subtrees
                    .uris
                    .push(domain(name).filter(|it| it.name.parse::<IpAddr>().is_err())?),
                IP => subtrees.ranges.push(AddressRange::parse(name)?),
                _ => subtrees.has_unknown_kind = true,
            }
        }
        Some(subtrees)
    }
}

impl<'a> Domain<'a> {
    fn new(name: &'a str) -> Self {
        Domain { local: None, name }
    }

    fn of_email(address: &'a str) -> Option<Self> {
        let (local, name) = names::mailbox(address)?;
        let local = Some(local);
        Some(Domain { local, name })
    }

    fn is_allowed(self, permitted: &[Domain<'_>], excluded: &[Domain<'_>]) -> bool {
        let is_excluded = |it: &Domain<'_>| self.is_within(it) || self.is_wildcard_for(it);
        is_domain(self.name)
            && (permitted.is_empty() || permitted.iter().any(|it| self.is_within(it)))
            && !excluded.iter().any(is_excluded)
    }

    /// A `constraint` that starts with a dot includes only subdomains, and an empty one includes everything.
    fn is_within(self, constraint: &Domain<'_>) -> bool {
        let Some(start) = self.name.len().checked_sub(constraint.name.len()) else {
            return false;
        };
        let (labels, suffix) = self.name.split_at(start);
        suffix.eq_ignore_ascii_case(constraint.name)
            && match constraint.local {
                Some(_) => labels.is_empty() && self.local == constraint.local,
                None => {
                    labels.is_empty()
                        || suffix.is_empty()
                        || labels.ends_with('.')
                        || suffix.starts_with('.')
                }
            }
    }

    fn is_wildcard_for(self, constraint: &Domain<'_>) -> bool {
        let parents = self
            .name
            .split_once('.')
            .zip(constraint.name.split_once('.'));
        let is_sibling =
            parents.is_some_and(|((_, own), (_, other))| own.eq_ignore_ascii_case(other));
        self.name.starts_with('*') && constraint.local.is_none() && is_sibling
    }
}

impl AddressRange {
    fn parse(bytes: &[u8]) -> Option<Self> {
        let (base, mask) = bytes.split_at(bytes.len() / 2);
        let (base, mask) = (names::address(base)?, left_aligned(names::address(mask)?));
        let prefix_bits = mask.leading_ones();
        (mask.count_ones() == prefix_bits).then_some(AddressRange { base, prefix_bits })
    }

    fn contains(&self, address: IpAddr) -> bool {
        let common_bits = (left_aligned(self.base) ^ left_aligned(address)).leading_zeros();
        self.base.is_ipv4() == address.is_ipv4() && common_bits >= self.prefix_bits
    }
}

fn left_aligned(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}
