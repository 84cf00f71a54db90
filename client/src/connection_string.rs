//! Options as one text, as programs keep them in their configuration: `Host=node1,node2;Port=5432;UseTls=true`.

use crate::options::{ClusterClientOptions, OptionsError, Tls};
use crate::sign_in::Credentials;
use std::path::PathBuf;
use std::str::FromStr;

/// The port of a host that is given without one.
const PORT_DEFAULT: u16 = 5432;

/// The keys of a connection string, for errors.
const KEYS: &str =
    "Host, Port, Username, Password, ApiKey, UseTls, TlsCa, TlsCertificate, TlsKey, TlsSkipVerify, AllowPlainPasswords";

fn yes_or_no(key: &str, value: &str) -> Result<bool, OptionsError> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "yes" | "1" => Ok(true),
        "false" | "no" | "0" => Ok(false),
        _ => Err(refuse(format!("{key}={value:?} must be true or false"))),
    }
}

fn refuse(rule: String) -> OptionsError {
    OptionsError::ConnectionString { rule }
}

/// The pairs of a connection string. A value in double quotes may have semicolons.
fn pairs(text: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let ends = move |c: char| {
        is_quoted ^= c == '"';
        c == ';' && !is_quoted
    };
    text.split(ends).map(str::trim).filter(|part| !part.is_empty())
}

/// Who the client is, of what the string says about it.
fn credentials(
    user: Option<String>,
    password: Option<String>,
    key: Option<String>,
) -> Result<Option<Credentials>, OptionsError> {
    match (user, password, key) {
        (None, None, None) => Ok(None),
        (Some(user), Some(password), None) => Ok(Some(Credentials::Password { user, password })),
        (None, None, Some(key)) => Ok(Some(Credentials::Key(key))),
        _ => Err(refuse("Username and Password must be used together, and cannot be combined with ApiKey".to_owned())),
    }
}

/// Parses a connection string: `key=value` pairs separated by semicolons. Keys are case-insensitive, and spaces in and
/// around them are ignored.
///
/// | Key | Meaning |
/// |---|---|
/// | `Host`, `Server` | comma-separated hosts, each with an optional port |
/// | `Port` | the port for hosts that do not specify one; 5432 by default |
/// | `Username`, `Password` | [`Credentials::Password`] |
/// | `ApiKey` | [`Credentials::Key`] |
/// | `UseTls` | whether to use TLS; implied by the `Tls*` keys |
/// | `TlsCa` | [`Tls::ca`] |
/// | `TlsCertificate`, `TlsKey` | [`Tls::certificate`], [`Tls::key`] |
/// | `TlsSkipVerify` | [`Tls::skip_verify`] |
/// | `AllowPlainPasswords` | [`ClusterClientOptions::allow_plain_passwords`] |
impl FromStr for ClusterClientOptions {
    type Err = OptionsError;

    fn from_str(text: &str) -> Result<Self, OptionsError> {
        let (mut hosts, mut port) = (Vec::new(), PORT_DEFAULT);
        let (mut tls, mut uses_tls) = (Tls::default(), None);
        let (mut user, mut password, mut api_key) = (None, None, None);
        let mut allow_plain_passwords = false;
        for part in pairs(text) {
            let (key, value) =
                part.split_once('=').ok_or_else(|| refuse("a setting has no value; expected KEY=VALUE".to_owned()))?;
            let (key, value) = (key.trim(), value.trim().trim_matches('"').trim());
            match key.replace(' ', "").to_ascii_lowercase().as_str() {
                "host" | "hosts" | "server" => hosts.extend(value.split(',').map(str::trim).map(str::to_owned)),
                "port" => {
                    port = value.parse().map_err(|_| refuse(format!("Port={value:?} must be between 1 and 65535")))?
                }
                "username" | "user" | "userid" => user = Some(value.to_owned()),
                "password" | "pwd" => password = Some(value.to_owned()),
                "apikey" => api_key = Some(value.to_owned()),
                "usetls" => uses_tls = Some(yes_or_no(key, value)?),
                "tlsca" => tls.ca = Some(PathBuf::from(value)),
                "tlscertificate" => tls.certificate = Some(PathBuf::from(value)),
                "tlskey" => tls.key = Some(PathBuf::from(value)),
                "tlsskipverify" => tls.skip_verify = yes_or_no(key, value)?,
                "allowplainpasswords" => allow_plain_passwords = yes_or_no(key, value)?,
                _ => return Err(refuse(format!("unknown key {key:?}; valid keys: {KEYS}"))),
            }
        }
        let has_port = |host: &str| match host.rsplit_once(']') {
            Some((_, rest)) => rest.starts_with(':'),
            None => host.contains(':'),
        };
        let nodes = hosts.into_iter().filter(|host| !host.is_empty());
        let nodes: Vec<String> =
            nodes.map(|host| if has_port(&host) { host } else { format!("{host}:{port}") }).collect();
        let tls = uses_tls.unwrap_or(tls != Tls::default()).then_some(tls);
        let credentials = credentials(user, password, api_key)?;
        let options = Self { nodes, tls, credentials, allow_plain_passwords, ..Self::default() };
        options.check()?;
        Ok(options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_string_is_read_as_people_write_it() {
        let read = |text: &str| text.parse::<ClusterClientOptions>().unwrap();
        let options = read("Host=a,b:6000; port = 7000;Use TLS=True;TlsSkipVerify=false;");
        assert_eq!(options.nodes, ["a:7000", "b:6000"]);
        assert_eq!(options.tls, Some(Tls::default()));
        let options = read("server=\"[::1]\";TlsCa=/etc/ca.crt");
        assert_eq!(options.nodes, ["[::1]:5432"]);
        assert_eq!(options.tls.unwrap().ca, Some("/etc/ca.crt".into()));
        assert_eq!(read("Host=a;TlsCa=ca.crt;UseTls=false").tls, None);
        let password = Credentials::Password { user: "anna".into(), password: "one;two = 3".into() };
        assert_eq!(read("Host=a;Username=anna;Password=\"one;two = 3\";UseTls=true").credentials, Some(password));
        assert!(read("Host=a;Allow Plain Passwords=yes").allow_plain_passwords);
        assert_eq!(read("Host=a;ApiKey=pxk_1_2").credentials, Some(Credentials::Key("pxk_1_2".into())));
        assert_eq!(read("Host=a"), ClusterClientOptions { nodes: vec!["a:5432".into()], ..Default::default() });
    }

    #[test]
    fn a_wrong_connection_string_names_what_is_wrong() {
        for (text, rule) in [
            ("", "at least one host:port"),
            ("Host", "a setting has no value"),
            ("Host=a;Username=anna", "must be used together"),
            ("Host=a;Username=anna;Password=b;ApiKey=c", "must be used together"),
            ("Host=a;Port=x", "Port=\"x\" must be between 1 and 65535"),
            ("Host=a;UseTls=maybe", "must be true or false"),
            ("Host=a;Database=b", "unknown key \"Database\"; valid keys: Host, Port, Username"),
        ] {
            let error = text.parse::<ClusterClientOptions>().unwrap_err().to_string();
            assert!(error.contains(rule), "{text}: {error}");
        }
    }
}
