//! Checks every row of `docs/differences.md` against Gatehouse and, if it is installed, against Debian's `etcd`. The
//! test fails if a row has no check or a check has no row.

mod access_checks;
mod deliberate;
mod document;
mod fixture;
mod jwt;
mod locks_and_elections;
mod older_releases;
mod predicates;
mod requests;
mod streams;
mod v2;

use crate::client::block_on;
use crate::differential::request::{NormalisedResponse, Request};
use crate::differential::step::DifferentialStep;
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::harness::GatehouseCluster;
use document::DocumentedDifference;
use fixture::AuthFixture;
use std::collections::BTreeSet;
use std::pin::Pin;

/// Test for one of the differences from etcd that are listed in the tables of `docs/differences.md`.
pub(crate) struct EtcdDifferenceTest {
    /// Name of the row in `docs/differences.md` that describes the difference.
    pub(crate) id: &'static str,
    /// Function that demonstrates this difference on one server, either etcd or Gatehouse. It sends the relevant calls
    /// and returns a description of the response. The test compares that description with the text in
    /// `docs/differences.md`.
    run: for<'g> fn(&'g AuthFixture) -> DifferenceCheckFuture<'g>,
    /// Function that recognises this documented difference during the differential test. The test calls it whenever
    /// etcd and Gatehouse respond differently to a random call.
    ///
    /// If this difference is the cause, the function returns the action that brings both servers back to the same
    /// state. Otherwise the function returns `None`.
    ///
    /// The field itself is `None` if the random calls can never trigger this difference.
    pub(crate) explains:
        Option<fn(&DifferingResponses<'_>) -> Option<ActionToResynchroniseServers>>,
}

/// Future that runs the check for one row of `docs/differences.md` against one server. It resolves to a description of
/// the server's response, worded so that it can be compared with the text in that row.
type DifferenceCheckFuture<'g> = Pin<Box<dyn Future<Output = String> + 'g>>;

/// Pair of differing responses from etcd and Gatehouse to the same call.
pub(crate) struct DifferingResponses<'a> {
    /// Version of the etcd under test.
    pub(crate) version: EtcdVersion,
    /// Whether auth was enabled before the call.
    pub(crate) auth_on: bool,
    pub(crate) step: &'a DifferentialStep,
    pub(crate) etcd: &'a NormalisedResponse,
    pub(crate) ours: &'a NormalisedResponse,
}

impl DifferingResponses<'_> {
    /// Whether the etcd under test is older than the releases that introduced some change in behaviour. `releases`
    /// names one release for each minor series, for example `3.5.28/3.6.9`.
    fn is_before(&self, releases: &str) -> bool {
        let releases: Option<Vec<EtcdVersion>> =
            releases.split('/').map(EtcdVersion::parse).collect();
        self.version
            .is_before(&releases.expect("the list contains only valid versions"))
    }
}

/// Action that brings etcd and Gatehouse back to the same state. The differential test performs it after the two
/// servers have handled a call differently, in one of the ways that `docs/differences.md` lists.
pub(crate) enum ActionToResynchroniseServers {
    /// No action is needed, because the servers still have the same state.
    Nothing,
    /// Repeat the call on Gatehouse as an administrator, and compare Gatehouse's new response with etcd's response.
    RetryOnGatehouse,
    /// Repeat the call on etcd as an administrator, and compare etcd's new response with Gatehouse's response.
    RetryOnEtcd,
    /// Send these requests to etcd as an administrator, so that etcd reaches the same state as Gatehouse.
    RunOnEtcd(Vec<Request>),
}

impl EtcdDifferenceTest {
    /// Returns the difference checks that run on servers started with default flags. The checks for JWTs and for the v2
    /// API need extra flags, so they are not included.
    pub(crate) fn with_default_flags() -> impl Iterator<Item = &'static EtcdDifferenceTest> {
        deliberate::ROWS
            .iter()
            .chain(access_checks::ROWS)
            .chain(older_releases::ROWS)
            .chain(locks_and_elections::ROWS)
            .chain(streams::ROWS)
    }

    /// Runs this check on the server at `address` and returns the result. Users, roles and keys are reset first.
    fn run_on(&self, address: &str) -> String {
        block_on(async {
            let fixture = AuthFixture::reset(address).await;
            (self.run)(&fixture).await
        })
    }
}

#[test]
fn gatehouse_and_etcd_behave_as_the_differences_document_says() {
    let documented = document::rows();
    let in_document: BTreeSet<&str> = documented.iter().map(|row| row.id.as_str()).collect();
    let checked = EtcdDifferenceTest::with_default_flags()
        .chain(jwt::ROWS)
        .chain(v2::ROWS);
    let checked = checked.map(|row| row.id);
    let checked: BTreeSet<&str> = checked.collect();
    assert_eq!(
        in_document.len(),
        documented.len(),
        "two rows of docs/differences.md have the same name"
    );
    assert_eq!(
        in_document, checked,
        "the rows of docs/differences.md (left) do not match the checks (right)"
    );
    let mut mismatches = check_rows(&documented, EtcdDifferenceTest::with_default_flags(), &[]);
    mismatches.extend(check_rows(&documented, jwt::ROWS.iter(), &[jwt::flag()]));
    mismatches.extend(check_rows(
        &documented,
        v2::ROWS.iter(),
        &[v2::FLAG.to_owned()],
    ));
    assert!(
        mismatches.is_empty(),
        "docs/differences.md does not match the servers:\n{}",
        mismatches.join("\n")
    );
}

/// Starts Gatehouse and etcd with `flags`, and runs each check in `rows` on both servers. `documented` holds the
/// expected results from `docs/differences.md`. Returns one message for each result that differs from the expected one.
fn check_rows(
    documented: &[DocumentedDifference],
    rows: impl Iterator<Item = &'static EtcdDifferenceTest>,
    flags: &[String],
) -> Vec<String> {
    let mut ours = vec!["--bcrypt-cost=4"];
    ours.extend(flags.iter().map(String::as_str));
    let cluster = GatehouseCluster::start(1, &ours);
    let installed = EtcdVersion::installed();
    let etcd = installed.map(|version| {
        let etcd = EtcdCluster::start_in(crate::harness::scratch_dir(), 1, flags);
        (version, etcd)
    });
    let mut mismatches = Vec::new();
    for row in rows {
        let documented = documented
            .iter()
            .find(|documented| documented.id == row.id)
            .expect("every check has a row in the document");
        compare(
            documented,
            "Gatehouse",
            &documented.ours,
            &row.run_on(&cluster.members[0].address()),
            &mut mismatches,
        );
        match &etcd {
            Some((version, etcd)) if documented.applies_to(*version) => {
                compare(
                    documented,
                    "etcd",
                    &documented.etcd,
                    &row.run_on(&etcd.address()),
                    &mut mismatches,
                );
            }
            Some((version, _)) => eprintln!(
                "{}: skipped because the row does not apply to etcd {:?}",
                row.id, version.0
            ),
            None => {}
        }
    }
    mismatches
}

fn compare(
    row: &DocumentedDifference,
    server: &str,
    documented: &str,
    actual: &str,
    mismatches: &mut Vec<String>,
) {
    if documented != actual {
        mismatches.push(format!(
            "{}: the document says that {server} returns `{documented}`, but it returns `{actual}`",
            row.id
        ));
    }
}
