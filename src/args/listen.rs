//! Flags for a member's listen addresses and advertised client URLs.

use super::clients::http::HttpArgs;
use super::cluster::ClusterArgs;
use super::error::ArgsError;
use super::tls::{CertificateSource, TlsArgs};
use super::url::{
    HttpUrl, ListenAddresses, joined, require_same_scheme, split_by_scheme, unix_sockets,
};
use gatehouse::config::UnixListeners;
use std::net::{Ipv4Addr, SocketAddr};

#[derive(clap::Args, Debug)]
pub(super) struct ListenArgs {
    /// Where to listen for clients, comma-separated [default: http://localhost:2379].
    #[arg(
        long,
        env = "ETCD_LISTEN_CLIENT_URLS",
        value_name = "URLS",
        value_delimiter = ','
    )]
    listen_client_urls: Option<Vec<HttpUrl>>,

    /// URLs at which clients reach this member, comma-separated; required if --listen-client-urls is given.
    #[arg(
        long,
        env = "ETCD_ADVERTISE_CLIENT_URLS",
        value_name = "URLS",
        value_delimiter = ','
    )]
    advertise_client_urls: Option<Vec<HttpUrl>>,

    /// Where to listen for the other members, comma-separated.
    #[arg(
        long,
        env = "ETCD_LISTEN_PEER_URLS",
        value_name = "URLS",
        value_delimiter = ',',
        default_value = "http://localhost:2380"
    )]
    listen_peer_urls: Vec<HttpUrl>,
}

/// The validated network settings of a member: its listen addresses, its advertised URLs and its TLS certificates.
pub(super) struct MemberEndpoints {
    pub(super) clients: ListenAddresses,
    pub(super) peers: ListenAddresses,
    pub(super) unix: UnixListeners,
    /// Sources of the TLS certificates. The first item is for client connections, and the second is for peer
    /// connections. An item is `None` if no URL for that kind of connection uses `https://`.
    pub(super) tls: [Option<CertificateSource>; 2],
    pub(super) peers_use_tls: bool,
    /// Client URLs that this member advertises to clients and peers.
    pub(super) advertised: Vec<String>,
}

impl ListenArgs {
    /// Validates the URL flags and returns the member's endpoints.
    ///
    /// # Errors
    /// Returns an [`ArgsError`] that names the first invalid flag.
    pub(super) fn endpoints(
        &self,
        cluster: &ClusterArgs,
        http: &HttpArgs,
        tls: &TlsArgs,
    ) -> Result<MemberEndpoints, ArgsError> {
        let clients = self.listen_client_urls.as_deref().unwrap_or_default();
        let advertised = self.advertise_client_urls.as_deref().unwrap_or_default();
        // The listeners for HTTP and for metrics use the certificate for clients.
        let [http, metrics] = http.listen_urls();
        let listened = [clients, http, metrics].concat();
        let clients_use_tls = listened.iter().any(|url| url.secure);
        let tls_clients =
            tls.client_certificate_source(clients_use_tls, &[&listened, advertised].concat())?;
        let peer_urls: Vec<HttpUrl> = cluster.peer_urls().cloned().collect();
        let peers_use_tls = require_same_scheme("initial-advertise-peer-urls", &peer_urls)?;
        let peers = &self.listen_peer_urls;
        if peers.iter().all(|url| url.secure != peers_use_tls) {
            let reason =
                "at least one URL must have the same scheme as --initial-advertise-peer-urls";
            return Err(ArgsError::new("listen-peer-urls", joined(peers), reason));
        }
        // The default listener has TLS if any other has.
        let checked = match clients.is_empty() {
            true => listened,
            false => [clients, http].concat(),
        };
        tls.check_requirements(&checked, peers)?;
        let tls_peers = tls.peer_certificate_source(peers.iter().any(|url| url.secure), peers)?;
        let mut unix = UnixListeners::default();
        [unix.clients, unix.peers, unix.http, unix.metrics] =
            [clients, peers.as_slice(), http, metrics].map(unix_sockets);
        Ok(MemberEndpoints {
            clients: self.clients(clients_use_tls)?,
            peers: split_by_scheme("listen-peer-urls", peers, tls_peers.is_some())?,
            unix,
            tls: [tls_clients, tls_peers],
            peers_use_tls,
            advertised: match &self.advertise_client_urls {
                Some(urls) => urls.iter().map(HttpUrl::to_string).collect(),
                None => vec!["http://localhost:2379".to_owned()],
            },
        })
    }

    fn clients(&self, has_certificate: bool) -> Result<ListenAddresses, ArgsError> {
        let Some(urls) = &self.listen_client_urls else {
            let default = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 2379))];
            return Ok(match has_certificate {
                true => (Vec::new(), default),
                false => (default, Vec::new()),
            });
        };
        if self.advertise_client_urls.is_none() {
            // etcd requires this too, because clients often cannot connect to a listen address such as 0.0.0.0.
            let reason = "--advertise-client-urls is required when this is given";
            return Err(ArgsError::new("listen-client-urls", joined(urls), reason));
        }
        split_by_scheme("listen-client-urls", urls, has_certificate)
    }
}
