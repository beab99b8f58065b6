//! Checks certificates at startup: a member's own, as its peers and clients will check them, and those that it trusts.
//!
//! A finding is only a warning, because the other side may trust a different CA than this member does.

use gatehouse::config::{OptionalMemberConfig, UnixSocket};
use gatehouse::internal::platform::{
    CertificatePolicy, TlsFiles, TlsSide, address_in, unix_socket_host, unix_socket_path,
};
use gatehouse_args::{CertificateSource, ServerSettings};
use std::net::SocketAddr;

/// Logs a warning for each problem with the member's own or trusted certificates.
pub(super) fn warn_about_certificates(settings: &ServerSettings) {
    warn_about_own_certificates(settings);
    warn_about_trusted_certificates(settings);
    if matches!(&settings.tls[1], Some(CertificateSource::Files(files)) if files.authority.is_none())
    {
        tracing::warn!(
            "--peer-trusted-ca-file is not set, so anyone who can reach the peer port can act as a member, and read \
             and change all data; this member connects only to peers whose certificate a system CA has signed"
        );
    }
    if matches!(settings.tls[1], Some(CertificateSource::SelfSigned { .. })) {
        tracing::warn!(
            "--peer-auto-tls checks no certificate, so anyone who can reach the peer port can act as a member, and \
             read and change all data"
        );
    }
    for suite in settings.tls_rules.unsupported_suites() {
        tracing::warn!(
            suite,
            "a name in --cipher-suites is ignored, because it is unknown or not supported"
        );
    }
}

fn warn_about_trusted_certificates(settings: &ServerSettings) {
    let roles = [&[TlsSide::Client][..], &[TlsSide::Client, TlsSide::Server]];
    let ports = settings.tls.iter().zip(&settings.certificate_policies);
    let plain = plain_listeners(&settings.extras);
    for (((source, policy), roles), plain) in ports.zip(roles).zip(plain) {
        let Some(
            CertificateSource::Files(TlsFiles {
                authority: Some(path),
                ..
            })
            | CertificateSource::SelfSigned {
                authority: Some(path),
                ..
            },
        ) = source
        else {
            continue;
        };
        for address in plain {
            tracing::warn!(ca_file = %path.display(), %address, "a listener without TLS accepts connections without a certificate");
        }
        for error in policy.unusable_authorities(path, roles) {
            tracing::warn!(ca_file = %path.display(), %error, "a trusted certificate cannot sign other certificates");
        }
    }
}

/// Returns the addresses without TLS at which the member serves clients, and those at which it serves peers.
fn plain_listeners(extras: &OptionalMemberConfig) -> [Vec<String>; 2] {
    let unix = |sockets: &[UnixSocket]| {
        let plain = sockets.iter().filter(|socket| !socket.secure);
        Vec::from_iter(plain.map(|socket| socket.path.display().to_string()))
    };
    let tcp = |addresses: &[SocketAddr]| Vec::from_iter(addresses.iter().map(ToString::to_string));
    let http = extras.http.listen_client.iter().filter(|it| !it.secure);
    let clients = [
        tcp(&extras.listen_client_plain),
        Vec::from_iter(http.map(|it| it.address.to_string())),
        unix(&extras.listen_unix.clients),
        unix(&extras.listen_unix.http),
    ];
    let peers = [
        tcp(&extras.listen_peer_plain),
        unix(&extras.listen_unix.peers),
    ];
    [clients.concat(), peers.concat()]
}

/// Logs a warning for each reason why peers or clients would reject one of the member's certificates.
fn warn_about_own_certificates(settings: &ServerSettings) {
    let ([clients, peers], config) = (&settings.tls, &settings.config);
    if let Some(CertificateSource::Files(files)) = clients {
        // The configured certificate policy is for the certificates that clients present, so it is not applied to the
        // server's own certificate.
        let policy = CertificatePolicy::default();
        let urls = config
            .advertise_client
            .iter()
            .filter(|url| url.starts_with("https://") || url.starts_with("unixs://"));
        let hosts = hosts(urls.filter_map(|url| address_in(url)));
        let findings = files.self_check(&policy, TlsSide::Server, &hosts);
        warn(
            files,
            "clients may reject this member's certificate",
            findings,
        );
    }
    if let Some(CertificateSource::Files(files)) = peers {
        let policy = &settings.certificate_policies[1];
        let own = config
            .members
            .iter()
            .filter(|member| member.name == config.name);
        let addresses = own.flat_map(|member| member.peer_address.split(','));
        let hosts = hosts(addresses.filter(|_| settings.peers_use_tls));
        let findings = files.self_check(policy, TlsSide::Server, &hosts);
        warn(
            files,
            "peers may reject this member's server certificate",
            findings,
        );
        let files = settings.outgoing_peer_files(files);
        let findings = files.self_check(policy, TlsSide::Client, &[]);
        warn(
            &files,
            "peers may reject this member's client certificate",
            findings,
        );
    }
}

fn warn(files: &TlsFiles, message: &str, findings: Vec<String>) {
    let file = files.certificate.display();
    for error in findings {
        let ca_file = files
            .authority
            .as_ref()
            .map(|path| tracing::field::display(path.display()));
        tracing::warn!(%file, ca_file, %error, "{message}");
    }
}

/// Returns the host of each `host:port` address.
fn hosts<'a>(addresses: impl Iterator<Item = &'a str>) -> Vec<String> {
    let hosts = addresses.filter_map(|address| match unix_socket_path(address) {
        Some(path) => Some(unix_socket_host(path)),
        None => address.rsplit_once(':').map(|(host, _)| host),
    });
    hosts.map(str::to_owned).collect()
}
