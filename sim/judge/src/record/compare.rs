//! The comparisons of transactions.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// One comparison of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "Written")]
pub struct Compare {
    /// Key whose newest version is looked at.
    pub key: Text,
    /// What it must be equal to, or an [`Operand::Condition`].
    pub equals: Operand,
}

/// The field that a comparison looks at.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operand {
    /// Content of the key.
    Value(Text),
    /// Puts since creation; 0 says that the key is absent.
    Version(i64),
    /// Revision of the last put.
    ModRevision(i64),
    /// Revision of the put that created it; 0 says that the key is absent.
    CreateRevision(i64),
    /// Lease that the key is attached to; 0 for none.
    Lease(i64),
    /// Another relation than equality, or a range of keys: see [`Compare::new`].
    #[serde(skip)]
    Condition(Box<Condition>),
}

/// What every key of a range must satisfy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    range_end: Text,
    relation: Relation,
    operand: Operand,
}

/// How a key's field must relate to the operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// They are the same.
    Equals,
    /// They are not.
    Differs,
    /// The field is greater.
    Greater,
    /// The field is less.
    Less,
}

impl Compare {
    /// A comparison of every key in a range.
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

    /// End of the range of keys; empty for a single key.
    pub fn range_end(&self) -> &str {
        match &self.equals {
            Operand::Condition(condition) => &condition.range_end,
            _ => "",
        }
    }

    /// The relation and the operand, which is never a condition.
    pub fn terms(&self) -> (Relation, &Operand) {
        match &self.equals {
            Operand::Condition(condition) => (condition.relation, &condition.operand),
            plain => (Relation::Equals, plain),
        }
    }
}

/// A comparison in a file: the relation is the name of the operand's field.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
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

impl TryFrom<Written> for Compare {
    type Error = &'static str;

    fn try_from(written: Written) -> Result<Compare, Self::Error> {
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
                    "a comparison has exactly one of `equals`, `differs`, `greater` and `less`",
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

impl From<Compare> for Written {
    fn from(compare: Compare) -> Written {
        let (relation, operand) = compare.terms();
        let under = |field| (relation == field).then(|| operand.clone());
        Written {
            key: compare.key.clone(),
            range_end: compare.range_end().into(),
            equals: under(Relation::Equals),
            differs: under(Relation::Differs),
            greater: under(Relation::Greater),
            less: under(Relation::Less),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_is_written_as_it_was_read() {
        for text in [
            r#"{"key":"a","equals":{"version":1}}"#,
            r#"{"key":"a","range_end":"b","less":{"lease":7}}"#,
        ] {
            let compare: Compare = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&compare).unwrap(), text);
        }
    }

    #[test]
    fn a_comparison_has_one_relation() {
        for text in [
            r#"{"key":"a"}"#,
            r#"{"key":"a","less":{"lease":7},"equals":{"lease":7}}"#,
        ] {
            let error = serde_json::from_str::<Compare>(text).unwrap_err();
            assert!(error.to_string().contains("exactly one of"), "{error}");
        }
    }
}
