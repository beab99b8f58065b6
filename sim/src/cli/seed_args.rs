//! The arguments that select seeds, and their division into shards.

use std::ops::RangeInclusive;

/// Arguments that select the seeds to run.
#[derive(Clone, Debug, Default, clap::Args)]
#[group(id = "seeds_given", multiple = true)]
pub(crate) struct SeedArgs {
    /// Runs only this seed
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Runs this inclusive range of seeds: 1..500 is 500 seeds
    #[arg(long, value_name = "A..B", value_parser = parse_seed_range)]
    pub(crate) seeds: Option<RangeInclusive<u64>>,
}

/// Maximum number of seeds per command. Without a limit, a typo could start a run that takes years.
pub(crate) const SEEDS_MAX: u64 = 10_000_000;

fn parse_seed_range(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (first, last) = text.split_once("..").unwrap_or((text, text));
    let number = |text: &str| {
        text.parse::<u64>()
            .map_err(|error| format!("\"{text}\": {error}"))
    };
    let (first, last) = (
        number(first)?,
        number(last.strip_prefix('=').unwrap_or(last))?,
    );
    if first > last {
        return Err(format!(
            "the first seed, {first}, is larger than the last seed, {last}"
        ));
    }
    if last - first >= SEEDS_MAX {
        return Err(format!("more than {SEEDS_MAX} seeds"));
    }
    Ok(first..=last)
}

impl SeedArgs {
    /// Returns the seeds given on the command line, or `None` if neither `--seed` nor `--seeds` was given.
    pub(crate) fn given(&self) -> Option<RangeInclusive<u64>> {
        self.seed
            .map(|seed| seed..=seed)
            .or_else(|| self.seeds.clone())
    }
}

/// One of several equal parts of a seed range, as given by `--shard I/N`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SeedShard {
    /// Number of this shard, starting at 1. The field `of` holds the total number of shards.
    number: u64,
    of: u64,
}

/// Evenly spaced sequence of seeds: a whole range, or one shard of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SeedSequence {
    first: u64,
    step: u64,
    pub(crate) count: usize,
}

impl SeedSequence {
    /// Returns the seeds in `seeds` that belong to `shard`, or all of `seeds` if `shard` is `None`. If there are n
    /// shards, each shard gets every n-th seed, so that all shards take about equally long to run.
    pub(crate) fn of(seeds: &RangeInclusive<u64>, shard: Option<SeedShard>) -> SeedSequence {
        let SeedShard { number, of } = shard.unwrap_or(SeedShard { number: 1, of: 1 });
        let all = (seeds.end() - seeds.start()).saturating_add(1);
        let count = all.saturating_sub(number - 1).div_ceil(of);
        SeedSequence {
            first: seeds.start().saturating_add(number - 1),
            step: of,
            count: usize::try_from(count).unwrap_or(usize::MAX),
        }
    }

    /// Returns the seed at the zero-based position `index`.
    pub(crate) fn at(self, index: usize) -> u64 {
        self.first + self.step * index as u64
    }
}

impl SeedShard {
    /// Whether the work item number `item`, counted from 1, belongs to this shard. Items are assigned to the shards
    /// round-robin.
    pub(crate) fn contains(self, item: u64) -> bool {
        (item - 1) % self.of == self.number - 1
    }
}

impl std::fmt::Display for SeedShard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-of-{}", self.number, self.of)
    }
}

pub(crate) fn parse_shard(text: &str) -> Result<SeedShard, String> {
    let parts = text.split_once('/');
    let number = |text: &str| text.parse::<u64>().ok();
    match parts.and_then(|(index, total)| Some((number(index)?, number(total)?))) {
        Some((number, of)) if 1 <= number && number <= of => Ok(SeedShard { number, of }),
        Some((number, of)) => Err(format!(
            "there is no shard {number} of {of}: in --shard I/N, I must be from 1 to N"
        )),
        None => Err("expected two numbers separated by /, such as 2/4".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_ranges_include_both_ends() {
        assert_eq!(parse_seed_range("1..500"), Ok(1..=500));
        assert_eq!(parse_seed_range("7..=9"), Ok(7..=9));
        assert_eq!(parse_seed_range("3..3"), Ok(3..=3));
        assert_eq!(
            parse_seed_range("5..4"),
            Err("the first seed, 5, is larger than the last seed, 4".to_owned())
        );
        assert_eq!(parse_seed_range("5"), Ok(5..=5));
        assert_eq!(
            parse_seed_range("a..4"),
            Err("\"a\": invalid digit found in string".to_owned())
        );
        assert_eq!(
            parse_seed_range("0..18446744073709551615"),
            Err("more than 10000000 seeds".to_owned())
        );
    }

    #[test]
    fn every_seed_is_in_exactly_one_shard() {
        for of in 1..=7 {
            let shards =
                (1..=of).map(|number| SeedSequence::of(&(5..=24), Some(SeedShard { number, of })));
            let seeds = shards.flat_map(|shard| (0..shard.count).map(move |index| shard.at(index)));
            let mut seeds: Vec<u64> = seeds.collect();
            seeds.sort_unstable();
            assert_eq!(seeds, Vec::from_iter(5..=24), "{of} shards");
        }
        let last_of_many = SeedShard { number: 9, of: 9 };
        assert_eq!(SeedSequence::of(&(1..=5), Some(last_of_many)).count, 0);
        assert_eq!(parse_shard("2/4"), Ok(SeedShard { number: 2, of: 4 }));
        for (wrong, why) in [
            (
                "0/4",
                "there is no shard 0 of 4: in --shard I/N, I must be from 1 to N",
            ),
            (
                "5/4",
                "there is no shard 5 of 4: in --shard I/N, I must be from 1 to N",
            ),
            (
                "1/0",
                "there is no shard 1 of 0: in --shard I/N, I must be from 1 to N",
            ),
            ("2", "expected two numbers separated by /, such as 2/4"),
            ("a/b", "expected two numbers separated by /, such as 2/4"),
        ] {
            assert_eq!(parse_shard(wrong), Err(why.to_owned()));
        }
    }
}
