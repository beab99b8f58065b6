//! Counts of gRPC calls by the API version that the client reports. A client can send any text as its version, so only
//! a fixed set of versions have their own counters.

use super::Counter;

/// Number of client API versions that have their own call counter: 3.0, 3.1, and so on up to 3.31.
const MINOR_VERSIONS: usize = 32;

/// Values of the Prometheus label `type`, which distinguishes unary from streaming calls. They are in the same order as
/// the rows of [`ClientVersionCounts`].
const CALL_TYPES: [&str; 2] = ["unary", "stream"];

/// Counts of gRPC calls by the etcd API version that the client reports. There is one row for unary calls and one for
/// streams. A row has one counter for each version 3.x, and a last counter for clients whose version is unknown.
#[derive(Debug)]
pub(crate) struct ClientVersionCounts([[Counter; MINOR_VERSIONS + 1]; CALL_TYPES.len()]);

impl Default for ClientVersionCounts {
    fn default() -> ClientVersionCounts {
        ClientVersionCounts(CALL_TYPES.map(|_| std::array::from_fn(|_| Counter::default())))
    }
}

impl ClientVersionCounts {
    /// Counts one gRPC call. `version` is the API version that the client reported, such as `3.6`.
    pub(crate) fn count(&self, is_stream: bool, version: Option<&str>) {
        let minor = version.and_then(|version| version.strip_prefix("3.")?.parse::<usize>().ok());
        let column = minor.map_or(MINOR_VERSIONS, |minor| minor.min(MINOR_VERSIONS));
        self.0[usize::from(is_stream)][column].add(1);
    }

    /// Returns the call counters as (call type, client API version, count). Versions without any calls are left out,
    /// except for the version `unknown`, which is always included.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&'static str, String, u64)> {
        CALL_TYPES.into_iter().zip(&self.0).flat_map(|(kind, row)| {
            let counts = row.iter().map(Counter::get).enumerate();
            counts.filter_map(move |(minor, count)| match minor {
                MINOR_VERSIONS => Some((kind, "unknown".to_owned(), count)),
                _ => (count > 0).then(|| (kind, format!("3.{minor}"), count)),
            })
        })
    }
}
