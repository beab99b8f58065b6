//! Chooses the mutants that a search tests.

use crate::catalogue::{CodeArea, Mutant, id_of};
use crate::error::MutantsError;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Returns `count` random mutants of `area`, or all of them if there are fewer.
///
/// A mutant's rank depends only on its name and `seed`, so a change to the server leaves most of a sample the same.
pub(crate) fn sample<'a>(
    mutants: &[&'a Mutant],
    area: CodeArea,
    count: usize,
    seed: u64,
) -> Vec<&'a Mutant> {
    let mut chosen: Vec<_> = mutants
        .iter()
        .copied()
        .filter(|mutant| mutant.area == area)
        .collect();
    chosen.sort_by_key(|mutant| xxh3_64_with_seed(mutant.name.as_bytes(), seed));
    chosen.truncate(count);
    chosen.sort_by_key(|mutant| mutant.number);
    chosen
}

/// Returns the mutants whose id is one of `patterns`, or whose name begins with one.
///
/// # Errors
/// Returns an error if a pattern matches no mutant.
pub(crate) fn matching<'a>(
    mutants: &'a [Mutant],
    patterns: &[String],
) -> Result<Vec<&'a Mutant>, MutantsError> {
    let matches = |mutant: &Mutant, pattern: &String| {
        mutant.name.starts_with(pattern.as_str()) || id_of(&mutant.name) == *pattern
    };
    if let Some(unknown) = patterns
        .iter()
        .find(|pattern| !mutants.iter().any(|mutant| matches(mutant, pattern)))
    {
        return Err(MutantsError::Usage(format!(
            "no mutant has the id or path `{unknown}`; `cargo mutate list` prints all mutants"
        )));
    }
    Ok(mutants
        .iter()
        .filter(|mutant| patterns.iter().any(|pattern| matches(mutant, pattern)))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::add_file;

    fn catalogue() -> Vec<Mutant> {
        let (mut mutants, source) = (Vec::new(), format!("fn f() {{ {} }}", "g();".repeat(50)));
        add_file(&mut mutants, "a.rs", CodeArea::Auth, &source).unwrap();
        add_file(&mut mutants, "b.rs", CodeArea::Other, &source).unwrap();
        mutants
    }

    #[test]
    fn sample_stays_in_its_area_and_depends_on_the_seed() {
        let mutants = catalogue();
        let all: Vec<_> = mutants.iter().collect();
        let numbers = |seed| {
            Vec::from_iter(
                sample(&all, CodeArea::Other, 10, seed)
                    .iter()
                    .map(|mutant| mutant.number),
            )
        };
        assert_eq!(numbers(1).len(), 10);
        assert!(numbers(1).iter().all(|number| *number >= 50));
        assert_ne!(numbers(1), numbers(2));
    }

    #[test]
    fn pattern_is_an_id_or_the_start_of_a_name() {
        let mutants = catalogue();
        let count = |patterns: &[String]| matching(&mutants, patterns).map(|found| found.len());
        assert_eq!(
            count(&["b.rs".to_owned(), id_of(&mutants[3].name)]).unwrap(),
            51
        );
        assert!(count(&["c.rs".to_owned()]).is_err());
    }
}
