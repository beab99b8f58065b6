//! The comparisons of transactions.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// One comparison of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "SerialisedCompare", into = "SerialisedCompare")]
pub struct Compare {
    /// The key that the comparison tests. If the comparison tests a range of keys, this is the first key of the range.
    pub key: Text,
    /// End of the range, or empty for a single key. Every key in the range must satisfy the comparison.
    pub range_end: Text,
    /// The relation that must hold.
    pub operator: CompareOperatorKind,
    /// The field of the key to test, and the value with which it is compared.
    pub operand: CompareTargetValue,
}

/// The operand of a transaction comparison. The variant selects the field of the key to test, and holds the value with
/// which that field is compared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CompareTargetValue {
    /// Compares the key's value with this text.
    Value(Text),
    /// Compares the key's version with this number. The version is the number of puts since the key was created. A key
    /// that does not exist has version 0.
    Version(i64),
    /// Compares the key's mod revision, which is the revision of its last put, with this number.
    ModRevision(i64),
    /// Compares the key's create revision with this number. A key that does not exist has the create revision 0.
    CreateRevision(i64),
    /// Compares the id of the key's lease with this number. A key without a lease has the lease id 0.
    Lease(i64),
}

/// Operator of a transaction comparison, such as "equals" or "greater than". The key's field is on the left of the
/// operator, and the operand is on the right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompareOperatorKind {
    /// The tested field of the key is equal to the operand.
    Equals,
    /// The tested field of the key is not equal to the operand.
    Differs,
    /// The tested field of the key is greater than the operand.
    Greater,
    /// The tested field of the key is less than the operand.
    Less,
}

impl Compare {
    /// Creates a comparison that holds if a field of `key` equals `operand`.
    pub fn equals(key: impl Into<Text>, operand: CompareTargetValue) -> Compare {
        Compare {
            key: key.into(),
            range_end: Text::default(),
            operator: CompareOperatorKind::Equals,
            operand,
        }
    }
}

/// Serialised form of a [`Compare`]. Exactly one of the fields `equals`, `differs`, `greater` and `less` is set. The
/// name of that field gives the comparison's operator, and its value gives the operand.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SerialisedCompare {
    key: Text,
    #[serde(default, skip_serializing_if = "Text::is_empty")]
    range_end: Text,
    #[serde(skip_serializing_if = "Option::is_none")]
    equals: Option<CompareTargetValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    differs: Option<CompareTargetValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    greater: Option<CompareTargetValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    less: Option<CompareTargetValue>,
}

impl TryFrom<SerialisedCompare> for Compare {
    type Error = &'static str;

    fn try_from(written: SerialisedCompare) -> Result<Compare, Self::Error> {
        let (operator, operand) = match (
            written.equals,
            written.differs,
            written.greater,
            written.less,
        ) {
            (Some(operand), None, None, None) => (CompareOperatorKind::Equals, operand),
            (None, Some(operand), None, None) => (CompareOperatorKind::Differs, operand),
            (None, None, Some(operand), None) => (CompareOperatorKind::Greater, operand),
            (None, None, None, Some(operand)) => (CompareOperatorKind::Less, operand),
            _ => {
                return Err(
                    "a transaction comparison must have exactly one of `equals`, `differs`, `greater` and `less`",
                );
            }
        };
        Ok(Compare {
            key: written.key,
            range_end: written.range_end,
            operator,
            operand,
        })
    }
}

impl From<Compare> for SerialisedCompare {
    fn from(compare: Compare) -> SerialisedCompare {
        let operand_for = |field| (compare.operator == field).then(|| compare.operand.clone());
        SerialisedCompare {
            key: compare.key.clone(),
            range_end: compare.range_end.clone(),
            equals: operand_for(CompareOperatorKind::Equals),
            differs: operand_for(CompareOperatorKind::Differs),
            greater: operand_for(CompareOperatorKind::Greater),
            less: operand_for(CompareOperatorKind::Less),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn txn_comparison_round_trips_through_json() {
        for text in [
            r#"{"key":"a","equals":{"version":1}}"#,
            r#"{"key":"a","range_end":"b","less":{"lease":7}}"#,
        ] {
            let compare: Compare = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&compare).unwrap(), text);
        }
    }

    #[test]
    fn txn_comparison_must_have_exactly_one_operator() {
        for text in [
            r#"{"key":"a"}"#,
            r#"{"key":"a","less":{"lease":7},"equals":{"lease":7}}"#,
        ] {
            let error = serde_json::from_str::<Compare>(text).unwrap_err();
            assert!(error.to_string().contains("exactly one of"), "{error}");
        }
    }
}
