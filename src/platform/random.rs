//! Randomness from the operating system. In a simulation, the runtime derives it from the seed.

/// Returns `N` random bytes that are suitable for secrets.
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)
        .expect("the operating system's random number generator is always available");
    bytes
}

/// Returns a random `u64`, for identifiers that must not repeat.
pub fn random_u64() -> u64 {
    u64::from_le_bytes(random_bytes())
}

/// Returns `N` random bytes that decide a delay. In the simulator, each machine has a stream for each `purpose`, so that
/// other draws do not change the delay. Not for secrets.
#[cfg_attr(
    not(simulated),
    expect(unused_variables, reason = "only simulations have streams")
)]
pub fn timing_bytes<const N: usize>(purpose: std::fmt::Arguments<'_>) -> [u8; N] {
    #[cfg(simulated)]
    if let Some(mut rng) = super::random_streams::next(purpose) {
        return std::array::from_fn(|_| rng.next().to_le_bytes()[0]);
    }
    random_bytes()
}
