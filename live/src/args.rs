//! The command line.

use crate::failure::Failure;
use crate::faults::{Commands, KINDS};
use crate::members::{Endpoint, Members};
use crate::names::ROOT;
use clap::{Parser, ValueEnum};
use gatehouse::platform::{ClientTls, TlsFiles, TlsRules, address_in};
use std::path::PathBuf;
use std::time::Duration;

/// Exit codes, for the help text.
const EXIT_CODES: &str = "Exit codes: 0 no violation; 1 safety violation; 2 usage, bad input or a cluster that cannot be \
                          used; 3 no progress; 5 undecided";

/// Lets clients race on a running cluster of Gatehouse or etcd, and judges every auth decision by what they were told.
///
/// Without scenarios it draws plans until the time is over or Ctrl-C ends it with what it has. Everything it writes stands under
/// keys, users and roles of its own, and is removed. While it runs it switches authentication on, and in some plans off and on
/// again: give it a cluster that nobody else needs.
#[derive(Debug, Parser)]
#[command(name = "gatehouse-live", version, after_help = EXIT_CODES)]
pub(crate) struct Args {
    /// Scenarios of the simulator, by name or by file
    scenarios: Vec<PathBuf>,
    /// Members of the cluster, comma-separated
    #[arg(long, value_name = "URLS", required = true, value_delimiter = ',')]
    endpoints: Vec<String>,
    /// Credentials of root; if authentication is off, root is added and removed at the end. Prefer the variable: other local
    /// users can see the command line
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
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Time limit; scenarios repeat until it ends. Without it, each runs once
    #[arg(long, value_name = "M", value_parser = minutes)]
    pub(crate) minutes: Option<Duration>,
    /// Seed of the first plan; each further plan adds 1
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) seed: u64,
    /// Shell command for a fault: kill and restart, pause and resume, partition and heal; $MEMBER is the member's number and
    /// $ENDPOINT its URL. May be given several times
    #[arg(long, value_name = "FAULT=COMMAND", value_parser = command)]
    on: Vec<(String, String)>,
    /// End with the first safety violation
    #[arg(long)]
    pub(crate) until_violation: bool,
    /// Start although the cluster has other users. Leaves them unchanged and authentication on
    #[arg(long)]
    pub(crate) beside_others: bool,
    /// Only remove the keys, users and roles of runs that were killed; the user root and authentication stay as they are
    #[arg(long, conflicts_with_all = ["scenarios", "minutes", "beside_others"])]
    pub(crate) clean: bool,
    /// Directory for the histories of plans that fail, and of the first one
    #[arg(long, value_name = "DIR", default_value = "reports/live")]
    pub(crate) report: PathBuf,
    /// Form of the results on stdout: lines for people, or one JSON object for each plan
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
}

/// Form of the results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people.
    #[default]
    Text,
    /// For programs.
    Json,
}

fn minutes(text: &str) -> Result<Duration, String> {
    let minutes: f64 = text.parse().map_err(|_| "not a number of minutes")?;
    let lasts = Duration::try_from_secs_f64(minutes * 60.0).ok();
    let lasts = lasts.filter(|lasts| !lasts.is_zero());
    lasts.ok_or_else(|| "not a time that can be waited for".to_owned())
}

fn command(text: &str) -> Result<(String, String), String> {
    let (fault, command) = text.split_once('=').ok_or("FAULT=COMMAND is expected")?;
    let names = KINDS.iter().flat_map(|(begin, end)| [*begin, *end]);
    let names: Vec<&str> = names.collect();
    if !names.contains(&fault) {
        return Err(format!("\"{fault}\" is none of {}", names.join(", ")));
    }
    Ok((fault.to_owned(), command.to_owned()))
}

impl Args {
    /// The scenarios, and the commands for faults.
    pub(crate) fn what(&self) -> (&[PathBuf], Commands) {
        (&self.scenarios, Commands(self.on.iter().cloned().collect()))
    }

    /// The cluster that is meant.
    ///
    /// # Errors
    /// What does not fit.
    pub(crate) fn members(&self) -> Result<Members, Failure> {
        let usage = |text: String| Failure::Usage(text);
        let password = match self.user.split_once(':') {
            Some((ROOT, password)) if !password.is_empty() => password.to_owned(),
            Some((ROOT, _)) | None => {
                return Err(usage("--user: root:PASSWORD is expected".to_owned()));
            }
            // The text may be a password.
            Some(_) => return Err(usage("--user: only root may do what plans do".to_owned())),
        };
        let is_secured =
            self.cacert.is_some() || self.endpoints.iter().any(|it| it.starts_with("https://"));
        let mut endpoints = Vec::new();
        for text in &self.endpoints {
            // As etcdctl takes them.
            let url = match text.contains("://") {
                true => text.clone(),
                false if is_secured => format!("https://{text}"),
                false => format!("http://{text}"),
            };
            let address = address_in(&url).filter(|_| url.starts_with("https://") == is_secured);
            let address = address.ok_or_else(|| {
                usage(format!(
                    "--endpoints {}: http://HOST:PORT is expected, or https:// for all of them",
                    text.escape_debug()
                ))
            })?;
            endpoints.push(Endpoint {
                address: address.to_owned(),
                url,
            });
        }
        let tls = is_secured.then(|| self.tls()).transpose()?;
        Ok(Members::new(endpoints, tls, password))
    }

    fn tls(&self) -> Result<ClientTls, Failure> {
        let missing = || Failure::Usage("--cacert is needed for https://".to_owned());
        let authority = self.cacert.clone().ok_or_else(missing)?;
        let tls = match self.cert.clone().zip(self.key.clone()) {
            None => ClientTls::nameless(authority),
            Some((certificate, key)) => ClientTls::load(TlsFiles {
                certificate,
                key,
                authority: Some(authority),
                rules: TlsRules::default(),
            }),
        };
        tls.map_err(|error| Failure::Usage(error.to_string()))
    }
}
