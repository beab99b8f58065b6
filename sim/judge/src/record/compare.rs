//! The comparisons of transactions.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// One comparison of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "SerialisedCompare", into = "SerialisedCompare")]
pub struct Compare {
    /// Key whose latest version is compared, or the first key of a range.
    pub key: Text,
    /// The field of the key to test, with the value that it must equal. For a comparison other than equality on one
    /// key, this holds an [`Operand::Condition`] instead.
    pub equals: Operand,
}

/// The field that a comparison tests, with the value to compare it against.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operand {
    /// Value of the key.
    Value(Text),
    /// Number of puts since the key was created; 0 if the key is absent.
    Version(i64),
    /// Revision of the last put.
    ModRevision(i64),
    /// Revision of the put that created the key; 0 if the key is absent.
    CreateRevision(i64),
    /// Lease that the key is attached to; 0 for none.
    Lease(i64),
    /// A comparison with a relation other than equality, or over a range of keys. Create it with [`Compare::new`].
    #[serde(skip)]
    Condition(Box<Condition>),
}

/// A transaction comparison that every key in a key range must satisfy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    range_end: Text,
    relation: Relation,
    operand: Operand,
}

/// Operator of a transaction comparison: the relation that a key's field must have to the operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The field equals the operand.
    Equals,
    /// The field differs from the operand.
    Differs,
    /// The field is greater than the operand.
    Greater,
    /// The field is less than the operand.
    Less,
}

impl Compare {
    /// Creates a comparison of every key in a range. An empty `range_end` selects `key` alone.
    pub fn new(key: Text, range_end: Text, relation: Relation, operand: Operand) -> Compare {
        let operand = match operand {
            Operand::Condition(condition) => condition.operand,
            plain => plain,
        };
        let equals = if range_end.is_empty() && relation == Relation::Equals {
            operand
        } else {
            Operand::Condition(Box::new(Condition {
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
            Operand::Condition(condition) => &condition.range_end,
            _ => "",
        }
    }

    /// Returns the comparison's operator and operand. The operand is never an [`Operand::Condition`], because that is
    /// unwrapped.
    pub fn terms(&self) -> (Relation, &Operand) {
        match &self.equals {
            Operand::Condition(condition) => (condition.relation, &condition.operand),
            plain => (Relation::Equals, plain),
        }
    }
}

/// Serialised form of a [`Compare`]. The operand is in exactly one of the fields `equals`, `differs`, `greater` and
/// `less`, and that field's name is the comparison's operator.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SerialisedCompare {
    key: Text,
    #[serde(default, skip_serializing_if = "Text::is_empty")]
    range_end: Text,
    #[serde(skip_serializing_if = "Option::is_none")]
    equals: Option<Operand>,
    #[serde(skip_serializing_if = "Option::is_none")]
    differs: Option<Operand>,
    #[serde(skip_serializing_if = "Option::is_none")]
    greater: Option<Operand>,
    #[serde(skip_serializing_if = "Option::is_none")]
    less: Option<Operand>,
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
            (Some(operand), None, None, None) => (Relation::Equals, operand),
            (None, Some(operand), None, None) => (Relation::Differs, operand),
            (None, None, Some(operand), None) => (Relation::Greater, operand),
            (None, None, None, Some(operand)) => (Relation::Less, operand),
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
            equals: operand_for(Relation::Equals),
            differs: operand_for(Relation::Differs),
            greater: operand_for(Relation::Greater),
            less: operand_for(Relation::Less),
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
    fn txn_comparison_with_no_operator_or_several_is_rejected() {
        for text in [
            r#"{"key":"a"}"#,
            r#"{"key":"a","less":{"lease":7},"equals":{"lease":7}}"#,
        ] {
            let error = serde_json::from_str::<Compare>(text).unwrap_err();
            assert!(error.to_string().contains("exactly one of"), "{error}");
        }
    }
}
