//! Seeded random number generators, one for each purpose. Because each purpose has its own sequence, a change in one
//! place (one more fault, one step fewer) does not shift the random numbers used elsewhere.
//!
//! Task scheduling and secrets use the simulated runtime's own generator, which is seeded with the run's seed. Links and
//! the members' timers have streams in `gatehouse::platform`. All other choices come from the generators in this module.

use std::cell::Cell;

thread_local! {
    static BRANCH_KEY: Cell<u64> = const { Cell::new(0) };
}

/// Mixes `key` into all further random numbers that any [`Rng`] on the current thread generates. The simulator calls
/// this in the middle of a run, to make the rest of the run differ from other runs with the same seed.
pub fn rekey_generators(key: u64) {
    BRANCH_KEY.set(key);
}

/// The purpose of a random number generator. Each purpose gets an independent sequence of numbers from the same seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RngPurpose {
    /// Random numbers that decide when faults happen and which members they hit.
    Faults,
    /// Random numbers that decide the choices and the timing of one client. The `u64` is the client's number.
    Client(u64),
    /// Random numbers that decide the lengths of the delays that the simulator injects at named points in the server's
    /// code.
    Windows,
    /// Unused: each connection has its own stream.
    Links,
    /// Random numbers that decide which messages between members are lost, duplicated or delayed.
    Messages,
    /// Random numbers that decide the state of one member's disk after a crash. The `u64` is the member's number.
    Disk(u64),
    /// Random numbers that decide the content of one part of a generated plan, such as its faults. The `u64` identifies
    /// both the fuzzing profile and the part.
    Plan(u64),
    /// Random numbers that decide the CPU speed of each member.
    Processors,
    /// Random numbers that decide when each member's JWT key files change.
    KeyRotation,
    /// Random numbers that decide the formats of JWT keys and tokens.
    KeyFormats,
    /// Random numbers that decide the members and requests of the checks at the end of a run.
    ExtraChecks,
    /// Random numbers that decide the flags and steps of a sequence.
    Sequence,
    /// Random numbers that decide one stall of etcd. The `u64` identifies its site and its pass.
    Stall(u64),
}

impl RngPurpose {
    /// Returns the constant that is mixed into the seed, so that each purpose gets a different sequence of numbers.
    fn salt(self) -> u64 {
        match self {
            RngPurpose::Faults => 0x6661_756c_7473,
            RngPurpose::Client(client) => mix(0x0077_6f72_6b6c_6f61 ^ mix(client)),
            RngPurpose::Windows => 0x0077_696e_646f_7773,
            RngPurpose::Processors => 0x6370_7573,
            RngPurpose::KeyRotation => 0x6b65_7973,
            RngPurpose::KeyFormats => 0x666f_726d,
            RngPurpose::ExtraChecks => 0x6368_6563_6b73,
            RngPurpose::Sequence => 0x7365_7175,
            RngPurpose::Stall(site) => mix(0x0073_7461_6c6c ^ mix(site)),
            RngPurpose::Links => 0x006c_696e_6b73,
            RngPurpose::Messages => 0x006d_6573_7361_6765,
            RngPurpose::Disk(member) => mix(0x6469_736b ^ mix(member)),
            RngPurpose::Plan(part) => mix(0x706c_616e ^ mix(part)),
        }
    }
}

/// A small deterministic random number generator (SplitMix64). The algorithm must not change, because every stored seed
/// would then produce a different run.
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    /// Creates the generator for `purpose` from `seed`.
    pub fn new(seed: u64, purpose: RngPurpose) -> Rng {
        Rng(mix(seed) ^ mix(purpose.salt()))
    }

    /// Returns an independent generator for the part of this one's purpose that `name` identifies.
    #[must_use]
    pub fn named(self, name: &str) -> Rng {
        Rng(name
            .bytes()
            .fold(self.0, |state, byte| mix(state ^ u64::from(byte))))
    }

    /// Returns the next 64 random bits.
    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix(self.0 ^ BRANCH_KEY.get())
    }

    /// Returns a random number from `low` to `high` inclusive, or `low` if `low` is greater than `high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        match high.checked_sub(low) {
            None | Some(0) => low,
            Some(u64::MAX) => self.draw(),
            // The modulo bias is below 2^-40 for every range that a plan can specify.
            Some(width) => low + self.draw() % (width + 1),
        }
    }

    /// Returns a number from `low` to `high` inclusive, both positive. Each number of binary digits is equally likely.
    pub(crate) fn logarithmic(&mut self, low: u64, high: u64) -> u64 {
        let least = 1_u64 << self.between(low.ilog2().into(), high.ilog2().into());
        self.between(least.max(low), (least | (least - 1)).min(high))
    }

    /// Returns a random element of `choices`, which must not be empty.
    pub fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        *self.pick(choices).expect("choices must not be empty")
    }

    /// Returns a random number from `low` to `high` inclusive as an `i64`, the integer type of etcd's requests.
    pub(crate) fn between_i64(&mut self, low: u32, high: u32) -> i64 {
        self.between(low.into(), high.into()).cast_signed()
    }

    /// Returns `true` with the given probability, which ranges from 0 to 1.
    pub fn chance(&mut self, probability: f64) -> bool {
        #[expect(
            clippy::cast_precision_loss,
            reason = "53 random bits fit a double exactly"
        )]
        let unit = (self.draw() >> 11) as f64 / (1_u64 << 53) as f64;
        unit < probability
    }

    /// Returns a random element of `choices`, or `None` if the slice is empty.
    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> Option<&'a T> {
        let last = choices.len().checked_sub(1)? as u64;
        let at = self.between(0, last);
        choices.get(usize::try_from(at).expect("a slice index fits in usize"))
    }
}

/// SplitMix64's finaliser: every input bit affects every output bit.
fn mix(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rng_purpose_gets_different_numbers_from_the_same_seed() {
        let first = |purpose| Rng::new(7, purpose).draw();
        let draws = [
            first(RngPurpose::Faults),
            first(RngPurpose::Windows),
            first(RngPurpose::Links),
            first(RngPurpose::Client(1)),
            first(RngPurpose::Client(2)),
            first(RngPurpose::Disk(1)),
            first(RngPurpose::Disk(2)),
            first(RngPurpose::Plan(1)),
            first(RngPurpose::Plan(2)),
        ];
        let distinct: std::collections::BTreeSet<u64> = draws.into_iter().collect();
        assert_eq!(distinct.len(), draws.len());
    }

    #[test]
    fn rng_output_for_a_fixed_seed_never_changes() {
        let mut rng = Rng::new(1, RngPurpose::Faults);
        let draws = [
            rng.draw(),
            rng.draw(),
            rng.between(10, 20),
            rng.between(5, 5),
        ];
        assert_eq!(
            draws,
            [1_916_409_566_651_768_003, 10_844_208_349_968_039_254, 20, 5]
        );
    }

    #[test]
    fn rng_between_can_return_both_of_its_bounds() {
        let mut rng = Rng::new(3, RngPurpose::Windows);
        let seen: std::collections::BTreeSet<u64> = (0..200).map(|_| rng.between(4, 6)).collect();
        assert_eq!(seen.into_iter().collect::<Vec<_>>(), [4, 5, 6]);
        assert_eq!((rng.between(9, 3), rng.pick::<u8>(&[])), (9, None));
        assert!(rng.chance(1.0));
        assert!(!rng.chance(0.0));
    }
}
