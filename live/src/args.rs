//! Command-line arguments of `gatehouse-live`.

use crate::error::LiveError;
use crate::faults::{FAULT_KINDS, FaultCommands};
use crate::members::{AdminClient, MemberEndpoint};
use crate::namespace::ROOT;
use clap::{Parser, ValueEnum};
use gatehouse::platform::{ClientTls, TlsFiles, TlsRules, address_in};
use std::path::PathBuf;
use std::time::Duration;

/// Exit codes, for the help text.
const EXIT_CODES: &str = "Exit codes: 0 no violation; 1 safety violation; 2 usage, bad input or a cluster that cannot be \
                          used; 3 no progress; 5 undecided";

/// Runs concurrent clients against a running Gatehouse or etcd cluster, and uses the responses to check that every call
/// was correctly allowed or denied.
///
/// Without scenarios, it generates plans until the time limit or Ctrl-C, then reports the results so far. It writes
/// only keys, users and roles with its own prefix, and removes them afterwards. It enables authentication while it
/// runs, and some plans disable and re-enable it, so use a dedicated cluster.
#[derive(Debug, Parser)]
#[command(name = "gatehouse-live", version, after_help = EXIT_CODES)]
pub(crate) struct Args {
    /// Simulator scenarios to run, by name or file
    scenarios: Vec<PathBuf>,
    /// Members of the cluster, comma-separated
    #[arg(long, value_name = "URLS", required = true, value_delimiter = ',')]
    endpoints: Vec<String>,
    /// Name and password of the root user. If authentication is off, the root user is created for the run and removed
    /// at the end. Prefer the environment variable to this flag, because other local users can see the command line
    #[arg(
        long,
        env = "GATEHOUSE_USER",
        hide_env_values = true,
        value_name = "root:PASSWORD"
    )]
    user: String,
    /// CA certificates that verify the members
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Client certificate
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Time limit in minutes. Scenarios repeat until the limit is reached. Without a limit, each scenario runs once
    #[arg(long, value_name = "M", value_parser = parse_minutes)]
    pub(crate) minutes: Option<Duration>,
    /// Seed of the first plan. Each further plan uses the next number
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) seed: u64,
    /// Shell command that injects or ends a fault. FAULT is kill, restart, pause, resume, partition or heal. In the
    /// command, $MEMBER is the member's number and $ENDPOINT is its URL. May be given several times
    #[arg(long, value_name = "FAULT=COMMAND", value_parser = parse_fault_command)]
    on: Vec<(String, String)>,
    /// Stop at the first safety violation
    #[arg(long)]
    pub(crate) until_violation: bool,
    /// Run even if the cluster has users other than root. Those users are not changed, and authentication stays enabled
    #[arg(long)]
    pub(crate) beside_others: bool,
    /// Only clean up, without running a test. Removes the keys, users and roles that were left behind when earlier runs
    /// of this program were killed. The root user and the authentication setting are not changed
    #[arg(long, conflicts_with_all = ["scenarios", "minutes", "beside_others"])]
    pub(crate) clean: bool,
    /// Directory in which to save the history of the first plan and of every failed plan
    #[arg(long, value_name = "DIR", default_value = "reports/live")]
    pub(crate) report: PathBuf,
    /// Output format on stdout: human-readable lines, or one JSON object per plan
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: OutputFormat,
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
    let duration = duration.filter(|duration| !duration.is_zero());
    duration.ok_or_else(|| "must be a positive, finite number of minutes".to_owned())
}

fn parse_fault_command(text: &str) -> Result<(String, String), String> {
    let (fault, command) = text.split_once('=').ok_or("expected FAULT=COMMAND")?;
    let names = FAULT_KINDS.iter().flat_map(|(begin, end)| [*begin, *end]);
    let names: Vec<&str> = names.collect();
    if !names.contains(&fault) {
        return Err(format!(
            "unknown fault \"{fault}\"; expected one of {}",
            names.join(", ")
        ));
    }
    Ok((fault.to_owned(), command.to_owned()))
}

impl Args {
    /// Returns the scenario files and the fault commands.
    pub(crate) fn scenarios_and_commands(&self) -> (&[PathBuf], FaultCommands) {
        (
            &self.scenarios,
            FaultCommands(self.on.iter().cloned().collect()),
        )
    }

    /// Builds the admin client for the cluster that the flags describe.
    ///
    /// # Errors
    /// Returns [`LiveError::Usage`] if `--user`, `--endpoints` or the TLS flags are invalid.
    pub(crate) fn members(&self) -> Result<AdminClient, LiveError> {
        let usage = |text: String| LiveError::Usage(text);
        let password = match self.user.split_once(':') {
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
            Some((certificate, key)) => ClientTls::load(TlsFiles {
                certificate,
                key,
                authority: Some(authority),
                rules: TlsRules::default(),
            }),
        };
        tls.map_err(|error| LiveError::Usage(error.to_string()))
    }
}
