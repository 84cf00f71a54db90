//! The certificate of the client port, where an operator gives it in files. They are read again when their content has
//! changed: a renewed certificate needs no restart. A pair that cannot be used leaves the old one in place.

use super::node_security::NodeSecurity;
use crate::limits::{CERTIFICATE_LOOK_MS, CERTIFICATE_WARN_MS};
use crate::service_manager::Reloads;
use phoenixmldb_config::TlsConfig;
use phoenixmldb_tls::{Pair, TlsError};
use phoenixmldb_types::clock::Clock;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct CertificateFiles {
    certificate: PathBuf,
    key: PathBuf,
    /// The pair that the port shows.
    shown: Pair,
}

impl CertificateFiles {
    /// Reads the files, and has the port show the certificate. `None`: the configuration names no files.
    pub(crate) fn show(config: &TlsConfig, security: &NodeSecurity) -> Result<Option<Self>, TlsError> {
        let (Some(certificate), Some(key)) = (config.certificate.clone(), config.key.clone()) else { return Ok(None) };
        let shown = Pair::read(&certificate, &key)?;
        security.show(shown.clone())?;
        Ok(Some(Self { certificate, key, shown }))
    }

    /// Shows the pair in the files if it is another one. Returns whether it is. A certificate that clients would reject
    /// at `now_ms` never replaces one that they accept.
    fn renew(&mut self, security: &NodeSecurity, now_ms: u64) -> Result<bool, TlsError> {
        let found = Pair::read(&self.certificate, &self.key)?;
        if found.same(&self.shown) {
            return Ok(false);
        }
        let is_valid = |pair: &Pair| (pair.certificate().begins_ms..pair.certificate().ends_ms).contains(&now_ms);
        if is_valid(&self.shown) && !is_valid(&found) {
            let why = if now_ms < found.certificate().begins_ms { "is not valid yet" } else { "has expired" };
            return Err(TlsError::Malformed(format!("{}: this certificate {why}", self.certificate.display())));
        }
        security.show(found.clone())?;
        self.shown = found;
        Ok(true)
    }

    /// Follows the files for as long as the process runs. SIGHUP has them read at once. File events would miss the mounts of
    /// container platforms.
    pub(crate) async fn follow(mut self, security: Arc<NodeSecurity>, clock: Arc<dyn Clock>, mut reloads: Reloads) {
        let mut last = String::new();
        loop {
            let problem = match self.renew(&security, clock.wall_ms()) {
                Ok(true) => {
                    tracing::info!(
                        "{}: the client port is now serving this new certificate",
                        self.certificate.display()
                    );
                    None
                }
                Ok(false) => None,
                Err(error) => Some(format!("{error}; the client port keeps its previous certificate")),
            };
            let problem = problem.or_else(|| self.ending(clock.wall_ms())).unwrap_or_default();
            if problem != last && !problem.is_empty() {
                tracing::warn!("{problem}");
            }
            last = problem;
            tokio::select! {
                () = tokio::time::sleep(Duration::from_millis(CERTIFICATE_LOOK_MS)) => {}
                () = reloads.next() => {}
            }
        }
    }

    /// What to tell the operator when the certificate ends soon, or has ended.
    fn ending(&self, now_ms: u64) -> Option<String> {
        let name = self.certificate.display();
        let left_ms = self.shown.certificate().ends_ms.saturating_sub(now_ms);
        match left_ms {
            0 => Some(format!("{name}: this certificate has expired and clients will reject it; replace it")),
            _ if left_ms < CERTIFICATE_WARN_MS => {
                let days = left_ms / (24 * 60 * 60 * 1_000);
                let unit = if days == 1 { "day" } else { "days" };
                Some(format!("{name}: this certificate expires in {days} {unit}; replace it"))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_tls::{Authority, Signs, Subject, new_key};
    use phoenixmldb_types::{ClusterId, Identity, NodeName, RaftId};

    #[test]
    fn a_new_pair_is_shown_and_a_broken_or_expired_one_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str| folder.path().join(name);
        let config =
            TlsConfig { certificate: Some(file("node.crt")), key: Some(file("node.key")), ..TlsConfig::default() };
        let cluster = ClusterId::parse("c").unwrap();
        let authority = Authority::new(&cluster, Signs::Nodes, 0).unwrap();
        let identity = Identity::Node { name: NodeName::parse("node1").unwrap(), raft_id: RaftId(1) };
        let write = |fits: bool, at_ms: u64| {
            let ((key, public), other) = (new_key().unwrap(), new_key().unwrap().0);
            let subject = Subject { cluster: cluster.clone(), identity: identity.clone() };
            fs_err::write(file("node.crt"), authority.sign(&subject, &[], &public, at_ms).unwrap()).unwrap();
            fs_err::write(file("node.key"), if fits { key } else { other }).unwrap();
            let private = std::os::unix::fs::PermissionsExt::from_mode(0o600);
            fs_err::set_permissions(file("node.key"), private).unwrap();
        };
        let port = Arc::new(tokio::sync::watch::Sender::default());
        let clock = phoenixmldb_raft::ClusterClock::new(Arc::new(phoenixmldb_types::clock::SystemClock));
        let security = NodeSecurity::open(folder.path(), None, false, port.clone(), Arc::default(), clock).unwrap();
        assert!(CertificateFiles::show(&TlsConfig::default(), &security).unwrap().is_none());
        write(true, 0);
        let mut files = CertificateFiles::show(&config, &security).unwrap().unwrap();
        assert!(port.borrow().acceptor.is_some());
        assert_eq!(files.renew(&security, 0), Ok(false));
        write(false, 0);
        let shown = files.shown.clone();
        assert!(matches!(files.renew(&security, 0), Err(TlsError::OtherKey { .. })));
        assert!(files.shown.same(&shown), "the old one stays");
        write(true, 0);
        assert_eq!(files.renew(&security, 0), Ok(true));
        assert!(!files.shown.same(&shown));
        let ends_ms = files.shown.certificate().ends_ms;
        assert_eq!(files.ending(ends_ms - CERTIFICATE_WARN_MS), None);
        assert!(files.ending(ends_ms - 1_000).unwrap().contains("expires in 0 days"));
        assert!(files.ending(ends_ms).unwrap().contains("has expired"));

        // The certificate that is shown has expired, so any other one may replace it.
        let now_ms = 2 * ends_ms;
        write(true, now_ms);
        assert_eq!(files.renew(&security, now_ms), Ok(true));
        let shown = files.shown.clone();
        for (at_ms, why) in [(0, "has expired"), (2 * now_ms, "is not valid yet")] {
            write(true, at_ms);
            assert!(files.renew(&security, now_ms).unwrap_err().to_string().contains(why), "{why}");
            assert!(files.shown.same(&shown), "the valid one stays");
        }
        assert_eq!(files.renew(&security, 2 * now_ms), Ok(true));
    }
}
