//! A simulated identity provider: its keys, its JWKS file, and its valid and invalid tokens.

use crate::support::jwt_key::{
    FormatChooser, JwtKey, PROVIDER_KEY, UNTRUSTED_KEY, UNUSABLE_KEY, encode_jwt, sign_with_secret,
};
use gatehouse::credential::jwt::JwtClaimRequirements;
use gatehouse_plans::plan::{ExternalJwt, FaultKind, KEY_ROTATIONS_MAX, Plan, ProviderTokenFlaw};
use serde_json::{Value, json};
use std::ops::RangeInclusive;

const ISSUER: &str = "https://provider.example";
const AUDIENCE: &str = "gatehouse";

/// Key id (`kid`) of the JWKS entries that members must skip.
const UNUSABLE_KEY_ID: &str = "unusable";

/// Time by which a token's `nbf` claim may be ahead of a member's clock (`docs/auth.md`), in seconds.
const NOT_BEFORE_TOLERANCE_S: u64 = 60;

/// Use of key ids (`kid`) in the provider's JWKS file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyIds {
    /// The file lists the provider's keys with ids.
    Provider,
    /// The file also lists the cluster's keys with ids, so the tokens of logins must name them.
    ProviderAndCluster,
    /// No key has an id, so the file may also be in PEM format.
    Absent,
}

/// Settings of the identity provider, which are fixed for a run.
pub(super) struct IdentityProvider {
    /// Signing method of each key, beginning with key 1. Every key has another type.
    methods: Vec<&'static str>,
    key_ids: KeyIds,
    user_claim: &'static str,
    /// Longest time by which a member's clock can be behind, in seconds.
    clock_lag_s: u64,
}

impl IdentityProvider {
    pub(super) fn new(clock_lag_s: u64, formats: &mut FormatChooser) -> IdentityProvider {
        let rsa = formats.one_of(&["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"]);
        let mut methods = vec!["EdDSA", "ES256", rsa, "ES512", "ES384"];
        assert!(methods.len() as u64 > KEY_ROTATIONS_MAX);
        let first = formats.below(methods.len());
        methods.rotate_left(first);
        IdentityProvider {
            methods,
            key_ids: formats.one_of(&[
                KeyIds::Provider,
                KeyIds::ProviderAndCluster,
                KeyIds::Absent,
            ]),
            user_claim: formats.one_of(&["sub", "email"]),
            clock_lag_s,
        }
    }

    /// Returns the claim options with which members accept this provider's tokens.
    pub(super) fn claim_requirements(&self) -> JwtClaimRequirements {
        let mut claims = JwtClaimRequirements::default();
        claims.issuers = vec![ISSUER.to_owned()];
        claims.audiences = vec![AUDIENCE.to_owned()];
        claims.user_claim = Some(self.user_claim.to_owned());
        claims.revision_optional = true;
        claims
    }

    /// Returns the id under which the JWKS file lists the cluster's key `number`, if it lists the cluster's keys.
    pub(super) fn cluster_key_id(&self, number: u64) -> Option<String> {
        (self.key_ids == KeyIds::ProviderAndCluster).then(|| format!("cluster-{number}"))
    }

    fn key(&self, number: u64) -> (&'static str, &'static JwtKey) {
        let method = self.methods[usize::try_from(number - 1).expect("key numbers are small")];
        (method, JwtKey::of(method, PROVIDER_KEY))
    }

    /// Returns a valid file for the option `jwks` that holds the keys with `numbers`, and the counts of usable and
    /// unusable keys in it. `cluster_method` is the signing method of the cluster's own keys.
    pub(super) fn key_file(
        &self,
        numbers: RangeInclusive<u64>,
        cluster_method: &str,
        formats: &mut FormatChooser,
    ) -> (String, usize, usize) {
        if self.key_ids == KeyIds::Absent && formats.sometimes() {
            let pem = |number| formats.one_of(&self.key(number).1.public_pems());
            let blocks: Vec<String> = numbers.map(pem).collect();
            return (blocks.concat(), blocks.len(), 0);
        }
        let mut entries = Vec::new();
        for number in numbers {
            let id = (self.key_ids != KeyIds::Absent).then(|| number.to_string());
            entries.push(usable_entry(self.key(number), id, formats));
            if let Some(id) = self.cluster_key_id(number) {
                let key = (cluster_method, JwtKey::of(cluster_method, number));
                entries.push(usable_entry(key, Some(id), formats));
            }
        }
        let usable = entries.len();
        for _ in 0..formats.below(3) {
            let position = formats.below(entries.len() + 1);
            entries.insert(position, unusable_entry(formats));
        }
        let json = match &entries[..] {
            [single] if formats.sometimes() => single.clone(),
            _ => json!({ "keys": entries }),
        };
        let byte_order_mark = formats.one_of(&["", "", "", "\u{feff}"]);
        (
            format!("{byte_order_mark}{json}"),
            usable,
            entries.len() - usable,
        )
    }

    /// Signs the token that `issue` describes with the key `number`. `expiry` is a Unix time. Returns the token, and
    /// whether members must reject it whatever their clocks and keys.
    pub(super) fn issue(
        &self,
        issue: &ExternalJwt,
        (number, expiry): (u64, u64),
        formats: &mut FormatChooser,
    ) -> (String, bool) {
        let (mut method, mut key) = self.key(number);
        let mut header = json!({ "typ": "JWT" });
        if !formats.sometimes() {
            header["kid"] = number.to_string().into();
        }
        if issue.flaw == Some(ProviderTokenFlaw::UnusableKey) {
            (method, key) = ("EdDSA", JwtKey::of("EdDSA", UNUSABLE_KEY));
            header["kid"] = UNUSABLE_KEY_ID.into();
        }
        if issue.forged {
            (method, key) = ("EdDSA", JwtKey::of("EdDSA", UNTRUSTED_KEY));
        }
        header["alg"] = method.into();
        let mut claims = self.claims(issue, expiry, formats);
        let is_flawed = issue
            .flaw
            .is_some_and(|flaw| self.add_flaw(flaw, &mut header, &mut claims, formats));
        let token = encode_jwt(&header, &claims, |message| match issue.flaw {
            Some(ProviderTokenFlaw::NoSignature) => String::new(),
            Some(ProviderTokenFlaw::PublicKeyAsSecret) => {
                sign_with_secret("HS256", key.public_pems()[0].as_bytes(), message)
            }
            _ => key.sign(method, message),
        });
        let is_invalid = is_flawed || issue.forged || issue.wrong_audience || issue.user == "root";
        (token, is_invalid)
    }

    fn claims(&self, issue: &ExternalJwt, expiry: u64, formats: &mut FormatChooser) -> Value {
        let audience = if issue.wrong_audience {
            "another-cluster"
        } else {
            AUDIENCE
        };
        let audience = formats.one_of(&[json!(["other-service", audience]), json!(audience)]);
        let mut claims = json!({ "iss": ISSUER, "aud": audience, "exp": expiry });
        claims[self.user_claim] = issue.user.as_str().into();
        if formats.sometimes() {
            // The latest time that every member must accept from now on.
            let latest = expiry.saturating_sub(issue.ttl_s) + NOT_BEFORE_TOLERANCE_S;
            claims["nbf"] = latest.saturating_sub(self.clock_lag_s).into();
        }
        if formats.sometimes() {
            claims["email_verified"] = true.into();
        }
        claims
    }

    /// Changes the `header` or the `claims` of a valid token so that it has `flaw`. Returns whether the flaw makes the
    /// token invalid with this provider's settings.
    fn add_flaw(
        &self,
        flaw: ProviderTokenFlaw,
        header: &mut Value,
        claims: &mut Value,
        formats: &mut FormatChooser,
    ) -> bool {
        match flaw {
            ProviderTokenFlaw::WrongIssuer => {
                let longer = format!("{ISSUER}/other");
                claims["iss"] = formats.one_of(&[json!(longer), json!(""), json!([ISSUER])]);
            }
            ProviderTokenFlaw::MissingClaim => {
                let name = formats.one_of(&["iss", "aud", self.user_claim]);
                remove_claim(claims, name);
            }
            ProviderTokenFlaw::NoExpiry => remove_claim(claims, "exp"),
            ProviderTokenFlaw::MalformedClaim => {
                let name = formats.one_of(&["exp", "nbf", "revision", self.user_claim]);
                claims[name] = formats.one_of(&[json!(""), json!(true), json!([1])]);
            }
            ProviderTokenFlaw::NotYetValid => {
                let expiry = claims["exp"].as_u64().unwrap_or_default();
                // The earliest time with which the token expires, on any clock, before it becomes valid.
                claims["nbf"] = (expiry + NOT_BEFORE_TOLERANCE_S).into();
            }
            ProviderTokenFlaw::UnverifiedEmail => {
                claims["email_verified"] = formats.one_of(&[json!(false), json!("false")]);
                return self.user_claim == "email";
            }
            ProviderTokenFlaw::CriticalExtension => {
                header["crit"] = json!(["extension"]);
                header["extension"] = true.into();
            }
            ProviderTokenFlaw::WrongKeyId => {
                header["kid"] = "unknown".into();
                return self.key_ids != KeyIds::Absent;
            }
            ProviderTokenFlaw::WrongMethod => {
                let others = self.methods.iter().filter(|other| header["alg"] != **other);
                let others: Vec<&str> = others.copied().collect();
                header["alg"] = formats.one_of(&others).into();
            }
            ProviderTokenFlaw::NoSignature => header["alg"] = "none".into(),
            ProviderTokenFlaw::PublicKeyAsSecret => header["alg"] = "HS256".into(),
            ProviderTokenFlaw::UnusableKey => {}
        }
        true
    }
}

/// Returns an upper bound of the time by which a member's clock falls behind in `plan`, in seconds.
pub(super) fn clock_lag_s(plan: &Plan) -> u64 {
    let mut kinds = plan.faults.iter().map(|fault| &fault.kind);
    if kinds.any(|kind| {
        matches!(
            kind,
            FaultKind::ClockDrift { .. } | FaultKind::ClockJump { .. }
        )
    }) {
        return u64::MAX;
    }
    let slowest = plan
        .cluster
        .drift_ppm
        .iter()
        .min()
        .map_or(0, |ppm| *ppm.min(&0));
    slowest
        .unsigned_abs()
        .saturating_mul(plan.limit_ms)
        .div_ceil(1_000_000_000)
}

fn remove_claim(claims: &mut Value, name: &str) {
    if let Some(claims) = claims.as_object_mut() {
        claims.remove(name);
    }
}

/// Returns a JWKS entry with which members must verify the tokens that `key` signs with `method`.
fn usable_entry(
    (method, key): (&str, &JwtKey),
    id: Option<String>,
    formats: &mut FormatChooser,
) -> Value {
    let mut entry = key.jwk(formats.sometimes());
    if let Some(id) = id {
        entry["kid"] = id.into();
    }
    for (field, value) in [
        ("use", json!("sig")),
        ("key_ops", json!(["verify"])),
        ("alg", json!(method)),
    ] {
        if formats.sometimes() {
            entry[field] = value;
        }
    }
    entry
}

/// Returns a JWKS entry that members must skip, because it cannot verify tokens.
pub(super) fn unusable_entry(formats: &mut FormatChooser) -> Value {
    let mut entry = JwtKey::of("EdDSA", UNUSABLE_KEY).jwk(false);
    entry["kid"] = UNUSABLE_KEY_ID.into();
    let (field, value) = formats.one_of(&[
        ("use", json!("enc")),
        ("key_ops", json!(["encrypt"])),
        ("alg", json!("ES256")),
        ("alg", json!("RSA-OAEP")),
        ("crv", json!("P-256")),
        ("x", json!("AAAA")),
    ]);
    entry[field] = value;
    entry
}
