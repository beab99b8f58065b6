//! Runs the body of a test in its own simulation.

use super::syscall_shim;
use madsim::Config;
use madsim::runtime::Runtime;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Virtual time after which a test counts as hung.
const TIME_LIMIT: Duration = Duration::from_secs(3_600);

/// The future of a test, as a boxed trait object. If each test had its own future type, the generic code of the
/// simulated runtime would be compiled once per test.
type TestFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Runs `test` in a new simulation and returns its result. Each simulation runs on a fresh thread, because an earlier
/// simulation leaves thread-local state behind.
///
/// If `machine` is given, the test runs on a simulated node with that name and IP address. Otherwise it runs on the
/// simulator's main node, which has no address.
pub(crate) fn simulate<T, Fut>(
    seed: u64,
    config: Config,
    machine: Option<(&str, &str)>,
    test: impl FnOnce() -> Fut + Send + 'static,
) -> T
where
    T: Send + 'static,
    Fut: Future<Output = T> + Send + 'static,
{
    let slot = Arc::new(Mutex::new(None));
    let slot_for_test = Arc::clone(&slot);
    let test = move || -> TestFuture {
        let test = test();
        Box::pin(async move {
            let result = test.await;
            *slot_for_test.lock().unwrap() = Some(result);
        })
    };
    run_on_new_thread(seed, config, machine, Box::new(test));
    let result = slot.lock().unwrap().take();
    result.expect("a finished test has stored its result")
}

fn run_on_new_thread(
    seed: u64,
    config: Config,
    machine: Option<(&str, &str)>,
    test: Box<dyn FnOnce() -> TestFuture + Send>,
) {
    syscall_shim::install();
    let machine = machine.map(|(name, ip)| (name.to_owned(), ip.parse().unwrap()));
    let simulation = std::thread::spawn(move || {
        let mut runtime = Runtime::with_seed_and_config(seed, config);
        runtime.set_time_limit(TIME_LIMIT);
        if let Some((name, ip)) = machine {
            let machine = runtime.create_node().name(name).ip(ip).build();
            runtime.block_on(async move { machine.spawn(test()).await.unwrap() });
        } else {
            runtime.block_on(async move { test().await });
        }
    });
    if let Err(panic) = simulation.join() {
        eprintln!("seed {seed} failed");
        std::panic::resume_unwind(panic);
    }
}
