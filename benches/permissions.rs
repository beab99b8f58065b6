//! Compares the cost of a permission check for a user with few granted ranges and a user with many: `cargo bench-real
//! --features criterion --bench permissions`. Fails if many ranges cost more than three times as much as few.

use criterion::{BenchmarkId, Criterion};
use gatehouse::internal::state::{
    Caller, CallerIdentity, Credential, KeyAndRangeEnd, Permission, PermissionKind,
    PersistedStateRecords, Range, State, StateMeta, UserRecord,
};
use std::collections::BTreeMap;
use std::hint::black_box;
use std::process::ExitCode;
use std::time::Instant;

/// Number of key ranges on which the user has permissions in the smaller of the two benchmark cases.
const FEW_RANGES: usize = 10;
const MANY_RANGES: usize = 10_000;

/// Maximum factor by which a permission check may slow down when the number of key ranges granted to the user grows
/// from [`FEW_RANGES`] to [`MANY_RANGES`].
const RATIO_MAX: f64 = 3.0;

/// Number of permission checks per measurement. The number is large enough that the checks hit many key ranges, instead
/// of repeating one cached lookup. It is also small enough that some measurements finish before the operating system
/// preempts the thread.
const CHECKS: usize = 2_000;

/// Number of measurements. The minimum is reported, because other load on the machine can only make a measurement
/// slower.
const ROUNDS: usize = 1_000;

/// Input of the permission benchmark. It holds an auth state and the Range requests whose permissions are checked. In
/// the auth state, the user `alice` has permissions on key ranges that do not overlap.
struct PermissionFixture {
    state: State,
    caller: Caller,
    requests: Vec<Range>,
}

impl PermissionFixture {
    fn new(ranges: usize) -> PermissionFixture {
        let range = |at: usize| KeyAndRangeEnd {
            key: format!("/tenants/{at:06}/").into(),
            range_end: format!("/tenants/{at:06}0").into(),
        };
        let grant = |at| Permission {
            kind: PermissionKind::ReadWrite,
            range: range(at),
        };
        let user = UserRecord {
            roles: ["tenants".into()].into_iter().collect(),
            ..UserRecord::default()
        };
        let image = PersistedStateRecords {
            meta: StateMeta {
                auth_enabled: true,
                ..StateMeta::default()
            },
            users: BTreeMap::from([("alice".into(), user)]),
            roles: BTreeMap::from([("tenants".into(), (0..ranges).map(grant).collect())]),
            ..PersistedStateRecords::default()
        };
        // The stride is coprime with the number of ranges, so the requests visit the ranges in a scattered order.
        let request = |at: usize| Range {
            range: range(at * 7919 % ranges),
            ..Range::default()
        };
        PermissionFixture {
            state: State::restore(image),
            caller: Caller {
                identity: CallerIdentity::User("alice".into(), Credential::Certificate),
                auth_revision: 0,
            },
            requests: (0..CHECKS).map(request).collect(),
        }
    }

    /// Checks the permission for each request once.
    fn check_all(&self) {
        for request in &self.requests {
            let result = self.state.permit_range(&self.caller, black_box(request));
            assert!(result.is_ok(), "alice is granted every requested range");
        }
    }

    /// Returns the mean duration of one permission check, in nanoseconds.
    #[expect(
        clippy::cast_precision_loss,
        reason = "the count is small enough for an f64"
    )]
    fn measure(&self) -> f64 {
        let start = Instant::now();
        self.check_all();
        start.elapsed().as_secs_f64() * 1e9 / CHECKS as f64
    }
}

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn main() -> ExitCode {
    let fixtures = [FEW_RANGES, MANY_RANGES].map(PermissionFixture::new);
    let mut criterion = Criterion::default().configure_from_args();
    let mut group = criterion.benchmark_group("2,000 permission checks");
    for (ranges, fixture) in [FEW_RANGES, MANY_RANGES].into_iter().zip(&fixtures) {
        let id = BenchmarkId::new("ranges", ranges);
        group.bench_function(id, |bencher| bencher.iter(|| fixture.check_all()));
    }
    group.finish();
    // Alternate between the two cases, so that other load on the machine affects both equally.
    let (mut few, mut many) = (f64::INFINITY, f64::INFINITY);
    for _ in 0..ROUNDS {
        few = few.min(fixtures[0].measure());
        many = many.min(fixtures[1].measure());
    }
    let ratio = many / few;
    println!(
        "one check takes {few:.0} ns with {FEW_RANGES} ranges and {many:.0} ns with {MANY_RANGES} ranges: ratio \
         {ratio:.2} (at most {RATIO_MAX})"
    );
    if ratio > RATIO_MAX {
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
