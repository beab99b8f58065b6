//! Reads a member's JWT key files, and reads them again when they change.
//!
//! The files are polled by path and compared by content. Polling therefore notices a symbolic link that now points
//! elsewhere, which is how Kubernetes updates a mounted Secret. It also notices a new file that has the same size and
//! modification time as the old one.

use super::claims::JwtClaimRequirements;
use super::key_set::{JwtKeyFileContents, JwtKeySet, KeyFile};
use super::public_keys::JwtKeyType;
use crate::platform::{WatchChannelReceiver, WatchChannelSender, watched};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Interval at which a member reads its JWT key files to detect changes. A change takes effect within two intervals,
/// because two consecutive reads must return the same contents.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Number of polls for which a member keeps keys that its files no longer confirm. That leaves two seconds to replace a file.
const UNCONFIRMED_POLLS_MAX: u32 = 4;

/// The options of `--auth-token jwt,…`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct JwtSettings {
    /// Signing method, such as `RS256`, of the keys in the files `private` and `public`. It may be empty if neither
    /// field names a file.
    pub method: String,
    /// Lifetime of the tokens that logins return. The default is five minutes.
    pub ttl: Option<Duration>,
    /// File with the signing key.
    pub private: Option<PathBuf>,
    /// PEM files with the public keys that verify the JWTs which members issue at login.
    pub public: Vec<PathBuf>,
    /// File with additional public keys that verify JWTs, typically those of an identity provider. It is a JSON Web Key
    /// Set (JWKS) or a PEM file.
    pub jwks: Option<PathBuf>,
    /// Requirements on the claims of a JWT that was signed by one of the keys in the file `jwks`.
    pub claims: JwtClaimRequirements,
}

/// Source from which a member reads its JWT key files: the real file system, or a simulated one.
pub trait KeyFileReader: Send + 'static {
    /// Returns the current contents of the file at `path`.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read.
    fn read(&mut self, path: &Path) -> io::Result<Vec<u8>>;

    /// Notifies this reader that the member has started to use the keys from the files that were just read. The default
    /// implementation does nothing.
    fn loaded(&mut self) {}
}

/// A member's current JWT keys, and the outcome of its attempts to reload them.
#[derive(Clone, Default)]
pub(super) struct CurrentJwtKeys {
    pub(super) keys: Arc<JwtKeySet>,
    /// Number of times that the JWT keys were reloaded because their files had changed.
    pub(super) reloads: u64,
    /// Whether the latest reload failed because the key files are unreadable or invalid.
    pub(super) is_outdated: bool,
}

/// The contents of all key files, and the reason if one cannot be read. Such a file counts as empty.
type KeyFilesReadResult = (JwtKeyFileContents, Result<(), String>);

/// Keeps a member's JWT keys up to date with their files.
pub(super) struct KeyReloader {
    settings: JwtSettings,
    reader: Box<dyn KeyFileReader>,
    /// Contents of the key files, or the read error, at the previous poll.
    previous: KeyFilesReadResult,
    /// Contents of the key files, or the read error, at the last attempt to load the keys. Polls compare their result
    /// with this field and do nothing if it is equal. This avoids loading the same files, or logging the same error, at
    /// every poll.
    handled: KeyFilesReadResult,
    /// Number of consecutive polls that found other contents than those of the current keys.
    unconfirmed_polls: u32,
    current: WatchChannelSender<CurrentJwtKeys>,
}

impl KeyReloader {
    /// Loads the keys for the first time.
    ///
    /// # Errors
    /// Returns a message that names the invalid file or option. The message never includes key material.
    pub(super) fn new(
        settings: JwtSettings,
        mut reader: Box<dyn KeyFileReader>,
    ) -> Result<KeyReloader, String> {
        let (files, read) = read_files(&settings, &mut *reader);
        read?;
        let keys = Arc::new(parse(&settings, &files)?);
        reader.loaded();
        let (current, _) = watched(CurrentJwtKeys {
            keys,
            ..CurrentJwtKeys::default()
        });
        Ok(KeyReloader {
            settings,
            reader,
            previous: (files.clone(), Ok(())),
            handled: (files, Ok(())),
            unconfirmed_polls: 0,
            current,
        })
    }

    pub(super) fn keys(&self) -> WatchChannelReceiver<CurrentJwtKeys> {
        self.current.watched()
    }

    /// Reads the JWT key files once, and loads them if they have changed and are valid.
    ///
    /// New contents are loaded only after two consecutive polls have read the same bytes, because a single read can be
    /// misleading:
    ///
    /// - It may see a half-written file that is valid but lacks its last key.
    /// - It may see the old version of one file and the new version of another.
    ///
    /// Files that stay invalid or keep changing must not hide a revocation. After [`UNCONFIRMED_POLLS_MAX`] polls, the member
    /// therefore trusts only the keys of the valid ones.
    pub(super) fn poll(&mut self) {
        let read = read_files(&self.settings, &mut *self.reader);
        let is_stable = read == std::mem::replace(&mut self.previous, read.clone());
        let mut loaded = self.keys().get();
        let is_new = read != self.handled;
        if !is_new && !loaded.is_outdated {
            self.unconfirmed_polls = 0;
            return;
        }
        let was_overdue = self.unconfirmed_polls > UNCONFIRMED_POLLS_MAX;
        self.unconfirmed_polls = self.unconfirmed_polls.saturating_add(1);
        let is_overdue = self.unconfirmed_polls > UNCONFIRMED_POLLS_MAX;
        if !(is_new && (is_stable || is_overdue) || is_overdue && !was_overdue) {
            return;
        }
        self.handled = read.clone();
        let (files, read) = read;
        let parsed = read.and_then(|()| parse(&self.settings, &files));
        loaded.is_outdated = parsed.is_err();
        match parsed {
            Ok(mut keys) => {
                keys.succeed(&loaded.keys);
                loaded.keys = Arc::new(keys);
                loaded.reloads += 1;
                self.unconfirmed_polls = 0;
                self.current.set(loaded.clone());
                self.reader.loaded();
                log_keys("reloaded the JWT keys", &loaded.keys);
            }
            Err(reason) if is_overdue => {
                let mut keys = parse_valid_files(&self.settings, files);
                keys.succeed(&loaded.keys);
                let trusted = keys.trusted_names();
                loaded.keys = Arc::new(keys);
                self.current.set(loaded);
                tracing::warn!(%reason, ?trusted, "the keys of an invalid JWT key file are not trusted until it is corrected");
            }
            Err(reason) => {
                self.current.set(loaded);
                tracing::warn!(%reason, "cannot reload the JWT keys; correct the file at once, or its keys are no longer trusted");
            }
        }
    }
}

/// Returns the keys of those `files` that are valid. A signing key needs its public key in a valid file, if there are any.
fn parse_valid_files(settings: &JwtSettings, mut files: JwtKeyFileContents) -> JwtKeySet {
    let is_valid = |public: Option<&KeyFile>, jwks: Option<&KeyFile>| {
        let alone = JwtKeyFileContents {
            private: None,
            public: public.cloned().into_iter().collect(),
            jwks: jwks.cloned(),
        };
        parse(settings, &alone).is_ok()
    };
    files.jwks.take_if(|file| !is_valid(None, Some(file)));
    files.public.retain(|file| is_valid(Some(file), None));
    let is_hmac = JwtKeyType::of_method(&settings.method) == Some(JwtKeyType::Hmac);
    let may_sign = is_hmac || settings.public.is_empty() || !files.public.is_empty();
    let signing = parse(settings, &files).ok().filter(|_| may_sign);
    files.private = None;
    (signing.or_else(|| parse(settings, &files).ok())).unwrap_or_default()
}

/// Logs `message` together with the ids or fingerprints of the JWT `keys`. An operator can then check that all members
/// use the same keys.
pub(super) fn log_keys(message: &str, keys: &JwtKeySet) {
    let signing = keys.signing.as_ref().map(|key| key.public.fingerprint());
    let signing = signing.as_deref().unwrap_or("none");
    tracing::info!(signing, trusted = ?keys.trusted_names(), "{message}");
    for reason in &keys.skipped {
        tracing::warn!(%reason, "skipped a key of the JWKS file");
    }
    for unused in &keys.unused {
        tracing::warn!(%unused, "a certificate or key in a JWT key file is not used");
    }
}

fn parse(settings: &JwtSettings, files: &JwtKeyFileContents) -> Result<JwtKeySet, String> {
    JwtKeySet::parse(&settings.method, files, &settings.claims).map_err(|error| error.to_string())
}

/// Reads all JWT key files that `settings` name.
fn read_files(settings: &JwtSettings, reader: &mut dyn KeyFileReader) -> KeyFilesReadResult {
    let mut result = Ok(());
    let mut read = |path: &PathBuf| KeyFile {
        error_prefix: format!("{}: ", path.display()),
        bytes: reader.read(path).unwrap_or_else(|error| {
            if result.is_ok() {
                result = Err(format!("cannot read {}: {error}", path.display()));
            }
            Vec::new()
        }),
    };
    let files = JwtKeyFileContents {
        private: settings.private.as_ref().map(&mut read),
        public: settings.public.iter().map(&mut read).collect(),
        jwks: settings.jwks.as_ref().map(read),
    };
    (files, result)
}
