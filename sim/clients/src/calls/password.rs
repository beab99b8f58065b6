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

impl CallContext<'_> {
    /// Returns the text of the password `id`. The text is empty for the forms that send a hash.
    pub(super) fn password_text(&self, id: &str) -> String {
        let longest = |id| {
            let width = PasswordForm::BYTES_MAX;
            format!("{:.<width$}", self.environment.password(id))
        };
        match PasswordForm::of(id) {
            PasswordForm::Plain(id) => self.environment.password(id),
            PasswordForm::Longest(id) => longest(id),
            PasswordForm::TooLong(id) => longest(id) + ".",
            PasswordForm::NoPassword(id) => self.password_text(id),
            _ => String::new(),
        }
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
        let hashed_password = match PasswordForm::of(id) {
            PasswordForm::Hash(id) => {
                let hash = bcrypt::hash_with_salt(self.password_text(id), BCRYPT_COST, BCRYPT_SALT)
                    .map_err(|_| Status::unimplemented("cannot hash the password"))?;
                BASE64_STANDARD.encode(hash.format_for_version(bcrypt::Version::TwoB))
            }
            PasswordForm::MalformedHash => "not base64!".to_owned(),
            PasswordForm::BinaryHash => BASE64_STANDARD.encode([0xff, 0xfe]),
            _ => String::new(),
        };
        Ok(pb::AuthUserChangePasswordRequest {
            name: user.into(),
            password: self.password_text(id),
            hashed_password,
        })
    }
}
