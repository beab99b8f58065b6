//! Simulates the time that work takes: sending bytes over a network link, and processing database rows.
//! In a simulation, this work takes no virtual time unless the test plan sets a cost for it. A plan can also
//! lower the member's limits. In the real build this module compiles to nothing.

#[cfg(simulated)]
mod link;

#[cfg(not(simulated))]
pub(crate) use real::{charge_apply, charge_reads, charge_rows, scaled, wait_for_reads};
#[cfg(simulated)]
pub(crate) use simulated::{
    Socket, charge_apply, charge_reads, charge_rows, password_speedup, scaled, socket,
    wait_for_reads,
};
#[cfg(simulated)]
pub use simulated::{
    limit_bandwidth, observe_apply_costs, scale_limits, set_read_cost, set_row_costs,
    speed_up_passwords,
};

#[cfg(not(simulated))]
mod real {
    #[inline(always)]
    pub(crate) async fn charge_rows(_member_id: u64, _rows: usize) {}

    #[inline(always)]
    pub(crate) async fn charge_apply(_member_id: u64, _rows: usize) {}

    #[inline(always)]
    pub(crate) fn charge_reads(_member_id: u64, _rows: usize) {}

    #[inline(always)]
    pub(crate) async fn wait_for_reads(_member_id: u64) {}

    #[inline(always)]
    pub(crate) fn scaled(limit: usize) -> usize {
        limit
    }
}

#[cfg(simulated)]
mod simulated {
    use super::link::{BandwidthLimitedStream, SimNetworkLink};
    use crate::platform::links::LinkStream;
    use std::cell::{Cell, RefCell};
    use std::collections::BTreeMap;
    use std::net::IpAddr;
    use std::time::Duration;
    use tokio::time::Instant;

    /// A simulated TCP stream. Its incoming data is subject to the bandwidth limit between the two hosts.
    pub(crate) type Socket = BandwidthLimitedStream<LinkStream>;

    type CostObserver = Box<dyn Fn(u64, Duration)>;

    thread_local! {
        static APPLY_OBSERVER: RefCell<Option<CostObserver>> = RefCell::default();
        static LINKS: RefCell<BTreeMap<(IpAddr, IpAddr), SimNetworkLink>> = RefCell::default();
        static ROW_COSTS: RefCell<Vec<Duration>> = RefCell::default();
        static READ_COST: Cell<Duration> = const { Cell::new(Duration::ZERO) };
        static READING_UNTIL: RefCell<BTreeMap<u64, Instant>> = RefCell::default();
        static PASSWORD_SPEEDUP: Cell<u32> = const { Cell::new(1) };
        static LIMIT_DIVISOR: Cell<usize> = const { Cell::new(1) };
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

    /// Sets the simulated CPU time that each member needs per database row. `costs[0]` applies to member 1, `costs[1]`
    /// to member 2, and so on. If there are more members than costs, the list repeats.
    pub fn set_row_costs(costs: Vec<Duration>) {
        ROW_COSTS.set(costs);
    }

    /// Sets the simulated CPU time of reading one row for a client. Reads occupy the processor that the member's event
    /// loop needs too.
    pub fn set_read_cost(cost: Duration) {
        READ_COST.set(cost);
    }

    /// Occupies the member's processor for the time that reading `rows` rows takes, after all earlier reads.
    pub(crate) fn charge_reads(member_id: u64, rows: usize) {
        let rows = u32::try_from(rows).unwrap_or(u32::MAX);
        let time = READ_COST.get().saturating_mul(rows);
        if !time.is_zero() {
            let now = Instant::now();
            READING_UNTIL.with_borrow_mut(|members| {
                let until = members.entry(member_id).or_insert(now);
                *until = now.max(*until) + time;
            });
        }
    }

    /// Sleeps until the member's processor has finished the reads that were charged before this call.
    pub(crate) async fn wait_for_reads(member_id: u64) {
        let until = READING_UNTIL.with_borrow(|members| members.get(&member_id).copied());
        let left = until.map(|until| until.saturating_duration_since(Instant::now()));
        if let Some(left) = left.filter(|left| !left.is_zero()) {
            tokio::time::sleep(left).await;
        }
    }

    /// Divides the time of a password check by `factor`, as a lower bcrypt cost would.
    pub fn speed_up_passwords(factor: u32) {
        PASSWORD_SPEEDUP.set(factor.max(1));
    }

    pub(crate) fn password_speedup() -> u32 {
        PASSWORD_SPEEDUP.get()
    }

    /// Divides the large limits of members that start after this call by `divisor`, so that few calls reach them.
    pub fn scale_limits(divisor: usize) {
        LIMIT_DIVISOR.set(divisor.max(1));
    }

    /// Returns the value that `limit` has in this simulation.
    pub(crate) fn scaled(limit: usize) -> usize {
        limit.div_ceil(LIMIT_DIVISOR.get())
    }

    pub(crate) fn socket(stream: LinkStream) -> Socket {
        let (to, from) = stream.addresses();
        let link = LINKS.with_borrow(|links| links.get(&(from.ip(), to.ip())).cloned());
        BandwidthLimitedStream::new(stream, link)
    }

    /// Calls `observer` with the member's id and the CPU time whenever a member is charged for entries or a snapshot.
    pub fn observe_apply_costs(observer: impl Fn(u64, Duration) + 'static) {
        APPLY_OBSERVER.set(Some(Box::new(observer)));
    }

    /// Like [`charge_rows`], for log entries or a snapshot. The member cannot split that work, unlike maintenance.
    pub(crate) async fn charge_apply(member_id: u64, rows: usize) {
        let time = row_time(member_id, rows);
        if !time.is_zero() {
            APPLY_OBSERVER.with_borrow(|it| it.iter().for_each(|notify| notify(member_id, time)));
            tokio::time::sleep(time).await;
        }
    }

    /// Sleeps for the simulated CPU time that the member needs to process `rows` database rows.
    pub(crate) async fn charge_rows(member_id: u64, rows: usize) {
        let time = row_time(member_id, rows);
        if !time.is_zero() {
            tokio::time::sleep(time).await;
        }
    }

    fn row_time(member_id: u64, rows: usize) -> Duration {
        let per_row = ROW_COSTS.with_borrow(|costs| {
            let position = member_id.wrapping_sub(1).checked_rem(costs.len() as u64)?;
            costs.get(usize::try_from(position).ok()?).copied()
        });
        let rows = u32::try_from(rows).unwrap_or(u32::MAX);
        per_row.unwrap_or_default().saturating_mul(rows)
    }
}
