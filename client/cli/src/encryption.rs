//! The flags for encrypted connections. They count more than what the context says.

use crate::contexts::{Context, ContextTls};
use phoenixmldb_client::{ClientError, Code, Tls};
use phoenixmldb_types::shell;
use std::path::PathBuf;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct TlsFlags {
    /// Use TLS and trust the CA certificates in this file, such as the cluster's ca.crt [env: PHOENIXMLDB_TLS_CA]
    #[arg(long, global = true, value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Use TLS and trust the system's CA certificates
    #[arg(long, global = true, hide_short_help = true)]
    tls: bool,
    /// Client certificate to authenticate with
    #[arg(long, global = true, value_name = "FILE", requires = "tls_key", hide_short_help = true)]
    tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert
    #[arg(long, global = true, value_name = "FILE", requires = "tls_cert", hide_short_help = true)]
    tls_key: Option<PathBuf>,
    /// Use TLS without verifying server certificates; for testing only
    #[arg(long, global = true, hide_short_help = true, conflicts_with = "tls_ca")]
    tls_skip_verify: bool,
}

/// Whether a call was refused only because its connection is not encrypted.
pub(crate) fn lacks_encryption(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { error, .. } if error.code == Code::TlsRequired || error.get("needs") == Some("tls"))
}

/// The path as it can be used from any folder.
fn whole(path: &PathBuf) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.clone())
}

impl TlsFlags {
    /// What the flags ask for, or else the environment. `None`: neither says anything.
    fn given(&self) -> Option<ContextTls> {
        let set = || std::env::var_os("PHOENIXMLDB_TLS_CA").filter(|value| !value.is_empty()).map(PathBuf::from);
        let ca = self.tls_ca.clone().or_else(|| if self.tls || self.tls_skip_verify { None } else { set() });
        let (certificate, key) = (self.tls_cert.as_ref().map(whole), self.tls_key.as_ref().map(whole));
        let asks = ca.is_some() || self.tls || self.tls_skip_verify || certificate.is_some();
        asks.then(|| ContextTls { ca: ca.as_ref().map(whole), certificate, key, skip_verify: self.tls_skip_verify })
    }

    /// Adds what the flags say to a context.
    pub(crate) fn apply(&self, context: &mut Context) {
        match (self.given(), &mut context.tls) {
            // A certificate of one's own says nothing about whom to trust: that stays.
            (Some(given), Some(known)) if given.ca.is_none() && !self.tls && !self.tls_skip_verify => {
                (known.certificate, known.key) = (given.certificate, given.key);
            }
            (Some(given), known) => *known = Some(given),
            (None, _) => {}
        }
    }

    /// The same flags, for a command that is to reach the same cluster.
    pub(crate) fn words(&self) -> String {
        let mut words = String::new();
        let files = [("--tls-ca", &self.tls_ca), ("--tls-cert", &self.tls_cert), ("--tls-key", &self.tls_key)];
        for (flag, file) in files {
            if let Some(file) = file {
                words += &format!(" {flag} {}", shell::path(file));
            }
        }
        for (flag, is_set) in [("--tls", self.tls), ("--tls-skip-verify", self.tls_skip_verify)] {
            if is_set {
                words += &format!(" {flag}");
            }
        }
        words
    }
}

impl From<ContextTls> for Tls {
    fn from(ContextTls { ca, certificate, key, skip_verify }: ContextTls) -> Self {
        Self { ca, certificate, key, skip_verify }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_count_more_than_the_context() {
        let context = |ca: &str| {
            let tls = ContextTls { ca: Some(ca.into()), ..ContextTls::default() };
            Context { tls: Some(tls), ..Context::default() }
        };
        let apply = |flags: &TlsFlags| {
            let mut known = context("/known/ca.crt");
            flags.apply(&mut known);
            known.tls.unwrap()
        };
        assert_eq!(apply(&TlsFlags::default()).ca, Some("/known/ca.crt".into()));
        let other = TlsFlags { tls_ca: Some("/other/ca.crt".into()), ..TlsFlags::default() };
        assert_eq!(apply(&other).ca, Some("/other/ca.crt".into()));
        assert_eq!(other.words(), " --tls-ca /other/ca.crt");
        assert_eq!(apply(&TlsFlags { tls: true, ..TlsFlags::default() }), ContextTls::default());
        let own = TlsFlags { tls_cert: Some("/a.crt".into()), tls_key: Some("/a.key".into()), ..TlsFlags::default() };
        let applied = apply(&own);
        assert_eq!((applied.ca, applied.key), (Some("/known/ca.crt".into()), Some("/a.key".into())));
    }
}
