//! Compares the results of a sequence's steps with the expected ones.

use std::fmt::Debug;

/// The result of a step. An error describes the wrong response.
pub(crate) type Checked<T = ()> = Result<T, String>;

/// Shows every field of a request, a response or a setting.
pub(super) fn dump(value: impl Debug) -> String {
    format!("{value:?}")
}

/// Checks that `actual`, which `what` names, equals `expected`.
pub(super) fn expect<T: PartialEq + Debug>(what: &str, actual: T, expected: T) -> Checked {
    if actual == expected {
        return Ok(());
    }
    let [actual, expected] = [actual, expected].map(dump);
    // A long value is shown around its first difference.
    let same = actual.chars().zip(expected.chars());
    let skipped = same.take_while(|(a, b)| a == b).count().saturating_sub(120);
    let excerpt = |text: &str| -> String {
        let ellipsis = (skipped > 0).then_some('…');
        let shown = text.chars().skip(skipped).take(240);
        ellipsis.into_iter().chain(shown).collect()
    };
    let (actual, expected) = (excerpt(&actual), excerpt(&expected));
    Err(format!("{what} is {actual}, but must be {expected}"))
}

/// Checks that a call failed with one of `errors`, or succeeded if there are none. Returns the response of a success.
pub(super) fn expect_errors<T>(result: Checked<T>, errors: &[&str]) -> Checked<Option<T>> {
    let expected = errors.join("\" or \"");
    match result {
        Ok(response) if errors.is_empty() => Ok(Some(response)),
        Err(error) if errors.iter().any(|part| error.contains(part)) => Ok(None),
        Ok(_) => Err(format!("there is no error, but it must be \"{expected}\"")),
        Err(error) if errors.is_empty() => Err(format!("the error \"{error}\" is unexpected")),
        Err(error) => Err(format!(
            "the step ends with \"{error}\", but must end with the error \"{expected}\""
        )),
    }
}
