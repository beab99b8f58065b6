//! Compares the address from which a peer connects with the subject alternative names of its certificate.
//!
//! The rules are etcd's. A certificate without host names and IP addresses matches every address. Otherwise the address
//! must be listed, or a listed name must resolve to it, or one of its own names must be listed.

use super::cause::quoted;
use super::reverse_lookup::names_of;
use super::x509::Certificate;
use std::net::IpAddr;
use tokio::sync::{Semaphore, oneshot};

/// Semaphore that limits the number of concurrent DNS lookups. Each lookup blocks a thread of its own.
static LOOKUPS: Semaphore = Semaphore::const_new(8);

/// A peer's IP address that is not listed in the peer's certificate. The address can still be accepted if DNS shows
/// that it belongs to one of the certificate's host names.
pub(super) struct PeerAddressNotInCertificate {
    address: IpAddr,
    addresses: Vec<IpAddr>,
    names: Vec<String>,
}

impl PeerAddressNotInCertificate {
    /// Checks a peer's IP `address` against its `certificate`, without using DNS. Returns the mismatch, or `None` if
    /// the address is acceptable. It is acceptable in two cases:
    ///
    /// - The certificate lists the address.
    /// - The certificate lists neither addresses nor host names.
    pub(super) fn find(certificate: &[u8], address: IpAddr) -> Option<PeerAddressNotInCertificate> {
        let address = address.to_canonical();
        let (mut addresses, mut names) = (Vec::new(), Vec::new());
        if let Ok(certificate) = Certificate::parse(certificate) {
            let listed = certificate.names();
            if listed.has_address(address) || (listed.addresses.is_empty() && listed.dns.is_empty())
            {
                return None;
            }
            addresses.clone_from(&listed.addresses);
            names.extend(listed.dns.iter().map(ToString::to_string));
        }
        Some(PeerAddressNotInCertificate {
            address,
            addresses,
            names,
        })
    }

    /// Returns whether the peer's IP address belongs to one of the host names in its certificate, according to a
    /// forward or reverse DNS lookup.
    pub(super) async fn matches_by_name(&self) -> bool {
        // A simulation has no resolver.
        if self.names.is_empty() || cfg!(simulated) {
            return false;
        }
        let permit = LOOKUPS.acquire().await;
        let (address, names) = (self.address, self.names.clone());
        let (sender, receiver) = oneshot::channel();
        // The runtime's blocking pool is not used, because a resolver that hangs would then delay the process's exit.
        let spawned = std::thread::Builder::new().spawn(move || {
            let _permit = permit;
            let forward = |name: &str| {
                dns_lookup::lookup_host(name)
                    .into_iter()
                    .flatten()
                    .collect()
            };
            let reverse = || names_of(address);
            let _ = sender.send(resolves_to(&names, address, forward, reverse));
        });
        spawned.is_ok() && receiver.await.unwrap_or(false)
    }

    /// Returns a message that states the peer's IP address, and the addresses and host names that its certificate lists
    /// instead.
    pub(super) fn explain(&self) -> String {
        let mut listed: Vec<String> = self.addresses.iter().map(ToString::to_string).collect();
        listed.extend(self.names.iter().cloned());
        let (address, listed) = (self.address, quoted(&listed));
        format!("the peer connects from {address}, but its certificate is for {listed}")
    }
}

fn resolves_to(
    names: &[String],
    address: IpAddr,
    forward: impl Fn(&str) -> Vec<IpAddr>,
    reverse: impl FnOnce() -> Vec<String>,
) -> bool {
    let exact = names.iter().filter(|name| !name.starts_with("*."));
    if exact
        .flat_map(|name| forward(name))
        .any(|found| found.to_canonical() == address)
    {
        return true;
    }
    reverse().iter().any(|found| {
        let found = found.trim_end_matches('.').to_ascii_lowercase();
        let mut names = names.iter().map(|name| name.to_ascii_lowercase());
        names.any(|name| match name.strip_prefix("*.") {
            Some(domain) => found.ends_with(&format!(".{domain}")),
            None => found == name,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_address_matches_a_certificate_host_name_through_forward_or_reverse_dns() {
        let address = IpAddr::from([10, 0, 0, 1]);
        let forward = |name: &str| match name {
            "m1.example" => vec![address],
            _ => vec![IpAddr::from([10, 0, 0, 2])],
        };
        for (name, reverse, expected) in [
            ("m1.example", None, true),
            ("m2.example", None, false),
            ("m2.example", Some("M2.example."), true),
            ("m2.example", Some("xm2.example"), false),
            ("*.etcd.svc", Some("etcd-0.etcd.svc."), true),
            ("*.etcd.svc", Some("etcd-0.other-etcd.svc"), false),
            ("*.etcd.svc", None, false),
        ] {
            let lookup = || {
                ["other.example"]
                    .into_iter()
                    .chain(reverse)
                    .map(str::to_owned)
                    .collect()
            };
            let found = resolves_to(&[name.to_owned()], address, forward, lookup);
            assert_eq!(found, expected, "{name} {reverse:?}");
        }
    }
}
