//! How a client says who it is: a header that goes along with every call.

use crate::multiplex::Multiplexed;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::Code;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderValue, Request, Response, header};
use tower::{BoxError, Service, ServiceExt};

/// Client credentials. By default they are sent only over encrypted or local connections.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// A user name and password.
    Password {
        /// The user name, which is case-insensitive.
        user: String,
        /// The password.
        password: String,
    },
    /// An API key created by `phoenixmldb-cluster key create`.
    Key(String),
    /// The token of an identity provider, from [`Credentials::token`].
    Token(TokenCallback),
}

/// Supplies the token for each request.
#[derive(Clone)]
pub struct TokenCallback(Arc<dyn Fn() -> BoxFuture<'static, Result<String, BoxError>> + Send + Sync>);

impl PartialEq for TokenCallback {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TokenCallback {}

// A panic in the callback leaves nothing of the client half changed.
impl std::panic::UnwindSafe for TokenCallback {}
impl std::panic::RefUnwindSafe for TokenCallback {}

/// Redacts secrets.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { user, .. } => write!(f, "Password {{ user: {user:?}, password: *** }}"),
            Self::Key(_) => f.write_str("Key(***)"),
            Self::Token(_) => f.write_str("Token(***)"),
        }
    }
}

impl Credentials {
    /// Signs in with the tokens of an identity provider. The callback is asked before every request, so it should return a cached
    /// token until that is about to expire. If it fails, the request fails with `UNAUTHENTICATED`.
    pub fn token<F, Fut, E>(callback: F) -> Self
    where
        F: Fn() -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<String, E>> + Send + 'static,
        E: Into<BoxError>,
    {
        Self::Token(TokenCallback(Arc::new(move || callback().map(|token| token.map_err(Into::into)).boxed())))
    }
}

/// A connection to a node, on which every call signs in.
#[derive(Clone)]
pub(crate) struct Channel {
    inner: Multiplexed,
    login: Login,
    /// Nobody else can read credentials on the way to this node, or the caller does not mind.
    is_private: bool,
}

/// What a call sends as its authorization.
#[derive(Clone)]
pub(crate) enum Login {
    /// The client has no credentials.
    Nobody,
    /// `None`: the credentials have characters that a header cannot.
    Header(Option<HeaderValue>),
    Callback(TokenCallback),
}

fn header(text: String) -> Option<HeaderValue> {
    let mut header = HeaderValue::try_from(text).ok().filter(|header| header.to_str().is_ok())?;
    // Logs leave it out, and compression, which would tell something about it.
    header.set_sensitive(true);
    Some(header)
}

/// Whether an address, `host:port`, leads to this machine.
pub(crate) fn is_local(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

impl Login {
    pub(crate) fn new(credentials: Option<&Credentials>) -> Self {
        match credentials {
            None => Self::Nobody,
            Some(Credentials::Password { user, password }) => {
                Self::Header(header(format!("Basic {}", BASE64_STANDARD.encode(format!("{}:{password}", user.trim())))))
            }
            Some(Credentials::Key(key)) => Self::bearer(key),
            Some(Credentials::Token(callback)) => Self::Callback(callback.clone()),
        }
    }

    pub(crate) fn bearer(value: &str) -> Self {
        Self::Header(header(format!("Bearer {}", value.trim())))
    }
}

fn refuse(error: PublicError) -> <Channel as Service<Request<Body>>>::Future {
    ready(Ok(Status::from(error).into_http())).boxed()
}

impl Channel {
    pub(crate) const fn new(inner: Multiplexed, login: Login, is_private: bool) -> Self {
        Self { inner, login, is_private }
    }

    /// The same connection with other credentials, if there are any.
    pub(crate) fn signed_in_as(self, login: Option<&Login>) -> Self {
        Self { login: login.cloned().unwrap_or(self.login), ..self }
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<Body>, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let error = |message: &str, help: &str| PublicError::new(Code::Unauthenticated, message).help(help);
        match &self.login {
            Login::Nobody => {}
            _ if !self.is_private => {
                let message = "the connection to this node is not encrypted, so no password, API key or token was sent";
                return refuse(error(message, "connect with TLS, or from the node's own machine").with("needs", "tls"));
            }
            Login::Header(Some(value)) => drop(request.headers_mut().insert(header::AUTHORIZATION, value.clone())),
            Login::Header(None) => {
                return refuse(error(
                    "the API key or token has characters that are not allowed",
                    "pass it as one line of ASCII",
                ));
            }
            Login::Callback(callback) => {
                let (token, channel) = (callback.0(), self.clone());
                return Box::pin(async move {
                    match token.await.map_err(|why| format!("no token could be obtained: {why}")) {
                        Ok(token) => Self { login: Login::bearer(&token), ..channel }.oneshot(request).await,
                        Err(message) => refuse(error(&message, "sign in again").with("token", "callback")).await,
                    }
                });
            }
        }
        self.inner.call(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_local() {
        let addresses = ["127.0.0.1:5432", "localhost:5432", "[::1]:5432", "node1:5432", "10.0.0.1:5432"];
        assert_eq!(addresses.map(is_local), [true, true, true, false, false]);
    }

    #[tokio::test]
    async fn no_credentials_are_sent_where_others_could_read_them() {
        let token = Credentials::token(async || Ok::<_, BoxError>("a.b.c".to_owned()));
        let nodes = vec!["node.invalid:5432".to_owned()];
        let client = |credentials| {
            crate::Client::new(crate::ClusterClientOptions { credentials, nodes: nodes.clone(), ..Default::default() })
                .unwrap()
        };
        for client in
            [client(Some(Credentials::Key("pxk_a_b".into()))), client(Some(token)), client(None).with_token("a.b.c")]
        {
            let refusal = client.who_am_i().await.unwrap_err().to_string();
            assert!(refusal.contains("is not encrypted"), "{refusal}");
        }
    }

    #[test]
    fn credentials_are_sent_and_never_shown() {
        let password = Credentials::Password { user: "anna".into(), password: "sécret:word".into() };
        let Login::Header(Some(header)) = Login::new(Some(&password)) else { panic!("no header") };
        assert_eq!(header, "Basic YW5uYTpzw6ljcmV0OndvcmQ=");
        assert_eq!(format!("{password:?} {header:?}"), "Password { user: \"anna\", password: *** } Sensitive");
    }
}
