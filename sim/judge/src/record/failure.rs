//! The form in which a history file stores the finding that ended its run.

use super::words::numbers_after;
use crate::property::Property;
use crate::subjects::Subjects;
use crate::verdict::{Verdict, VerdictKind};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Releases up to 0.8 stored only the first three fields here.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StoredFailure {
    verdict: VerdictKind,
    property: String,
    sentence: String,
    headline: Option<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    signature: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) explanation: Vec<String>,
    pub(super) subjects: Option<Subjects>,
}

impl From<StoredFailure> for Box<Verdict> {
    fn from(stored: StoredFailure) -> Box<Verdict> {
        let mut it = Verdict::new(stored.verdict, stored.property, stored.sentence);
        (it.signature, it.explanation) = (stored.signature, stored.explanation);
        let first_clause = it.headline.split("; ").next().unwrap_or_default();
        it.headline = stored.headline.unwrap_or(first_clause.to_owned());
        let subjects = stored.subjects.unwrap_or_else(|| subjects_in_sentence(&it));
        Box::new(it.about(subjects))
    }
}

fn subjects_in_sentence(failure: &Verdict) -> Subjects {
    let after = |prefix| numbers_after(prefix, &failure.sentence);
    let index = after("index ")
        .next()
        .filter(|_| failure.property() != Some(Property::P10));
    Subjects::at(&Vec::from_iter(after("n")), index)
        .with_related(after("call ").chain(after("login ")))
}

#[expect(clippy::ref_option, reason = "serde passes a reference")]
pub(super) fn serialize<S: Serializer>(
    failure: &Option<Box<Verdict>>,
    to: S,
) -> Result<S::Ok, S::Error> {
    let stored = failure.as_deref().cloned().map(|it| StoredFailure {
        verdict: it.kind,
        property: it.property.unwrap_or_default(),
        sentence: it.sentence,
        headline: Some(it.headline),
        signature: it.signature,
        explanation: it.explanation,
        subjects: Some(it.subjects),
    });
    stored.serialize(to)
}

pub(super) fn deserialize<'d, D: Deserializer<'d>>(
    from: D,
) -> Result<Option<Box<Verdict>>, D::Error> {
    Ok(Option::<StoredFailure>::deserialize(from)?.map(Box::from))
}
