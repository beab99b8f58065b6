//! The seeds of a plan. In its file, a seed above 2^63 - 1 is written as a string, because TOML has no larger integers.

use super::Plan;
use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt::{self, Formatter};

struct TomlSeed(u64);

impl Serialize for TomlSeed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match i64::try_from(self.0) {
            Ok(seed) => serializer.serialize_i64(seed),
            Err(_) => serializer.collect_str(&self.0),
        }
    }
}

impl<'de> Deserialize<'de> for TomlSeed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TomlSeed, D::Error> {
        deserializer.deserialize_any(TomlSeedVisitor).map(TomlSeed)
    }
}

struct TomlSeedVisitor;

impl Visitor<'_> for TomlSeedVisitor {
    type Value = u64;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "a seed from 0 to {}", u64::MAX)
    }

    fn visit_u64<E: Error>(self, seed: u64) -> Result<u64, E> {
        Ok(seed)
    }

    fn visit_i64<E: Error>(self, seed: i64) -> Result<u64, E> {
        u64::try_from(seed).map_err(|_| E::invalid_value(Unexpected::Signed(seed), &self))
    }

    fn visit_str<E: Error>(self, seed: &str) -> Result<u64, E> {
        seed.parse()
            .map_err(|_| E::invalid_value(Unexpected::Str(seed), &self))
    }
}

pub(super) fn serialize<S: Serializer>(seeds: &[u64], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(seeds.iter().copied().map(TomlSeed))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<u64>, D::Error> {
    let seeds = Vec::<TomlSeed>::deserialize(deserializer)?;
    Ok(seeds.into_iter().map(|seed| seed.0).collect())
}

impl Plan {
    /// Returns the first of the plan's seeds, or 1 if it lists none.
    pub fn first_seed(&self) -> u64 {
        self.seeds.first().copied().unwrap_or(1)
    }
}
