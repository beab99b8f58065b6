//! Lets the nightly run give slow tests more inputs.

/// Returns `many` if the environment variable `GATEHOUSE_THOROUGH` is set, and `few` otherwise.
pub(crate) fn thorough<T>(few: T, many: T) -> T {
    std::env::var_os("GATEHOUSE_THOROUGH").map_or(few, |_| many)
}
