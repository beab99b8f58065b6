//! The checks of a history without a log.

pub(crate) mod order;

#[cfg(test)]
mod tests;
