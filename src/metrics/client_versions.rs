//! Counts of gRPC calls by the API version that the client names. A client can send any text as its version, so only a
//! fixed set of versions gets its own counter.

use super::Counter;

/// Number of minor versions of etcd 3 that are counted separately, starting with 3.0.
const MINOR_VERSIONS: usize = 32;

/// Values of the label `type`, in the order of the rows of [`ClientVersionCounts`].
const CALL_TYPES: [&str; 2] = ["unary", "stream"];

/// Call counters, with one row for each call type. A row has one counter for each minor version, followed by one for
/// all other clients.
#[derive(Debug)]
pub(crate) struct ClientVersionCounts([[Counter; MINOR_VERSIONS + 1]; CALL_TYPES.len()]);

impl Default for ClientVersionCounts {
    fn default() -> ClientVersionCounts {
        ClientVersionCounts(CALL_TYPES.map(|_| std::array::from_fn(|_| Counter::default())))
    }
}

impl ClientVersionCounts {
    /// Counts one call by a client that names `version`, such as `3.6`.
    pub(crate) fn count(&self, is_stream: bool, version: Option<&str>) {
        let minor = version.and_then(|version| version.strip_prefix("3.")?.parse::<usize>().ok());
        let column = minor.map_or(MINOR_VERSIONS, |minor| minor.min(MINOR_VERSIONS));
        self.0[usize::from(is_stream)][column].add(1);
    }

    /// Returns the call type, the version and the count for `unknown` and for each version that has made a call.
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
