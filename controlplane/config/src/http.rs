//! The `http` settings: which host names and web origins may use the HTTP API.

use crate::error::{ConfigError, wrong};
use crate::section::Section;
use phoenixmldb_types::connection::normalize_origin;

/// A flag replaces the list in the file.
#[derive(clap::Args, Clone, PartialEq, Eq, Debug, Default)]
pub struct HttpRules {
    /// Additional host names under which the HTTP API accepts unauthenticated requests; *.example.com matches subdomains
    #[arg(long, env = "PHOENIXMLDB_HTTP_HOSTS", hide_env_values = true, value_name = "NAMES", value_delimiter = ',', value_parser = host)]
    pub http_hosts: Vec<String>,
    /// Web origins whose pages may call the HTTP API; * allows any origin that sends an API key
    #[arg(long, env = "PHOENIXMLDB_HTTP_CORS_ORIGINS", hide_env_values = true, value_name = "ORIGINS", value_delimiter = ',', value_parser = origin)]
    pub http_cors_origins: Vec<String>,
    /// Host names that serve only stored endpoints, whose pages may then run scripts
    #[arg(long, env = "PHOENIXMLDB_HTTP_APP_HOSTS", hide_env_values = true, value_name = "NAMES", value_delimiter = ',', value_parser = host)]
    pub http_app_hosts: Vec<String>,
}

fn host(text: &str) -> Result<String, String> {
    let name = text.trim().trim_end_matches('.').to_ascii_lowercase();
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    if name.strip_prefix("*.").unwrap_or(&name).split('.').all(is_label) {
        return Ok(name);
    }
    Err("expected a host name without scheme or port, such as db.example.com".to_owned())
}

fn origin(text: &str) -> Result<String, String> {
    normalize_origin(text).ok_or_else(|| "expected an origin such as https://app.example.com, or *".to_owned())
}

fn list(
    section: &mut Section<'_>,
    key: &'static str,
    parse: fn(&str) -> Result<String, String>,
) -> Result<Vec<String>, ConfigError> {
    let entries = section.strings(key)?;
    let parsed =
        |entry: &String| parse(entry).map_err(|rule| wrong(format!("http.{key}"), format!("{entry:?}: {rule}")));
    entries.iter().map(parsed).collect()
}

impl HttpRules {
    pub(crate) fn read(section: &mut Section<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            http_hosts: list(section, "hosts", host)?,
            http_cors_origins: list(section, "corsOrigins", origin)?,
            http_app_hosts: list(section, "appHosts", host)?,
        })
    }

    pub(crate) fn over(&self, file: &Self) -> Self {
        let choose = |flag: &[String], file: &[String]| if flag.is_empty() { file.to_vec() } else { flag.to_vec() };
        Self {
            http_hosts: choose(&self.http_hosts, &file.http_hosts),
            http_cors_origins: choose(&self.http_cors_origins, &file.http_cors_origins),
            http_app_hosts: choose(&self.http_app_hosts, &file.http_app_hosts),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_and_origins_are_normalized_or_rejected() {
        assert_eq!(host(" *.Example.com. ").unwrap(), "*.example.com");
        assert_eq!(origin("HTTPS://App.example.com:443/").unwrap(), "https://app.example.com");
        assert_eq!(origin("http://localhost:8080").unwrap(), "http://localhost:8080");
        for invalid in ["", "*", "db:5432", "http://db", "a..b"] {
            assert!(host(invalid).is_err(), "{invalid}");
        }
        for invalid in ["", "null", "app.example.com", "https://a/b", "https://*.example.com"] {
            assert!(origin(invalid).is_err(), "{invalid}");
        }
    }
}
