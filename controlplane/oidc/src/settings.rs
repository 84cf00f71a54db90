//! Which settings a provider may have.

use crate::limits::{CA_BYTES_MAX, SETTING_BYTES_MAX, SETTING_ITEMS_MAX, shown};
use phoenixmldb_types::provider::ProviderSettings;
use url::{Host, Url};

/// The parameters that a flow sets itself.
const RESERVED: [&str; 8] = [
    "client_id",
    "redirect_uri",
    "response_type",
    "scope",
    "state",
    "nonce",
    "code_challenge",
    "code_challenge_method",
];

pub(crate) fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    }
}

/// Reads a URL on the way to which nobody can change a response or read a token.
pub(crate) fn secure_url(what: &str, text: &str) -> Result<Url, String> {
    check_text(what, text)?;
    let url = Url::parse(text).map_err(|error| format!("{what} {} is not a URL: {error}", shown(text)))?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(format!("{what} must not have a user name or password"));
    }
    // The console's content security policy repeats the host.
    if url.domain().is_some_and(|name| name.contains(|c: char| !c.is_ascii_alphanumeric() && !".-_".contains(c))) {
        return Err(format!("{what} {} has an invalid host name", shown(text)));
    }
    match url.scheme() {
        "https" => Ok(url),
        "http" if is_loopback(&url) => Ok(url),
        _ => Err(format!("{what} {} must use HTTPS, or HTTP on a loopback address", shown(text))),
    }
}

/// Refuses a text that is too long for the cluster map, or that a terminal would obey.
pub fn check_text(what: &str, text: &str) -> Result<(), String> {
    if text.len() > SETTING_BYTES_MAX || text.contains(char::is_control) {
        return Err(format!("{what} must have at most {SETTING_BYTES_MAX} bytes, and no control characters"));
    }
    Ok(())
}

/// The settings with their defaults. Error: what is wrong with them.
pub fn complete(mut given: ProviderSettings) -> Result<ProviderSettings, String> {
    let issuer = secure_url("the issuer", &given.issuer)?;
    if issuer.query().or(issuer.fragment()).is_some() {
        return Err("the issuer must not have a query or a fragment".to_owned());
    }
    let audience = if given.id_tokens { given.client_id.clone() } else { String::new() };
    for (what, value, default) in [
        ("the audience", &mut given.audience, audience.as_str()),
        ("the client ID", &mut given.client_id, ""),
        ("the roles claim", &mut given.roles_claim, "groups"),
        ("the subject claim", &mut given.subject_claim, "sub"),
        ("the name claim", &mut given.name_claim, "name"),
    ] {
        *value = if value.trim().is_empty() { default } else { value.trim() }.to_owned();
        check_text(what, value)?;
    }
    if given.audience.is_empty() {
        return Err("an audience is required".to_owned());
    }
    if given.audience == given.client_id && !given.id_tokens {
        return Err("the audience must differ from the client ID, unless ID tokens are to be accepted".to_owned());
    }
    if given.subject_claim.trim_start_matches('/') == "email" {
        return Err("an e-mail address cannot be the subject, because it can pass to another person".to_owned());
    }
    given.scopes = given.scopes.iter().flat_map(|scopes| scopes.split_whitespace()).map(str::to_owned).collect();
    if given.scopes.is_empty() {
        given.scopes = vec!["openid".to_owned(), "profile".to_owned()];
    }
    if given.scopes.len().max(given.login_parameters.len()) > SETTING_ITEMS_MAX {
        return Err(format!("a provider can have at most {SETTING_ITEMS_MAX} scopes, and as many login parameters"));
    }
    if let Some(name) = RESERVED.iter().find(|name| given.login_parameters.contains_key(**name)) {
        return Err(format!("the login parameter {name} cannot be set"));
    }
    let parameters = given.login_parameters.iter().flat_map(|(name, value)| [name, value]);
    parameters.chain(&given.scopes).try_for_each(|text| check_text("a scope or login parameter", text))?;
    // Anybody can read this setting.
    if given.ca.len() > CA_BYTES_MAX || given.ca.contains("PRIVATE KEY") {
        return Err(format!("the CA must have at most {CA_BYTES_MAX} bytes of certificates, and no private key"));
    }
    Ok(given)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn unsafe_settings_are_refused() {
        for (settings, expected) in [
            (json!({"issuer": "https://id.example/a", "audience": "db"}), "db"),
            (json!({"issuer": "http://[::1]:80", "client_id": "app", "id_tokens": true}), "app"),
            (json!({"issuer": "http://id.example", "audience": "db"}), "must use HTTPS"),
            (json!({"issuer": "http://localhost.example", "audience": "db"}), "must use HTTPS"),
            (json!({"issuer": "id.example", "audience": "db"}), "is not a URL"),
            (json!({"issuer": "https://a;b", "audience": "db"}), "invalid host name"),
            (json!({"issuer": "https://me:secret@id.example", "audience": "db"}), "user name or password"),
            (json!({"issuer": "https://id.example"}), "an audience is required"),
            (json!({"issuer": "https://id.example", "audience": "app", "client_id": "app"}), "must differ"),
            (json!({"issuer": "https://id.example", "audience": "db", "subject_claim": "/email"}), "e-mail"),
            (json!({"issuer": "https://id.example", "audience": "db", "login_parameters": {"state": "1"}}), "state"),
            (json!({"issuer": "https://id.example", "audience": "d\u{1b}b"}), "control characters"),
        ] {
            let outcome = complete(serde_json::from_value(settings).unwrap()).map_or_else(|why| why, |it| it.audience);
            assert!(outcome == expected || expected.len() > 3 && outcome.contains(expected), "{outcome}");
        }
    }
}
