//! Simulates the time that work takes: TCP handshakes, sending bytes over a network link, and processing database rows.
//! In a simulation, this work takes no virtual time unless the test plan sets a cost for it. In the real build this
//! module compiles to nothing.

#[cfg(simulated)]
mod link;

#[cfg(not(simulated))]
pub(crate) use real::{charge_connect, charge_rows};
#[cfg(simulated)]
pub(crate) use simulated::{Socket, charge_connect, charge_rows, socket};
#[cfg(simulated)]
pub use simulated::{limit_bandwidth, set_connect_time, set_row_costs};

#[cfg(not(simulated))]
mod real {
    #[inline(always)]
    pub(crate) async fn charge_connect() {}

    #[inline(always)]
    pub(crate) async fn charge_rows(_member_id: u64, _rows: usize) {}
}

#[cfg(simulated)]
mod simulated {
    use super::link::{BandwidthLimitedStream, SimNetworkLink};
    use std::cell::{Cell, RefCell};
    use std::collections::BTreeMap;
    use std::net::IpAddr;
    use std::time::Duration;
    use tokio::net::TcpStream;

    /// A simulated TCP stream. Its incoming data is subject to the bandwidth limit between the two hosts.
    pub(crate) type Socket = BandwidthLimitedStream<TcpStream>;

    thread_local! {
        static LINKS: RefCell<BTreeMap<(IpAddr, IpAddr), SimNetworkLink>> = RefCell::default();
        static CONNECT_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
        static ROW_COSTS: RefCell<Vec<Duration>> = RefCell::default();
    }

    /// Limits the simulated bandwidth from host `from` to host `to`. The limit applies only to the current thread's
    /// simulation, and only to connections opened after this call.
    ///
    /// # Panics
    /// Panics if `bytes_per_second` is 0.
    pub fn limit_bandwidth(from: IpAddr, to: IpAddr, bytes_per_second: u64) {
        LINKS.with_borrow_mut(|links| {
            links.insert((from, to), SimNetworkLink::new(bytes_per_second))
        });
    }

    /// Sets the duration of every TCP handshake. By default, the simulated network completes a handshake immediately.
    pub fn set_connect_time(time: Duration) {
        CONNECT_TIME.set(time);
    }

    /// Simulates the time that a TCP handshake takes, by sleeping for the configured duration.
    pub(crate) async fn charge_connect() {
        let time = CONNECT_TIME.get();
        if !time.is_zero() {
            tokio::time::sleep(time).await;
        }
    }

    /// Sets the simulated CPU time that each member needs per database row. `costs[0]` applies to member 1, `costs[1]`
    /// to member 2, and so on. If there are more members than costs, the list repeats.
    pub fn set_row_costs(costs: Vec<Duration>) {
        ROW_COSTS.set(costs);
    }

    pub(crate) fn socket(stream: TcpStream) -> Socket {
        let ends = stream.peer_addr().ok().zip(stream.local_addr().ok());
        let link = ends.and_then(|(from, to)| {
            LINKS.with_borrow(|links| links.get(&(from.ip(), to.ip())).cloned())
        });
        BandwidthLimitedStream::new(stream, link)
    }

    /// Sleeps for the simulated CPU time that the member needs to process `rows` database rows.
    pub(crate) async fn charge_rows(member_id: u64, rows: usize) {
        let per_row = ROW_COSTS.with_borrow(|costs| {
            let position = member_id.wrapping_sub(1).checked_rem(costs.len() as u64)?;
            costs.get(usize::try_from(position).ok()?).copied()
        });
        let rows = u32::try_from(rows).unwrap_or(u32::MAX);
        let time = per_row.unwrap_or_default().saturating_mul(rows);
        if !time.is_zero() {
            tokio::time::sleep(time).await;
        }
    }
}
