//! The endpoint and the credentials, from the environment variables that AWS tools share.

use crate::error::BucketError;
use crate::limits::{ATTEMPT_S, RETRY_S_MAX};
use crate::transport::Connector;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::{Certificate, ClientOptions, RetryConfig};
use reqwest::Url;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

const CREDENTIALS: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/// Each of these sets of variables asks for one source of credentials.
const SOURCES: [&[&str]; 4] = [
    &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
    &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
    &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
    &["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
];

/// In the order of their precedence.
const ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];

const METADATA_ENDPOINT: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";

/// Has no `Debug`, because it holds credentials.
pub struct Settings {
    variables: BTreeMap<String, String>,
    /// For how long a failed request is retried.
    pub(crate) patience: Duration,
    /// Ends a blocked call when it is set.
    pub(crate) interrupted: &'static AtomicBool,
}

impl Settings {
    /// Blank variables count as unset, and surrounding whitespace is ignored: secrets often end with a line break.
    pub fn new(
        environment: impl IntoIterator<Item = (String, String)>,
        patience: Duration,
        interrupted: &'static AtomicBool,
    ) -> Self {
        let relevant = environment.into_iter().filter(|(name, _)| name.starts_with("AWS_"));
        let trimmed = relevant.map(|(name, value)| (name, value.trim().to_owned()));
        let patience = patience.min(Duration::from_secs(RETRY_S_MAX));
        Self { variables: trimmed.filter(|(_, value)| !value.is_empty()).collect(), patience, interrupted }
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }

    pub(crate) fn secrets(&self) -> Vec<String> {
        CREDENTIALS.iter().filter_map(|name| self.get(name)).map(str::to_owned).collect()
    }

    /// Without this check, the library would fall back to the instance metadata service unasked.
    fn check_credentials(&self) -> Result<(), BucketError> {
        for name in CREDENTIALS.iter().chain(&["AWS_REGION", "AWS_DEFAULT_REGION"]) {
            let is_region = name.ends_with("REGION");
            let is_allowed = |byte: u8| match is_region {
                true => byte.is_ascii_alphanumeric() || b"-_".contains(&byte),
                false => byte.is_ascii() && !byte.is_ascii_control(),
            };
            if self.get(name).is_some_and(|value| !value.bytes().all(is_allowed)) {
                return Err(BucketError::new(format!("{name} contains an invalid character"), "correct its value"));
            }
        }
        let wants_metadata = self.get("AWS_EC2_METADATA_DISABLED").is_some_and(|no| no.eq_ignore_ascii_case("false"));
        if wants_metadata || SOURCES.iter().any(|source| source.iter().all(|name| self.get(name).is_some())) {
            return Ok(());
        }
        let next = match self.get("AWS_PROFILE") {
            Some(_) => "profiles are not read; run: eval \"$(aws configure export-credentials --format env)\"",
            None => {
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_EC2_METADATA_DISABLED=false to use the role \
                 of this instance"
            }
        };
        Err(BucketError::new("no credentials for S3 are set", next))
    }

    /// The first of these variables that is set.
    fn url(&self, names: &[&str]) -> Result<Option<Url>, BucketError> {
        let Some((name, text)) = names.iter().find_map(|name| Some((name, self.get(name)?))) else { return Ok(None) };
        let is_valid = |url: &Url| {
            let has_login = !url.username().is_empty() || url.password().is_some();
            matches!(url.scheme(), "http" | "https") && !has_login && url.query().or(url.fragment()).is_none()
        };
        let why = format!("{name} is not an HTTP or HTTPS address without credentials");
        let url = Url::parse(text).ok().filter(is_valid);
        url.map(Some).ok_or_else(|| BucketError::new(why, "set it to an address such as https://s3.example.com:9000"))
    }

    fn client_options(&self, is_plain: bool) -> Result<ClientOptions, BucketError> {
        // Plain HTTP must work on a machine without CA certificates.
        let options = ClientOptions::new().with_allow_http(is_plain).with_timeout(Duration::from_secs(ATTEMPT_S));
        let Some(file) = self.get("AWS_CA_BUNDLE") else {
            let has_static_key = self.get(CREDENTIALS[0]).is_some();
            return Ok(options.with_no_system_certificates(is_plain && has_static_key));
        };
        let invalid = |why: String| {
            BucketError::new(format!("AWS_CA_BUNDLE: {file}: {why}"), "set it to a file of certificates in PEM format")
        };
        let text = std::fs::read(file).map_err(|error| invalid(error.to_string()))?;
        let certificates = Certificate::from_pem_bundle(&text).ok().filter(|found| !found.is_empty());
        let certificates = certificates.ok_or_else(|| invalid("it contains no valid certificate".to_owned()))?;
        Ok(certificates
            .into_iter()
            .fold(options.with_no_system_certificates(true), ClientOptions::with_root_certificate))
    }

    pub(crate) fn builder(&self, bucket: &str) -> Result<AmazonS3Builder, BucketError> {
        self.check_credentials()?;
        let endpoint = self.url(&ENDPOINTS)?;
        let options = self.client_options(endpoint.as_ref().is_some_and(|url| url.scheme() == "http"))?;
        let mut builder = AmazonS3Builder::new().with_client_options(options);
        for (name, value) in self.variables.iter().filter(|(name, _)| !ENDPOINTS.contains(&name.as_str())) {
            if let Ok(key) = name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>() {
                builder = builder.with_config(key, value);
            }
        }
        if let Some(url) = endpoint {
            builder = builder.with_endpoint(url.as_str().trim_end_matches('/'));
        }
        if let Some(url) = self.url(&[METADATA_ENDPOINT])? {
            builder = builder.with_metadata_endpoint(url.as_str().trim_end_matches('/'));
        }
        // The module `retry` replaces the retries of the library.
        let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };
        Ok(builder.with_bucket_name(bucket).with_retry(retry).with_http_connector(Connector::default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static NEVER: AtomicBool = AtomicBool::new(false);
    const KEY: &str = "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=hunter2\n";

    /// Only configures a client, and sends nothing.
    fn builder(variables: &str) -> Result<AmazonS3Builder, BucketError> {
        let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let environment = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Settings::new(environment, Duration::ZERO, &NEVER).builder("b")
    }

    #[test]
    fn the_metadata_service_is_never_a_fallback() {
        for unasked in [
            "",
            "AWS_ACCESS_KEY_ID= AWS_SECRET_ACCESS_KEY=",
            "AWS_ROLE_ARN=role",
            "AWS_PROFILE=prod",
            "AWS_EC2_METADATA_DISABLED=true",
            "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:1",
        ] {
            assert_eq!(builder(unasked).unwrap_err().why, "no credentials for S3 are set", "{unasked}");
        }
        assert!(builder("AWS_EC2_METADATA_DISABLED=false").is_ok());
    }

    #[test]
    fn the_endpoint_for_s3_precedes_the_general_one() {
        let endpoints = "AWS_ENDPOINT_URL=http://127.0.0.1:1 AWS_ENDPOINT_URL_S3=http://127.0.0.1:2/";
        let builder = builder(&format!("{KEY} {endpoints} AWS_BUCKET=other")).unwrap();
        let value = |key| builder.get_config_value(&key).unwrap();
        assert_eq!(value(AmazonS3ConfigKey::Endpoint), "http://127.0.0.1:2");
        assert_eq!(value(AmazonS3ConfigKey::Bucket), "b");
        assert_eq!(value(AmazonS3ConfigKey::SecretAccessKey), "hunter2");
    }

    #[test]
    fn a_bad_variable_is_named_but_not_repeated() {
        for (name, value) in [
            ("AWS_ENDPOINT_URL", "localhost:9000"),
            ("AWS_ENDPOINT_URL", "http://me:hunter2@localhost"),
            ("AWS_SESSION_TOKEN", "hunter2\nmore"),
            ("AWS_REGION", "eu/hunter2"),
            ("AWS_CA_BUNDLE", "/dev/null"),
        ] {
            let why = builder(&format!("{KEY} {name}={value}")).unwrap_err().why;
            assert!(why.starts_with(name) && !why.contains("hunter2"), "{why}");
        }
    }
}
