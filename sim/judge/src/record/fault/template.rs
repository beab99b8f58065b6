//! Reads values back from a text that a format string has produced.

/// Returns the parts of `text` that stand for the `N` placeholders of `template`. Each part is as short as possible.
pub(super) fn captures<'t, const N: usize>(template: &str, text: &'t str) -> Option<[&'t str; N]> {
    let mut literals = template.split(['{', '}']).step_by(2);
    let mut rest = text.strip_prefix(literals.next()?)?;
    let mut parts = [""; N];
    for (position, literal) in literals.enumerate() {
        (parts[position], rest) = match position + 1 == N {
            true => (rest.strip_suffix(literal)?, ""),
            false => rest.split_once(literal)?,
        };
    }
    rest.is_empty().then_some(parts)
}

/// A value that can fill a placeholder. Unlike with `FromStr`, it may borrow from the text.
pub(super) trait Field<'t>: Sized {
    fn read(text: &'t str) -> Option<Self>;
}

impl<'t> Field<'t> for &'t str {
    fn read(text: &'t str) -> Option<Self> {
        Some(text)
    }
}

macro_rules! number_fields {
    ($($number:ty),*) => {$(
        impl Field<'_> for $number {
            fn read(text: &str) -> Option<Self> {
                text.parse().ok()
            }
        }
    )*};
}

number_fields!(u64, i64, f64);
