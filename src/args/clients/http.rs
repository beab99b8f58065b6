//! Flags for the plain HTTP (non-gRPC) endpoints.

use crate::error::ArgsError;
use crate::url::{HttpUrl, tcp_addresses};
use clap::ValueEnum;
use gatehouse::config::{HttpEndpointConfig, V2PermissionCheckMode};

/// Flags for HTTP listeners, the JSON gateway, the v2 API and browser access.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HttpArgs {
    /// URLs to listen on for HTTP requests, comma-separated; if set, --listen-client-urls serve only gRPC [default:
    /// --listen-client-urls serve both].
    #[arg(
        long,
        env = "ETCD_LISTEN_CLIENT_HTTP_URLS",
        value_name = "URLS",
        value_delimiter = ','
    )]
    listen_client_http_urls: Vec<HttpUrl>,

    /// Further URLs that answer only `/metrics`, `/health`, `/livez` and `/readyz`, comma-separated.
    #[arg(
        long,
        env = "ETCD_LISTEN_METRICS_URLS",
        value_name = "URLS",
        value_delimiter = ','
    )]
    listen_metrics_urls: Vec<HttpUrl>,

    /// Serve the v3 API as JSON at `/v3/`.
    #[arg(long, env = "ETCD_ENABLE_GRPC_GATEWAY", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    enable_grpc_gateway: bool,

    /// Also serve etcd's v2 API, whose keys and users are separate from those of v3.
    #[arg(long, env = "ETCD_ENABLE_V2", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    enable_v2: bool,

    /// Selects where v2 permissions are checked: when the request is applied from the raft log, or on the receiving member as
    /// in etcd. A receiving member that lags may still honour revoked permissions.
    #[arg(
        long,
        env = "ETCD_V2_AUTH",
        value_name = "WHERE",
        default_value = "apply"
    )]
    v2_auth: V2AuthModeFlag,

    /// Origins of web pages that may send requests (CORS), comma-separated: `https://example.org`, or `*` for all
    /// [default: none].
    #[arg(long, env = "ETCD_CORS", value_name = "ORIGINS", value_delimiter = ',')]
    cors: Vec<String>,

    /// Host names that HTTP requests without TLS may use, comma-separated; `*` for all [default: all, but a
    /// browser must use an IP address or `localhost`].
    #[arg(
        long,
        env = "ETCD_HOST_WHITELIST",
        value_name = "HOSTS",
        value_delimiter = ','
    )]
    host_whitelist: Vec<String>,
}

/// Value of the `--v2-auth` flag. It selects when the permissions of a v2 API request are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum V2AuthModeFlag {
    /// Check permissions when the request is applied from the raft log.
    Apply,
    /// Check on the member that receives the request.
    Receiver,
}

impl HttpArgs {
    /// Returns the listen URLs of `--listen-client-http-urls` and of `--listen-metrics-urls`, in that order.
    pub(crate) fn listen_urls(&self) -> [&[HttpUrl]; 2] {
        [&self.listen_client_http_urls, &self.listen_metrics_urls]
    }

    /// Builds the HTTP settings from the flags.
    ///
    /// # Errors
    /// Returns an error if a URL is not a valid listen address.
    pub(crate) fn rules(&self) -> Result<HttpEndpointConfig, ArgsError> {
        let mut rules = HttpEndpointConfig::default();
        rules.listen_client =
            tcp_addresses("listen-client-http-urls", &self.listen_client_http_urls)?;
        rules.listen_metrics = tcp_addresses("listen-metrics-urls", &self.listen_metrics_urls)?;
        rules.gateway = self.enable_grpc_gateway;
        rules.v2 = self.enable_v2.then_some(match self.v2_auth {
            V2AuthModeFlag::Apply => V2PermissionCheckMode::Apply,
            V2AuthModeFlag::Receiver => V2PermissionCheckMode::Receiver,
        });
        let non_empty =
            |list: &[String]| list.iter().filter(|one| !one.is_empty()).cloned().collect();
        rules.origins = non_empty(&self.cors);
        rules.hosts = non_empty(&self.host_whitelist);
        Ok(rules)
    }
}
