//! The comparisons of transactions.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// One comparison of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "SerialisedCompare", into = "SerialisedCompare")]
pub struct Compare {
    /// The key that the comparison tests. If the comparison tests a range of keys, this is the first key of the range.
    pub key: Text,
    /// The field of the key to test, and the value that this field must equal.
    ///
    /// An equality test on a single key is the common case. For any other comparison this field holds an
    /// [`CompareTargetValue::Condition`], which has its own operator and key range.
    pub equals: CompareTargetValue,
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
    /// Holds the details of a comparison that tests a range of keys, or that uses an operator other than equality. Use
    /// [`Compare::new`] to create this variant.
    #[serde(skip)]
    Condition(Box<RangeOrInequalityCompare>),
}

/// The details of a transaction comparison that is not a plain equality test on one key. It holds the end of the key
/// range, the operator and the operand. Every key in the range must satisfy the comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeOrInequalityCompare {
    range_end: Text,
    relation: CompareOperatorKind,
    operand: CompareTargetValue,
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
    /// Creates a transaction comparison that holds if every key from `key` up to `range_end` has `relation` to
    /// `operand`. If `range_end` is empty, only `key` is tested.
    pub fn new(
        key: Text,
        range_end: Text,
        relation: CompareOperatorKind,
        operand: CompareTargetValue,
    ) -> Compare {
        let operand = match operand {
            CompareTargetValue::Condition(condition) => condition.operand,
            plain => plain,
        };
        let equals = if range_end.is_empty() && relation == CompareOperatorKind::Equals {
            operand
        } else {
            CompareTargetValue::Condition(Box::new(RangeOrInequalityCompare {
                range_end,
                relation,
                operand,
            }))
        };
        Compare { key, equals }
    }

    /// Returns the end of the key range, which is empty for a single key.
    pub fn range_end(&self) -> &str {
        match &self.equals {
            CompareTargetValue::Condition(condition) => &condition.range_end,
            _ => "",
        }
    }

    /// Returns the operator and the operand of the comparison. If the comparison is stored as an
    /// [`CompareTargetValue::Condition`], this returns the operator and the operand inside that condition. The returned
    /// operand is therefore never a condition itself.
    pub fn terms(&self) -> (CompareOperatorKind, &CompareTargetValue) {
        match &self.equals {
            CompareTargetValue::Condition(condition) => (condition.relation, &condition.operand),
            plain => (CompareOperatorKind::Equals, plain),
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
        let (relation, operand) = match (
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
        Ok(Compare::new(
            written.key,
            written.range_end,
            relation,
            operand,
        ))
    }
}

impl From<Compare> for SerialisedCompare {
    fn from(compare: Compare) -> SerialisedCompare {
        let (relation, operand) = compare.terms();
        let operand_for = |field| (relation == field).then(|| operand.clone());
        SerialisedCompare {
            key: compare.key.clone(),
            range_end: compare.range_end().into(),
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
