//! How a client says who it is: a header that goes along with every call.

use crate::multiplex::Multiplexed;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::Code;
use std::fmt;
use std::net::IpAddr;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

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
}

/// Redacts secrets.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { user, .. } => write!(f, "Password {{ user: {user:?}, password: *** }}"),
            Self::Key(_) => f.write_str("Key(***)"),
        }
    }
}

/// A connection to a node, on which every call signs in.
pub(crate) type Channel = InterceptedService<Multiplexed, Login>;

/// Adds the header of a login to each call.
#[derive(Clone, Debug)]
pub(crate) enum Login {
    /// The client has no credentials.
    Nobody,
    Header(MetadataValue<Ascii>),
    /// The client has credentials, and others could read them on the way to this node.
    Withheld,
}

impl Credentials {
    fn header(&self) -> Option<MetadataValue<Ascii>> {
        let text = match self {
            Self::Password { user, password } => {
                format!("Basic {}", BASE64_STANDARD.encode(format!("{}:{password}", user.trim())))
            }
            Self::Key(key) => format!("Bearer {}", key.trim()),
        };
        let mut header: MetadataValue<Ascii> = text.parse().ok()?;
        // Logs leave it out, and compression, which would tell something about it.
        header.set_sensitive(true);
        Some(header)
    }
}

/// Whether an address, `host:port`, leads to this machine.
pub(crate) fn is_local(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

impl Login {
    /// What to send to the node at an address. `may_send`: the connection is encrypted, or the caller does not mind.
    pub(crate) fn new(credentials: Option<&Credentials>, address: &str, may_send: bool) -> Self {
        match credentials {
            None => Self::Nobody,
            Some(_) if !may_send && !is_local(address) => Self::Withheld,
            Some(credentials) => credentials.header().map_or(Self::Withheld, Self::Header),
        }
    }

    pub(crate) fn on(self, channel: Multiplexed) -> Channel {
        InterceptedService::new(channel, self)
    }

    pub(crate) fn is_withheld(&self) -> bool {
        matches!(self, Self::Withheld)
    }
}

impl Interceptor for Login {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        match self {
            Self::Nobody => {}
            Self::Header(header) => drop(request.metadata_mut().insert("authorization", header.clone())),
            Self::Withheld => {
                let message = "the connection to this node is not encrypted, so no password or API key was sent";
                let help = "connect with TLS, or from the node's own machine";
                return Err(PublicError::new(Code::Unauthenticated, message).help(help).with("needs", "tls").into());
            }
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_is_sent_where_nobody_else_can_read_it() {
        let key = Credentials::Key("pxk_a_b".into());
        for (address, is_encrypted, is_sent) in [
            ("127.0.0.1:5432", false, true),
            ("localhost:5432", false, true),
            ("[::1]:5432", false, true),
            ("node1:5432", false, false),
            ("10.0.0.1:5432", false, false),
            ("node1:5432", true, true),
        ] {
            let login = Login::new(Some(&key), address, is_encrypted);
            assert_eq!(!login.is_withheld(), is_sent, "{address} {is_encrypted}");
        }
        assert!(!Login::new(None, "node1:5432", false).is_withheld());
    }

    #[test]
    fn credentials_are_sent_and_never_shown() {
        let password = Credentials::Password { user: "anna".into(), password: "sécret:word".into() };
        let mut login = Login::new(Some(&password), "localhost:1", false);
        let request = login.call(Request::new(())).unwrap();
        assert_eq!(request.metadata().get("authorization").unwrap(), "Basic YW5uYTpzw6ljcmV0OndvcmQ=");
        assert!(!format!("{password:?} {login:?}").contains("cret"), "{password:?} {login:?}");
    }
}
