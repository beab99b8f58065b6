//! Connects the crate `etcd-client` to a simulated cluster. Requires the feature `etcd-client`.

use crate::failover::Failover;
use crate::members::AnyChannel;
use crate::settings::channel_options;
use etcd_client::{BalancedChannelBuilder, Channel, Client, ConnectOptions, Error};
use gatehouse::platform::{ChannelOptions, Keepalive};
use http::Uri;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tonic::Status;
use tonic::transport::Endpoint;
use tonic::transport::channel::Change;

/// Replaces [`Client::connect`], which needs a real tokio runtime. Call it on a madsim node that has an IP address,
/// with some or all of [`Members::endpoints`](crate::Members::endpoints).
///
/// The client fails over like [`Members::channel`](crate::Members::channel). All `options` apply, except those for TLS,
/// TCP keepalive and the connect timeout. As with the real client, a call or stream on a frozen member waits for ever
/// unless a keepalive or a timeout ends it.
///
/// # Errors
/// Returns the errors of [`Client::connect`], and [`Error::InvalidArgs`] for an `https` endpoint.
pub async fn connect<E: AsRef<str>, S: AsRef<[E]>>(
    endpoints: S,
    options: Option<ConnectOptions>,
) -> Result<Client, Error> {
    let is_https = |url: &&str| url.starts_with("https://");
    if let Some(url) = endpoints.as_ref().iter().map(E::as_ref).find(is_https) {
        let reason =
            format!("cannot connect to {url}: the simulated cluster has no TLS, use http://");
        return Err(Error::InvalidArgs(reason));
    }
    let builder = ChannelBuilder::of(&options.clone().unwrap_or_default());
    Client::connect_with_balanced_channel(endpoints, options, builder).await
}

#[derive(Debug, PartialEq)]
struct ChannelBuilder {
    /// Time that a call waits for its response headers.
    timeout: Option<Duration>,
    keepalive: Option<Keepalive>,
    notices_idle_failure: bool,
}

impl ChannelBuilder {
    /// Neither `etcd-client` nor tonic has getters for the options, so they are read from the `Debug` output.
    fn of(options: &ConnectOptions) -> ChannelBuilder {
        let text = format!("{options:?}");
        // The search starts at the end, because the user name and the password come first.
        let field = |name: &str| {
            let (_, rest) = text
                .rsplit_once(&format!(", {name}: "))
                .expect("etcd-client 0.21 prints this option");
            rest
        };
        let optional = |name| Some(field(name).strip_prefix("Some(")?.split_once(')')?.0);
        let keepalive = optional("keep_alive").and_then(|pair| {
            let (interval, timeout) = pair.strip_prefix('(')?.split_once(", ")?;
            Some(Keepalive {
                interval: duration(interval)?,
                timeout: duration(timeout)?,
            })
        });
        ChannelBuilder {
            timeout: optional("timeout").and_then(duration),
            keepalive,
            notices_idle_failure: keepalive.is_none()
                || field("keep_alive_while_idle").starts_with("true"),
        }
    }
}

impl BalancedChannelBuilder for ChannelBuilder {
    type Error = Error;

    fn balanced_channel(
        self,
        _: usize,
    ) -> Result<(Channel, mpsc::Sender<Change<Uri, Endpoint>>), Error> {
        // Only a call takes changes from the queue, so a full queue would block `Client::add_endpoint` for ever.
        let (sender, changes) = mpsc::channel::<Change<Uri, Endpoint>>(Semaphore::MAX_PERMITS);
        let Self {
            timeout,
            keepalive,
            notices_idle_failure,
        } = self;
        let options = ChannelOptions {
            keepalive,
            ..channel_options()
        };
        let (changes, failover) = (
            Arc::new(Mutex::new(changes)),
            Failover::new(options, notices_idle_failure),
        );
        let service = tower::service_fn(move |request| {
            let mut changes = changes.lock().unwrap_or_else(PoisonError::into_inner);
            while let Ok(change) = changes.try_recv() {
                match change {
                    Change::Insert(uri, _) => failover.insert(address(&uri)),
                    Change::Remove(uri) => failover.remove(&address(&uri)),
                }
            }
            let call = failover.clone().send(request);
            async move {
                let Some(timeout) = timeout else {
                    return Ok(call.await?);
                };
                // tonic reports its timeout with this status.
                let expired = |_| Status::cancelled("Timeout expired");
                Ok(tokio::time::timeout(timeout, call)
                    .await
                    .map_err(expired)??)
            }
        });
        Ok((Channel::Custom(AnyChannel::new(service)), sender))
    }
}

fn address(uri: &Uri) -> String {
    format!(
        "{}:{}",
        uri.host().unwrap_or_default(),
        uri.port_u16().unwrap_or(80)
    )
}

/// Parses the `Debug` output of a duration.
fn duration(value: &str) -> Option<Duration> {
    let units = [("ns", 1e-9), ("µs", 1e-6), ("ms", 1e-3), ("s", 1.0)];
    let seconds = units
        .into_iter()
        .find_map(|(unit, scale)| Some(value.strip_suffix(unit)?.parse::<f64>().ok()? * scale));
    Duration::try_from_secs_f64(seconds?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_and_keepalive_are_read_from_the_options() {
        let others = ConnectOptions::new()
            .with_user("root", ", timeout: Some(9s), keep_alive: Some((9s, 9s))")
            .with_tcp_keepalive(Duration::from_secs(7))
            .with_connect_timeout(Duration::from_secs(8));
        let unset = ChannelBuilder::of(&others);
        assert_eq!((unset.timeout, unset.keepalive), (None, None));
        for timeout in [0, 7, 7_500, 250_000_000, 1_500_000_000].map(Duration::from_nanos) {
            let interval = 2 * timeout;
            let options = others
                .clone()
                .with_timeout(timeout)
                .with_keep_alive(interval, timeout);
            let expected = ChannelBuilder {
                timeout: Some(timeout),
                keepalive: Some(Keepalive { interval, timeout }),
                notices_idle_failure: true,
            };
            assert_eq!(ChannelBuilder::of(&options), expected);
        }
    }
}
