//! Validates that each v3 call uses only the forms of a password id that its request can express.

use super::value::{CheckResult, invalid};
use gatehouse_judge::record::{Op, PasswordForm};

/// Validates the password id of `op`, if it has one. `field` is the position of the step in the plan.
pub(super) fn check(field: &str, op: &Op) -> CheckResult {
    let (Op::Login { password, .. }
    | Op::UserAdd { password, .. }
    | Op::ChangePassword { password, .. }) = op
    else {
        return Ok(());
    };
    let is_valid = match (op, PasswordForm::of(password)) {
        (Op::UserAdd { .. }, PasswordForm::NoPassword(id)) => PasswordForm::of(id).is_text(),
        (Op::ChangePassword { .. }, PasswordForm::Hash(id)) => {
            let form = PasswordForm::of(id);
            form.is_text() && !matches!(form, PasswordForm::TooLong(_))
        }
        (Op::ChangePassword { .. }, PasswordForm::MalformedHash | PasswordForm::BinaryHash) => true,
        (_, form) => form.is_text(),
    };
    if is_valid {
        return Ok(());
    }
    invalid(
        format!("{field}, password"),
        "`@no-password:` is only for `user-add`; `@hash:`, `@malformed-hash` and `@binary-hash` are only for \
         `change-password`, and `@hash:` needs a password of at most 72 bytes",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_hash_is_accepted_only_in_a_password_change() {
        let (user, password) = (|| "alice".into(), || "@hash:alice-1".into());
        let change = Op::ChangePassword {
            user: user(),
            password: password(),
        };
        let login = Op::Login {
            user: user(),
            password: password(),
        };
        assert_eq!(check("step 1", &change), Ok(()));
        assert_eq!(
            check("step 1", &login).unwrap_err().field,
            "step 1, password"
        );
    }
}
