//! Command-line arguments of `gatehouse-live`.

use crate::cluster::ClusterUnderTestSpec;
use crate::error::LiveError;
use crate::faults::{FAULT_KINDS, FaultCommands, LocalClusterFaultKind};
use crate::local::{RESERVED_FLAGS, ServerConfig};
use crate::members::{AdminClient, MemberEndpoint};
use crate::namespace::ROOT;
use clap::{Parser, ValueEnum};
use gatehouse::platform::{ClientTls, TlsFiles, TlsVersionsAndCipherSuites, address_in};
use gatehouse_judge::black_box::RuleSet;
use gatehouse_plans::plan::MEMBERS_MAX;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Exit codes, for the help text.
const EXIT_CODES: &str = "Exit codes: 0 no violation; 1 safety violation; 2 usage, bad input or a cluster that cannot be \
                          used; 3 no progress; 5 undecided, or --server was interrupted before any plan was checked";

/// Number of members of a local cluster, unless `--members` is given.
const DEFAULT_MEMBERS: u64 = 3;

/// Time for shrinking a generated plan, in seconds, unless `--shrink-seconds` is given.
const DEFAULT_SHRINK_SECONDS: u64 = 30;

/// Runs concurrent clients against a Gatehouse or etcd cluster, and uses the responses to check that every call
/// was correctly allowed or denied.
///
/// With --server, it runs the cluster itself, injects faults, and shrinks each failing plan. With --endpoints, it uses
/// a running cluster. There it writes only keys, users and roles with its own prefix, and removes them afterwards. It
/// enables authentication while it runs, and some plans disable and re-enable it, so use a dedicated cluster.
///
/// Without scenarios, it generates plans until the time limit or Ctrl-C. It ends with a table that has one finding for
/// each cause of failure.
#[derive(Debug, Parser)]
#[command(name = "gatehouse-live", version = env!("GATEHOUSE_VERSION"), max_term_width = 80, after_help = EXIT_CODES)]
pub(crate) struct Args {
    /// Simulator scenarios to run, by name or file
    pub(crate) scenarios: Vec<PathBuf>,
    /// etcd or Gatehouse program to test. Its members run on loopback, with their data in a temporary directory
    #[arg(
        long,
        value_name = "PATH",
        required_unless_present = "endpoints",
        conflicts_with_all = ["endpoints", "cacert", "cert", "key", "on", "beside_others", "clean"]
    )]
    server: Option<PathBuf>,
    /// Number of members that --server starts [default: 3]
    #[arg(
        long,
        value_name = "N",
        conflicts_with = "endpoints",
        value_parser = clap::value_parser!(u64).range(1..=MEMBERS_MAX)
    )]
    members: Option<u64>,
    /// Extra flag for every member that --server starts, such as --server-flag=--snapshot-count=100. May be given
    /// several times
    #[arg(
        long,
        value_name = "FLAG",
        conflicts_with = "endpoints",
        allow_hyphen_values = true,
        value_parser = parse_server_flag
    )]
    server_flag: Vec<String>,
    /// Kinds of faults in the plans that are generated for --server, comma-separated [default: all]
    #[arg(
        long,
        value_name = "KINDS",
        conflicts_with = "endpoints",
        value_delimiter = ','
    )]
    faults: Vec<LocalClusterFaultKind>,
    /// Time that --server may spend on shrinking one failing plan. It does not count towards --minutes. 0
    /// turns shrinking off [default: 30 for generated plans, 0 for scenarios]
    #[arg(long, value_name = "S", conflicts_with = "endpoints")]
    shrink_seconds: Option<u64>,
    /// Members of a running cluster, comma-separated
    #[arg(long, value_name = "URLS", requires = "user", value_delimiter = ',')]
    endpoints: Vec<String>,
    /// Name and password of the root user at --endpoints. If authentication is off, the root user is created for the
    /// run and removed at the end. Prefer the environment variable to this flag, because other local users can see the
    /// command line
    #[arg(
        long,
        env = "GATEHOUSE_USER",
        hide_env_values = true,
        value_name = "root:PASSWORD"
    )]
    user: Option<String>,
    /// CA certificates that verify the members
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Client certificate, without a common name
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Time limit in minutes. Scenarios repeat until the limit is reached. Without a limit, each scenario runs once
    #[arg(long, value_name = "M", value_parser = parse_minutes)]
    pub(crate) minutes: Option<Duration>,
    /// Stop after this many plans. Scenarios repeat until the number is reached
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) plans: Option<u64>,
    /// Rules by which responses are checked: etcd or gatehouse [default: those of the server that answers]
    #[arg(long, value_name = "RULES")]
    pub(crate) rules: Option<RuleSet>,
    /// Seed of the first plan. Each further plan uses the next number
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) seed: u64,
    /// Shell command that injects or ends a fault. FAULT is kill, restart, pause, resume, partition or heal. In the
    /// command, $MEMBER is the member's number and $ENDPOINT is its URL. May be given several times
    #[arg(long, value_name = "FAULT=COMMAND")]
    on: Vec<String>,
    /// Stop at the first safety violation
    #[arg(long)]
    pub(crate) until_violation: bool,
    /// Run even if the cluster has users other than root. Those users are not changed, and authentication stays enabled
    #[arg(long)]
    pub(crate) beside_others: bool,
    /// Only clean up, without running a test. Removes the keys, users and roles that were left behind when earlier runs
    /// of this program were killed. The root user and the authentication setting are not changed
    #[arg(long, conflicts_with_all = ["scenarios", "minutes", "plans", "beside_others"])]
    pub(crate) clean: bool,
    /// Directory in which to save the findings, and the histories of the first plan and of every failed plan
    #[arg(long, value_name = "DIR", default_value = "reports/live")]
    pub(crate) report: PathBuf,
    /// Output format on stdout: human-readable lines, or one JSON object per plan
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: OutputFormat,
    /// Print the verdict and the etcdctl script of each finding at once. They are always saved in the report directory
    #[arg(long)]
    pub(crate) verbose: bool,
}

/// Output format of the results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Human-readable lines.
    #[default]
    Text,
    /// One JSON object per plan.
    Json,
}

fn parse_minutes(text: &str) -> Result<Duration, String> {
    let minutes: f64 = text.parse().map_err(|_| "not a number of minutes")?;
    let duration = Duration::try_from_secs_f64(minutes * 60.0).ok();
    if duration.is_none() && minutes.is_finite() && minutes > 0.0 {
        return Err("too large; leave out --minutes to run without a time limit".to_owned());
    }
    let duration = duration.filter(|duration| !duration.is_zero());
    duration.ok_or_else(|| "must be a positive, finite number of minutes".to_owned())
}

/// Parses a value of `--on`. The error does not quote it, because a command may contain a password.
fn parse_fault_command(text: &str) -> Result<(String, String), LiveError> {
    let names = FAULT_KINDS.iter().flat_map(|(begin, end)| [*begin, *end]);
    let names: Vec<&str> = names.collect();
    match text.split_once('=') {
        Some((fault, command)) if names.contains(&fault) => {
            Ok((fault.to_owned(), command.to_owned()))
        }
        _ => Err(LiveError::Usage(format!(
            "--on: expected FAULT=COMMAND, where FAULT is one of {}",
            names.join(", ")
        ))),
    }
}

fn parse_server_flag(text: &str) -> Result<String, String> {
    let name = text.trim_start_matches('-').split('=').next();
    match name.filter(|name| text.starts_with('-') && RESERVED_FLAGS.contains(name)) {
        Some(name) => Err(format!(
            "--{name} cannot be set, because gatehouse-live chooses the members' names, addresses and directories"
        )),
        None => Ok(text.to_owned()),
    }
}

impl Args {
    /// Returns the cluster that the flags describe.
    ///
    /// # Errors
    /// Returns [`LiveError::Usage`] if `--user`, `--endpoints`, `--faults`, `--on` or the TLS flags are invalid, and
    /// [`LiveError::Server`] if `--server` is a directory.
    pub(crate) fn cluster(&self) -> Result<ClusterUnderTestSpec, LiveError> {
        let Some(program) = &self.server else {
            let commands = self.on.iter().map(|text| parse_fault_command(text));
            let commands = FaultCommands::new(commands.collect::<Result<_, _>>()?)?;
            let members = Arc::new(self.admin_client()?);
            return Ok(ClusterUnderTestSpec::Endpoints(members, commands));
        };
        // A name without a slash is looked up in PATH.
        if program.is_dir() && program.as_os_str().as_encoded_bytes().contains(&b'/') {
            let program = program.display();
            return Err(LiveError::Server(format!(
                "cannot run {program}: it is a directory; give the path of the etcd or gatehouse program"
            )));
        }
        let is_none = |kind: &LocalClusterFaultKind| matches!(kind, LocalClusterFaultKind::None);
        if self.faults.iter().any(is_none) && !self.faults.iter().all(is_none) {
            let reason = "--faults: none cannot be combined with other kinds of faults";
            return Err(LiveError::Usage(reason.to_owned()));
        }
        let config = ServerConfig {
            program: program.clone(),
            members: self.members.unwrap_or(DEFAULT_MEMBERS),
            extra_flags: self.server_flag.clone(),
        };
        let kinds = match self.faults.as_slice() {
            [] => LocalClusterFaultKind::value_variants(),
            kinds => kinds,
        };
        Ok(ClusterUnderTestSpec::Server(config, kinds.to_vec()))
    }

    /// Returns whether the program runs the cluster itself.
    pub(crate) fn has_server(&self) -> bool {
        self.server.is_some()
    }

    /// Returns the time for shrinking one failing plan, or `None` if plans are not to be shrunk.
    pub(crate) fn shrink_budget(&self) -> Option<Duration> {
        let is_default = self.server.is_some() && self.scenarios.is_empty();
        let default = is_default.then_some(DEFAULT_SHRINK_SECONDS);
        let seconds = self.shrink_seconds.or(default);
        seconds
            .filter(|seconds| *seconds > 0)
            .map(Duration::from_secs)
    }

    /// Returns the flags that select the cluster and the checker's rule set, for use in a suggested command that reruns
    /// a failed plan. `--user` and `--on` are left out, because they can contain passwords.
    pub(crate) fn cluster_flags(&self) -> Vec<String> {
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let endpoints = (!self.endpoints.is_empty()).then(|| self.endpoints.join(","));
        let valued = [
            ("--server", path(&self.server)),
            ("--members", self.members.map(|count| count.to_string())),
            ("--endpoints", endpoints),
            ("--cacert", path(&self.cacert)),
            ("--cert", path(&self.cert)),
            ("--key", path(&self.key)),
            ("--rules", self.rules.map(|rules| rules.to_string())),
        ];
        let extra = self.server_flag.iter();
        let extra = extra.map(|flag| ("--server-flag", Some(flag.clone())));
        let all = valued.into_iter().chain(extra);
        let all = all.filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
        let beside_others = self.beside_others.then(|| "--beside-others".to_owned());
        all.flatten().chain(beside_others).collect()
    }

    /// Builds the admin client for the cluster at `--endpoints`.
    fn admin_client(&self) -> Result<AdminClient, LiveError> {
        let usage = |text: String| LiveError::Usage(text);
        let password = match self.user.as_deref().and_then(|user| user.split_once(':')) {
            Some((ROOT, password)) if !password.is_empty() => password.to_owned(),
            Some((ROOT, _)) | None => {
                return Err(usage("--user: expected root:PASSWORD".to_owned()));
            }
            // Do not echo the value: it may be a password.
            Some(_) => {
                return Err(usage(
                    "--user: the user must be root, because test plans create and delete users and roles".to_owned(),
                ));
            }
        };
        let is_secure = |url: &String| url.starts_with("https://") || url.starts_with("unixs://");
        let uses_tls = self.cacert.is_some() || self.endpoints.iter().any(is_secure);
        let mut endpoints = Vec::new();
        for text in &self.endpoints {
            // Like etcdctl, accept endpoints without a scheme.
            let url = match text.contains("://") {
                true => text.clone(),
                false if uses_tls => format!("https://{text}"),
                false => format!("http://{text}"),
            };
            let address = address_in(&url).filter(|_| is_secure(&url) == uses_tls);
            let address = address.ok_or_else(|| {
                usage(format!(
                    "--endpoints {}: expected http://HOST:PORT or https://HOST:PORT; with TLS, every endpoint must use https",
                    text.escape_debug()
                ))
            })?;
            endpoints.push(MemberEndpoint {
                address: address.to_owned(),
                url,
            });
        }
        let tls = uses_tls.then(|| self.tls()).transpose()?;
        Ok(AdminClient::new(endpoints, tls, password))
    }

    fn tls(&self) -> Result<ClientTls, LiveError> {
        let missing = || LiveError::Usage("--cacert is required for https:// endpoints".to_owned());
        let authority = self.cacert.clone().ok_or_else(missing)?;
        let tls = match self.cert.clone().zip(self.key.clone()) {
            None => ClientTls::without_client_cert(authority),
            Some((certificate, key)) => {
                let files = TlsFiles {
                    certificate,
                    key,
                    authority: Some(authority),
                    rules: TlsVersionsAndCipherSuites::default(),
                };
                if !self.clean && matches!(files.has_common_name(), Ok(true)) {
                    let reason = "--cert: use a certificate without a common name, or calls without a token would run \
                                  as the user of that name";
                    return Err(LiveError::Usage(reason.to_owned()));
                }
                ClientTls::load(files)
            }
        };
        tls.map_err(|error| LiveError::Usage(error.to_string()))
    }
}
