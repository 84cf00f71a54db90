//! Signs a person in as a public client: the code flow with PKCE (RFC 7636), the device flow (RFC 8628), and refreshing.

use crate::http::{ProviderError, request};
use crate::limits::shown;
use crate::settings::secure_url;
use crate::verify::{decode, time_ms};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use url::Url;

/// The pause between two polls of the device flow, and what `slow_down` adds to it, in seconds (RFC 8628).
const POLL_S: u64 = 5;

/// The client that the cluster has at a provider.
#[derive(Clone, Serialize, Deserialize)]
pub struct PublicClient {
    pub client_id: String,
    pub token_endpoint: String,
    pub scopes: Vec<String>,
    pub login_parameters: BTreeMap<String, String>,
    pub id_tokens: bool,
    pub ca: String,
}

/// What a provider has issued.
#[derive(Clone, Serialize, Deserialize)]
pub struct Tokens {
    /// The token that the cluster accepts.
    pub bearer: String,
    pub refresh: Option<String>,
}

impl Tokens {
    /// When the bearer token says that it expires, in milliseconds since 1970.
    #[must_use]
    pub fn expires_ms(&self) -> Option<u64> {
        time_ms(&decode(self.bearer.split('.').nth(1)?)?, "exp").ok()?
    }
}

/// A sign-in in a browser that has begun.
pub struct CodeFlow {
    /// The page to open.
    pub url: String,
    redirect_uri: String,
    state: String,
    verifier: String,
}

/// A sign-in on another device that has begun.
pub struct DeviceFlow {
    pub url: String,
    pub user_code: String,
    /// The pause before the next poll.
    pub interval: Duration,
    device_code: String,
}

fn random() -> Result<String, ProviderError> {
    let bytes = ring::rand::generate::<[u8; 32]>(&SystemRandom::new());
    Ok(URL_SAFE_NO_PAD
        .encode(bytes.map_err(|_| ProviderError("the system has no source of randomness".to_owned()))?.expose()))
}

fn refusal(error: &str, description: Option<&str>) -> ProviderError {
    let description = description.map(|text| format!(": {}", shown(text))).unwrap_or_default();
    ProviderError(format!("the provider refused with {}{description}", shown(error)))
}

impl PublicClient {
    /// The response, or the refusal with its error code.
    async fn post(&self, url: &str, form: &[(&str, &str)]) -> Result<Value, (String, ProviderError)> {
        let form = [&[("client_id", self.client_id.as_str())], form].concat();
        let (status, body) = request(url, &self.ca, Some(&form)).await.map_err(|error| (String::new(), error))?;
        match body["error"].as_str() {
            Some(error) => Err((error.to_owned(), refusal(error, body["error_description"].as_str()))),
            None if status.is_success() => Ok(body),
            None => Err((String::new(), ProviderError(format!("{url} returned {status}")))),
        }
    }

    fn tokens(&self, response: &Value) -> Result<Tokens, ProviderError> {
        let member = if self.id_tokens { "id_token" } else { "access_token" };
        let bearer = response[member]
            .as_str()
            .ok_or_else(|| ProviderError(format!("the provider's response has no {member}")))?;
        Ok(Tokens { bearer: bearer.to_owned(), refresh: response["refresh_token"].as_str().map(str::to_owned) })
    }

    pub fn begin_in_browser(
        &self,
        authorization_endpoint: &str,
        redirect_uri: String,
    ) -> Result<CodeFlow, ProviderError> {
        let mut url = secure_url("the authorization endpoint", authorization_endpoint).map_err(ProviderError)?;
        let (state, verifier) = (random()?, random()?);
        let challenge = URL_SAFE_NO_PAD.encode(ring::digest::digest(&ring::digest::SHA256, verifier.as_bytes()));
        url.query_pairs_mut().extend_pairs(&self.login_parameters).extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.client_id),
            ("redirect_uri", &redirect_uri),
            ("scope", &self.scopes.join(" ")),
            ("state", &state),
            // Some providers require one. The verifier already ties the response to this request.
            ("nonce", &random()?),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ]);
        Ok(CodeFlow { url: url.into(), redirect_uri, state, verifier })
    }

    /// Redeems the code in the path and query that the browser has requested. `None`: the request is not part of this flow.
    pub async fn finish_in_browser(&self, flow: &CodeFlow, target: &str) -> Option<Result<Tokens, ProviderError>> {
        let url = Url::parse(&flow.redirect_uri).ok()?.join(target).ok()?;
        let query = BTreeMap::from_iter(url.query_pairs());
        query.get("state").filter(|state| **state == flow.state)?;
        if let Some(error) = query.get("error") {
            return Some(Err(refusal(error, query.get("error_description").map(|text| &**text))));
        }
        let form = [
            ("grant_type", "authorization_code"),
            ("code", query.get("code")?),
            ("redirect_uri", &flow.redirect_uri),
            ("code_verifier", &flow.verifier),
        ];
        let response = self.post(&self.token_endpoint, &form).await;
        Some(response.map_err(|(_, error)| error).and_then(|response| self.tokens(&response)))
    }

    pub async fn begin_on_device(&self, device_endpoint: &str) -> Result<DeviceFlow, ProviderError> {
        let scopes = self.scopes.join(" ");
        let parameters = self.login_parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let form = Vec::from_iter(parameters.chain([("scope", scopes.as_str())]));
        let response = self.post(device_endpoint, &form).await.map_err(|(_, error)| error)?;
        let text = |name: &str| {
            let value = response[name].as_str().filter(|text| !text.contains(char::is_control));
            value.map(str::to_owned).ok_or_else(|| ProviderError(format!("the provider's response has no {name}")))
        };
        Ok(DeviceFlow {
            url: text("verification_uri_complete").or_else(|_| text("verification_uri"))?,
            user_code: text("user_code")?,
            interval: Duration::from_secs(response["interval"].as_u64().unwrap_or(POLL_S).max(1)),
            device_code: text("device_code")?,
        })
    }

    /// `None`: the person has not decided yet.
    pub async fn poll(&self, flow: &mut DeviceFlow) -> Result<Option<Tokens>, ProviderError> {
        let form = [("grant_type", "urn:ietf:params:oauth:grant-type:device_code"), ("device_code", &flow.device_code)];
        match self.post(&self.token_endpoint, &form).await {
            Ok(response) => self.tokens(&response).map(Some),
            Err((code, _)) if code == "authorization_pending" => Ok(None),
            Err((code, _)) if code == "slow_down" => {
                flow.interval = flow.interval.saturating_add(Duration::from_secs(POLL_S));
                Ok(None)
            }
            Err((_, error)) => Err(error),
        }
    }

    pub async fn refresh(&self, tokens: &Tokens) -> Result<Tokens, ProviderError> {
        let old = tokens
            .refresh
            .as_deref()
            .ok_or_else(|| ProviderError("the provider issued no refresh token".to_owned()))?;
        let response =
            self.post(&self.token_endpoint, &[("grant_type", "refresh_token"), ("refresh_token", old)]).await;
        let new = self.tokens(&response.map_err(|(_, error)| error)?)?;
        Ok(Tokens { refresh: new.refresh.or_else(|| tokens.refresh.clone()), ..new })
    }
}
