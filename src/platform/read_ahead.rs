//! A two-stage producer-consumer pipeline, for example to read one large file while writing another.

/// Maximum number of items that the producer may queue for the consumer.
#[cfg(not(simulated))]
const QUEUED_ITEMS_MAX: usize = 4;

/// Calls `read` repeatedly to produce items, and passes each item to `take`. Stops when `read` returns `None` or when
/// `take` fails.
///
/// In the real build, `read` runs on its own thread and stays a few items ahead of `take`. A simulation has only one
/// thread, so there `read` and `take` are called in turn.
///
/// # Errors
/// Returns the first error of `take`.
pub fn read_ahead<T: Send, E>(
    mut read: impl FnMut() -> Option<T> + Send,
    mut take: impl FnMut(T) -> Result<(), E>,
) -> Result<(), E> {
    #[cfg(not(simulated))]
    {
        std::thread::scope(|threads| {
            let (sender, receiver) = std::sync::mpsc::sync_channel(QUEUED_ITEMS_MAX);
            threads.spawn(move || {
                while let Some(read) = read() {
                    if sender.send(read).is_err() {
                        break; // The consumer has stopped.
                    }
                }
            });
            for read in receiver {
                take(read)?;
            }
            Ok(())
        })
    }
    #[cfg(simulated)]
    {
        while let Some(read) = read() {
            take(read)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_ahead_delivers_items_in_order_until_the_consumer_fails() {
        let mut numbers = 0..1_000;
        let mut taken = Vec::new();
        let all = read_ahead(
            || numbers.next(),
            |number| {
                taken.push(number);
                Ok::<_, ()>(())
            },
        );
        assert_eq!((all, taken), (Ok(()), (0..1_000).collect()));
        let stopped = read_ahead(|| Some(1), |_| Err("enough"));
        assert_eq!(stopped, Err("enough"));
    }
}
