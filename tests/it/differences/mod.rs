//! Checks every row of `docs/differences.md` against Gatehouse and, if it is installed, against Debian's `etcd`. The
//! test fails if a row has no check or a check has no row.

mod contents;
mod deliberate;
mod document;
mod gates;
mod guarded;
mod older;
mod queues;
mod requests;
mod signed;
mod streams;
mod v2;

use crate::client::block_on;
use crate::differential::request::{Answer, Request};
use crate::differential::step::Step;
use crate::etcd::{Etcd, Version};
use crate::harness::Cluster;
use document::Said;
use guarded::Guarded;
use std::collections::BTreeSet;
use std::pin::Pin;

/// Check for one row of `docs/differences.md`.
pub(crate) struct Row {
    /// Name of the row in the document.
    pub(crate) id: &'static str,
    /// Function that makes the row's calls and returns the result in the wording that the document uses.
    shows: for<'g> fn(&'g Guarded) -> Shown<'g>,
    /// Classifier for the differential test. If this row explains a difference, the function returns how to bring both
    /// servers back to the same state. The field is `None` if no random call can hit this row.
    pub(crate) explains: Option<fn(&Difference<'_>) -> Option<Mend>>,
}

/// Future that resolves to the result of a row's calls, in the wording that the document uses.
type Shown<'g> = Pin<Box<dyn Future<Output = String> + 'g>>;

/// Pair of differing responses from etcd and Gatehouse to the same call.
pub(crate) struct Difference<'a> {
    /// Version of the etcd under test.
    pub(crate) version: Version,
    /// Whether auth was enabled before the call.
    pub(crate) auth_on: bool,
    pub(crate) step: &'a Step,
    pub(crate) etcd: &'a Answer,
    pub(crate) ours: &'a Answer,
}

impl Difference<'_> {
    /// Whether the etcd under test predates a change that shipped in `releases`, a slash-separated list of versions.
    fn is_before(&self, releases: &str) -> bool {
        let releases: Option<Vec<Version>> = releases.split('/').map(Version::parse).collect();
        self.version.is_before(&releases.expect("releases"))
    }
}

/// Action that brings both servers back to the same state after an explained difference.
pub(crate) enum Mend {
    /// No action is needed, because the servers still have the same state.
    Nothing,
    /// Repeat the call on Gatehouse as an administrator, and compare the new response with etcd's.
    OursAsRoot,
    /// Repeat the call on etcd as an administrator, and compare the new response with Gatehouse's.
    EtcdAsOurs,
    /// Send these requests to etcd as an administrator.
    EtcdAsRoot(Vec<Request>),
}

impl Row {
    /// Returns the checks that run on servers with default flags, which excludes the JWT and v2 rows.
    pub(crate) fn all() -> impl Iterator<Item = &'static Row> {
        deliberate::ROWS
            .iter()
            .chain(gates::ROWS)
            .chain(older::ROWS)
            .chain(queues::ROWS)
            .chain(streams::ROWS)
    }

    /// Runs this check on the server at `address` and returns the result. Users, roles and keys are reset first.
    fn show(&self, address: &str) -> String {
        block_on(async {
            let guarded = Guarded::begin(address).await;
            (self.shows)(&guarded).await
        })
    }
}

#[test]
fn every_difference_in_the_document_is_one_and_there_are_no_others() {
    let said = document::rows();
    let in_document: BTreeSet<&str> = said.iter().map(|row| row.id.as_str()).collect();
    let checked = Row::all().chain(signed::ROWS).chain(v2::ROWS);
    let checked = checked.map(|row| row.id);
    let checked: BTreeSet<&str> = checked.collect();
    assert_eq!(in_document.len(), said.len(), "a name stands in two rows");
    assert_eq!(in_document, checked, "rows of the document, and checks");
    let mut wrong = ask(&said, Row::all(), &[]);
    wrong.extend(ask(&said, signed::ROWS.iter(), &[signed::flag()]));
    wrong.extend(ask(&said, v2::ROWS.iter(), &[v2::FLAG.to_owned()]));
    assert!(
        wrong.is_empty(),
        "the document is wrong:\n{}",
        wrong.join("\n")
    );
}

/// Starts Gatehouse and etcd with `flags`, runs the checks in `rows` on both, and returns each mismatch with the
/// document.
fn ask(said: &[Said], rows: impl Iterator<Item = &'static Row>, flags: &[String]) -> Vec<String> {
    let mut ours = vec!["--bcrypt-cost=4"];
    ours.extend(flags.iter().map(String::as_str));
    let cluster = Cluster::start(1, &ours);
    let installed = Version::installed();
    let etcd = installed.map(|version| {
        let etcd = Etcd::start_in(crate::harness::scratch(), 1, flags);
        (version, etcd)
    });
    let mut wrong = Vec::new();
    for row in rows {
        let said = said
            .iter()
            .find(|said| said.id == row.id)
            .expect("compared above");
        compare(
            said,
            "Gatehouse",
            &said.ours,
            &row.show(&cluster.members[0].address()),
            &mut wrong,
        );
        match &etcd {
            Some((version, etcd)) if said.holds_for(*version) => {
                compare(
                    said,
                    "etcd",
                    &said.etcd,
                    &row.show(&etcd.address()),
                    &mut wrong,
                );
            }
            Some((version, _)) => eprintln!("{}: not of etcd {:?}", row.id, version.0),
            None => {}
        }
    }
    wrong
}

fn compare(row: &Said, who: &str, said: &str, shown: &str, wrong: &mut Vec<String>) {
    if said != shown {
        wrong.push(format!(
            "{}: {who} is said to show `{said}` and shows `{shown}`",
            row.id
        ));
    }
}
