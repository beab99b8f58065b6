//! Matches a finding on etcd against the published bugs in `etcd-advisories.toml`, by its signature, etcd's release and
//! the conditions of its run.

use super::conditions::{RunCondition, RunConditions};
use gatehouse_judge::black_box::{CRASH, PLAN, STUCK};
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// etcd's instructions for reporting a vulnerability in private.
const SECURITY_POLICY: &str = "https://github.com/etcd-io/etcd/blob/main/security/README.md";

/// A search of etcd's open issues, to which a word can be appended.
const OPEN_ISSUES: &str = "https://github.com/etcd-io/etcd/issues?q=is:issue+is:open+";

/// The condition before the advice for an unknown finding on a checkout.
const UNLESS_OWN_CHANGES: &str = "unless your own changes cause it, ";

/// The detail that ends a signature if the member had installed a snapshot. A bug need not depend on that.
const AFTER_SNAPSHOT: &str = "/after-snapshot";

static PUBLISHED: LazyLock<AdvisoryFile> = LazyLock::new(|| {
    toml::from_str(include_str!("etcd-advisories.toml")).expect("a test has parsed the file")
});

#[derive(Deserialize)]
struct AdvisoryFile {
    newest: Vec<String>,
    advisory: Vec<Advisory>,
}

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
    #[serde(default, skip_serializing)]
    needs: BTreeSet<RunCondition>,
    fixed_in: Vec<String>,
}

/// Relation of a finding to the published bugs, from the best explanation to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum TriageStatus {
    /// The release has a published bug with this signature.
    Known,
    /// A published bug has this signature, but it is unknown whether this build has the bug, or the run its conditions.
    Unconfirmed,
    /// A published bug has this signature, but the release has its fix.
    PossibleRegression,
    /// No published bug of this release fits the signature and the run.
    NotKnown,
}

/// The published bug that matches a finding on etcd, if any, and what the user should do.
#[derive(Clone, Debug, Serialize)]
pub struct Triage {
    pub(super) status: TriageStatus,
    advisory: Option<&'static Advisory>,
    /// Short form of `advice`, for a column of the table.
    #[serde(skip)]
    pub(super) label: String,
    /// A sentence for the user.
    pub advice: String,
}

impl Triage {
    /// Triages the finding `signature` on etcd `version`. A version other than `X.Y.Z`, such as a commit or a
    /// pre-release, counts as unknown. The versions of a mixed cluster are separated by `, `.
    pub fn of(signature: &str, version: &str) -> Triage {
        Triage::in_run(signature, version, &RunConditions::default())
    }

    /// Triages a finding in `history` under the conditions of that run.
    pub fn of_finding(finding: &Verdict, history: &History, version: &str) -> Triage {
        Triage::in_run(&finding.signature, version, &RunConditions::of(history))
    }

    /// Like [`Triage::of`], but names no bug that needs more than `conditions`.
    pub fn in_run(signature: &str, version: &str, conditions: &RunConditions) -> Triage {
        let each = version.split(", ");
        let each = each.map(|version| Triage::on_release(signature, version, conditions));
        let best = each.min_by_key(|triage| triage.status);
        let mut best = best.expect("a split yields at least one part");
        if version.contains(", ") && best.status == TriageStatus::NotKnown {
            let NextStep { label, advice } = NextStep::on_mixed_releases().after_checks(signature);
            best.label = format!("not known: {label}");
            best.advice = format!("not a known finding on etcd {version}; {advice}");
        }
        best
    }

    /// Words the advice for a finding that is compared with a baseline, which tells whether the user's changes cause it.
    pub fn defer_to_baseline(&mut self) {
        self.advice = (self.advice).replace(UNLESS_OWN_CHANGES, "if the baseline has it too, ");
    }

    pub(super) fn mark_as_shared(&mut self) {
        let advice = self.advice.replace(UNLESS_OWN_CHANGES, "");
        self.advice = format!("in the baseline too; {advice}");
        self.label.insert_str(0, "in both; ");
    }

    fn on_release(signature: &str, version: &str, conditions: &RunConditions) -> Triage {
        let release = parse_release(version);
        let next_step = NextStep::on(version).after_checks(signature);
        let names = [Some(signature), signature.strip_suffix(AFTER_SNAPSHOT)];
        let advisories = names.into_iter().flatten().flat_map(|name| {
            PUBLISHED.advisory.iter().filter(move |advisory| {
                let since = advisory.since.as_deref().and_then(parse_release);
                advisory.signatures.iter().any(|each| each == name)
                    && (release.is_none() || release >= since)
                    && conditions.include(&advisory.needs) != Some(false)
            })
        });
        let matches = advisories.map(|advisory| advisory.triage(version, conditions, &next_step));
        let mut matches: Vec<Triage> = matches.collect();
        matches.sort_by_key(|triage| triage.status);
        let Some((best, others)) = matches.split_first() else {
            let NextStep { label, advice } = next_step;
            return Triage {
                status: TriageStatus::NotKnown,
                advisory: None,
                label: format!("not known: {label}"),
                advice: match release {
                    Some(_) => format!("not a known finding on etcd {version}; {advice}"),
                    None => {
                        format!("not a known finding; {UNLESS_OWN_CHANGES}{advice}")
                    }
                },
            };
        };
        let mut best = best.clone();
        let others = others.iter().filter(|it| it.status == TriageStatus::Known);
        for other in others.filter_map(|other| other.advisory) {
            best.advice += &format!(" ; or {}: {}", other.id, other.url);
        }
        best
    }
}

/// The advice for a finding without a matching advisory.
struct NextStep {
    label: String,
    advice: String,
}

impl NextStep {
    /// Puts a search of etcd's open issues first if `signature` is a crash in a function, because such reports quote the
    /// stack trace. Puts a check of the plan first if a mistake in the plan can cause `signature`.
    fn after_checks(self, signature: &str) -> NextStep {
        let place = signature.strip_prefix(CRASH);
        if let Some((_, function)) = place.and_then(|it| it.rsplit_once('.')) {
            return NextStep {
                label: "search the open issues".to_owned(),
                advice: format!(
                    "search etcd's open issues ({OPEN_ISSUES}{function}), and if none has this crash, {}",
                    self.advice
                ),
            };
        }
        let mistake = match signature.split('/').next() {
            Some(PLAN) => "expects the right outcome",
            _ if signature == STUCK => "leaves a quorum, and no alarm",
            _ => return self,
        };
        let advice = self.advice;
        NextStep {
            label: "check the plan".to_owned(),
            advice: format!("check that the plan {mistake}; if it does, {advice}"),
        }
    }

    fn on_mixed_releases() -> NextStep {
        NextStep {
            label: "try each release alone".to_owned(),
            advice: format!(
                "run the plan on each release alone, and if only their mix has the finding, report it in private: {SECURITY_POLICY}"
            ),
        }
    }

    fn on(version: &str) -> NextStep {
        let (release, report) = (
            parse_release(version),
            format!("report it in private: {SECURITY_POLICY}"),
        );
        let mut newest = PUBLISHED.newest.iter();
        let newest = newest.find(|newest| minor(parse_release(newest)) >= minor(release));
        match newest.filter(|newest| release.is_some() && release < parse_release(newest)) {
            Some(newest) => NextStep {
                label: format!("try {newest} first"),
                advice: format!(
                    "first try the newest patch release, {newest} or later, and if it has the finding too, {report}"
                ),
            },
            None => NextStep {
                label: "report in private".to_owned(),
                advice: report,
            },
        }
    }
}

impl Advisory {
    /// Triages a finding that has one of this advisory's signatures.
    fn triage(
        &'static self,
        version: &str,
        conditions: &RunConditions,
        next_step: &NextStep,
    ) -> Triage {
        let (release, report) = (parse_release(version), &next_step.advice);
        let Advisory { id, url, .. } = self;
        // The fix for this minor version, or else for the next that has one, or else the newest fix.
        let mut fixes = self.fixed_in.iter();
        let fix = fixes.find(|fix| minor(parse_release(fix)) >= minor(release));
        let (status, label, advice) = match (fix.or(self.fixed_in.last()), release) {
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
                format!("possible regression: {}", next_step.label),
                format!(
                    "not a known finding on etcd {version}, because {fix} fixed {id}; it may be a regression, so {report}"
                ),
            ),
        };
        if status == TriageStatus::Known && conditions.include(&self.needs).is_none() {
            return Triage {
                status: TriageStatus::Unconfirmed,
                advisory: Some(self),
                label: format!("perhaps {label}"),
                advice: format!("may be {label}, if the run had that bug's conditions: {url}"),
            };
        }
        Triage {
            status,
            advisory: Some(self),
            label,
            advice,
        }
    }
}

fn minor(release: Option<[u64; 3]>) -> Option<[u64; 2]> {
    release.map(|[major, minor, _]| [major, minor])
}

fn parse_release(version: &str) -> Option<[u64; 3]> {
    let numbers = version.split('.').map(|number| number.parse().ok());
    numbers.collect::<Option<Vec<u64>>>()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::TriageStatus::{Known, NotKnown, PossibleRegression, Unconfirmed};
    use super::*;
    use gatehouse_judge::black_box::{covers, is_known_signature};

    #[test]
    fn finding_is_known_only_on_releases_that_have_the_published_bug() {
        let (nested, watch, token) = ("txn/nested", "watch/open-ended", "token/valid-rejected");
        let (denied, lost) = ("permission/wrongly-denied", "order/none/lost-write");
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
            ("kv/permission", "3.5.17", NotKnown, "first try the newest"),
            (STUCK, "3.7.4", NotKnown, "check that the plan"),
            ("kv/permission", "3.9.0", NotKnown, "3.9.0; report it"),
            (nested, "3.6.17, 3.5.9", Known, "fixed in 3.5.28"),
            ("kv/permission", "3.7.5, 3.6.5", NotKnown, "release alone"),
            (STUCK, "3.7.5, 3.7.4", NotKnown, "check that the plan"),
            ("txn/nested/after-snapshot", "3.6.8", Known, "CVE"),
            (denied, "3.5.5", NotKnown, "not a known finding"),
            (
                &format!("{denied}/after-snapshot"),
                "3.5.5",
                Known,
                "#14571",
            ),
            (&format!("{token}/login-applied"), "3.7.4", NotKnown, "not"),
            (lost, "3.5.13", Unconfirmed, "may be #17780"),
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
    fn bug_is_named_only_if_the_run_has_its_conditions() {
        use RunCondition::{Compaction, OneVoter, Restart};
        for (version, met, advice) in [
            ("3.5.2", [Restart, OneVoter], "issues/13766 ; or #14370"),
            ("3.5.2", [Compaction, OneVoter], "matches #14370"),
            ("3.5.13", [Compaction, Restart], "matches #17780"),
            (
                "3.5.13",
                [Compaction; 2],
                "not a known finding on etcd 3.5.13;",
            ),
        ] {
            let conditions = RunConditions(Some(met.into()));
            let triage = Triage::in_run("order/none/lost-write", version, &conditions);
            assert!(triage.advice.contains(advice), "{triage:?}");
        }
    }

    #[test]
    fn crash_is_compared_with_open_issues() {
        let crash = "member/crash/membership.RaftCluster.IsLocalMemberLearner";
        let triage = |met| Triage::in_run(crash, "3.7.5", &RunConditions(Some([met].into())));
        let known = triage(RunCondition::Removal).advice;
        assert!(known.starts_with("matches #21966") && !known.contains(SECURITY_POLICY));
        let other = triage(RunCondition::Restart).advice;
        let search =
            format!("({OPEN_ISSUES}IsLocalMemberLearner), and if none has this crash, report");
        assert!(other.contains(&search), "{other}");
    }

    #[test]
    fn advisories_are_well_formed_and_agree_with_their_plans_and_the_manual() {
        let read = |page: &str| {
            let path = format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"));
            std::fs::read_to_string(path).unwrap()
        };
        let differences = read("differences.md");
        for advisory in &PUBLISHED.advisory {
            let releases = advisory.since.iter().chain(&advisory.fixed_in);
            let releases: Vec<_> = releases.map(|each| parse_release(each).unwrap()).collect();
            assert!(releases.is_sorted(), "{advisory:?}");
            if let Some(plan) = crate::plan::scenarios::text_of(&advisory.id.replace('#', "etcd-"))
            {
                let field = |name| {
                    plan.lines()
                        .find_map(|it| it.strip_prefix(name))
                        .unwrap()
                        .to_owned()
                };
                assert!(
                    field("# finding: ").contains(&advisory.signatures[0]),
                    "{advisory:?}"
                );
                assert!(
                    advisory.fixed_in.contains(&field("# fixed in: ")),
                    "{advisory:?}"
                );
            }
            for signature in &advisory.signatures {
                let is_known = is_known_signature(signature) || covers(CRASH, signature);
                assert!(is_known, "{signature}");
            }
            let rows = differences.lines().filter(|line| line.starts_with("| `"));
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
