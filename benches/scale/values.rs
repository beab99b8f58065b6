//! Writes 2 KiB values, 100 per transaction, and measures the write rate, the disk use and the restart time.

use crate::server::MeasuredServer;
use std::time::Duration;

/// Store sizes to measure, as numbers of keys. The benchmark fills a single store up to each size in turn. The largest
/// size is a gigabyte of data.
const SIZES: [usize; 2] = [200_000, 500_000];

const VALUE_BYTES: usize = 2 << 10;

/// Time to wait before measuring the disk use, so that the server can finish its background work.
const SETTLE_TIME: Duration = Duration::from_secs(10);

pub(crate) fn measure() {
    println!(
        "{:<10} {:>9} {:>12} {:>12} {:>12}",
        "server", "keys", "keys/s", "disk MiB", "restart s"
    );
    for mut server in MeasuredServer::start_both() {
        let mut before = 0;
        for size in SIZES {
            let runtime = tokio::runtime::Runtime::new().unwrap();
            let took = runtime.block_on(server.fill(before..size, VALUE_BYTES));
            let rate = (size - before) as f64 / took.as_secs_f64();
            before = size;
            std::thread::sleep(SETTLE_TIME);
            let disk = server.disk_bytes() >> 20;
            let restart = server.restart().as_secs_f64();
            let name = server.name();
            println!("{name:<10} {size:>9} {rate:>12.0} {disk:>12} {restart:>12.1}");
        }
    }
}
