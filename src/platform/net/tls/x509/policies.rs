//! Certificate policies (RFC 5280, section 6.1). A member asks for no particular policy, so they matter only if a CA
//! in the chain requires that some policy holds for the whole chain.

use super::der::{self, INTEGER, OID, Values};
use std::collections::BTreeSet;

const ANY_POLICY: &[u8] = b"\x55\x1d\x20\x00";

/// The four extensions of a certificate that concern policies. A number says after how many further certificates the
/// restriction applies.
#[derive(Default)]
pub(super) struct Policies<'a> {
    listed: BTreeSet<&'a [u8]>,
    /// Pairs of a policy of the issuer and an equivalent policy of the subject.
    mappings: Vec<(&'a [u8], &'a [u8])>,
    require_explicit: Option<u64>,
    inhibit_mapping: Option<u64>,
    inhibit_any: Option<u64>,
}

impl<'a> Policies<'a> {
    pub(super) fn parse_list(&mut self, value: &'a [u8]) -> Option<()> {
        let listed =
            Values::of_sequence(value)?.sequences(|mut it| der::large_oid(it.read(OID)?))?;
        listed
            .into_iter()
            .all(|it| self.listed.insert(it))
            .then_some(())
    }

    pub(super) fn parse_mappings(&mut self, value: &'a [u8]) -> Option<()> {
        let pair = |mut it: Values<'a>| Some((it.read(OID)?, it.read(OID)?));
        self.mappings = Values::of_sequence(value)?.sequences(pair)?;
        Some(())
    }

    pub(super) fn parse_constraints(&mut self, value: &[u8]) -> Option<()> {
        let mut fields = Values::of_sequence(value)?;
        self.require_explicit = fields.optional(der::primitive(0), der::count)?;
        self.inhibit_mapping = fields.optional(der::primitive(1), der::count)?;
        fields.finish(())
    }

    pub(super) fn parse_inhibit_any(&mut self, value: &[u8]) -> Option<()> {
        self.inhibit_any = Some(der::count(der::only(value, INTEGER)?)?);
        Some(())
    }
}

/// Returns whether the policies of a path are satisfied. `path` starts below the trusted certificate and ends with the
/// leaf. The flag of a certificate says whether its issuer and subject are equal.
///
/// Only the last level of the RFC's policy tree is kept, because the result depends only on whether it is empty.
pub(super) fn are_satisfied(path: &[(&Policies<'_>, bool)]) -> bool {
    let Some(((leaf, _), intermediates)) = path.split_last() else {
        return true;
    };
    let mut expected = BTreeSet::from([ANY_POLICY]);
    let [mut until_explicit, mut until_no_mapping, mut until_no_any] = [u64::MAX; 3];
    let mut all_have_policies = true;
    for (policies, is_self_issued) in intermediates {
        let valid = valid_policies(&expected, policies, until_no_any > 0 || *is_self_issued);
        all_have_policies &= !policies.listed.is_empty();
        expected.clone_from(&valid);
        for (from, _) in &policies.mappings {
            expected.remove(from);
        }
        for (from, to) in policies.mappings.iter().filter(|_| until_no_mapping > 0) {
            if all_have_policies && [*from, *to].contains(&ANY_POLICY) {
                return false;
            }
            if valid.contains(from) || valid.contains(ANY_POLICY) {
                expected.insert(to);
            }
        }
        for (counter, limit) in [
            (&mut until_explicit, policies.require_explicit),
            (&mut until_no_mapping, policies.inhibit_mapping),
            (&mut until_no_any, policies.inhibit_any),
        ] {
            let left = counter.saturating_sub(u64::from(!is_self_issued));
            *counter = left.min(limit.unwrap_or(u64::MAX));
        }
    }
    let is_required = until_explicit <= 1 || leaf.require_explicit == Some(0);
    !is_required || !valid_policies(&expected, leaf, until_no_any > 0).is_empty()
}

/// Returns the policies that hold for a certificate whose issuers allow those in `expected`.
fn valid_policies<'a>(
    expected: &BTreeSet<&'a [u8]>,
    policies: &Policies<'a>,
    is_any_allowed: bool,
) -> BTreeSet<&'a [u8]> {
    let is_expected =
        |it: &&[u8]| *it != ANY_POLICY && (expected.contains(it) || expected.contains(ANY_POLICY));
    let mut valid: BTreeSet<_> = policies
        .listed
        .iter()
        .copied()
        .filter(is_expected)
        .collect();
    if is_any_allowed && policies.listed.contains(ANY_POLICY) {
        valid.extend(expected);
    }
    valid
}
