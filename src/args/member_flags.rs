//! Parses the flags of a simulated member, for the crate `gatehouse-madsim`.

use super::{AuthTokenFlagValue, input};
use gatehouse::config::{Config, OptionalMemberConfig};
use gatehouse::credential::jwt::JwtSettings;

/// The settings that a list of flags gives a member.
#[derive(Clone, Debug)]
pub struct MemberFlags {
    /// Canonical names of the given flags that have an effect, without dashes.
    pub names: Vec<&'static str>,
    /// The main settings.
    pub config: Config,
    /// The optional settings.
    pub extras: OptionalMemberConfig,
    /// Options of `--auth-token=jwt,…`. The key files have not been read.
    pub jwt: Option<JwtSettings>,
}

impl MemberFlags {
    /// Parses `words` like the server's command line, but reads no file and no environment variable.
    ///
    /// # Errors
    /// Returns the message that the server prints for invalid flags.
    pub fn parse(words: &[String], cpus: usize) -> Result<MemberFlags, String> {
        let no_file = |_: &_| Err("a simulated member cannot read --config-file".to_owned());
        let read = input::read(words.iter().map(Into::into), [], no_file);
        let read = read.map_err(|error| error.to_string())?;
        let settings = read.args.settings(cpus);
        let settings = settings.map_err(|error| error.to_string())?;
        let given = read.merged_flags.supported_values();
        Ok(MemberFlags {
            names: given.map(|given| given.flag.name).collect(),
            config: settings.config,
            extras: settings.extras,
            jwt: match settings.auth_token {
                AuthTokenFlagValue::Simple => None,
                AuthTokenFlagValue::Jwt(options) => Some(*options.0),
            },
        })
    }
}
