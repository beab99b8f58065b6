//! The program's entry point. It parses the arguments, sets up logging, the data directory, the runtime and signal
//! handling, and then runs a member or a subcommand.

mod background_sync;
mod backup;
mod certificate_check;
mod check;
mod config_file;
mod data_dir;
mod error;
mod etcd_conversion;
mod etcd_files;
mod free_memory;
mod log;
mod mirror;
mod new_store;
mod output;
mod restore;
mod root_password;
mod runtime;
mod save;
mod second_store;
mod self_signed;
mod signals;
mod status;
mod systemd;

use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue};
use clap::{CommandFactory as _, FromArgMatches as _};
use config_file::IgnoredKeys;
use data_dir::{STORE_FILE, create_private};
use error::ProgramError;
use gatehouse::credential::jwt::Jwt;
use gatehouse::internal::node::MemberError;
use gatehouse::observer::NoopObserver;
use gatehouse::platform::{ClientTls, Clock, Disk, ServerTls, TlsFiles};
use gatehouse::server::{self, MemberDependencies, MemberTlsConfig, ServerError};
use gatehouse_args::commands::CliSubcommand;
use gatehouse_args::input::{self, ParsedFlags};
use gatehouse_args::usage::usage_error;
use gatehouse_args::{Args, AuthTokenFlagValue, CertificateSource, ServerSettings};
use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread::available_parallelism;
use tokio::sync::{oneshot, watch};

/// Runs a subcommand, or runs the server until it fails or receives a stop signal.
pub(crate) fn run() -> ExitCode {
    #[cfg(feature = "manual")]
    if let Some(written) = gatehouse_args::manual::generate_if_requested(Args::command()) {
        return written;
    }
    let words: Vec<OsString> = std::env::args_os().skip(1).collect();
    if let Some(command) = parse_subcommand(&words) {
        let done = match command {
            CliSubcommand::Restore(args) => restore::run(*args),
            CliSubcommand::Snapshot { command } => backup::run(command),
            CliSubcommand::Check(args) => return check::run(&args),
            CliSubcommand::Mirror(args) => mirror::run(*args),
            CliSubcommand::ResetRootPassword(args) => root_password::run(&args),
        };
        return match done {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("error: {error}");
                ExitCode::FAILURE
            }
        };
    }
    let mut ignored_keys = IgnoredKeys::default();
    let read = input::read(words, std::env::vars_os(), |path| {
        config_file::read(path, &mut ignored_keys)
    });
    let ParsedFlags {
        args,
        warnings,
        merged_flags,
        data_dir,
    } = read.unwrap_or_else(|error| error.exit());
    let cpus = available_parallelism().map_or(1, usize::from);
    let settings = args.settings(cpus);
    let settings = settings.unwrap_or_else(|error| merged_flags.to_usage_error(&error).exit());
    new_store::check(&settings, &data_dir, &ignored_keys.unknown)
        .unwrap_or_else(|error| usage_error(error).exit());
    let (jwt, tls) = load_credentials(&settings).unwrap_or_else(|error| usage_error(error).exit());
    log::start(&settings.log).unwrap_or_else(|error| usage_error(error).exit());
    for note in warnings.iter().chain(&ignored_keys.warnings) {
        tracing::warn!("{note}");
    }
    for flag in &settings.unused_tls_flags {
        tracing::warn!("--{flag} has no effect, because the URLs that it applies to use http://");
    }
    certificate_check::warn_about_certificates(&settings);
    match serve(settings, jwt, tls) {
        Ok(()) => ExitCode::SUCCESS,
        // Removal from the cluster is not a failure, and a restart would not help.
        Err(ProgramError::Server(ServerError::Member(removed @ MemberError::Removed))) => {
            // Bitnami's start script waits for these words of etcd's.
            tracing::warn!(reason = %removed, "the member has been permanently removed from the cluster");
            ExitCode::SUCCESS
        }
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Parses the command line as a subcommand, if the first argument names one. As in `etcdctl`, a subcommand's long flags
/// must start with two dashes.
fn parse_subcommand(words: &[OsString]) -> Option<CliSubcommand> {
    let command = Args::command();
    let names = command.get_subcommands().map(clap::Command::get_name);
    let first = words.first()?;
    if !names.chain(["help"]).any(|name| first == name) {
        return None;
    }
    let matches = without_empty_variables(command).try_get_matches();
    let args = matches.and_then(|matches| Args::from_arg_matches(&matches));
    let args = args.unwrap_or_else(|mut error| {
        // A URL may contain a password.
        if error
            .get(ContextKind::InvalidValue)
            .is_some_and(|value| value.to_string().contains('@'))
        {
            let hidden =
                ContextValue::String("(hidden, because it may contain a password)".to_owned());
            error.insert(ContextKind::InvalidValue, hidden);
        }
        error.exit()
    });
    args.command
}

/// As in etcd, an empty environment variable counts as unset.
fn without_empty_variables(command: clap::Command) -> clap::Command {
    let command = command.mut_args(|arg| match arg.get_env().and_then(std::env::var_os) {
        Some(value) if value.is_empty() => arg.env(Resettable::Reset),
        _ => arg,
    });
    command.mut_subcommands(without_empty_variables)
}

/// Loads the JWT keys and TLS certificates that the flags name.
fn load_credentials(settings: &ServerSettings) -> Result<(Option<Jwt>, MemberTlsConfig), String> {
    let jwt = match &settings.auth_token {
        AuthTokenFlagValue::Simple => None,
        AuthTokenFlagValue::Jwt(options) => {
            let jwt = options.load();
            Some(jwt.map_err(|reason| format!("invalid value for '--auth-token': {reason}"))?)
        }
    };
    let tls = load_tls(settings);
    let tls = tls.map_err(|error| format!("cannot load certificates: {error}"))?;
    Ok((jwt, tls))
}

fn load_tls(settings: &ServerSettings) -> Result<MemberTlsConfig, Box<dyn std::error::Error>> {
    let data_dir = &settings.data_dir;
    let [clients, peers] = &settings.tls;
    let [client_policy, peer_policy] = settings.certificate_policies.clone();
    let with_rules = |files: TlsFiles| TlsFiles {
        rules: settings.tls_rules.clone(),
        ..files
    };
    let clients = match clients {
        None => None,
        Some(CertificateSource::Files(files)) => Some(files.clone()),
        Some(CertificateSource::SelfSigned {
            hosts,
            years,
            authority,
        }) => Some(TlsFiles {
            authority: authority.clone(),
            ..self_signed::load_or_generate(data_dir, "client", hosts, *years)?
        }),
    };
    let load = |files| ServerTls::load_with_policy(files, client_policy);
    let clients = clients.map(with_rules).map(load).transpose()?;
    let (peers, to_peers) = match peers {
        None => (None, None),
        Some(CertificateSource::Files(files)) => {
            let files = with_rules(files.clone());
            let outgoing = settings.outgoing_peer_files(&files);
            let to_peers = match files.authority {
                Some(_) => ClientTls::load_with_policy(outgoing, peer_policy.clone())?,
                None => ClientTls::with_system_authorities(outgoing)?,
            };
            let from_peers = ServerTls::load_with_policy(files, peer_policy)?;
            (Some(from_peers), Some(to_peers))
        }
        // Each member signs its own certificate, so there is no CA to verify peers against.
        Some(CertificateSource::SelfSigned { hosts, years, .. }) => {
            let files = with_rules(self_signed::load_or_generate(
                data_dir, "peer", hosts, *years,
            )?);
            let to_peers = ClientTls::insecure_skip_verify(settings.outgoing_peer_files(&files))?;
            (Some(ServerTls::load(files)?), Some(to_peers))
        }
    };
    Ok(MemberTlsConfig {
        clients,
        peers,
        to_peers: to_peers.filter(|_| settings.peers_use_tls),
    })
}

/// Raises the limit on open files to the maximum. Each connection needs a file descriptor, and the default limit in
/// shells and system services is only 1024.
fn raise_open_file_limit() {
    if let Err(error) = rlimit::increase_nofile_limit(u64::MAX) {
        tracing::warn!("cannot raise the limit on open files: {error}");
    }
}

fn serve(
    settings: ServerSettings,
    jwt: Option<Jwt>,
    tls: MemberTlsConfig,
) -> Result<(), ProgramError> {
    let (config, extras) = (&settings.config, &settings.extras);
    tracing::info!(
        name = config.name,
        data_dir = %settings.data_dir.display(),
        clients = ?[&config.listen_client[..], &extras.listen_client_plain].concat(),
        peers = ?[&config.listen_peer[..], &extras.listen_peer_plain].concat(),
        "starting"
    );
    let unusable = |error| ProgramError::data_dir(&settings.data_dir, error);
    restore::reject_unfinished(&settings.data_dir).map_err(unusable)?;
    etcd_conversion::convert_if_needed(&settings)?;
    // A member without data may wait for its peers for ever, and would then never get to the flag.
    if extras.force_new_cluster && !settings.data_dir.join(STORE_FILE).exists() {
        let reason = MemberError::NothingToRecover.to_string();
        return Err(unusable(std::io::Error::other(reason)));
    }
    let data_dir = settings.data_dir.clone();
    let is_first_start = data_dir::member_files(&data_dir).is_empty();
    let served = run_member(settings, jwt, tls);
    if is_first_start {
        // The error of the start matters more, and the files do not hinder the next one.
        let _ = data_dir::remove_unused_files(&data_dir);
    }
    served
}

fn run_member(
    settings: ServerSettings,
    jwt: Option<Jwt>,
    tls: MemberTlsConfig,
) -> Result<(), ProgramError> {
    let unusable = |error| ProgramError::data_dir(&settings.data_dir, error);
    create_private(&settings.data_dir).map_err(unusable)?;
    second_store::record_start(&settings.data_dir).map_err(unusable)?;
    let new_password = root_password::pending(&settings.data_dir).map_err(unusable)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(ProgramError::Runtime)?;
    runtime.block_on(async {
        let (stop, stopped) = watch::channel(false);
        signals::ignore_file_size_signal().map_err(ProgramError::Runtime)?;
        raise_open_file_limit();
        signals::listen(stop).map_err(ProgramError::Runtime)?;
        let parts = MemberDependencies {
            disk: Disk::file(settings.data_dir.join(STORE_FILE)),
            clock: Clock::system(),
            observer: Arc::new(NoopObserver),
            jwt,
            tls,
        };
        let (mut ready, is_ready) = oneshot::channel();
        tokio::spawn(systemd::notify_lifecycle(is_ready, stopped.clone()));
        tokio::spawn(free_memory::release_periodically());
        let (config, mut extras) = (settings.config, settings.extras);
        if let Some(hash) = new_password {
            extras.root_password = Some(hash.clone());
            ready = root_password::remove_when_ready(settings.data_dir, hash, ready);
        }
        let report_status = &systemd::notify_status;
        Ok(server::run_with_wait_callback(
            config,
            extras,
            parts,
            stopped,
            Some(ready),
            report_status,
        )
        .await?)
    })
}
