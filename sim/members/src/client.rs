//! Connects the crate `etcd-client` to a simulated cluster. Requires the feature `etcd-client`.

use crate::failover::Failover;
use crate::members::AnyChannel;
use etcd_client::{BalancedChannelBuilder, Channel, Client, ConnectOptions, Error};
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
/// The client fails over like [`Members::channel`](crate::Members::channel). The user, the timeout, the leader
/// requirement and the token refresh in `options` apply. The keepalive settings and the connect timeout are ignored in
/// favour of [`KEEPALIVE`](crate::KEEPALIVE), and TLS settings are ignored.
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
    let timeout = options.as_ref().and_then(timeout_of);
    Client::connect_with_balanced_channel(endpoints, options, ChannelBuilder { timeout }).await
}

struct ChannelBuilder {
    /// Time that a call waits for its response headers.
    timeout: Option<Duration>,
}

impl BalancedChannelBuilder for ChannelBuilder {
    type Error = Error;

    fn balanced_channel(
        self,
        _: usize,
    ) -> Result<(Channel, mpsc::Sender<Change<Uri, Endpoint>>), Error> {
        // Only a call takes changes from the queue, so a full queue would block `Client::add_endpoint` for ever.
        let (sender, changes) = mpsc::channel::<Change<Uri, Endpoint>>(Semaphore::MAX_PERMITS);
        let (changes, failover) = (Arc::new(Mutex::new(changes)), Failover::default());
        let Self { timeout } = self;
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

/// Returns the value of [`ConnectOptions::with_timeout`]. Neither `etcd-client` nor tonic has a getter for it, so it is
/// read from the `Debug` output. The search starts at the end, because the user name and the password come first.
fn timeout_of(options: &ConnectOptions) -> Option<Duration> {
    let text = format!("{options:?}");
    let (_, value) = text.rsplit_once(", timeout: ")?;
    let (value, _) = value.strip_prefix("Some(")?.split_once(')')?;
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
    fn timeout_is_read_from_the_options() {
        let others = ConnectOptions::new()
            .with_user("root", ", timeout: Some(9s)")
            .with_connect_timeout(Duration::from_secs(8));
        assert_eq!(timeout_of(&others), None);
        for timeout in [0, 7, 7_500, 250_000_000, 1_500_000_000].map(Duration::from_nanos) {
            assert_eq!(
                timeout_of(&others.clone().with_timeout(timeout)),
                Some(timeout)
            );
        }
    }
}
