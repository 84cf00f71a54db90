//! Whom a token identifies. Keys and URLs in its header are ignored (RFC 8725), and time is a parameter.

use crate::limits::{LEEWAY_MS, SUBJECT_BYTES_MAX, TOKEN_BYTES_MAX, shown};
use crate::rejection::Rejection;
use crate::signature::{ALGORITHMS, algorithm_for, is_valid};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use phoenixmldb_access::{Caller, Token};
use phoenixmldb_types::Access;
use phoenixmldb_types::provider::{EVERYBODY, Provider, ProviderSettings};
use serde_json::Value;
use std::collections::BTreeSet;

/// The header or the claims. The library's header type would report an unsigned token only as malformed.
pub(crate) fn decode(part: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok().filter(Value::is_object)
}

/// A claim by its name, which can be a URL, or by a JSON pointer.
fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    if name.starts_with('/') { claims.pointer(name).unwrap_or(&Value::Null) } else { &claims[name] }
}

/// A string, or the strings of an array.
fn strings(value: &Value) -> impl Iterator<Item = &str> {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().filter_map(Value::as_str)
}

fn listed<'a>(values: impl Iterator<Item = &'a str>) -> String {
    let values = Vec::from_iter(values);
    if values.is_empty() { "no value".to_owned() } else { shown(&values.join(", ")) }
}

/// A time in milliseconds since 1970. `None`: the claim is absent.
pub(crate) fn time_ms(claims: &Value, name: &str) -> Result<Option<u64>, Rejection> {
    match &claims[name] {
        Value::Null => Ok(None),
        // The cast saturates.
        seconds => seconds
            .as_f64()
            .map(|seconds| Some((seconds * 1e3) as u64))
            .ok_or_else(|| Rejection::Claim(name.to_owned())),
    }
}

fn check_signature(
    name: &str,
    provider: &Provider,
    header: &Value,
    signed: &str,
    signature: &str,
) -> Result<(), Rejection> {
    let (algorithm, id) = (header["alg"].as_str().unwrap_or_default(), header["kid"].as_str());
    let keys = provider.discovery.keys.iter().filter(|(known, _)| known.is_empty() || id.is_none_or(|id| id == known));
    let mut rejection = Rejection::UnknownKey { provider: name.to_owned(), key: shown(id.unwrap_or_default()) };
    for key in keys.filter_map(|(_, key)| serde_json::from_str::<Value>(key).ok()) {
        match algorithm_for(&key, algorithm) {
            Some(algorithm) if is_valid(signed, signature, key.clone(), algorithm) => return Ok(()),
            Some(_) => rejection = Rejection::Signature { provider: name.to_owned() },
            None if key["kid"].as_str().is_some_and(|known| Some(known) == id) => {
                rejection = Rejection::AlgorithmOfKey(shown(algorithm))
            }
            None => {}
        }
    }
    Err(rejection)
}

/// Checks that the token is meant for this cluster and this moment. Returns from when it no longer is.
fn check_use(settings: &ProviderSettings, claims: &Value, now_ms: u64) -> Result<u64, Rejection> {
    // An ID token can name further audiences beside its client.
    if !settings.id_tokens && (claims["typ"] == "ID" || claims["token_use"] == "id" || claims.get("at_hash").is_some())
    {
        return Err(Rejection::IdToken);
    }
    if !strings(&claims["aud"]).any(|audience| audience == settings.audience) {
        return Err(Rejection::Audience {
            found: listed(strings(&claims["aud"])),
            expected: settings.audience.clone(),
        });
    }
    if claims.get("cnf").is_some() {
        return Err(Rejection::Bound);
    }
    let expires_ms = time_ms(claims, "exp")?.ok_or_else(|| Rejection::Claim("exp".to_owned()))?;
    let ends_ms = expires_ms.saturating_add(LEEWAY_MS);
    if ends_ms <= now_ms {
        return Err(Rejection::Expired((now_ms - expires_ms) / 1_000));
    }
    match time_ms(claims, "nbf")?.filter(|begins_ms| *begins_ms > now_ms + LEEWAY_MS) {
        Some(begins_ms) => Err(Rejection::NotYetValid((begins_ms - now_ms) / 1_000)),
        None => Ok(ends_ms),
    }
}

fn subject(claims: &Value, name: &str) -> Result<String, Rejection> {
    let subject = match claim(claims, name) {
        Value::String(text) if !text.is_empty() => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => return Err(Rejection::Claim(name.to_owned())),
    };
    if subject.len() > SUBJECT_BYTES_MAX || subject.contains(char::is_control) {
        Err(Rejection::Subject)
    } else {
        Ok(subject)
    }
}

fn groups<'a>(claims: &'a Value, name: &str) -> Vec<&'a str> {
    let values = strings(claim(claims, name));
    // Only scopes are separated by blanks. The name of a group can have them.
    match name.trim_start_matches('/') {
        "scope" | "scp" => values.flat_map(str::split_whitespace).collect(),
        _ => values.collect(),
    }
}

/// The user of a token, with the rights of their groups.
pub fn verify(token: &str, access: &Access, now_ms: u64) -> Result<Caller, Rejection> {
    if token.len() > TOKEN_BYTES_MAX {
        return Err(Rejection::TooLarge(token.len()));
    }
    let (signed, signature) = token.rsplit_once('.').ok_or(Rejection::Malformed)?;
    let (header, claims) = signed.split_once('.').ok_or(Rejection::Malformed)?;
    let (header, claims) = decode(header).zip(decode(claims)).ok_or(Rejection::Malformed)?;
    let algorithm = header["alg"].as_str().ok_or(Rejection::Malformed)?;
    if signature.is_empty() || algorithm.eq_ignore_ascii_case("none") {
        return Err(Rejection::Unsigned);
    }
    if !ALGORITHMS.iter().any(|(known, ..)| *known == algorithm) {
        return Err(Rejection::Algorithm(shown(algorithm)));
    }
    if header.get("crit").is_some() {
        return Err(Rejection::Critical);
    }
    let issuer = claims["iss"].as_str().ok_or_else(|| Rejection::Claim("iss".to_owned()))?;
    let known = access.providers.iter().find(|(_, provider)| provider.settings.issuer == issuer);
    let (name, provider) = known.ok_or_else(|| Rejection::Issuer(shown(issuer)))?;
    check_signature(name, provider, &header, signed, signature)?;

    let settings = &provider.settings;
    let ends_ms = Some(check_use(settings, &claims, now_ms)?);
    let user = format!("{name}:{}", subject(&claims, &settings.subject_claim)?);
    let all = groups(&claims, &settings.roles_claim);
    let mapped = all.iter().copied().chain([EVERYBODY]).filter(|group| provider.mappings.contains_key(*group));
    let groups = BTreeSet::from_iter(mapped.map(str::to_owned));
    if groups.is_empty() {
        return Err(match claims["_claim_names"].get(settings.roles_claim.trim_start_matches('/')) {
            Some(_) => Rejection::TooManyGroups(user),
            None => Rejection::NoRole {
                provider: name.clone(),
                user,
                claim: settings.roles_claim.clone(),
                groups: listed(all.into_iter()),
            },
        });
    }
    let display = claim(&claims, &settings.name_claim).as_str().unwrap_or_default();
    let name = display[..display.floor_char_boundary(SUBJECT_BYTES_MAX)].replace(char::is_control, "?");
    Ok(Caller::with_token(access, Some(user), Token { name, groups, ends_ms }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::signing_keys;
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair};
    use serde_json::json;

    const NOW_S: u64 = 1_800_000_000;

    fn encode(bytes: impl AsRef<[u8]>) -> String {
        URL_SAFE_NO_PAD.encode(bytes)
    }

    fn merged(mut base: Value, changes: Value) -> String {
        base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        base.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        encode(base.to_string())
    }

    fn unsigned(header: Value, claims: Value) -> String {
        let usual = json!({"iss": "https://id.example", "aud": "db", "sub": "U7", "exp": NOW_S + 300, "groups": ["x", "News Room"], "name": "Anna"});
        format!("{}.{}", merged(json!({"alg": "EdDSA", "kid": "k1"}), header), merged(usual, claims))
    }

    fn key() -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap()
    }

    fn token(header: Value, claims: Value) -> String {
        let signed = unsigned(header, claims);
        format!("{signed}.{}", encode(key().sign(signed.as_bytes())))
    }

    fn cluster(roles_claim: &str, other_key: Value) -> Access {
        let settings = json!({"issuer": "https://id.example", "audience": "db", "roles_claim": roles_claim});
        let mut provider = Provider {
            settings: crate::settings::complete(serde_json::from_value(settings).unwrap()).unwrap(),
            ..Provider::default()
        };
        let own = json!({"kty": "OKP", "crv": "Ed25519", "kid": "k1", "x": encode(key().public_key())});
        provider.discovery.keys = signing_keys(&json!({"keys": [own, other_key]})).unwrap();
        provider.mappings =
            [("News Room".to_owned(), ["writer".to_owned()].into()), ("read".to_owned(), ["reader".to_owned()].into())]
                .into();
        Access { providers: [("corp".to_owned(), provider)].into(), ..Access::default() }
    }

    fn outcome(token: &str, access: &Access) -> String {
        match verify(token, access, NOW_S * 1_000) {
            Ok(caller) => format!("{} {:?}", caller.shown(), caller.roles(access)),
            Err(rejection) => rejection.to_string(),
        }
    }

    #[test]
    fn each_rejection_has_its_reason() {
        let access = cluster("", json!({"kty": "oct", "kid": "shared", "k": "c2VjcmV0"}));
        let accepted = "corp:U7 {\"writer\"}";
        let none = || json!({});
        for (header, claims, expected) in [
            (none(), none(), accepted),
            (json!({"kid": null}), json!({"aud": ["other", "db"], "exp": NOW_S - 59, "nbf": NOW_S + 60}), accepted),
            (json!({"jku": "https://other.example"}), json!({"groups": "News Room", "exp": 1e300}), accepted),
            (none(), json!({"exp": NOW_S - 60}), "the token expired 60 seconds ago"),
            (none(), json!({"exp": -1}), "the token expired"),
            (none(), json!({"exp": null}), "the token has no valid \"exp\" claim"),
            (none(), json!({"exp": "never"}), "the token has no valid \"exp\" claim"),
            (none(), json!({"nbf": NOW_S + 61}), "the token is not valid for another 61 seconds"),
            (none(), json!({"aud": "DB"}), "the token is for the audience \"DB\", not \"db\""),
            (none(), json!({"aud": null}), "the token is for the audience no value"),
            (none(), json!({"iss": "https://id.example/"}), "the token is from the issuer \"https://id.example/\""),
            (none(), json!({"iss": "a\nb"}), "the token is from the issuer \"a\\nb\""),
            (none(), json!({"sub": ""}), "the token has no valid \"sub\" claim"),
            (none(), json!({"sub": "a\nb"}), "the subject of the token"),
            (none(), json!({"at_hash": "x"}), "the token is an ID token"),
            (none(), json!({"cnf": {"jkt": "x"}}), "the token is bound"),
            (none(), json!({"groups": ["news room", "*"]}), "no role is mapped to corp:U7"),
            (none(), json!({"groups": "please read"}), "no role is mapped"),
            (none(), json!({"groups": null, "_claim_names": {"groups": "src1"}}), "the provider left the groups"),
            (none(), json!({"padding": "x".repeat(TOKEN_BYTES_MAX)}), "the token has 22"),
            (json!({"alg": "none"}), none(), "the token is not signed"),
            (
                json!({"alg": "HS256", "kid": "shared"}),
                none(),
                "the token is signed with the algorithm \"HS256\"; only",
            ),
            (json!({"alg": "ES256"}), none(), "the token is signed with the algorithm \"ES256\", which its key"),
            (json!({"kid": "k2"}), none(), "the token is signed with the key \"k2\""),
            (json!({"crit": ["exp"]}), none(), "the token has critical"),
        ] {
            let outcome = outcome(&token(header, claims), &access);
            assert!(outcome.starts_with(expected), "{outcome} instead of {expected}");
        }
    }

    #[test]
    fn no_damaged_token_is_accepted() {
        let (access, whole) = (cluster("", Value::Null), token(json!({}), json!({})));
        for at in 0..whole.len() {
            let other = if whole[at..].starts_with('A') { "B" } else { "A" };
            for damaged in [whole[..at].to_owned(), format!("{}{other}{}", &whole[..at], &whole[at + 1..])] {
                assert!(verify(&damaged, &access, NOW_S * 1_000).is_err(), "{damaged}");
            }
        }
    }

    #[test]
    fn groups_are_found_wherever_the_provider_puts_them() {
        for (name, claims) in [
            ("/realm_access/roles", json!({"realm_access": {"roles": ["read"]}})),
            ("https://example.com/roles", json!({"https://example.com/roles": ["read"]})),
            ("scope", json!({"scope": "openid read"})),
        ] {
            assert_eq!(outcome(&token(json!({}), claims), &cluster(name, Value::Null)), "corp:U7 {\"reader\"}");
        }
    }

    #[test]
    fn only_a_signing_key_verifies() {
        let (curve, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let pair =
            EcdsaKeyPair::from_pkcs8(curve, EcdsaKeyPair::generate_pkcs8(curve, &random).unwrap().as_ref(), &random)
                .unwrap();
        let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
        let signed = unsigned(json!({"alg": "ES256", "kid": "ec"}), json!({}));
        let token = format!("{signed}.{}", encode(pair.sign(&random, signed.as_bytes()).unwrap()));
        for (purpose, expected) in [("sig", "corp:U7"), ("enc", "the token is signed with the key")] {
            let key = json!({"kty": "EC", "crv": "P-256", "kid": "ec", "use": purpose, "x": encode(x), "y": encode(y)});
            assert!(outcome(&token, &cluster("", key)).starts_with(expected), "{purpose}");
        }
    }
}
