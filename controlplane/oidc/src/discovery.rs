//! Fetches the endpoints and the signing keys of a provider.

use crate::http::{ProviderError, get};
use crate::limits::{KEY_BYTES_MAX, KEYS_MAX, shown};
use crate::settings::{is_loopback, secure_url};
use crate::signature::{ALGORITHMS, algorithm_for};
use phoenixmldb_types::provider::{Discovery, ProviderSettings};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// What verifying needs. Certificates, and private members that a provider publishes by mistake, are left out.
const KEY_MEMBERS: [&str; 8] = ["kty", "kid", "alg", "crv", "n", "e", "x", "y"];

/// The usable keys of a key set, as in [`Discovery::keys`].
pub(crate) fn signing_keys(set: &Value) -> Result<BTreeSet<(String, String)>, ProviderError> {
    let all = set["keys"].as_array().into_iter().flatten();
    let usable = all.filter(|key| ALGORITHMS.iter().any(|(name, ..)| algorithm_for(key, name).is_some())).map(|key| {
        let members = KEY_MEMBERS.iter().filter_map(|name| Some(((*name).to_owned(), key.get(name)?.clone())));
        (key["kid"].as_str().unwrap_or_default().to_owned(), Value::Object(Map::from_iter(members)).to_string())
    });
    let keys = BTreeSet::from_iter(usable.filter(|(_, key)| key.len() <= KEY_BYTES_MAX));
    match keys.len() {
        0 => Err(ProviderError("the provider publishes no signing key for RS256, PS256, ES256 or EdDSA".to_owned())),
        1..=KEYS_MAX => Ok(keys),
        count => Err(ProviderError(format!("the provider publishes {count} signing keys; the limit is {KEYS_MAX}"))),
    }
}

/// The URL of an endpoint in its normal form; empty if the document names none.
fn endpoint(issuer: &str, document: &Value, name: &str) -> Result<String, String> {
    let Some(text) = document[name].as_str() else { return Ok(String::new()) };
    let url = secure_url(&format!("the provider's {name}"), text)?;
    if is_loopback(&url) && !is_loopback(&secure_url("the issuer", issuer)?) {
        return Err(format!("the provider's {name} is a loopback address, but its issuer is not"));
    }
    Ok(url.into())
}

pub async fn discover(settings: &ProviderSettings) -> Result<Discovery, ProviderError> {
    let ProviderSettings { issuer, ca, .. } = settings;
    let document = get(&format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')), ca).await?;
    if document["issuer"] != **issuer {
        let named = shown(document["issuer"].as_str().unwrap_or_default());
        return Err(ProviderError(format!(
            "the provider's issuer is {named}, not {issuer:?}; the two must match exactly"
        )));
    }
    let endpoint = |name: &str| endpoint(issuer, &document, name).map_err(ProviderError);
    let keys = Some(endpoint("jwks_uri")?).filter(|url| !url.is_empty());
    let keys = keys.ok_or_else(|| ProviderError("the provider's discovery document has no jwks_uri".to_owned()))?;
    Ok(Discovery {
        authorization_endpoint: endpoint("authorization_endpoint")?,
        token_endpoint: endpoint("token_endpoint")?,
        device_authorization_endpoint: endpoint("device_authorization_endpoint")?,
        keys: signing_keys(&get(&keys, ca).await?)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_remote_provider_cannot_send_a_node_to_its_own_machine() {
        let document = json!({"jwks_uri": "http://127.0.0.1:1/keys", "token_endpoint": "http://id.example/token"});
        assert!(endpoint("https://id.example", &document, "jwks_uri").unwrap_err().contains("loopback"));
        assert!(endpoint("https://id.example", &document, "token_endpoint").unwrap_err().contains("HTTPS"));
        assert_eq!(endpoint("http://localhost:1", &document, "jwks_uri").unwrap(), "http://127.0.0.1:1/keys");
    }
}
