//! Searches for a valid path from a presented certificate to a trusted one. A trusted certificate is checked like any
//! other issuer, except for its own signature.

use super::certificate::Certificate;
use super::crl::RevocationList;
use super::extensions::Usage;
use super::policies;
use super::rejection::Rejection;
use rustls::pki_types::SignatureVerificationAlgorithm;
use std::collections::BTreeSet;

/// Maximum number of possible issuers that one verification examines, each with at most one signature check. The number
/// and the order of the search are Go's, so that no path is found that Go gives up on.
const CANDIDATES_MAX: usize = 100;
/// Maximum number of comparisons of a name with a name constraint in one verification.
const COMPARISONS_MAX: usize = 250_000;

/// Everything that a chain is verified against.
pub(crate) struct ChainRules<'a> {
    pub(crate) trusted: &'a [Certificate<'a>],
    pub(crate) crls: &'a [RevocationList],
    pub(crate) algorithms: &'a [&'static dyn SignatureVerificationAlgorithm],
    pub(crate) usage: Usage,
    /// Seconds since the Unix epoch.
    pub(crate) now: u64,
}

impl<'a> ChainRules<'a> {
    /// Verifies `leaf`. `others` are the certificates that were presented with it, in any order.
    pub(crate) fn verify(
        &self,
        leaf: &'a Certificate<'a>,
        others: &'a [Certificate<'a>],
    ) -> Result<(), Rejection> {
        if let Some(bits) = leaf.key.short_rsa_bits() {
            return Err(Rejection::ShortKey(bits));
        }
        // Go would follow a path through a short key, and might reach the limit of the search there.
        others.iter().try_for_each(check_issuer_key)?;
        self.check_validity(leaf)?;
        self.check_usage_and_revocation(leaf)?;
        // etcd reads only the first list, and compares only serial numbers.
        let is_listed = |it| self.crls.first().is_some_and(|crl| crl.has_serial_of(it));
        if others.iter().chain([leaf]).any(is_listed) {
            return Err(Rejection::Revoked);
        }
        if self.trusted.iter().any(|it| it.encoded == leaf.encoded) {
            return Ok(());
        }
        let mut search = PathSearch {
            rules: self,
            others,
            path: vec![leaf],
            candidates: 0,
            comparisons: 0,
        };
        search.extend(leaf)
    }

    /// Checks that a trusted certificate can be the issuer of other certificates.
    pub(crate) fn check_authority(&self, trusted: &Certificate<'_>) -> Result<(), Rejection> {
        check_issuer_key(trusted)?;
        self.check_issuer(trusted, true)?;
        self.check_anchor(trusted)
    }

    fn check_validity(&self, certificate: &Certificate<'_>) -> Result<(), Rejection> {
        let (not_before, not_after) = certificate.validity;
        if certificate.extensions.has_unknown_critical {
            Err(Rejection::UnknownCriticalExtension)
        } else if self.now < not_before {
            Err(Rejection::NotValidYet(not_before))
        } else if self.now >= not_after {
            // `now` is rounded down, so equality means that the end has passed.
            Err(Rejection::Expired(not_after))
        } else {
            Ok(())
        }
    }

    fn check_issuer(&self, issuer: &Certificate<'_>, is_trusted: bool) -> Result<(), Rejection> {
        // Before version 3, a root CA had no way to say that it is one.
        if !issuer.extensions.is_ca && (issuer.is_version_3 || !is_trusted) {
            return Err(Rejection::IssuerIsNoCa);
        }
        if issuer.extensions.lacks_key_cert_sign {
            return Err(Rejection::IssuerLacksKeyCertSign);
        }
        self.check_validity(issuer)
    }

    fn check_usage(&self, certificate: &Certificate<'_>) -> Result<(), Rejection> {
        let is_allowed = certificate.extensions.allow(self.usage);
        is_allowed.then_some(()).ok_or(Rejection::WrongUsage)
    }

    fn check_usage_and_revocation(&self, certificate: &Certificate<'_>) -> Result<(), Rejection> {
        let revokes = |crl: &RevocationList| {
            crl.is_by_issuer_of(certificate) && crl.has_serial_of(certificate)
        };
        if self.crls.iter().any(revokes) {
            return Err(Rejection::Revoked);
        }
        self.check_usage(certificate)
    }

    /// Checks the trusted certificate at the end of a path. A root CA is not revoked by its own list, because simple
    /// tools give it the same serial number as the first certificate that it signs.
    fn check_anchor(&self, trusted: &Certificate<'_>) -> Result<(), Rejection> {
        match trusted.is_self_issued() {
            true => self.check_usage(trusted),
            false => self.check_usage_and_revocation(trusted),
        }
    }
}

fn check_issuer_key(issuer: &Certificate<'_>) -> Result<(), Rejection> {
    let bits = issuer.key.short_rsa_bits();
    bits.map_or(Ok(()), |bits| Err(Rejection::ShortIssuerKey(bits)))
}

/// A depth-first search for a path.
struct PathSearch<'a, 'r> {
    rules: &'r ChainRules<'a>,
    others: &'a [Certificate<'a>],
    /// The path so far, starting with the leaf.
    path: Vec<&'a Certificate<'a>>,
    candidates: usize,
    comparisons: usize,
}

impl<'a> PathSearch<'a, '_> {
    /// Tries to complete the path, which ends with `last`. If that fails, returns the most specific reason.
    fn extend(&mut self, last: &Certificate<'_>) -> Result<(), Rejection> {
        let trusted = possible_issuers(last, self.rules.trusted).map(|it| (it, true));
        let presented = possible_issuers(last, self.others).map(|it| (it, false));
        let mut reason = Rejection::UnknownIssuer;
        for (issuer, is_trusted) in trusted.chain(presented) {
            self.candidates += 1;
            if self.candidates > CANDIDATES_MAX {
                return Err(Rejection::TooComplex);
            }
            match self.try_issuer(last, issuer, is_trusted) {
                result @ (Ok(()) | Err(Rejection::TooComplex)) => return result,
                Err(Rejection::UnknownIssuer) => {}
                Err(found)
                    if matches!(reason, Rejection::UnknownIssuer | Rejection::BadSignature) =>
                {
                    reason = found
                }
                Err(_) => {}
            }
        }
        Err(reason)
    }

    fn try_issuer(
        &mut self,
        last: &Certificate<'_>,
        issuer: &'a Certificate<'a>,
        is_trusted: bool,
    ) -> Result<(), Rejection> {
        if self.contains(issuer) {
            return Err(Rejection::UnknownIssuer);
        }
        self.check_signature(last, issuer)?;
        self.rules.check_issuer(issuer, is_trusted)?;
        let intermediates = self.path.len() as u64 - 1;
        if issuer
            .extensions
            .path_length
            .is_some_and(|max| intermediates > max)
        {
            return Err(Rejection::PathTooLong);
        }
        self.path.push(issuer);
        let result = match is_trusted {
            true => self
                .rules
                .check_anchor(issuer)
                .and_then(|()| self.check_path()),
            false => self.extend(issuer),
        };
        self.path.pop();
        result
    }

    /// Returns whether the path already has a certificate with the subject, key and alternative names of `issuer`. As
    /// in Go, the comparison ends at the first one with that subject and key if either of the two has no such names.
    fn contains(&self, issuer: &Certificate<'_>) -> bool {
        let wanted = issuer.names().encoded;
        let is_same = |it: &&&Certificate<'_>| {
            it.subject == issuer.subject && it.key.encoded == issuer.key.encoded
        };
        let mut names = self
            .path
            .iter()
            .filter(is_same)
            .map(|it| it.names().encoded);
        names.find(|it| *it == wanted || it.is_empty() || wanted.is_empty()) == Some(wanted)
    }

    fn check_signature(
        &self,
        subject: &Certificate<'_>,
        issuer: &Certificate<'_>,
    ) -> Result<(), Rejection> {
        check_issuer_key(issuer)?;
        let signed = &subject.signed;
        let algorithms = self.rules.algorithms.iter();
        let mut algorithms = algorithms
            .filter(|it| *it.signature_alg_id() == *signed.algorithm)
            .peekable();
        algorithms.peek().ok_or(Rejection::UnsupportedSignature)?;
        issuer
            .key
            .verify(algorithms, signed.message, signed.signature)
    }

    /// Checks what the issuers of a complete path require of the certificates below them.
    fn check_path(&mut self) -> Result<(), Rejection> {
        let below_anchor = &self.path[..self.path.len() - 1];
        for intermediate in &below_anchor[1..] {
            self.rules.check_usage_and_revocation(intermediate)?;
        }
        for (depth, issuer) in self.path.iter().enumerate() {
            let Some(constraints) = &issuer.extensions.name_constraints else {
                continue;
            };
            for names in self.path[..depth].iter().map(|it| it.names()) {
                self.comparisons += names.len() * constraints.len();
                if self.comparisons > COMPARISONS_MAX {
                    return Err(Rejection::TooComplex);
                }
                if !constraints.allow(names) {
                    return Err(Rejection::NameNotPermitted);
                }
            }
        }
        let downwards = below_anchor.iter().rev();
        let policies: Vec<_> = downwards
            .map(|it| (&it.extensions.policies, it.is_self_issued()))
            .collect();
        policies::are_satisfied(&policies)
            .then_some(())
            .ok_or(Rejection::PolicyNotSatisfied)
    }
}

/// Returns the certificates in `pool` that have the name of the issuer of `subject`, without duplicates. Key
/// identifiers only decide the order.
fn possible_issuers<'a>(
    subject: &Certificate<'_>,
    pool: &'a [Certificate<'a>],
) -> std::vec::IntoIter<&'a Certificate<'a>> {
    let (wanted, mut seen) = (subject.extensions.authority_key_id, BTreeSet::new());
    let named = pool.iter().filter(|it| it.subject == subject.issuer);
    let mut issuers: Vec<_> = named.filter(|it| seen.insert(it.encoded)).collect();
    issuers.sort_by_key(|it| {
        let id = it.extensions.subject_key_id;
        (
            id != wanted,
            !id.is_empty() && !wanted.is_empty() && id != wanted,
        )
    });
    issuers.into_iter()
}
