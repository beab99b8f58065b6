//! Fingerprints (128-bit hashes) of the model's state. The fingerprint of a state is the XOR of the fingerprints of its
//! parts, so a change rehashes only the part that it touches (Zobrist hashing).

use xxhash_rust::xxh3::xxh3_128;

/// Computes the 128-bit hash of one item of the model's state, such as a user or a key. The input is a name for the
/// kind of item, followed by the item's fields in a fixed order.
pub(crate) struct FingerprintHasher(Vec<u8>);

impl FingerprintHasher {
    /// Creates a hasher for one item of the state. `kind` names the type of the item, so that items of different types
    /// get different hashes.
    pub(crate) fn of(kind: &str) -> FingerprintHasher {
        let mut hasher = FingerprintHasher(Vec::with_capacity(64));
        hasher.text(kind);
        hasher
    }

    /// Adds a string to the input of the hash. The string's length is added first, so that `"ab", "c"` and `"a", "bc"`
    /// give different inputs.
    pub(crate) fn text(&mut self, text: &str) {
        self.number(text.len() as u64);
        self.0.extend_from_slice(text.as_bytes());
    }

    pub(crate) fn number(&mut self, number: u64) {
        self.0.extend_from_slice(&number.to_le_bytes());
    }

    /// Returns the 128-bit hash of the fields added so far.
    pub(crate) fn finish(&self) -> u128 {
        xxh3_128(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use crate::model::ReferenceModel;
    use crate::record::{Grant, GrantKind, Op};
    use crate::text::Text;

    fn after(ops: &[Op]) -> ReferenceModel {
        let mut model = ReferenceModel::default();
        for (index, op) in (1..).zip(ops) {
            model.perform(index, op);
        }
        model
    }

    fn fingerprint(model: &ReferenceModel) -> u128 {
        model.accounts().fingerprint() ^ model.keys().fingerprint()
    }

    fn put(key: &str, value: &str) -> Op {
        Op::put(key, value)
    }

    fn grant(key: &str) -> Op {
        Op::GrantPermission {
            role: "r".into(),
            grant: Grant {
                kind: GrantKind::Read,
                key: key.into(),
                range_end: Text::default(),
            },
        }
    }

    #[test]
    fn state_hashes_are_equal_only_if_the_states_are_equivalent() {
        let role = || Op::RoleAdd { role: "r".into() };
        let user = |password: &str| Op::UserAdd {
            user: "u".into(),
            password: password.into(),
        };
        let gone = || Op::UserDelete { user: "u".into() };
        let states = [
            after(&[]),
            after(&[role()]),
            after(&[user("p")]),
            after(&[user("q")]),
            after(&[role(), user("p")]),
            after(&[role(), grant("a"), grant("b")]),
            after(&[role(), grant("a")]),
            after(&[user("p"), gone(), user("p")]),
            after(&[put("a", "1")]),
            after(&[put("a", "1"), put("b", "1")]),
            after(&[put("b", "1"), put("a", "1")]),
            after(&[put("a", "1"), put("a", "1")]),
        ];
        for (one, state) in states.iter().enumerate() {
            for (other, another) in states.iter().enumerate() {
                let equal = fingerprint(state) == fingerprint(another);
                assert_eq!(equal, one == other, "{one} {other}");
            }
        }
        let another_epoch = after(&[user("p"), role()]);
        assert_eq!(fingerprint(&another_epoch), fingerprint(&states[4]));
        let swapped = after(&[role(), grant("b"), grant("a")]);
        assert_eq!(fingerprint(&swapped), fingerprint(&states[5]));
        let mut readded = after(&[role(), grant("a"), grant("b")]);
        readded.perform(9, &grant("b"));
        assert_ne!(
            fingerprint(&readded),
            fingerprint(&states[5]),
            "auth revision"
        );
    }

    #[test]
    fn changing_a_cloned_model_does_not_affect_the_original() {
        let original = after(&[put("a", "1")]);
        let before = fingerprint(&original);
        let mut clone = original.clone();
        clone.perform(2, &put("a", "2"));
        assert_ne!(fingerprint(&clone), before);
        assert_eq!(fingerprint(&original), before);
        assert_eq!(original.keys().pair("a").map(|pair| pair.version), Some(1));
    }
}
