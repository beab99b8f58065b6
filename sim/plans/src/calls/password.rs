//! Builds the requests that carry a password from the password ids of a plan (see [`PasswordForm`]).

use super::CallContext;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use gatehouse::pb::authpb::UserAddOptions;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::PasswordForm;
use tonic::Status;

/// Cost of the hashes that a client computes. It is the lowest that bcrypt allows.
const BCRYPT_COST: u32 = 4;

/// Salt of the hashes that a client computes. It is fixed, so that runs are deterministic.
const BCRYPT_SALT: [u8; 16] = *b"gatehouse-client";

/// Turns a plain password id into its password.
type Derivation<'a> = &'a dyn Fn(&str) -> String;

/// Returns the text of the password `id`. The text is empty for the forms that send a hash.
fn text(id: &str, derive: Derivation<'_>) -> String {
    let longest = |id| format!("{:.<width$}", derive(id), width = PasswordForm::BYTES_MAX);
    match PasswordForm::of(id) {
        PasswordForm::Plain(id) => derive(id),
        PasswordForm::Longest(id) => longest(id),
        PasswordForm::TooLong(id) => longest(id) + ".",
        PasswordForm::NoPassword(id) => text(id, derive),
        _ => String::new(),
    }
}

/// Returns the hash that a client sends for `id`. It is empty for the forms that send a text.
fn sent_hash(id: &str, derive: Derivation<'_>) -> Result<String, bcrypt::BcryptError> {
    Ok(match PasswordForm::of(id) {
        PasswordForm::Hash(id) => {
            let hash = bcrypt::hash_with_salt(text(id, derive), BCRYPT_COST, BCRYPT_SALT)?;
            BASE64_STANDARD.encode(hash.format_for_version(bcrypt::Version::TwoB))
        }
        PasswordForm::MalformedHash => "not base64!".to_owned(),
        PasswordForm::BinaryHash => BASE64_STANDARD.encode([0xff, 0xfe]),
        _ => String::new(),
    })
}

/// Whether a call with the password `id` can have the field `hashed_password` in etcd's log.
pub fn is_logged_as(id: &str, hashed_password: &str, derive: Derivation<'_>) -> bool {
    match PasswordForm::of(id) {
        PasswordForm::Hash(_) | PasswordForm::MalformedHash | PasswordForm::BinaryHash => {
            sent_hash(id, derive).is_ok_and(|sent| sent == hashed_password)
        }
        PasswordForm::NoPassword(_) => hashed_password.is_empty(),
        PasswordForm::Empty if hashed_password.is_empty() => true,
        _ => {
            let hash = BASE64_STANDARD.decode(hashed_password).unwrap_or_default();
            let hash = String::from_utf8_lossy(&hash);
            // A client's own hash has another version than etcd's.
            hash.starts_with("$2a$") && bcrypt::verify(text(id, derive), &hash).unwrap_or(false)
        }
    }
}

impl CallContext<'_> {
    pub(super) fn password_text(&self, id: &str) -> String {
        text(id, &|id| self.environment.password(id))
    }

    pub(super) fn user_add_request(&self, user: &str, id: &str) -> pb::AuthUserAddRequest {
        let no_password = matches!(PasswordForm::of(id), PasswordForm::NoPassword(_));
        pb::AuthUserAddRequest {
            name: user.into(),
            password: self.password_text(id),
            options: no_password.then_some(UserAddOptions { no_password }),
            ..Default::default()
        }
    }

    pub(super) fn change_password_request(
        &self,
        user: &str,
        id: &str,
    ) -> Result<pb::AuthUserChangePasswordRequest, Status> {
        let hashed_password = sent_hash(id, &|id| self.environment.password(id))
            .map_err(|_| Status::unimplemented("cannot hash the password"))?;
        Ok(pb::AuthUserChangePasswordRequest {
            name: user.into(),
            password: self.password_text(id),
            hashed_password,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logged_hash_tells_the_forms_of_a_password_apart() {
        let derive = &str::to_owned;
        let ids = [
            "a",
            "b",
            "@longest:a",
            "@empty",
            "@hash:a",
            "@malformed-hash",
            "@binary-hash",
        ];
        for id in ids {
            let mut logged = sent_hash(id, derive).unwrap();
            if logged.is_empty() {
                let hash = bcrypt::hash_with_salt(text(id, derive), BCRYPT_COST, [1; 16]).unwrap();
                logged = BASE64_STANDARD.encode(hash.format_for_version(bcrypt::Version::TwoA));
            }
            let matching = ids
                .into_iter()
                .filter(|id| is_logged_as(id, &logged, derive));
            assert_eq!(Vec::from_iter(matching), [id]);
        }
    }
}
