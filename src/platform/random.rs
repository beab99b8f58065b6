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
