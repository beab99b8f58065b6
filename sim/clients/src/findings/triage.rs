//! Matches a finding on etcd against the published bugs in `etcd-advisories.toml`, by its signature and etcd's release.

use serde::{Deserialize, Serialize};
use std::sync::LazyLock;

/// etcd's instructions for reporting a vulnerability in private.
const SECURITY_POLICY: &str = "https://github.com/etcd-io/etcd/blob/main/security/README.md";

static ADVISORIES: LazyLock<Vec<Advisory>> = LazyLock::new(|| {
    #[derive(Deserialize)]
    struct AdvisoryFile {
        advisory: Vec<Advisory>,
    }
    let file = toml::from_str::<AdvisoryFile>(include_str!("etcd-advisories.toml"));
    file.expect("a test has parsed the file").advisory
});

/// A public advisory or issue of etcd. The data file describes the fields.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Advisory {
    id: String,
    url: String,
    #[serde(skip_serializing)]
    signatures: Vec<String>,
    #[serde(skip_serializing)]
    since: Option<String>,
    fixed_in: Vec<String>,
}

/// Relation of a finding to the published bugs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum TriageStatus {
    /// The release has a published bug with this signature.
    Known,
    /// A published bug has this signature, but the release has its fix.
    PossibleRegression,
    /// A published bug has this signature, but the version does not tell whether this build has the bug.
    Unconfirmed,
    /// No published bug of this release has this signature.
    NotKnown,
}

/// The published bug that matches a finding on etcd, if any, and what the user should do.
#[derive(Clone, Debug, Serialize)]
pub struct Triage {
    status: TriageStatus,
    advisory: Option<&'static Advisory>,
    /// Short form of `advice`, for a column of the table.
    #[serde(skip)]
    pub(super) label: String,
    /// A sentence for the user.
    pub advice: String,
}

impl Triage {
    /// Triages the finding `signature` on etcd `version`. A version other than `X.Y.Z`, such as a commit or a
    /// pre-release, counts as unknown.
    pub fn of(signature: &str, version: &str) -> Triage {
        let release = parse_release(version);
        let advisory = ADVISORIES.iter().find(|advisory| {
            let since = advisory.since.as_deref().and_then(parse_release);
            advisory.signatures.iter().any(|each| each == signature)
                && (release.is_none() || release >= since)
        });
        let report = format!("report it in private: {SECURITY_POLICY}");
        let (status, label, advice) = match (advisory, release) {
            (None, _) => (
                TriageStatus::NotKnown,
                "not known: report in private".to_owned(),
                match release {
                    Some(_) => format!("not a known finding on etcd {version}; {report}"),
                    None => {
                        format!("not a known finding; unless your own changes cause it, {report}")
                    }
                },
            ),
            (Some(advisory), release) => advisory.triage(release, version, &report),
        };
        Triage {
            status,
            advisory,
            label,
            advice,
        }
    }
}

impl Advisory {
    /// Returns the status, label and advice of a finding that has one of this advisory's signatures.
    fn triage(
        &self,
        release: Option<[u64; 3]>,
        version: &str,
        report: &str,
    ) -> (TriageStatus, String, String) {
        let Advisory { id, url, .. } = self;
        // The fix for this minor version, or else for the next that has one, or else the newest fix.
        let mut fixes = self.fixed_in.iter();
        let minor = |release: Option<[u64; 3]>| release.map(|[major, minor, _]| [major, minor]);
        let fix = fixes.find(|fix| minor(parse_release(fix)) >= minor(release));
        match (fix.or(self.fixed_in.last()), release) {
            (None, Some(_)) => (
                TriageStatus::Known,
                format!("{id}, no known fix"),
                format!("matches {id}, which no release is known to fix: {url}"),
            ),
            (None, None) => (
                TriageStatus::Unconfirmed,
                format!("perhaps {id}"),
                format!("may be {id}, which no release is known to fix: {url}"),
            ),
            (Some(_), None) => (
                TriageStatus::Unconfirmed,
                format!("perhaps {id}"),
                format!(
                    "may be {id} ({url}), fixed in {}; this build's release is unknown, and if it has the fix, {report}",
                    self.fixed_in.join(", ")
                ),
            ),
            (Some(fix), Some(_)) if release < parse_release(fix) => (
                TriageStatus::Known,
                format!("{id}, fixed in {fix}"),
                format!("matches {id}, fixed in {fix}: {url}"),
            ),
            (Some(fix), Some(_)) => (
                TriageStatus::PossibleRegression,
                "possible regression: report in private".to_owned(),
                format!(
                    "not a known finding on etcd {version}, because {fix} fixed {id}; it may be a regression, so {report}"
                ),
            ),
        }
    }
}

fn parse_release(version: &str) -> Option<[u64; 3]> {
    let numbers = version.split('.').map(|number| number.parse().ok());
    numbers.collect::<Option<Vec<u64>>>()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::TriageStatus::{Known, NotKnown, PossibleRegression, Unconfirmed};
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn finding_is_known_only_on_releases_that_have_the_published_bug() {
        let (nested, watch, token) = ("txn/nested", "watch/open-ended", "token/valid-rejected");
        let rows = [
            (nested, "3.6.8", Known, "CVE-2026-33343, fixed in 3.6.9"),
            (nested, "3.5.9", Known, "fixed in 3.5.28"),
            (nested, "3.6.9", PossibleRegression, "3.6.9 fixed CVE"),
            (nested, "3.5.36", PossibleRegression, "3.5.28 fixed CVE"),
            (nested, "3.7.0", PossibleRegression, "3.6.9 fixed CVE"),
            (nested, "3.7.0-rc.0", Unconfirmed, "3.4.42, 3.5.28, 3.6.9"),
            (nested, "1234567890", Unconfirmed, "release is unknown"),
            (watch, "3.4.45", Known, "fixed in 3.5.33"),
            (watch, "3.7.0", Known, "fixed in 3.7.1"),
            (token, "3.5.3", Known, "no release is known to fix"),
            (
                token,
                "3.5.2",
                NotKnown,
                "not a known finding on etcd 3.5.2",
            ),
            (token, "", Unconfirmed, "may be #18437"),
            ("kv/permission", "3.6.8", NotKnown, "not a known finding"),
            ("kv/permission", "", NotKnown, "unless your own changes"),
        ];
        for (signature, version, status, advice) in rows {
            let triage = Triage::of(signature, version);
            assert_eq!(triage.status, status, "{signature} on {version}");
            assert!(triage.advice.contains(advice), "{triage:?}");
            if status != Unconfirmed {
                assert_eq!(triage.advice.contains(SECURITY_POLICY), status != Known);
            }
        }
    }

    #[test]
    fn advisories_are_well_formed_and_agree_with_the_manual() {
        let read = |page: &str| {
            let path = format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"));
            std::fs::read_to_string(path).unwrap()
        };
        let (live, checks) = (read("live.md"), read("live-checks.md"));
        let (differences, mut seen) = (read("differences.md"), BTreeSet::new());
        for advisory in ADVISORIES.iter() {
            let releases = advisory.since.iter().chain(&advisory.fixed_in);
            let releases: Vec<_> = releases.map(|each| parse_release(each).unwrap()).collect();
            assert!(releases.is_sorted(), "{advisory:?}");
            let row = live.lines().find(|line| line.contains(&advisory.id));
            assert!(row.unwrap().contains(&advisory.signatures[0]));
            for signature in &advisory.signatures {
                assert!(seen.insert(signature), "{signature} has two advisories");
                assert!(
                    checks.contains(&format!("| `{signature}` |")),
                    "{signature}"
                );
            }
            let rows = differences.lines();
            for row in rows.filter(|row| row.contains(&advisory.id)) {
                let fixes = row.split("before ").nth(1).unwrap().split(' ').next();
                assert!(
                    advisory.fixed_in.join("/").contains(fixes.unwrap()),
                    "{row}"
                );
            }
        }
    }
}
