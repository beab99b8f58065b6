//! Differential test of certificate verification: Gatehouse and Go must give the same verdict on generated chains,
//! except for the differences listed in `docs/certificates.md`.
//!
//! The Go program in `oracle/` generates a case, writes its CA file and CRL file, gets the verdicts of `crypto/tls`, and
//! presents the chain to the client port and the peer port of a member. It then serves the chain, and this file dials it
//! with the TLS client that members use for their peers.
//!
//! `GATEHOUSE_CHAINS` sets the number of cases, and `GATEHOUSE_CHAINS_SEED` the seed of the first one.

use crate::harness::{GatehouseCluster, WAIT_TIMEOUT, scratch_dir};
use gatehouse::internal::platform::{
    CertificatePolicy, Channel, ChannelOptions, ClientTls, TlsFiles, TlsVersionsAndCipherSuites,
};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use tower::Service as _;

const TLS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/testdata/tls");
const ORACLE_DIR: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/it/tls/certificate_chains/oracle"
);
const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/certificates.md");

/// The release of Go that builds etcd 3.6 and 3.7. Go 1.27 has other rules for names.
const GO_OF_ETCD: &str = "go1.26.12";

const CASES_DEFAULT: usize = 500;
/// Maximum number of disagreements that a failure prints.
const PRINTED_MAX: usize = 20;

#[test]
fn generated_certificate_chains_get_the_same_verdict_as_in_go() {
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let cases = setting("GATEHOUSE_CHAINS", CASES_DEFAULT);
    let seed = setting("GATEHOUSE_CHAINS_SEED", 1);
    let directory = scratch_dir();
    let cluster = start_member(directory.path());
    let member = &cluster.members[0];
    let mut oracle = Command::new("go")
        .env("GOTOOLCHAIN", GO_OF_ETCD)
        .env_remove("GOROOT")
        .args(["-C", ORACLE_DIR, "run", "."])
        .arg(format!("-directory={}", directory.path().display()))
        .arg(format!("-manual={MANUAL}"))
        .args([format!("-seed={seed}"), format!("-cases={cases}")])
        .args([member.client_url(), member.peer_url()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("Go is installed");
    let mut next = oracle.stdin.take().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let mut tally = Tally::default();
    for line in BufReader::new(oracle.stdout.take().unwrap()).lines() {
        let case: Value = serde_json::from_str(&line.unwrap()).unwrap();
        for port in ["client port", "peer port"] {
            let error = case[port].as_str();
            tally.add(&case, port, &case["as client"], error);
        }
        let error = runtime.block_on(dial(directory.path(), &case)).err();
        tally.add(&case, "dialling", &case["as server"], error.as_deref());
        writeln!(next).unwrap();
    }
    assert!(oracle.wait().unwrap().success());
    tally.check(cases);
}

/// Starts a member that reads its CA file and CRL file from `directory`, where the oracle replaces them for each case.
fn start_member(directory: &Path) -> GatehouseCluster {
    let (ca, crl) = (directory.join("ca"), directory.join("crl"));
    fs::copy(format!("{TLS_DIR}/ca.crt"), &ca).unwrap();
    fs::copy(format!("{TLS_DIR}/nobody-revoked.crl"), &crl).unwrap();
    // The address check would look up the generated host names in DNS.
    let mut flags = vec!["--peer-skip-client-san-verification".to_owned()];
    for (prefix, port) in [("", "client"), ("peer-", "peer")] {
        flags.extend([
            format!("--{prefix}cert-file={TLS_DIR}/member.crt"),
            format!("--{prefix}key-file={TLS_DIR}/member.key"),
            format!("--{prefix}trusted-ca-file={}", ca.display()),
            format!("--{port}-crl-file={}", crl.display()),
        ]);
    }
    GatehouseCluster::start_tls(1, &flags)
}

/// Sends a request to the oracle's server. Its address is a Unix socket whose file name is the host name to verify.
async fn dial(directory: &Path, case: &Value) -> Result<(), String> {
    let files = TlsFiles {
        certificate: format!("{TLS_DIR}/member.crt").into(),
        key: format!("{TLS_DIR}/member.key").into(),
        authority: Some(directory.join("ca")),
        rules: TlsVersionsAndCipherSuites {
            without_1_3: case["TLS 1.2"] == true,
            ..TlsVersionsAndCipherSuites::default()
        },
    };
    let list = |key: &str| Vec::from_iter(case[key].as_str().map(str::to_owned));
    let mut policy = CertificatePolicy::default();
    policy.crl_file = Some(directory.join("crl"));
    policy.common_names = list("allowed CN");
    policy.hostnames = list("allowed host");
    let tls = ClientTls::load_with_policy(files, policy).map_err(|error| error.to_string())?;
    let options = ChannelOptions {
        connect_timeout: WAIT_TIMEOUT,
        keepalive: None,
    };
    let address = format!("unixs://{}", case["socket"].as_str().unwrap());
    let request = http::Request::get("/").body(tonic::body::Body::empty());
    let mut channel = Channel::secured(address, options, Some(tls));
    let response = channel.call(request.unwrap()).await;
    response.map(drop).map_err(|it| it.message().to_owned())
}

/// Counts of the outcomes, and a description of each disagreement.
#[derive(Default)]
struct Tally {
    outcomes: BTreeMap<(&'static str, String), usize>,
    disagreements: Vec<String>,
}

impl Tally {
    const BOTH_ACCEPT: &str = "both accept";
    const BOTH_REJECT: &str = "both reject";

    /// Compares the oracle's `verdict` with Gatehouse's, which is `error`.
    fn add(&mut self, case: &Value, side: &'static str, verdict: &Value, error: Option<&str>) {
        let difference = verdict["difference"].as_str();
        let outcome = match (verdict["error"].is_null(), error.is_none()) {
            (false, false) => Ok(Self::BOTH_REJECT.to_owned()),
            (false, true) => Err("only Gatehouse accepts"),
            (true, true) if verdict["must differ"] == true => Err("a stricter rule is not applied"),
            (true, true) => Ok(Self::BOTH_ACCEPT.to_owned()),
            (true, false) => match difference {
                Some(text) => Ok(format!("only Go accepts, as documented: {text}")),
                None => Err("only Go accepts"),
            },
        };
        let outcome = outcome.unwrap_or_else(|problem| {
            let (seed, features) = (&case["seed"], &case["features"]);
            self.disagreements.push(format!(
                "seed {seed} {features}, {side}: {problem}; Go: {verdict}; Gatehouse: {error:?}"
            ));
            format!("DISAGREEMENT: {problem}")
        });
        *self.outcomes.entry((side, outcome)).or_default() += 1;
    }

    fn check(&self, cases: usize) {
        for ((side, outcome), count) in &self.outcomes {
            eprintln!("{side:<12} {count:>6}  {outcome}");
        }
        let count = self.disagreements.len();
        assert!(
            count == 0,
            "{count} disagreements; repeat one with GATEHOUSE_CHAINS=1 GATEHOUSE_CHAINS_SEED=SEED, which prints \
             its certificates:\n{}",
            self.disagreements[..count.min(PRINTED_MAX)].join("\n")
        );
        assert_eq!(self.outcomes.values().sum::<usize>(), 3 * cases);
        // Agreement would prove little if almost all chains were invalid, or almost all valid.
        for outcome in [Self::BOTH_ACCEPT, Self::BOTH_REJECT] {
            let matching = self.outcomes.iter().filter(|((_, it), _)| it == outcome);
            let count: usize = matching.map(|(_, count)| count).sum();
            assert!(cases < 100 || count > cases / 2, "{outcome}: {count}");
        }
    }
}
